//! Checks that all packages have the workspace's version, and that it is newer than every release.
//! Package managers do not replace an installed package with one of the same version.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;

use crate::{read, repository_path};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const RELEASED_VERSIONS: &str = "tests/released/versions.txt";

#[test]
fn every_copy_of_the_version_agrees() {
    let output = Command::new(repository_path("packaging/sync-version.sh")).arg("--check").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn version_exceeds_that_of_every_release() {
    for (commit, released) in released_versions() {
        assert!(
            components(VERSION) > components(&released),
            "version {VERSION} does not exceed {released} of release {commit}; \
             raise it in Cargo.toml and run packaging/sync-version.sh"
        );
    }
}

#[test]
fn every_release_has_a_recorded_version() {
    let folders: BTreeSet<_> = fs::read_dir(repository_path("tests/released"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.bytes().all(|byte| byte.is_ascii_hexdigit()))
        .collect();
    let recorded: BTreeSet<_> = released_versions().into_keys().collect();
    assert_eq!(recorded, folders, "{RELEASED_VERSIONS} must have one line for each release's folder");
}

/// Maps the commit of each release to its version.
fn released_versions() -> BTreeMap<String, String> {
    read(RELEASED_VERSIONS)
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| line.split_once(' ').expect("a line has a commit and a version"))
        .map(|(commit, version)| (commit.to_owned(), version.to_owned()))
        .collect()
}

fn components(version: &str) -> Vec<u32> {
    version.split('.').map(|part| part.parse().expect("a version has the form 1.2.3")).collect()
}
