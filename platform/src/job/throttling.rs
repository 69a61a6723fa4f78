//! Finds out whether a CPU limit has paused this process. The kernel pauses all processes of a cgroup when they have
//! used up its quota. So a busy command can keep its guard from ending it in time.

use core::fmt::Write as _;

use heapless::String;

use crate::files::{PATH_BYTES, read_file};
use crate::text::{cut, parse_number, parts};

/// In how many periods the kernel has throttled the cgroup of this process, or one above it. 0 = none, or unknown.
pub(crate) fn throttled_periods() -> u64 {
    let mut space = [0; 4_096];
    count_periods(read_text("/proc/self/cgroup", &mut space), "/sys/fs/cgroup")
}

/// `cgroups` has the format of `/proc/self/cgroup` (cgroups(7)), and `root` is where cgroups are mounted.
fn count_periods(cgroups: &str, root: &str) -> u64 {
    let mut periods = 0;
    for line in parts(cgroups, b'\n') {
        let Some((controllers, mut path)) = cut(line, b':').and_then(|(_, rest)| cut(rest, b':'))
        else {
            continue;
        };
        // Version 2 of cgroups names no controllers here. Version 1 has a directory for each controller.
        let directory = match controllers {
            "" => "",
            _ if parts(controllers, b',').any(|name| name == "cpu") => "/cpu",
            _ => continue,
        };
        // A container may see its own cgroup at the root, whatever the path says. The loop ends there.
        while let Some(parent_len) = path.bytes().rposition(|byte| byte == b'/') {
            periods += read_periods(root, directory, path).unwrap_or(0);
            path = path.get(..parent_len).unwrap_or_default();
        }
        periods += read_periods(root, directory, "").unwrap_or(0);
    }
    periods
}

fn read_periods(root: &str, directory: &str, cgroup: &str) -> Option<u64> {
    let mut path = String::<PATH_BYTES>::new();
    write!(path, "{root}{directory}{cgroup}/cpu.stat").ok()?;
    let mut space = [0; 1_024];
    let mut lines = parts(read_text(&path, &mut space), b'\n');
    parse_number(lines.find_map(|line| line.strip_prefix("nr_throttled "))?.as_bytes())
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
}
