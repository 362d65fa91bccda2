//! Gives a node its own ext4 or xfs image on a loop device, so that its disk can lose power, fail, fill up or
//! slow down without affecting other nodes.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use tokio::time::sleep;

use crate::host::system_command::run;

const SIZE: &str = "400M";
/// The free space that a full disk retains. It is less than any append needs.
const LEFT_BYTES: u64 = 64 << 10;
const UNMOUNT_TRIES: u32 = 50;
const UNMOUNT_PAUSE: Duration = Duration::from_millis(100);
const THROTTLES: &str = "/sys/fs/cgroup/blkio";

/// The filesystem of a disk image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Filesystem {
    Ext4,
    Xfs,
}

impl Filesystem {
    /// Chooses xfs for every third seed, if the kernel supports it.
    pub(crate) fn of_run(seed: u64) -> Filesystem {
        if seed % 3 != 2 {
            return Filesystem::Ext4;
        }
        let known = std::fs::read_to_string("/proc/filesystems").unwrap_or_default();
        if known.split_whitespace().any(|name| name == Filesystem::Xfs.name()) {
            return Filesystem::Xfs;
        }
        println!("  skipped: xfs is not in /proc/filesystems; using ext4 instead");
        Filesystem::Ext4
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Filesystem::Ext4 => "ext4",
            Filesystem::Xfs => "xfs",
        }
    }

    async fn format(self, image: &Path) -> anyhow::Result<()> {
        let image = text(image);
        match self {
            Filesystem::Ext4 => run(&["mkfs.ext4", "-q", "-F", "-m", "0", image]).await.map(drop),
            Filesystem::Xfs => run(&["mkfs.xfs", "-q", "-f", image]).await.map(drop),
        }
    }
}

/// A disk image and its mount point.
#[derive(Debug)]
pub(crate) struct Disk {
    filesystem: Filesystem,
    image: PathBuf,
    mount: PathBuf,
}

impl Disk {
    /// Creates, formats and mounts a sparse image.
    ///
    /// # Errors
    /// If the host does not support this.
    pub(crate) async fn make(dir: &Path, name: &str, filesystem: Filesystem) -> anyhow::Result<Disk> {
        let disk = Disk { filesystem, image: dir.join(format!("{name}.img")), mount: dir.join(name) };
        fs::create_dir_all(&disk.mount)?;
        run(&["truncate", "-s", SIZE, text(&disk.image)]).await?;
        filesystem.format(&disk.image).await?;
        disk.attach().await?;
        Ok(disk)
    }

    pub(crate) fn mount(&self) -> &Path {
        &self.mount
    }

    /// # Errors
    /// If the image is already mounted or is damaged.
    pub(crate) async fn attach(&self) -> anyhow::Result<()> {
        run(&["mount", "-o", "loop", text(&self.image), text(&self.mount)]).await.map(drop)
    }

    /// Unmounts the disk, waiting for killed processes to release it.
    ///
    /// # Errors
    /// If the disk is still in use.
    pub(crate) async fn unmount(&self) -> anyhow::Result<()> {
        let mut tries = 0;
        loop {
            match run(&["umount", text(&self.mount)]).await {
                Ok(_) => return Ok(()),
                Err(error) if tries == UNMOUNT_TRIES => return Err(error),
                Err(_) => tries += 1,
            }
            sleep(UNMOUNT_PAUSE).await;
        }
    }

    /// Erases the disk by formatting it again.
    ///
    /// # Errors
    /// If the disk is in use.
    pub(crate) async fn empty(&self) -> anyhow::Result<()> {
        self.unmount().await?;
        self.filesystem.format(&self.image).await?;
        self.attach().await
    }

    /// Shuts the filesystem down. Unflushed data is lost, and every later operation fails with EIO.
    ///
    /// # Errors
    /// If the host does not support this.
    pub(crate) async fn cut(&self) -> anyhow::Result<()> {
        run(&["xfs_io", "-x", "-c", "shutdown", text(&self.mount)]).await.map(drop)
    }

    /// Fills the free space with a ballast file.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub(crate) async fn fill(&self) -> anyhow::Result<()> {
        let stat = rustix::fs::statvfs(&self.mount)?;
        let free = (stat.f_bavail * stat.f_frsize).saturating_sub(LEFT_BYTES);
        if free == 0 {
            return Ok(());
        }
        run(&["fallocate", "-l", &free.to_string(), text(&self.ballast())]).await.map(drop)
    }

    /// # Errors
    /// If the file cannot be removed.
    pub(crate) fn free(&self) -> anyhow::Result<()> {
        let ballast = self.ballast();
        if ballast.exists() {
            fs::remove_file(&ballast)?;
        }
        Ok(())
    }

    fn ballast(&self) -> PathBuf {
        self.mount.join("ballast")
    }

    /// Limits a process's write throughput on this disk. The cgroup's name must have the sandbox's prefix.
    ///
    /// # Errors
    /// If the host does not support this.
    pub(crate) fn slow(&self, group: &str, pid: u32, bytes_per_s: u64) -> anyhow::Result<()> {
        let group = Path::new(THROTTLES).join(group);
        fs::create_dir_all(&group).with_context(|| group.display().to_string())?;
        let device = rustix::fs::stat(&self.mount)?.st_dev;
        let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
        let limit = format!("{major}:{minor} {bytes_per_s}");
        fs::write(group.join("blkio.throttle.write_bps_device"), limit)
            .context("cannot set the cgroup's limit")?;
        fs::write(group.join("cgroup.procs"), pid.to_string())
            .context("cannot move the process into the cgroup")
    }

    /// Removes the throughput limit.
    ///
    /// # Errors
    /// If the cgroup cannot be changed.
    pub(crate) fn fast(&self, group: &str) -> anyhow::Result<()> {
        let group = Path::new(THROTTLES).join(group);
        let device = rustix::fs::stat(&self.mount)?.st_dev;
        let limit = format!("{}:{} 0", rustix::fs::major(device), rustix::fs::minor(device));
        fs::write(group.join("blkio.throttle.write_bps_device"), limit)
            .context("cannot remove the cgroup's limit")?;
        for pid in fs::read_to_string(group.join("cgroup.procs"))?.lines() {
            // The process may have exited.
            let _ = fs::write(Path::new(THROTTLES).join("cgroup.procs"), pid);
        }
        // The cgroup may still be busy. The sandbox removes it later in that case.
        let _ = fs::remove_dir(&group);
        Ok(())
    }
}

/// # Panics
/// If the path is not UTF-8. The harness generates only ASCII paths.
pub(crate) fn text(path: &Path) -> &str {
    path.to_str().expect("the run's paths are ASCII")
}
