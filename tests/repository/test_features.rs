//! Checks that `make test CRATE=` reuses the dependencies that `make test` has compiled.

use std::collections::BTreeSet;
use std::process::Command;

use raftsman_test_kit::process;

/// Returns each package that the selection needs, with its enabled features. Nothing is compiled.
fn features(selection: &[&str]) -> BTreeSet<String> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(["tree", "--frozen", "--prefix", "none", "--format", "{p} {f}"]).args(selection);
    let output = process::output(cargo.current_dir(env!("CARGO_MANIFEST_DIR")));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().map(|line| line.trim_end_matches("(*)").trim().to_owned()).collect()
}

#[test]
fn one_crate_is_tested_with_the_features_of_the_whole_workspace() {
    let workspace = features(&[]);
    let selected = features(&["-p", "raftsman-test-features"]);
    assert!(selected.iter().any(|line| line.starts_with("tokio ")), "{selected:?}");
    let different: Vec<&String> =
        selected.difference(&workspace).filter(|line| !line.starts_with("raftsman-test-features ")).collect();
    assert!(different.is_empty(), "tests/features/Cargo.toml must enable more features of {different:#?}");
}
