//! Replaces the content of a file so that a failure leaves either the old content or the new one.

use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::Path;

use tempfile::NamedTempFile;

/// Writes what `content` reads to `path`, and follows symbolic links. The file keeps its owner and permissions. A file that
/// cannot be replaced by renaming, such as a device, a mounted file or one with hard links, is overwritten in place.
///
/// # Errors
/// Fails if the file cannot be written.
pub(crate) fn replace_file<Content: Read>(path: &Path, content: impl Fn() -> Content) -> io::Result<()> {
    let target = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    if let Some(mut staged) = stand_in(&target) {
        io::copy(&mut content(), staged.as_file_mut())?;
        staged.as_file().sync_all()?;
        if staged.persist(&target).is_ok() {
            return Ok(());
        }
    }
    io::copy(&mut content(), &mut File::create(path)?).map(drop)
}

/// Creates an empty file beside `target` that can take its place.
fn stand_in(target: &Path) -> Option<NamedTempFile> {
    let directory = std::path::absolute(target).ok()?.parent()?.to_owned();
    let create = |mode| {
        tempfile::Builder::new().permissions(Permissions::from_mode(mode)).tempfile_in(&directory).ok()
    };
    let Ok(old) = fs::symlink_metadata(target) else { return create(0o666) };
    if !old.is_file() || old.nlink() > 1 || File::options().write(true).open(target).is_err() {
        return None;
    }
    let staged = create(0o600)?;
    fchown(staged.as_file(), Some(old.uid()), Some(old.gid())).ok()?;
    staged.as_file().set_permissions(old.permissions()).ok()?;
    Some(staged)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Broken;

    impl Read for Broken {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            Err(io::Error::other("the disk has failed"))
        }
    }

    #[test]
    fn file_is_replaced_whole_or_not_at_all_and_keeps_its_links_and_mode() {
        let folder = tempfile::tempdir().unwrap();
        let [file, link, second] = ["file", "link", "second"].map(|name| folder.path().join(name));
        replace_file(&file, || &b"old"[..]).unwrap();
        fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        assert!(replace_file(&link, || b"half".chain(Broken)).is_err());
        assert_eq!(fs::read(&file).unwrap(), b"old");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
        replace_file(&link, || &b"new"[..]).unwrap();
        assert_eq!(
            (fs::read(&file).unwrap(), fs::metadata(&file).unwrap().mode() & 0o777),
            (b"new".into(), 0o640)
        );
        fs::hard_link(&file, &second).unwrap();
        replace_file(&file, || &b"both"[..]).unwrap();
        assert_eq!(fs::read(&second).unwrap(), b"both");
    }
}
