//! Detects that the file system of the backup directory is no longer mounted. Backups would otherwise continue unnoticed on the
//! disk below the mount point. The mount point is kept in the data directory, because a mount is most often lost in a reboot.

use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};

const FILE_NAME: &str = "backup-mount";

/// Fails if `backup_dir` is below a former mount point, and otherwise records its current one. It may block indefinitely.
pub(super) fn check(backup_dir: &Path, data_dir: &Path) -> anyhow::Result<()> {
    let backup_dir = resolve(&std::path::absolute(backup_dir).context("cannot resolve the directory")?);
    let (current, file) = (mount_point(&backup_dir), data_dir.join(FILE_NAME));
    let known = PathBuf::from(OsString::from_vec(fs::read(&file).unwrap_or_else(|_| b"/".into())));
    ensure!(
        !backup_dir.starts_with(&known) || current.starts_with(&known),
        "the file system at {} is no longer mounted; mount it, or delete {} to write backups without it",
        known.display(),
        file.display()
    );
    // A failing data disk must not prevent a backup.
    if current != known
        && let Err(error) = raftsman_storage::replace_file(&file, current.as_os_str().as_bytes())
    {
        raftsman_log::warn!(path = %file.display(), %error, "failed to record the mount point of backup.dir");
    }
    Ok(())
}

/// Resolves the symbolic links in the part of the path that exists.
fn resolve(path: &Path) -> PathBuf {
    let resolved = path
        .ancestors()
        .find_map(|start| Some(start.canonicalize().ok()?.join(path.strip_prefix(start).ok()?)));
    resolved.unwrap_or_else(|| path.to_owned())
}

/// Returns the top directory of the file system on which `path` is, or would be created.
fn mount_point(path: &Path) -> &Path {
    let devices: Vec<_> =
        path.ancestors().filter_map(|dir| Some((dir, fs::metadata(dir).ok()?.dev()))).collect();
    devices.windows(2).find(|pair| pair[0].1 != pair[1].1).map_or(Path::new("/"), |pair| pair[0].0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mount_point_is_recorded_and_a_directory_below_a_former_one_is_rejected() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().canonicalize().unwrap();
        check(Path::new("/dev/backups"), &data).unwrap();
        assert_eq!(fs::read(data.join(FILE_NAME)).unwrap(), b"/dev");
        fs::write(data.join(FILE_NAME), data.join("mnt").as_os_str().as_bytes()).unwrap();
        let error = check(&data.join("mnt/backups"), &data).unwrap_err();
        assert!(error.to_string().contains("no longer mounted"), "{error}");
        check(&data.join("elsewhere"), &data).unwrap();
    }
}
