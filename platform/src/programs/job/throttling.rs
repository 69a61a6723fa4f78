//! CPU limits and weights of this process. The kernel pauses all processes of a cgroup when they have used up its
//! quota, until the next period begins. A cgroup with a low weight waits for its busy neighbours. In both cases, a busy
//! command can keep its guard from ending it in time.

use core::fmt::Write as _;

use heapless::String;
use midge::Duration;

use crate::sys::files::{PATH_BYTES, read_file};
use crate::sys::text::{cut, parse_number, parts};

const ROOT: &str = "/sys/fs/cgroup";

/// A guard has ended its command when its cgroup has had this much processor time. Most of it goes to the processes of
/// the command, with which the guard competes.
const PROCESSOR_TIME_TO_END: Duration = Duration::from_millis(200);
/// However large the quota is, a guard may miss its turn in several periods.
const PERIODS_TO_END: u32 = 5;
/// The start delay in a cgroup whose weight is below the default. It does not follow the weight, because the pauses
/// also depend on the neighbours, which this process may not see.
const DELAY_FOR_LOW_WEIGHT: Duration = Duration::from_secs(1);
/// A start delay is never longer.
const LONGEST_DELAY: Duration = Duration::from_secs(30);

/// How long a command has to wait after this node has got the lease; zero without a CPU limit or a low weight.
/// The previous holder probably has the same cgroups, and its guard may be this late.
pub(crate) fn default_start_delay() -> Duration {
    let mut space = [0; 4_096];
    longest_delay(read_text("/proc/self/cgroup", &mut space), ROOT)
}

/// In how many periods the kernel has throttled the cgroup of this process, or one above it. 0 = none, or unknown.
pub(crate) fn throttled_periods() -> u64 {
    let mut space = [0; 4_096];
    count_periods(read_text("/proc/self/cgroup", &mut space), ROOT)
}

fn longest_delay(cgroups: &str, root: &str) -> Duration {
    let mut longest = Duration::ZERO;
    for_each_cgroup(cgroups, root, &mut |cgroup| {
        if let Some((quota_us, period_us)) = cgroup.read_limit() {
            let periods = PROCESSOR_TIME_TO_END.as_micros().div_ceil(quota_us.max(1)) as u32;
            let period = Duration::from_micros(period_us).min(LONGEST_DELAY);
            longest = longest.max(period.times(periods.max(PERIODS_TO_END)));
        }
        if cgroup.has_low_weight() {
            longest = longest.max(DELAY_FOR_LOW_WEIGHT);
        }
    });
    longest.min(LONGEST_DELAY)
}

fn count_periods(cgroups: &str, root: &str) -> u64 {
    let mut periods = 0;
    for_each_cgroup(cgroups, root, &mut |cgroup| periods += cgroup.read_periods().unwrap_or(0));
    periods
}

/// Visits the cgroup of this process, and those above it. `cgroups` has the format of `/proc/self/cgroup` (cgroups(7)),
/// and `root` is where cgroups are mounted.
fn for_each_cgroup(cgroups: &str, root: &str, visit: &mut dyn FnMut(Cgroup<'_>)) {
    for line in parts(cgroups, b'\n') {
        let Some((controllers, mut path)) = cut(line, b':').and_then(|(_, rest)| cut(rest, b':'))
        else {
            continue;
        };
        // Version 2 of cgroups names no controllers here. Version 1 has a directory for each controller.
        let controller = match controllers {
            "" => "",
            _ if parts(controllers, b',').any(|name| name == "cpu") => "/cpu",
            _ => continue,
        };
        // A container may see its own cgroup at the root, whatever the path says. The loop ends there.
        while let Some(parent_len) = path.bytes().rposition(|byte| byte == b'/') {
            visit(Cgroup { root, controller, path });
            path = path.get(..parent_len).unwrap_or_default();
        }
        visit(Cgroup { root, controller, path: "" });
    }
}

/// The three parts of the path of a cgroup's directory.
struct Cgroup<'a> {
    root: &'a str,
    controller: &'a str,
    path: &'a str,
}

impl Cgroup<'_> {
    /// The quota and its period, in microseconds. Without a limit, the quota is `max` in version 2 and `-1` in version
    /// 1, and the result is `None`.
    fn read_limit(&self) -> Option<(u64, u64)> {
        let mut space = [0; 64];
        if let Some((quota, period)) = cut(self.read("cpu.max", &mut space), b' ') {
            return number(quota).zip(number(period));
        }
        self.read_number("cpu.cfs_quota_us").zip(self.read_number("cpu.cfs_period_us"))
    }

    /// Whether the weight is below its default, which is 100 in version 2, and 1,024 in version 1.
    fn has_low_weight(&self) -> bool {
        let is_below = |name, default| self.read_number(name).is_some_and(|it| it < default);
        is_below("cpu.weight", 100) || is_below("cpu.shares", 1_024)
    }

    fn read_number(&self, name: &str) -> Option<u64> {
        number(self.read(name, &mut [0; 64]))
    }

    fn read_periods(&self) -> Option<u64> {
        let mut space = [0; 1_024];
        let mut lines = parts(self.read("cpu.stat", &mut space), b'\n');
        number(lines.find_map(|line| line.strip_prefix("nr_throttled "))?)
    }

    fn read<'a>(&self, name: &str, space: &'a mut [u8]) -> &'a str {
        let Self { root, controller, path } = self;
        let mut file = String::<PATH_BYTES>::new();
        write!(file, "{root}{controller}{path}/{name}").map_or("", |()| read_text(&file, space))
    }
}

fn number(text: &str) -> Option<u64> {
    parse_number(text.trim_ascii().as_bytes())
}

/// The content of a file; empty if it cannot be read.
fn read_text<'a>(path: &str, space: &'a mut [u8]) -> &'a str {
    read_file(path, space).ok().and_then(|bytes| str::from_utf8(bytes).ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn periods_of_the_own_cgroup_and_of_those_above_it_count_in_both_versions() {
        let root = std::env::temp_dir().join(format!("midge-cgroups-{}", std::process::id()));
        for (cgroup, periods) in [("pod", 1), ("pod/job", 20), ("other", 300), ("cpu", 4_000)] {
            fs::create_dir_all(root.join(cgroup)).unwrap();
            let stat = format!("nr_periods 9999\nnr_throttled {periods}\nthrottled_usec 7\n");
            fs::write(root.join(cgroup).join("cpu.stat"), stat).unwrap();
        }
        let count = |cgroups| count_periods(cgroups, root.to_str().unwrap());
        assert_eq!(count("0::/pod/job\n"), 21);
        assert_eq!(count("0::/pod/unlimited\n"), 1);
        assert_eq!(count("3:cpuset:/pod\n2:cpu,cpuacct:/docker/1a2b\n"), 4_000);
        assert_eq!((count("0::/\n"), count("")), (0, 0));
        fs::remove_dir_all(root).unwrap();
    }

    #[test]
    fn start_delay_follows_the_tightest_limit_and_a_low_weight_in_both_versions() {
        let root = std::env::temp_dir().join(format!("midge-limits-{}", std::process::id()));
        for (file, content) in [
            ("pod/cpu.max", "10000 100000\n"),
            ("pod/job/cpu.max", "400000 100000\n"),
            ("large/cpu.max", "400000 100000\n"),
            ("tiny/cpu.max", "1000 1000000\n"),
            ("free/cpu.max", "max 100000\n"),
            ("free/cpu.weight", "100\n"),
            ("pod/cpu.weight", "4\n"),
            ("light/cpu.weight", "99\n"),
            ("cpu/cpu.shares", "1024\n"),
            ("cpu/light/cpu.shares", "102\n"),
            ("cpu/cpu.cfs_quota_us", "-1\n"),
            ("cpu/cpu.cfs_period_us", "100000\n"),
            ("cpu/docker/cpu.cfs_quota_us", "25000\n"),
            ("cpu/docker/cpu.cfs_period_us", "100000\n"),
        ] {
            fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
            fs::write(root.join(file), content).unwrap();
        }
        for (cgroups, ms) in [
            ("0::/pod/job\n", 2_000),
            ("0::/large\n", 500),
            ("0::/tiny\n", 30_000),
            ("0::/free\n", 0),
            ("2:cpu,cpuacct:/docker\n", 800),
            ("0::/light/job\n", 1_000),
            ("2:cpu,cpuacct:/light\n", 1_000),
            ("2:cpu,cpuacct:/\n", 0),
            ("", 0),
        ] {
            assert_eq!(longest_delay(cgroups, root.to_str().unwrap()).as_millis(), ms, "{cgroups}");
        }
        fs::remove_dir_all(root).unwrap();
    }
}
