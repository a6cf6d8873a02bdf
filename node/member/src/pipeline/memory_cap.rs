//! The memory that this process may use before the system ends it or its allocations fail.

use std::path::Path;

use rustix::process::{Resource, getrlimit};

/// The cap of a system that reports none, in bytes.
const UNKNOWN_BYTES: u64 = 4 << 30;

/// The least of the physical memory, the limits of the control groups, and the resource limits, in bytes.
pub(super) fn bytes() -> u64 {
    let limits = [Resource::Data, Resource::As].map(|resource| getrlimit(resource).current);
    let system = of_system(&|path| std::fs::read_to_string(path).ok()).unwrap_or(UNKNOWN_BYTES);
    limits.into_iter().flatten().fold(system, u64::min)
}

fn of_system(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let meminfo = read(Path::new("/proc/meminfo")).unwrap_or_default();
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib = total.and_then(|total| total.split_whitespace().next()?.parse::<u64>().ok());
    let mut caps: Vec<u64> = kib.map(|kib| kib << 10).into_iter().collect();
    // Each line is `ID:CONTROLLERS:PATH`; version 2 names no controllers.
    for line in read(Path::new("/proc/self/cgroup")).unwrap_or_default().lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (root, file) = match fields.next() {
            Some("") => ("/sys/fs/cgroup", "memory.max"),
            Some("memory") => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => continue,
        };
        // The limits of the parents apply, too. A container sees its own group at the root.
        for group in Path::new(fields.next().unwrap_or_default().trim_matches('/')).ancestors() {
            let limit = read(&Path::new(root).join(group).join(file));
            caps.extend(limit.and_then(|text| text.trim().parse::<u64>().ok()));
        }
    }
    caps.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_limit_is_the_cap() {
        let cap = |groups: &str, limits: &[(&str, &str)]| {
            let system = [("/proc/meminfo", "MemTotal:    8 kB\n"), ("/proc/self/cgroup", groups)];
            of_system(&|path| {
                let found = system.iter().chain(limits).find(|(name, _)| Path::new(name) == path);
                found.map(|(_, text)| (*text).to_owned())
            })
        };
        let root = "/sys/fs/cgroup/memory.max";
        assert_eq!(cap("", &[]), Some(8_192));
        assert_eq!(cap("0::/\n", &[(root, "max\n")]), Some(8_192));
        assert_eq!(cap("0::/\n", &[(root, "4096\n")]), Some(4_096));
        assert_eq!(cap("0::/\n", &[(root, "9000\n")]), Some(8_192));
        let service =
            [("/sys/fs/cgroup/a/b/memory.max", "30"), ("/sys/fs/cgroup/a/memory.max", "20")];
        assert_eq!(cap("0::/a/b\n", &service), Some(20));
        let first_version = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "10")];
        assert_eq!(cap("5:cpu:/x\n4:memory:/docker/1\n", &first_version), Some(10));
        assert_eq!(of_system(&|_| None), None);
    }
}
