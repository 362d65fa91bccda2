//! A run's marker: a temporary directory that exists for as long as the run and identifies all processes that
//! the run starts.
//!
//! A later process can use it to determine which run a process belongs to, whether that run was still active
//! when its TaskTracker died, and whether that TaskTracker is dead. Background processes of an ended run
//! still carry the marker, but its directory no longer exists. The directory also holds the script if the
//! script names its own interpreter, the files of `workflow_files` and the socket of `checkpoints`.
//!
//! A process carries the marker in two ways. An environment variable names the directory, but daemons clear
//! their environment. The directory's random number is therefore also set as the `RLIMIT_LOCKS` soft limit,
//! which children inherit and which Linux has not enforced since 2.4.25. Only a login, such as `su`, resets
//! it.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::OnceLock;

/// The environment variable that holds the marker directory.
pub(super) const VARIABLE: &str = "RAFTSMAN_RUN_MARK";
const PREFIX: &str = "raftsman-run-";
/// The file that names the TaskTracker.
const TASKTRACKER: &str = "tasktracker";

/// A marker directory, which is removed on drop.
#[derive(Debug)]
pub(super) struct RunMarker {
    directory: String,
}

impl RunMarker {
    /// Creates the marker. A failure is only logged, because most runs work without the directory and a
    /// script that needs it reports its own error.
    pub(super) fn create(tasktracker: &str) -> RunMarker {
        // `u64::MAX` is excluded because it means "unlimited".
        let number = fastrand::u64(1..u64::MAX);
        let directory = format!("{}/{PREFIX}{}-{number:016x}", temp_root(), this_process());
        let made = DirBuilder::new().mode(0o700).create(&directory);
        if let Err(error) = made.and_then(|()| fs::write(format!("{directory}/{TASKTRACKER}"), tasktracker)) {
            raftsman_log::warn!(%error, directory, "cannot create the run's temporary directory");
        }
        RunMarker { directory }
    }

    pub(super) fn directory(&self) -> &str {
        &self.directory
    }

    /// Writes the script into the directory and returns its path.
    pub(super) fn write_script(&self, script: &[u8]) -> io::Result<String> {
        let path = format!("{}/script", self.directory);
        OpenOptions::new().write(true).create_new(true).mode(0o700).open(&path)?.write_all(script)?;
        Ok(path)
    }
}

impl Drop for RunMarker {
    fn drop(&mut self) {
        remove(Path::new(&self.directory));
    }
}

/// Removes the marker directory of an ended run.
pub(super) fn remove(directory: &Path) {
    // The directory may never have been created.
    let _ = fs::remove_dir_all(directory);
}

fn temp_root() -> String {
    let root = std::env::temp_dir();
    root.to_str().unwrap_or("/tmp").trim_end_matches('/').to_owned()
}

/// Returns the random number in the name of a marker directory.
fn number(directory: &str) -> Option<u64> {
    u64::from_str_radix(directory.rsplit_once('-')?.1, 16).ok()
}

/// Returns whether a process carries the marker of one of these directories.
pub(super) fn has_marker(process: i32, directories: &[String]) -> bool {
    let environment = fs::read(format!("/proc/{process}/environ")).unwrap_or_default();
    let named = variable(&environment, VARIABLE);
    if named.is_some_and(|named| directories.iter().any(|directory| directory == named)) {
        return true;
    }
    let limit = file_lock_limit(process);
    limit.is_some() && directories.iter().any(|directory| number(directory) == limit)
}

/// Finds a variable in the contents of `/proc/PID/environ`.
fn variable<'a>(environment: &'a [u8], name: &str) -> Option<&'a str> {
    let entries = environment.split(|byte| *byte == 0).filter_map(|entry| std::str::from_utf8(entry).ok());
    entries.filter_map(|entry| entry.split_once('=')).find(|(key, _)| *key == name).map(|(_, value)| value)
}

/// Returns the process's `RLIMIT_LOCKS` soft limit, or `None` if it is unlimited.
fn file_lock_limit(process: i32) -> Option<u64> {
    let limits = fs::read_to_string(format!("/proc/{process}/limits")).ok()?;
    let limit = limits.lines().find_map(|line| line.strip_prefix("Max file locks"))?;
    limit.split_whitespace().next()?.parse().ok()
}

/// Marks the processes that `spawn` starts. This temporarily changes the caller's own limit, so no other
/// thread may start a process at the same time.
#[cfg(target_os = "linux")]
pub(super) fn spawn_marked<T>(directory: &str, spawn: impl FnOnce() -> T) -> T {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let before = getrlimit(Resource::Locks);
    // If the hard limit is lower, this fails and only the environment variable marks the process.
    let _ = setrlimit(Resource::Locks, Rlimit { current: number(directory), ..before });
    let spawned = spawn();
    let _ = setrlimit(Resource::Locks, before);
    spawned
}

/// Marks a process that has just started, and thereby all its future children. A child that it has already started
/// carries only the environment variable. A supervisor has no such gap, because it uses [`spawn_marked`].
#[cfg(target_os = "linux")]
pub(super) fn mark_process(process: rustix::process::Pid, directory: &str) {
    use rustix::process::{Resource, Rlimit, getrlimit, prlimit};
    let marked = Rlimit { current: number(directory), ..getrlimit(Resource::Locks) };
    // This fails if the process has already exited or changed its user.
    let _ = prlimit(Some(process), Resource::Locks, marked);
}

/// Returns the marker directories of the runs that were active when an earlier process of this TaskTracker
/// died.
#[cfg(target_os = "linux")]
pub(super) fn abandoned_directories(tasktracker: &str) -> Vec<std::path::PathBuf> {
    let entries = fs::read_dir(temp_root()).into_iter().flatten().filter_map(Result::ok);
    entries.map(|entry| entry.path()).filter(|directory| is_abandoned(directory, tasktracker)).collect()
}

#[cfg(target_os = "linux")]
fn is_abandoned(directory: &Path, tasktracker: &str) -> bool {
    use std::os::unix::fs::MetadataExt as _;
    let name =
        directory.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_prefix(PREFIX));
    let Some((pid, began)) = name.and_then(|name| name.rsplit_once('-')?.0.split_once('-')) else {
        return false;
    };
    let is_running = pid.parse().ok().and_then(start_time).is_some_and(|at| at.to_string() == began);
    // The temporary directory is world-writable, so only directories that this user owns may select processes
    // to stop.
    let ours = || {
        fs::symlink_metadata(directory).is_ok_and(|made| made.uid() == rustix::process::geteuid().as_raw())
    };
    !is_running
        && ours()
        && fs::read(directory.join(TASKTRACKER)).is_ok_and(|name| name == tasktracker.as_bytes())
}

/// Returns this process's pid and start time, which distinguish it from a later process with the same pid.
fn this_process() -> &'static str {
    static THIS: OnceLock<String> = OnceLock::new();
    THIS.get_or_init(|| {
        let pid = std::process::id();
        format!("{pid}-{}", i32::try_from(pid).ok().and_then(start_time).unwrap_or_default())
    })
}

#[cfg(target_os = "linux")]
fn start_time(pid: i32) -> Option<u64> {
    let stat = procfs::process::Process::new(pid).ok()?.stat().ok()?;
    (!matches!(stat.state, 'Z' | 'X')).then_some(stat.starttime)
}

#[cfg(not(target_os = "linux"))]
fn start_time(_pid: i32) -> Option<u64> {
    None
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn marker_is_abandoned_only_if_its_process_is_dead_and_the_identity_matches() {
        let marker = RunMarker::create("w1");
        assert!(Path::new(marker.directory()).is_dir());
        assert!(!is_abandoned(Path::new(marker.directory()), "w1"), "this process is still running");
        // The same pid with a different start time.
        let root = tempfile::tempdir().unwrap();
        let dead = root.path().join(format!("{PREFIX}{}-1-ab", std::process::id()));
        assert!(!is_abandoned(&dead, "w1"), "the run had ended");
        fs::create_dir(&dead).unwrap();
        assert!(!is_abandoned(&dead, "w1"), "the directory names no tasktracker");
        fs::write(dead.join(TASKTRACKER), "w1").unwrap();
        assert!(is_abandoned(&dead, "w1") && !is_abandoned(&dead, "w2"));
        let directory = marker.directory().to_owned();
        drop(marker);
        assert!(!Path::new(&directory).exists());
    }

    #[test]
    fn marker_survives_a_cleared_environment() {
        let marker = RunMarker::create("w1");
        let sleeps = || std::process::Command::new("sleep").arg("1000").env_clear().spawn().unwrap();
        let is_on = |child: &std::process::Child| {
            super::has_marker(i32::try_from(child.id()).unwrap(), &[marker.directory().to_owned()])
        };
        let mut child = sleeps();
        assert!(!is_on(&child));
        mark_process(rustix::process::Pid::from_child(&child), marker.directory());
        assert!(is_on(&child));
        child.kill().unwrap();
        child.wait().unwrap();
    }
}
