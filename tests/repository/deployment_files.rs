//! Checks settings for systems that no test can run: GitHub's runners, and systemd with a missing mount.

use std::fs;

use crate::{read, repository_path};

/// The first major version of each action that runs on Node 24. GitHub has retired Node 20.
const FIRST_CURRENT_VERSIONS: [(&str, u32); 11] = [
    ("actions/cache", 5),
    ("actions/cache/restore", 5),
    ("actions/checkout", 5),
    ("actions/configure-pages", 6),
    ("actions/deploy-pages", 5),
    ("actions/download-artifact", 7),
    ("actions/setup-go", 6),
    ("actions/setup-node", 5),
    ("actions/upload-artifact", 6),
    ("actions/upload-pages-artifact", 5),
    ("mamba-org/setup-micromamba", 3),
];

#[test]
fn workflows_use_only_actions_with_a_supported_runtime() {
    let workflows = fs::read_dir(repository_path(".github/workflows")).unwrap();
    let mut text: String = workflows.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    text += &read(".github/actions/setup/action.yml");
    let used: Vec<_> = text.lines().filter_map(|line| line.split_once("uses: ")?.1.split_once('@')).collect();
    assert!(!used.is_empty());
    for (action, version) in used {
        let first = FIRST_CURRENT_VERSIONS.iter().find(|(name, _)| *name == action);
        let (_, first) = first.unwrap_or_else(|| panic!("add {action} to FIRST_CURRENT_VERSIONS"));
        let major: u32 = version.trim_start_matches('v').parse().unwrap();
        assert!(major >= *first, "{action}@{version} runs on Node 20; use v{first} or later");
    }
}

/// systemd does not start a service if a path in `ReadWritePaths=` is missing, unless the path begins with `-`.
#[test]
fn a_missing_backup_share_does_not_keep_the_documented_service_from_starting() {
    let page = read("docs/operations/backup.md");
    let values: Vec<&str> = page.split("ReadWritePaths=").skip(1).collect();
    assert!(!values.is_empty() && values.iter().all(|value| value.starts_with("-/")));
}
