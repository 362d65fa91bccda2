//! Tracks the host resources of a test run under one id: the namespaces `jst<id>-*`, their processes, and the
//! images and mounts in `/tmp/jst-<id>`. A guard removes them, even after a panic or Ctrl-C. `jst clean`
//! removes those of killed runs.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process, test_kill_process};

use crate::host::cpu_limit::CpuLimit;
use crate::host::system_command::run_blocking;

const PREFIX: &str = "jst-";
/// The number of attempts to unmount a disk that a killed process has not released yet.
const UNMOUNT_TRIES: u32 = 50;

/// The host resources of one test run. Dropping it removes them.
#[derive(Debug)]
pub(crate) struct Sandbox {
    id: String,
    dir: PathBuf,
}

impl Sandbox {
    /// Creates a sandbox that is named after this process's id, and is therefore unique.
    ///
    /// # Errors
    /// If the directory cannot be created.
    pub(crate) fn take() -> anyhow::Result<Sandbox> {
        let pid = std::process::id();
        let sandbox =
            Sandbox { id: format!("{pid:x}"), dir: std::env::temp_dir().join(format!("{PREFIX}{pid:x}")) };
        sandbox.remove();
        fs::create_dir_all(&sandbox.dir).with_context(|| sandbox.dir.display().to_string())?;
        fs::write(sandbox.dir.join("pid"), pid.to_string())?;
        Ok(sandbox)
    }

    /// Returns the directory for images, mounts and sockets.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The network namespace of a host of this run.
    pub(crate) fn namespace(&self, host: &str) -> String {
        format!("jst{}-{host}", self.id)
    }

    fn remove(&self) {
        let ours = format!("jst{}-", self.id);
        let namespaces: Vec<String> =
            namespaces().into_iter().filter(|name| name.starts_with(&ours)).collect();
        for namespace in &namespaces {
            kill_all_in(namespace);
        }
        for mount in mounts_under(&self.dir) {
            unmount(&mount);
        }
        for namespace in &namespaces {
            log_error(run_blocking(&["ip", "netns", "del", namespace]).map(drop));
        }
        CpuLimit::remove_all(&ours);
        if self.dir.exists() {
            log_error(fs::remove_dir_all(&self.dir).with_context(|| self.dir.display().to_string()));
        }
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        self.remove();
    }
}

/// Removes the sandboxes whose processes have exited, and returns their ids.
///
/// # Errors
/// If the temporary directory cannot be read.
pub(crate) fn clean() -> anyhow::Result<Vec<String>> {
    let mut cleaned = Vec::new();
    for entry in fs::read_dir(std::env::temp_dir())? {
        let dir = entry?.path();
        let Some(id) =
            dir.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_prefix(PREFIX))
        else {
            continue;
        };
        // A directory without a pid file is not a sandbox.
        let Ok(owner) = fs::read_to_string(dir.join("pid")) else { continue };
        let owner = owner.parse().ok();
        let is_running = owner.and_then(Pid::from_raw).is_some_and(|pid| test_kill_process(pid).is_ok());
        if !is_running {
            cleaned.push(id.to_owned());
            drop(Sandbox { id: id.to_owned(), dir: dir.clone() });
        }
    }
    Ok(cleaned)
}

fn namespaces() -> Vec<String> {
    let listed = run_blocking(&["ip", "netns", "list"]).unwrap_or_default();
    listed.lines().filter_map(|line| line.split_whitespace().next()).map(str::to_owned).collect()
}

fn kill_all_in(namespace: &str) {
    let listed = run_blocking(&["ip", "netns", "pids", namespace]).unwrap_or_default();
    for pid in listed.lines().filter_map(|line| line.trim().parse::<i32>().ok()) {
        if u32::try_from(pid) != Ok(std::process::id())
            && let Some(pid) = Pid::from_raw(pid)
        {
            // The process may have exited.
            let _ = kill_process(pid, Signal::KILL);
        }
    }
}

fn mounts_under(dir: &Path) -> Vec<String> {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let points = mounts.lines().filter_map(|line| line.split(' ').nth(1));
    points.filter(|point| Path::new(point).starts_with(dir)).map(str::to_owned).collect()
}

fn unmount(mount: &str) {
    let mut last = Ok(String::new());
    for _ in 0..UNMOUNT_TRIES {
        last = run_blocking(&["umount", mount]);
        if last.is_ok() {
            return;
        }
        log_error(run_blocking(&["sleep", "0.1"]).map(drop));
    }
    log_error(last.map(drop));
}

/// Prints an error instead of returning it, so that cleanup continues.
fn log_error(result: anyhow::Result<()>) {
    if let Err(error) = result {
        eprintln!("while cleaning up: {error:#}");
    }
}
