//! A run's marker: a temporary directory that exists for as long as the run and identifies all processes that
//! the run starts.
//!
//! A later process can use it to determine which run a process belongs to, whether that run was still active
//! when its TaskTracker died, and whether that TaskTracker is dead. Background processes of an ended run
//! still carry the marker, but its directory no longer exists. The directory also holds the script if the
//! script names its own interpreter.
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
pub(super) struct Mark {
    directory: String,
}

impl Mark {
    /// Creates the marker. A failure is only logged, because most runs work without the directory and a
    /// script that needs it reports its own error.
    pub(super) fn make(tasktracker: &str) -> Mark {
        // `u64::MAX` is excluded because it means "unlimited".
        let number = fastrand::u64(1..u64::MAX);
        let directory = format!("{}/{PREFIX}{}-{number:016x}", place(), this_process());
        let made = DirBuilder::new().mode(0o700).create(&directory);
        if let Err(error) = made.and_then(|()| fs::write(format!("{directory}/{TASKTRACKER}"), tasktracker)) {
            tracing::warn!(%error, directory, "cannot create the run's temporary directory");
        }
        Mark { directory }
    }

    pub(super) fn directory(&self) -> &str {
        &self.directory
    }

    /// Writes the script into the directory and returns its path.
    pub(super) fn keep_script(&self, script: &[u8]) -> io::Result<String> {
        let path = format!("{}/script", self.directory);
        OpenOptions::new().write(true).create_new(true).mode(0o700).open(&path)?.write_all(script)?;
        Ok(path)
    }
}

impl Drop for Mark {
    fn drop(&mut self) {
        remove(Path::new(&self.directory));
    }
}

/// Removes the marker directory of an ended run.
pub(super) fn remove(directory: &Path) {
    // The directory may never have been created.
    let _ = fs::remove_dir_all(directory);
}

fn place() -> String {
    let place = std::env::temp_dir();
    place.to_str().unwrap_or("/tmp").trim_end_matches('/').to_owned()
}

/// Returns the random number in the name of a marker directory.
fn number(directory: &str) -> Option<u64> {
    u64::from_str_radix(directory.rsplit_once('-')?.1, 16).ok()
}

/// Returns whether a process carries the marker of one of these directories.
pub(super) fn is_on(process: i32, directories: &[String]) -> bool {
    let environment = fs::read(format!("/proc/{process}/environ")).unwrap_or_default();
    let named = variable(&environment, VARIABLE);
    if named.is_some_and(|named| directories.iter().any(|directory| directory == named)) {
        return true;
    }
    let limit = limit_of_locks(process);
    limit.is_some() && directories.iter().any(|directory| number(directory) == limit)
}

/// Finds a variable in the contents of `/proc/PID/environ`.
fn variable<'a>(environment: &'a [u8], name: &str) -> Option<&'a str> {
    let entries = environment.split(|byte| *byte == 0).filter_map(|entry| std::str::from_utf8(entry).ok());
    entries.filter_map(|entry| entry.split_once('=')).find(|(is, _)| *is == name).map(|(_, value)| value)
}

/// Returns the process's `RLIMIT_LOCKS` soft limit, or `None` if it is unlimited.
fn limit_of_locks(process: i32) -> Option<u64> {
    let limits = fs::read_to_string(format!("/proc/{process}/limits")).ok()?;
    let limit = limits.lines().find_map(|line| line.strip_prefix("Max file locks"))?;
    limit.split_whitespace().next()?.parse().ok()
}

/// Marks the processes that `spawn` starts. This temporarily changes the caller's own limit, so no other
/// thread may start a process at the same time.
#[cfg(target_os = "linux")]
pub(super) fn on_what_begins<T>(directory: &str, begin: impl FnOnce() -> T) -> T {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let before = getrlimit(Resource::Locks);
    // If the hard limit is lower, this fails and only the environment variable marks the process.
    let _ = setrlimit(Resource::Locks, Rlimit { current: number(directory), ..before });
    let begun = begin();
    let _ = setrlimit(Resource::Locks, before);
    begun
}

/// Marks a process that has just started, and thereby all its future children.
#[cfg(target_os = "linux")]
pub(super) fn put_on(process: rustix::process::Pid, directory: &str) {
    use rustix::process::{Resource, Rlimit, getrlimit, prlimit};
    let marked = Rlimit { current: number(directory), ..getrlimit(Resource::Locks) };
    // This fails if the process has already exited or changed its user.
    let _ = prlimit(Some(process), Resource::Locks, marked);
}

/// Returns the marker directories of the runs that were active when an earlier process of this TaskTracker
/// died.
#[cfg(target_os = "linux")]
pub(super) fn left_by_the_dead(tasktracker: &str) -> Vec<std::path::PathBuf> {
    let entries = fs::read_dir(place()).into_iter().flatten().filter_map(Result::ok);
    entries.map(|entry| entry.path()).filter(|directory| is_left(directory, tasktracker)).collect()
}

#[cfg(target_os = "linux")]
fn is_left(directory: &Path, tasktracker: &str) -> bool {
    use std::os::unix::fs::MetadataExt as _;
    let name =
        directory.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_prefix(PREFIX));
    let Some((pid, began)) = name.and_then(|name| name.rsplit_once('-')?.0.split_once('-')) else {
        return false;
    };
    let lives = pid.parse().ok().and_then(began_at).is_some_and(|at| at.to_string() == began);
    // The temporary directory is world-writable, so only directories that this user owns may select processes
    // to stop.
    let ours = || {
        fs::symlink_metadata(directory).is_ok_and(|made| made.uid() == rustix::process::geteuid().as_raw())
    };
    !lives && ours() && fs::read(directory.join(TASKTRACKER)).is_ok_and(|name| name == tasktracker.as_bytes())
}

/// Returns this process's pid and start time, which distinguish it from a later process with the same pid.
fn this_process() -> &'static str {
    static THIS: OnceLock<String> = OnceLock::new();
    THIS.get_or_init(|| {
        let pid = std::process::id();
        format!("{pid}-{}", i32::try_from(pid).ok().and_then(began_at).unwrap_or_default())
    })
}

#[cfg(target_os = "linux")]
fn began_at(pid: i32) -> Option<u64> {
    let stat = procfs::process::Process::new(pid).ok()?.stat().ok()?;
    (!matches!(stat.state, 'Z' | 'X')).then_some(stat.starttime)
}

#[cfg(not(target_os = "linux"))]
fn began_at(_pid: i32) -> Option<u64> {
    None
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_left_by_the_dead_only_if_it_is_of_this_tasktracker_and_that_is_dead() {
        let mark = Mark::make("w1");
        assert!(Path::new(mark.directory()).is_dir());
        assert!(!is_left(Path::new(mark.directory()), "w1"), "this process is still running");
        // The same pid with a different start time.
        let place = tempfile::tempdir().unwrap();
        let dead = place.path().join(format!("{PREFIX}{}-1-ab", std::process::id()));
        assert!(!is_left(&dead, "w1"), "the run had ended");
        fs::create_dir(&dead).unwrap();
        assert!(!is_left(&dead, "w1"), "the directory names no tasktracker");
        fs::write(dead.join(TASKTRACKER), "w1").unwrap();
        assert!(is_left(&dead, "w1") && !is_left(&dead, "w2"));
        let directory = mark.directory().to_owned();
        drop(mark);
        assert!(!Path::new(&directory).exists());
    }

    #[test]
    fn the_mark_stays_when_the_environment_is_wiped() {
        let mark = Mark::make("w1");
        let sleeps = || std::process::Command::new("sleep").arg("1000").env_clear().spawn().unwrap();
        let is_on = |child: &std::process::Child| {
            super::is_on(i32::try_from(child.id()).unwrap(), &[mark.directory().to_owned()])
        };
        let mut child = sleeps();
        assert!(!is_on(&child));
        put_on(rustix::process::Pid::from_child(&child), mark.directory());
        assert!(is_on(&child));
        child.kill().unwrap();
        child.wait().unwrap();
    }
}
