//! Limits CPU time with cgroups v1 or v2, whichever the host provides.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

/// The mount points of cgroups v1 and of the unified v2 hierarchy.
const ROOTS: [&str; 2] = ["/sys/fs/cgroup/cpu", "/sys/fs/cgroup"];
const PERIOD_US: u32 = 100_000;

/// A cgroup that limits the CPU time of its processes.
#[derive(Debug)]
pub(crate) struct CpuLimit {
    root: PathBuf,
    group: PathBuf,
}

impl CpuLimit {
    /// The name must have the sandbox's prefix, so that cleanup finds the cgroup.
    pub(crate) fn of(name: &str) -> CpuLimit {
        let root = ROOTS.into_iter().map(Path::new).find(|root| root.join("cgroup.procs").exists());
        let root = root.unwrap_or(Path::new(ROOTS[0])).to_owned();
        CpuLimit { group: root.join(name), root }
    }

    /// Limits all threads of a process together to `percent` of one core.
    ///
    /// # Errors
    /// If the host does not support this.
    pub(crate) fn limit(&self, pid: u32, percent: u32) -> anyhow::Result<()> {
        fs::create_dir_all(&self.group).with_context(|| self.group.display().to_string())?;
        let quota_us = PERIOD_US / 100 * percent;
        if self.group.join("cpu.max").exists() {
            fs::write(self.group.join("cpu.max"), format!("{quota_us} {PERIOD_US}"))
        } else {
            fs::write(self.group.join("cpu.cfs_period_us"), PERIOD_US.to_string())
                .and_then(|()| fs::write(self.group.join("cpu.cfs_quota_us"), quota_us.to_string()))
        }
        .context("cannot set the cgroup's limit")?;
        fs::write(self.group.join("cgroup.procs"), pid.to_string())
            .context("cannot move the process into the cgroup")
    }

    /// Removes the limit from all processes in the cgroup.
    ///
    /// # Errors
    /// If the cgroup's processes cannot be listed.
    pub(crate) fn free(&self) -> anyhow::Result<()> {
        for pid in fs::read_to_string(self.group.join("cgroup.procs"))?.lines() {
            // The process may have exited.
            let _ = fs::write(self.root.join("cgroup.procs"), pid);
        }
        // The cgroup may still be busy. The sandbox removes it later in that case.
        let _ = fs::remove_dir(&self.group);
        Ok(())
    }

    /// Returns how often the kernel has throttled the cgroup.
    ///
    /// # Errors
    /// If the cgroup does not exist.
    pub(crate) fn throttled(&self) -> anyhow::Result<u64> {
        let text = fs::read_to_string(self.group.join("cpu.stat"))?;
        let count = text.lines().find_map(|line| line.strip_prefix("nr_throttled ")).unwrap_or("0");
        Ok(count.trim().parse()?)
    }

    /// Removes the cgroups whose names start with `prefix`.
    pub(crate) fn remove_all(prefix: &str) {
        for root in ROOTS.into_iter().chain(["/sys/fs/cgroup/blkio"]) {
            for entry in fs::read_dir(root).into_iter().flatten().flatten() {
                if entry.file_name().to_string_lossy().starts_with(prefix) {
                    // This fails if a killed process is still exiting. The leftover cgroup is harmless.
                    let _ = fs::remove_dir(entry.path());
                }
            }
        }
    }
}
