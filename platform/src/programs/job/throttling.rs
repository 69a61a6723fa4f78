//! The start delay under a CPU limit. The kernel pauses all processes of a cgroup when they have used up its quota, and
//! a cgroup with a low weight waits for its neighbours. So a busy command can keep its guard from ending it in time.

use midge::Duration;

use crate::sys::files::read_file;
use crate::sys::lines::{each_line, next_word};
use crate::sys::text::parse_number;

/// A guard has ended its command when its cgroup has had this much processor time, most of which goes to the command.
const PROCESSOR_TIME_TO_END_US: u64 = 200_000;
/// However large the quota is, a guard may miss its turn in several periods.
const PERIODS_TO_END: u64 = 5;
const DEFAULT_WEIGHT: u64 = 100;
/// This does not follow the weight, because the pauses also depend on the neighbours.
const DELAY_FOR_LOW_WEIGHT: Duration = Duration::from_secs(1);
const LONGEST_DELAY: Duration = Duration::from_secs(30);

/// How long a command has to wait after this node has got the lease; zero without a CPU limit or a low weight. The
/// previous holder probably has the same cgroups, and its guard may be this late.
pub(crate) fn default_start_delay() -> Duration {
    let mut delay = Duration::ZERO;
    each_line(
        read_file("/proc/self/cgroup", &mut [0; 4_096]).unwrap_or_default(),
        &mut |_, line| {
            // This line is that of version 2 (cgroups(7)).
            if let Some(path) = line.strip_prefix("0::") {
                delay = longest_delay("/sys/fs/cgroup", path);
            }
        },
    );
    delay
}

/// Looks at this cgroup and those above it. A container may see its own cgroup at the `root`, whatever the path says.
fn longest_delay(root: &str, mut path: &str) -> Duration {
    let mut longest = Duration::ZERO;
    loop {
        let numbers = |name| {
            let (file, mut space) = ([root, path, name].concat(), [0; 64]);
            let mut text = str::from_utf8(read_file(&file, &mut space).ok()?).ok()?;
            let mut number = || parse_number(next_word(&mut text).as_bytes());
            Some((number()?, number()))
        };
        // Without a limit, the quota is `max`.
        if let Some((quota_us, Some(period_us))) = numbers("/cpu.max") {
            let periods = PROCESSOR_TIME_TO_END_US.div_ceil(quota_us.max(1)).max(PERIODS_TO_END);
            longest = longest.max(Duration::from_micros(period_us.saturating_mul(periods)));
        }
        if numbers("/cpu.weight").is_some_and(|(weight, _)| weight < DEFAULT_WEIGHT) {
            longest = longest.max(DELAY_FOR_LOW_WEIGHT);
        }
        let Some(slash) = path.bytes().rposition(|byte| byte == b'/') else {
            return longest.min(LONGEST_DELAY);
        };
        path = &path[..slash];
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn start_delay_follows_the_tightest_limit_and_a_low_weight() {
        let root = std::env::temp_dir().join(format!("midge-limits-{}", std::process::id()));
        for (file, content) in [
            ("pod/cpu.max", "10000 100000\n"),
            ("pod/job/cpu.max", "400000 100000\n"),
            ("large/cpu.max", "400000 100000\n"),
            ("tiny/cpu.max", "1000 1000000\n"),
            ("free/cpu.max", "max 100000\n"),
            ("free/cpu.weight", "100\n"),
            ("light/cpu.weight", "99\n"),
        ] {
            fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
            fs::write(root.join(file), content).unwrap();
        }
        for (path, ms) in [
            ("/pod/job", 2_000),
            ("/large", 500),
            ("/tiny", 30_000),
            ("/free", 0),
            ("/light/job", 1_000),
            ("/", 0),
        ] {
            assert_eq!(longest_delay(root.to_str().unwrap(), path).as_millis(), ms, "{path}");
        }
        fs::remove_dir_all(root).unwrap();
    }
}
