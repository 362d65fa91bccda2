//! Collects a process's output in a file. Unlike a pipe, a file never blocks the writer or the reader.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use tempfile::{NamedTempFile, TempPath};

use crate::wait;

/// Enough for a panic message and the events before it.
const TAIL_LINES: usize = 20;

/// A log file. Its last lines are printed if it is dropped while a test is failing.
#[derive(Debug)]
pub struct Log {
    name: String,
    path: PathBuf,
    _temporary: Option<TempPath>,
}

impl Log {
    /// Creates a log that is deleted when it is dropped. The name appears in failure messages.
    pub fn temporary(name: &str) -> Log {
        let path = NamedTempFile::new().expect("a temporary file can be created").into_temp_path();
        Log { name: name.to_owned(), path: path.to_path_buf(), _temporary: Some(path) }
    }

    /// Uses the file at `path`, which need not exist yet. The file is neither truncated nor deleted.
    pub fn at(path: impl AsRef<Path>) -> Log {
        let path = path.as_ref().to_owned();
        Log { name: path.display().to_string(), path, _temporary: None }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Opens the log for appending, for use as a command's stdout or stderr.
    pub fn writer(&self) -> File {
        let file = File::options().create(true).append(true).open(&self.path);
        file.unwrap_or_else(|error| panic!("cannot open {}: {error}", self.path.display()))
    }

    /// Returns the output so far.
    pub fn bytes(&self) -> Vec<u8> {
        fs::read(&self.path).unwrap_or_default()
    }

    /// Returns the output so far, with invalid UTF-8 replaced.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes()).into_owned()
    }

    /// Returns the last lines, for failure messages.
    pub fn tail(&self) -> String {
        let text = self.text();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
    }

    /// Returns the first line that contains `needle`. A line that is still being written does not count.
    pub fn find_line(&self, needle: &str) -> Option<String> {
        let text = self.text();
        let (complete, _partial) = text.rsplit_once('\n')?;
        complete.lines().find(|line| line.contains(needle)).map(str::to_owned)
    }

    /// Blocks until a line contains `needle`, and returns that line.
    #[track_caller]
    pub fn wait_for_line(&self, needle: &str) -> String {
        wait::until(&format!("{needle:?} in the log of {}", self.name), || self.find_line(needle))
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("---- end of the log of {} ----\n{}", self.name, self.tail());
        }
    }
}
