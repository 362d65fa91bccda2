//! A directory that one process uses at a time.

use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

/// The lock of a directory, held until it is dropped or the process ends.
#[derive(Debug)]
pub struct DirectoryLock(File);

impl DirectoryLock {
    /// Locks the file at `path`, made if it is missing; `None` if somebody else holds it.
    ///
    /// # Errors
    /// If the file cannot be made or the file system knows no locks.
    pub fn take(path: &Path) -> io::Result<Option<DirectoryLock>> {
        let file = File::options().create(true).truncate(false).write(true).mode(0o600).open(path)?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Some(DirectoryLock(file))),
            Err(Errno::WOULDBLOCK) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

impl Drop for DirectoryLock {
    /// To close the file is not enough: a child that is being started has it too, until it becomes its own program.
    fn drop(&mut self) {
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_holds_it_at_a_time() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lock");
        let first = DirectoryLock::take(&path).unwrap().expect("nobody has it");
        assert!(DirectoryLock::take(&path).unwrap().is_none());
        drop(first);
        assert!(DirectoryLock::take(&path).unwrap().is_some());
        assert!(DirectoryLock::take(&directory.path().join("missing/lock")).is_err());
    }

    #[test]
    fn a_child_that_is_being_started_does_not_hold_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lock");
        let lock = DirectoryLock::take(&path).unwrap().expect("nobody has it");
        let _childs = lock.0.try_clone().unwrap();
        drop(lock);
        assert!(DirectoryLock::take(&path).unwrap().is_some());
    }
}
