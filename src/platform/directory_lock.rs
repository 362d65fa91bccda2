//! An exclusive file lock that prevents two processes from using the same directory.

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
    /// Locks the file at `path`, creating it if necessary. Returns `None` if the lock is already held.
    ///
    /// # Errors
    /// Fails if the file cannot be created or the file system does not support locks.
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
    /// Unlocks explicitly. Closing the file is not enough, because a forked child shares the descriptor until
    /// it calls `exec`.
    fn drop(&mut self) {
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_is_exclusive() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lock");
        let first = DirectoryLock::take(&path).unwrap().expect("the lock is free");
        assert!(DirectoryLock::take(&path).unwrap().is_none());
        drop(first);
        assert!(DirectoryLock::take(&path).unwrap().is_some());
        assert!(DirectoryLock::take(&directory.path().join("missing/lock")).is_err());
    }

    #[test]
    fn forked_child_does_not_keep_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lock");
        let lock = DirectoryLock::take(&path).unwrap().expect("the lock is free");
        let _childs = lock.0.try_clone().unwrap();
        drop(lock);
        assert!(DirectoryLock::take(&path).unwrap().is_some());
    }
}
