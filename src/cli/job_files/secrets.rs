//! The `secret_params` of a job file, which say where each value is found. No message contains a value.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use super::tree::{Entry, Position};

/// All params of a job fit in this size, so a larger file is not a secret.
const VALUE_BYTES_MAX: usize = 64 << 10;
const ADVICE: &str = "must not be written in a job file; use {env: VARIABLE}, {file: PATH}, or no value to keep the stored one";

/// One secret param of a job.
#[derive(Clone, Debug)]
pub(super) struct Secret {
    pub(super) name: String,
    pub(super) at: Position,
    origin: Origin,
}

#[derive(Clone, Debug)]
enum Origin {
    Stored,
    Environment(String),
    File(PathBuf),
}

impl Secret {
    pub(super) fn parse(entry: &Entry) -> Result<Secret, &'static str> {
        let origin = match entry.value.entries() {
            None if entry.value.is_null() => Origin::Stored,
            Some([only]) if !only.value.is_null() => match (&*only.key, only.value.text()) {
                ("env", Some(name)) => Origin::Environment(name.into()),
                ("file", Some(path)) => Origin::File(path.into()),
                _ => return Err(ADVICE),
            },
            _ => return Err(ADVICE),
        };
        Ok(Secret { name: entry.key.to_string(), at: entry.at, origin })
    }

    /// Returns the value, or `None` if the stored value is to be kept.
    ///
    /// # Errors
    /// The reason why the value is unavailable.
    pub(super) fn value(&self, job_file: &Path) -> Result<Option<String>, String> {
        match &self.origin {
            Origin::Stored => Ok(None),
            // CI systems set the variable of a secret that a build may not read to the empty string.
            Origin::Environment(name) => match std::env::var(name) {
                Ok(value) if !value.is_empty() => Ok(Some(value)),
                _ => Err(format!("the environment variable {name} is unset, empty or not UTF-8")),
            },
            Origin::File(path) => {
                let path = job_file.parent().unwrap_or(Path::new("")).join(path);
                read_file(&path).map(Some).map_err(|error| format!("cannot read {}: {error}", path.display()))
            }
        }
    }
}

fn read_file(path: &Path) -> std::io::Result<String> {
    let mut text = String::new();
    if File::open(path)?.take(VALUE_BYTES_MAX as u64 + 1).read_to_string(&mut text)? > VALUE_BYTES_MAX {
        return Err(std::io::Error::other(format!("it is larger than {VALUE_BYTES_MAX} bytes")));
    }
    Ok(text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n')).unwrap_or(&text).to_owned())
}
