//! A file of credentials or signing keys. It is read for each call, so that a rotation needs no restart.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_platform::input_file;

/// The largest file of credentials or keys. Servers accept no more headers than this.
const FILE_BYTES_MAX: usize = 64 << 10;

/// The lines of a file that are neither blank nor comments, each with its number.
pub(super) type Lines<'a> = [(usize, &'a str)];
pub(super) type Parse<T> = fn(&Lines<'_>) -> Result<T, String>;

#[derive(Debug)]
pub(super) struct SecretFile<T> {
    path: PathBuf,
    parse: Parse<T>,
    /// A pipe, such as that of `<(command)`, can be read only once.
    is_rereadable: bool,
    last: Mutex<LastRead<T>>,
}

#[derive(Debug)]
struct LastRead<T> {
    usable: Arc<T>,
    /// Why the file has been unusable since then. Each problem is logged once.
    problem: Option<String>,
}

impl<T> SecretFile<T> {
    pub(super) fn open(path: &Path, parse: Parse<T>) -> Result<SecretFile<T>, String> {
        let last = Mutex::new(LastRead { usable: Arc::new(read(path, parse)?), problem: None });
        Ok(SecretFile { path: path.to_owned(), parse, is_rereadable: path.is_file(), last })
    }

    /// Returns the file's content, or its last usable content while it is missing or invalid, as it is during a rewrite.
    pub(super) fn current(&self) -> Arc<T> {
        let mut last = self.last.lock();
        if self.is_rereadable {
            match read(&self.path, self.parse) {
                Ok(content) => *last = LastRead { usable: Arc::new(content), problem: None },
                Err(problem) if last.problem.as_ref() == Some(&problem) => {}
                Err(problem) => {
                    let file = self.path.display();
                    raftsman_log::warn!(%file, %problem, "a file of credentials or keys is unusable; calls use its last content");
                    last.problem = Some(problem);
                }
            }
        }
        Arc::clone(&last.usable)
    }
}

fn read<T>(path: &Path, parse: Parse<T>) -> Result<T, String> {
    let text = File::open(path)
        .and_then(|file| input_file::utf8_text(&input_file::read(file, FILE_BYTES_MAX)?))
        .map_err(|error| format!("cannot be read: {error}"))?;
    let lines = (1..).zip(text.lines().map(str::trim));
    parse(&Vec::from_iter(lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))))
}
