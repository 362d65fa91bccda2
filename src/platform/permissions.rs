//! Keeps files that hold payloads and secret params readable by their owner only.
//!
//! RocksDB creates its files with mode 0644 minus the umask, so a process that stores data tightens its umask. Jobs must
//! not inherit that: they get the umask that the process started with.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use parking_lot::Mutex;
use rustix::fs::Mode;
use rustix::process::umask;

/// The permission bits of the group and of all other users.
const NOT_OWNER: u32 = 0o077;

/// The umask that the process started with; `None` until it is tightened.
static ORIGINAL_UMASK: Mutex<Option<Mode>> = Mutex::new(None);

/// Makes this process create files with mode 0600 and directories with mode 0700 from now on.
pub fn tighten_umask() {
    ORIGINAL_UMASK.lock().get_or_insert_with(|| umask(Mode::RWXG | Mode::RWXO));
}

/// Returns the umask for jobs, if it differs from that of this process.
#[cfg(target_os = "linux")]
pub fn original_umask() -> Option<u32> {
    ORIGINAL_UMASK.lock().map(|mask| mask.bits())
}

/// Starts a child process with the original umask. A file that another thread creates meanwhile gets that umask too; the
/// mode of its directory still protects it.
pub fn with_original_umask<T>(spawn: impl FnOnce() -> T) -> T {
    let guard = ORIGINAL_UMASK.lock();
    let Some(original) = *guard else {
        drop(guard);
        return spawn();
    };
    let tight = umask(original);
    let child = spawn();
    umask(tight);
    child
}

/// Creates a missing directory with mode 0700. Its parents get the usual mode, and an existing directory keeps its own.
pub fn create_directory(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Opens a file so that it has mode 0600, whether it is new or not.
pub fn open(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    let file = options.mode(0o600).open(path)?;
    let metadata = file.metadata()?;
    // The path may name a device or a pipe, such as /dev/stdout.
    if metadata.is_file() {
        warn_if_failed(path, restrict(path, &metadata));
    }
    Ok(file)
}

/// Like [`File::create`], with mode 0600.
pub fn create(path: &Path) -> io::Result<File> {
    open(OpenOptions::new().write(true).create(true).truncate(true), path)
}

/// Removes the permissions of other users from `path` and everything below it. Symbolic links below it are not followed.
///
/// A failure is only logged: the root of a mounted volume often belongs to another user, and the node must still start.
pub fn restrict_tree(path: &Path) {
    let Ok(metadata) = fs::metadata(path) else { return };
    warn_if_failed(path, restrict(path, &metadata));
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| !kind.is_symlink()) && entry.file_name() != "lost+found" {
            restrict_tree(&entry.path());
        }
    }
}

fn restrict(path: &Path, metadata: &Metadata) -> io::Result<()> {
    let mode = metadata.permissions().mode();
    if mode & NOT_OWNER == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & !NOT_OWNER))
}

fn warn_if_failed(path: &Path, result: io::Result<()>) {
    if let Err(error) = result {
        raftsman_log::warn!(
            path = %path.display(), %error,
            "cannot remove other users' permissions; run `chmod go-rwx` on it as its owner"
        );
    }
}
