//! The commit that this program was built from.
//!
//! Only `main.rs` embeds it and passes it in at start-up, so a new commit does not recompile the library. There is no build
//! script for the same reason.

use std::path::Path;
use std::sync::OnceLock;

/// Reported by a build that has no source for its commit. An empty commit means a release that does not report one.
const UNKNOWN: &str = "unknown";
/// Every source is shortened to this, so that builds of one commit compare equal.
const DIGITS: usize = 7;

static COMMIT: OnceLock<String> = OnceLock::new();

/// Where a build can find its commit, in order of preference.
#[derive(Clone, Copy, Debug)]
pub struct CommitSources {
    /// A placeholder that `git archive` replaces with the commit.
    pub archive: &'static str,
    /// `RAFTSMAN_COMMIT` at compile time, which `make` sets. It may end in `-dirty`.
    pub variable: Option<&'static str>,
    /// The source directory. `cargo install --git` names it after the commit.
    pub directory: &'static str,
}

/// The abbreviated commit of this program, or `unknown`.
pub fn build_commit() -> &'static str {
    COMMIT.get().map_or(UNKNOWN, String::as_str)
}

impl CommitSources {
    /// Sets the value that [`build_commit`] returns. Only the first call has an effect.
    pub fn register(self) {
        COMMIT.get_or_init(|| self.commit().unwrap_or_else(|| UNKNOWN.to_owned()));
    }

    fn commit(self) -> Option<String> {
        let directory = Path::new(self.directory);
        let is_cargo_checkout =
            directory.ancestors().nth(2).is_some_and(|above| above.ends_with("git/checkouts"));
        let checkout = directory.file_name().and_then(|name| name.to_str()).filter(|_| is_cargo_checkout);
        [Some(self.archive), self.variable, checkout].into_iter().flatten().find_map(abbreviate)
    }
}

fn abbreviate(text: &str) -> Option<String> {
    let (hash, suffix) = text.split_at(text.find('-').unwrap_or(text.len()));
    let is_hash = hash.len() >= DIGITS && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_hash.then(|| format!("{}{suffix}", &hash[..DIGITS]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commit_comes_from_an_archive_the_variable_or_a_cargo_checkout() {
        let checkout = "/home/ci/.cargo/git/checkouts/raftsman-0123456789abcdef/ccccccc";
        for (archive, variable, directory, expected) in [
            ("aaaaaaa0123", Some("bbbbbbb"), checkout, Some("aaaaaaa")),
            ("$Format:%H$", Some("bbbbbbb01-dirty"), checkout, Some("bbbbbbb-dirty")),
            ("$Format:%H$", Some(""), checkout, Some("ccccccc")),
            ("$Format:%H$", None, "/home/ci/ccccccc", None),
        ] {
            assert_eq!(CommitSources { archive, variable, directory }.commit().as_deref(), expected);
        }
    }
}
