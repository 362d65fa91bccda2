//! Reads the memory and CPU limits that control groups (cgroups) impose on this process, as in a container or
//! a service.
//!
//! A limit can be set on the process's own cgroup or on any ancestor, and the tightest one applies. Both
//! cgroup v1 and v2 are supported. A container may see its cgroup's path on the host, which does not exist
//! inside it; its own cgroup is then the root of the mount.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The standard mount point on hosts and in containers.
const MOUNT_POINT: &str = "/sys/fs/cgroup";
/// cgroup v1 represents "no limit" as a number close to the maximum.
const NO_LIMIT: u64 = 1 << 60;

/// The resources that are limited. `None` means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct CgroupLimits {
    pub(super) memory: Option<MemoryLimit>,
    pub(super) cpu: Option<CpuLimit>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemoryLimit {
    pub(super) limit: u64,
    /// The bytes still available under the limit, including reclaimable page cache.
    pub(super) available: u64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct CpuLimit {
    /// The CPU quota in cores, which may be fractional.
    pub(super) count: f64,
    /// The CPU time that all processes of the cgroup have used.
    pub(super) used: Duration,
    /// The cgroup's threads that are running or waiting for a CPU.
    pub(super) runnable: u64,
}

/// Returns the limits of this process.
pub(super) fn limits() -> CgroupLimits {
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    Hierarchy { mounted: Path::new(MOUNT_POINT), groups: &groups }.limits()
}

struct Hierarchy<'a> {
    mounted: &'a Path,
    /// The content of /proc/self/cgroup.
    groups: &'a str,
}

/// The cgroup of a process, followed by its ancestors.
struct Groups {
    all: Vec<PathBuf>,
    version: Version,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    One,
    Two,
}

impl Hierarchy<'_> {
    fn limits(&self) -> CgroupLimits {
        CgroupLimits { memory: self.memory(), cpu: self.cpu() }
    }

    /// Returns the cgroups for `controller`. In v1 each controller has its own hierarchy, while v2 has a
    /// single one.
    fn groups(&self, controller: &str) -> Groups {
        let lines = || self.groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let old = lines().find(|(controllers, _)| controllers.split(',').any(|it| it == controller));
        let (root, group, version) = match old {
            Some((_, group)) => (self.mounted.join(controller), group, Version::One),
            None => {
                let group =
                    lines().find(|(controllers, _)| controllers.is_empty()).map_or("/", |(_, group)| group);
                (self.mounted.to_owned(), group, Version::Two)
            }
        };
        let own = root.join(group.trim_start_matches('/'));
        let own = if own.is_dir() { own } else { root.clone() };
        let all = own.ancestors().take_while(|path| path.starts_with(&root)).map(Path::to_owned).collect();
        Groups { all, version }
    }

    fn memory(&self) -> Option<MemoryLimit> {
        let groups = self.groups("memory");
        let (limit, usage, cached) = match groups.version {
            Version::One => ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file"),
            Version::Two => ("memory.max", "memory.current", "inactive_file"),
        };
        let limits = groups.all.iter().filter_map(|group| {
            let limit = number(group, limit).filter(|limit| *limit < NO_LIMIT)?;
            let cached = field(group, "memory.stat", cached).unwrap_or(0);
            let used = number(group, usage).unwrap_or(0).saturating_sub(cached);
            Some(MemoryLimit { limit, available: limit.saturating_sub(used) })
        });
        // Take each minimum separately, because the least memory may be available in a large cgroup that
        // other processes have filled.
        limits.reduce(|one, other| MemoryLimit {
            limit: one.limit.min(other.limit),
            available: one.available.min(other.available),
        })
    }

    fn cpu(&self) -> Option<CpuLimit> {
        let groups = self.groups("cpu");
        let limits = groups.all.iter().filter_map(|group| Some((quota(group, groups.version)?, group)));
        let (count, group) = limits.min_by(|one, other| one.0.total_cmp(&other.0))?;
        let used = match groups.version {
            Version::One => {
                let accounts = self.mounted.join("cpuacct");
                let group = group.strip_prefix(self.mounted.join("cpu")).ok()?;
                Duration::from_nanos(number(&accounts.join(group), "cpuacct.usage")?)
            }
            Version::Two => Duration::from_micros(field(group, "cpu.stat", "usage_usec")?),
        };
        Some(CpuLimit { count, used, runnable: runnable(groups.all.first()?, Path::new("/proc")) })
    }
}

/// Returns a cgroup's CPU quota in cores, if it has one.
fn quota(group: &Path, version: Version) -> Option<f64> {
    let (quota, period) = match version {
        Version::One => (number(group, "cpu.cfs_quota_us")?, number(group, "cpu.cfs_period_us")?),
        Version::Two => {
            let limit = fs::read_to_string(group.join("cpu.max")).ok()?;
            let (quota, period) = limit.trim().split_once(' ')?;
            (quota.parse().ok()?, period.parse().ok()?)
        }
    };
    (quota > 0 && period > 0).then(|| quota as f64 / period as f64)
}

/// Reads a file that holds one number. Returns `None` if it is missing or holds `max` or -1.
fn number(group: &Path, file: &str) -> Option<u64> {
    fs::read_to_string(group.join(file)).ok()?.trim().parse().ok()
}

fn field(group: &Path, file: &str, name: &str) -> Option<u64> {
    let text = fs::read_to_string(group.join(file)).ok()?;
    let mut fields = text.lines().filter_map(|line| line.split_once(' '));
    fields.find(|(is, _)| *is == name)?.1.parse().ok()
}

/// Counts the cgroup's runnable threads, excluding the calling one. The kernel provides a load average only
/// for the whole host.
fn runnable(group: &Path, procfs: &Path) -> u64 {
    let processes = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
    let threads =
        processes.lines().filter_map(|pid| fs::read_dir(procfs.join(pid).join("task")).ok()).flatten();
    let runs = threads.flatten().filter(|thread| {
        let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        // Search from the end, because the thread name before the state can contain any characters.
        stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with('R'))
    });
    (runs.count() as u64).saturating_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Returns the limits for a cgroup hierarchy with these files.
    fn limits(groups: &str, files: &[(&str, &str)]) -> CgroupLimits {
        let mounted = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = mounted.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        Hierarchy { mounted: mounted.path(), groups }.limits()
    }

    #[test]
    fn container_limits_are_read_from_cgroup_v2() {
        let files = [
            ("memory.max", "536870912\n"),
            ("memory.current", "268435456\n"),
            ("memory.stat", "anon 167772160\ninactive_file 67108864\n"),
            ("cpu.max", "150000 100000\n"),
            ("cpu.stat", "usage_usec 2500000\nuser_usec 1\n"),
        ];
        let share = limits("0::/\n", &files);
        assert_eq!(share.memory, Some(MemoryLimit { limit: 512 * MIB, available: 320 * MIB }));
        let cpu = share.cpu.unwrap();
        assert_eq!((cpu.count, cpu.used), (1.5, Duration::from_millis(2500)));
    }

    #[test]
    fn tightest_limit_in_the_hierarchy_applies() {
        let files = [
            ("pod/memory.max", "1073741824"),
            ("pod/memory.current", "1063256064"),
            ("pod/cpu.max", "50000 100000"),
            ("pod/cpu.stat", "usage_usec 7"),
            ("pod/one/memory.max", "268435456"),
            ("pod/one/memory.current", "1048576"),
            ("pod/one/cpu.max", "max 100000"),
        ];
        let share = limits("0::/pod/one\n", &files);
        assert_eq!(share.memory, Some(MemoryLimit { limit: 256 * MIB, available: 10 * MIB }));
        assert_eq!(share.cpu.map(|cpu| cpu.count), Some(0.5));
    }

    #[test]
    fn version_one_has_a_tree_for_each_controller() {
        let files = [
            ("memory/service/memory.limit_in_bytes", "104857600"),
            ("memory/service/memory.usage_in_bytes", "52428800"),
            ("memory/memory.limit_in_bytes", "9223372036854771712"),
            ("cpu/cpu.cfs_quota_us", "200000"),
            ("cpu/cpu.cfs_period_us", "100000"),
            ("cpuacct/cpuacct.usage", "3000000000"),
        ];
        // The CPU cgroup has its path on the host, while the container sees only its own cgroup.
        let share = limits("5:memory:/service\n4:cpu,cpuacct:/docker/3f2a\n0::/\n", &files);
        assert_eq!(share.memory, Some(MemoryLimit { limit: 100 * MIB, available: 50 * MIB }));
        let cpu = share.cpu.unwrap();
        assert_eq!((cpu.count, cpu.used), (2.0, Duration::from_secs(3)));
    }

    #[test]
    fn unlimited_cgroup_reports_no_limits() {
        let files = [("memory.max", "max"), ("cpu.max", "max 100000"), ("memory.current", "7")];
        assert_eq!(limits("0::/\n", &files), CgroupLimits::default());
        assert_eq!(limits("", &[]), CgroupLimits::default());
    }

    #[test]
    fn runnable_count_excludes_the_calling_thread() {
        let (group, procfs) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let threads =
            [("7/task/7", "7 (caller) R 1"), ("7/task/8", "8 (a) R (b) S 1"), ("9/task/9", "9 (other) R 1")];
        for (thread, stat) in threads {
            let thread = procfs.path().join(thread);
            fs::create_dir_all(&thread).unwrap();
            fs::write(thread.join("stat"), stat).unwrap();
        }
        let count = |processes: &str| {
            fs::write(group.path().join("cgroup.procs"), processes).unwrap();
            runnable(group.path(), procfs.path())
        };
        assert_eq!(count("7\n"), 0, "neither the caller nor a sleeping thread is counted");
        assert_eq!(count("7\n9\n"), 1, "a running thread of another process is counted");
        assert_eq!(count("7\n10\n"), 0, "a process that has exited is not counted");
    }
}
