//! The files of one node in a backup directory. Every function that accesses them may block indefinitely.
//!
//! Other nodes, clusters and programs may share the directory. A file belongs to this node only if its name is exactly
//! `raftsman-CLUSTER_ID-NODE_ID-TIME.snapshot`, and it gets that name only after it has been synced and verified.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use bytes::Bytes;
use raftsman_domain::Timestamp;
use raftsman_platform::permissions;
use raftsman_storage::NodeId;

use super::file::inspect;

const EXTENSION: &str = ".snapshot";

#[derive(Clone, Debug)]
pub(super) struct BackupDirectory {
    path: PathBuf,
    prefix: String,
}

impl BackupDirectory {
    pub(super) fn new(path: &Path, cluster_id: &str, node_id: NodeId) -> BackupDirectory {
        BackupDirectory { path: path.to_owned(), prefix: format!("raftsman-{cluster_id}-{node_id}-") }
    }

    /// Creates the directory if it is missing, and removes the file of an interrupted backup.
    pub(super) fn prepare(&self) -> anyhow::Result<()> {
        permissions::create_directory(&self.path).context("cannot create the directory")?;
        remove(&self.partial_file())
    }

    /// Returns the times of this node's backups, oldest first.
    pub(super) fn list(&self) -> anyhow::Result<Vec<Timestamp>> {
        let mut times = Vec::new();
        for entry in fs::read_dir(&self.path).context("cannot list the directory")? {
            let entry = entry.context("cannot list the directory")?;
            let time = entry.file_name().to_str().and_then(|name| self.time_of(name));
            times.extend(time.filter(|_| entry.file_type().is_ok_and(|kind| kind.is_file())));
        }
        times.sort_unstable();
        Ok(times)
    }

    pub(super) fn shares_file_system_with(&self, other: &Path) -> anyhow::Result<bool> {
        Ok(fs::metadata(&self.path)?.dev() == fs::metadata(other)?.dev())
    }

    /// Writes and verifies a backup, and returns its path. A failure leaves no incomplete file behind.
    pub(super) fn write(
        &self,
        time: Timestamp,
        chunks: impl Iterator<Item = anyhow::Result<Bytes>>,
    ) -> anyhow::Result<PathBuf> {
        let (partial, path) = (self.partial_file(), self.path.join(self.name_of(time)));
        let written = write_verified(&partial, chunks)
            .and_then(|()| fs::rename(&partial, &path).context("cannot rename the file"));
        if written.is_err() {
            // If this fails too, `prepare` reports it at the next attempt.
            let _ = remove(&partial);
        }
        written?;
        match File::open(&self.path).and_then(|directory| directory.sync_all()) {
            // Some network file systems cannot sync directories.
            Err(error)
                if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => {}
            synced => synced.context("cannot sync the directory")?,
        }
        Ok(path)
    }

    /// Deletes all but `keep` backups up to the one of the time `newest`. Files with later times stem from a wrong clock,
    /// and are neither counted nor deleted.
    pub(super) fn prune(&self, newest: Timestamp, keep: usize) -> anyhow::Result<()> {
        let mut surplus = self.list()?.into_iter().rev().filter(|time| *time <= newest).skip(keep);
        surplus.try_for_each(|time| remove(&self.path.join(self.name_of(time))))
    }

    fn partial_file(&self) -> PathBuf {
        self.path.join(format!(".{}partial", self.prefix))
    }

    /// Uses the basic format of ISO 8601, because some file systems reject colons.
    fn name_of(&self, time: Timestamp) -> String {
        format!("{}{}{EXTENSION}", self.prefix, time.to_string().replace(['-', ':'], ""))
    }

    fn time_of(&self, name: &str) -> Option<Timestamp> {
        let time: jiff::Timestamp = name.strip_prefix(&self.prefix)?.strip_suffix(EXTENSION)?.parse().ok()?;
        let time = Timestamp::from_millis(time.as_millisecond().try_into().ok()?);
        (self.name_of(time) == name).then_some(time)
    }
}

fn write_verified(path: &Path, chunks: impl Iterator<Item = anyhow::Result<Bytes>>) -> anyhow::Result<()> {
    let mut file = permissions::open(OpenOptions::new().write(true).create_new(true), path)
        .context("cannot create a file")?;
    for chunk in chunks {
        file.write_all(&chunk?).context("cannot write the file")?;
    }
    file.sync_all().context("cannot sync the file")?;
    drop(file);
    inspect(File::open(path).context("cannot read the file back")?).context("the verification failed")?;
    Ok(())
}

fn remove(path: &Path) -> anyhow::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.with_context(|| format!("cannot delete {}", path.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pruning_deletes_only_the_oldest_files_of_this_node() {
        let home = tempfile::tempdir().unwrap();
        let of = |cluster, node| BackupDirectory::new(home.path(), cluster, node);
        let (own, times) = (of("aa", 1), [1000, 2500, 3000, 9000].map(Timestamp::from_millis));
        let oldest = own.name_of(times[0]);
        let foreign = [
            of("aa", 12).name_of(times[0]),
            of("bb", 1).name_of(times[0]),
            format!("{oldest}.gpg"),
            oldest.replace(EXTENSION, "-keep.snapshot"),
            ".raftsman-aa-12-partial".to_owned(),
        ];
        for name in foreign.iter().chain(&times.map(|time| own.name_of(time))) {
            fs::write(home.path().join(name), "").unwrap();
        }
        fs::write(own.partial_file(), "").unwrap();
        own.prepare().unwrap();
        own.prune(times[2], 2).unwrap();
        assert_eq!(own.list().unwrap(), times[1..]);
        assert!(foreign.iter().all(|name| home.path().join(name).exists()));
        assert!(!own.partial_file().exists());
    }

    #[test]
    fn backup_that_fails_verification_leaves_no_file() {
        let home = tempfile::tempdir().unwrap();
        let truncated = [Ok(Bytes::from_static(b"raftsman snapshot 1 by 0.1.0\n"))].into_iter();
        let error = BackupDirectory::new(home.path(), "aa", 1).write(Timestamp::ZERO, truncated).unwrap_err();
        assert_eq!(error.to_string(), "the verification failed");
        assert_eq!(fs::read_dir(home.path()).unwrap().count(), 0);
    }
}
