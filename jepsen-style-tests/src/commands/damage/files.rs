//! Damages one file of a stopped JobTracker's data directory, chosen by a seeded generator.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

/// The maximum size of an overwrite, which is one page.
const CHUNK_BYTES: usize = 4096;

/// RocksDB writes these files, and nothing depends on their content.
const UNUSED: [&str; 3] = ["LOG", "OPTIONS", "IDENTITY"];

/// Which files may be chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Area {
    /// The write-ahead files of the Raft log, which hold the newest entries and the vote.
    LogTail,
    Log,
    State,
    Snapshot,
    /// The files beside those directories, such as `node.json`.
    Metadata,
}

impl Area {
    /// Any five consecutive seeds cover all areas.
    pub(crate) fn of_seed(seed: u64) -> Area {
        [Area::LogTail, Area::Log, Area::State, Area::Snapshot, Area::Metadata][(seed % 5) as usize]
    }

    fn contains(self, name: &str) -> bool {
        match self {
            Area::LogTail => name.starts_with("log/") && name.ends_with(".log"),
            Area::Log => name.starts_with("log/"),
            Area::State => name.starts_with("state/") && !Area::Snapshot.contains(name),
            Area::Snapshot => name.starts_with("state/snap-"),
            Area::Metadata => !name.contains('/'),
        }
    }
}

/// Damages one file of `area`, or any file if the area has none, and describes the damage.
///
/// # Errors
/// If the directory has no files, or they cannot be written.
pub(crate) fn damage(data: &Path, area: Area, rng: &mut fastrand::Rng) -> anyhow::Result<String> {
    let mut paths = Vec::new();
    gather(data, &mut paths)?;
    let mut names: Vec<String> =
        paths.iter().map(|path| path.strip_prefix(data).unwrap_or(path).display().to_string()).collect();
    names.sort();
    if names.iter().any(|name| area.contains(name)) {
        names.retain(|name| area.contains(name));
    }
    let name = rng.choice(names).context("there are no files to damage")?;
    let how = damage_file(&data.join(&name), rng).context(name.clone())?;
    Ok(format!("{name}: {how}"))
}

/// It writes in place, so that a table file is damaged under all of its hard links, as on a failing disk.
fn damage_file(path: &Path, rng: &mut fastrand::Rng) -> anyhow::Result<String> {
    let content = fs::read(path)?;
    let (file, size) = (fs::File::options().write(true).open(path)?, content.len());
    let at = rng.usize(..size);
    let length = CHUNK_BYTES.min(size - at);
    let (bytes, how) = match rng.u8(..8) {
        0 => {
            fs::remove_file(path)?;
            return Ok("removed".into());
        }
        1 | 2 => {
            file.set_len(at as u64)?;
            return Ok(format!("truncated to {at} of {size} bytes"));
        }
        3 => (vec![0; length], "zeros"),
        4 => (std::iter::repeat_with(|| rng.u8(..)).take(length).collect(), "random bytes"),
        5 => (content[rng.usize(..=size - length)..][..length].to_vec(), "a misdirected write"),
        _ => (vec![content[at] ^ (1 << rng.u8(..8))], "a flipped bit"),
    };
    file.write_all_at(&bytes, at as u64)?;
    Ok(format!("{how} at {at} of {size} bytes"))
}

/// Skips empty and unused files.
fn gather(dir: &Path, files: &mut Vec<PathBuf>) -> anyhow::Result<()> {
    for entry in fs::read_dir(dir).with_context(|| dir.display().to_string())? {
        let path = entry?.path();
        let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        if path.is_dir() {
            gather(&path, files)?;
        } else if path.metadata()?.len() > 0 && !UNUSED.iter().any(|unused| name.starts_with(unused)) {
            files.push(path);
        }
    }
    Ok(())
}
