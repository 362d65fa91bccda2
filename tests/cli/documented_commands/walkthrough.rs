//! Runs a walkthrough, such as the tutorial, as one shell script.
//!
//! A walkthrough starts its own cluster, and its commands depend on the files, shell variables and background
//! processes of earlier commands. The script differs from the page in two ways: `make` does nothing, because
//! the binary is already built, and every port is replaced with a free one.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use raftsman_test_kit::process::isolated_command;
use raftsman_test_kit::wait::Wait;
use raftsman_test_kit::{Process, node};

use super::pages::{self, DEV_IN_BACKGROUND, DocumentedCommand};
use crate::support::{RAFTSMAN, unused_address};

/// A walkthrough takes less than a minute on an idle host.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(300);

/// The line that the script prints before each step, so that the output can be split by step.
const STEP_MARKER: &str = "=== next step ===";

/// Replaces [`DEV_IN_BACKGROUND`]. It starts the dev cluster on a free port and points later commands at it.
const DEV_ON_FREE_PORT: &str = r#"raftsman dev --port 0 > dev.log 2>&1 &
until grep -qs '^ *JobTrackers' dev.log; do sleep 0.05; done
export RAFTSMAN_ADDR=$(awk '$1 == "JobTrackers" { print $3 }' dev.log)"#;

/// Runs the steps of one page in a single shell and compares the output of each step with the page.
///
/// # Errors
/// The first step that failed or printed something else, with its output.
pub(super) fn run(steps: &[DocumentedCommand]) -> Result<(), String> {
    let home = tempfile::tempdir().expect("a temporary directory");
    // The tutorial adds `$PWD/target/debug` to the PATH.
    let bin = home.path().join("target/debug");
    fs::create_dir_all(&bin).expect("the temporary directory is writable");
    std::os::unix::fs::symlink(RAFTSMAN, bin.join("raftsman")).expect("the temporary directory is writable");
    // The page for Python users imports the SDK from `$PWD/sdk`.
    std::os::unix::fs::symlink(concat!(env!("CARGO_MANIFEST_DIR"), "/sdk"), home.path().join("sdk"))
        .expect("the temporary directory is writable");
    fs::write(home.path().join("script.sh"), script(steps)).expect("the temporary directory is writable");
    let mut command = isolated_command("bash");
    command
        .args(["-e", "-o", "pipefail", "script.sh"])
        .current_dir(home.path())
        .env("PATH", format!("{}:{}", bin.display(), std::env::var("PATH").unwrap_or_default()))
        .env("CARGO_TARGET_DIR", home.path().join("target"))
        .env("TMPDIR", home.path())
        .envs(node::ENVIRONMENT);
    // A failed script leaves background processes, which are killed with its group.
    let mut shell = Process::spawn_group("the walkthrough", &mut command);
    let status = Wait::new("the script to exit").timeout(SCRIPT_TIMEOUT).until(|| shell.exit_status()).ok();

    let output = shell.log().text();
    let outputs: Vec<&str> = output.split(STEP_MARKER).skip(1).collect();
    if !status.is_some_and(|status| status.success()) {
        let step = &steps[outputs.len().saturating_sub(1)];
        let problem = status.map_or_else(|| "timed out".to_owned(), |status| status.to_string());
        let printed = outputs.last().copied().unwrap_or(output.as_str());
        return Err(format!("{}: {}\n  {problem}\n{printed}", step.page, step.text));
    }
    assert_eq!(outputs.len(), steps.len(), "the script exited before its last step:\n{output}");
    for (step, printed) in steps.iter().zip(outputs) {
        pages::compare(step, printed).map_err(|problem| format!("{}: {problem}", step.page))?;
    }
    Ok(())
}

fn script(steps: &[DocumentedCommand]) -> String {
    let mut lines = vec!["make() { :; }".to_owned()];
    for step in steps {
        lines.push(format!("echo '{STEP_MARKER}'"));
        let text = step.text.replace(DEV_IN_BACKGROUND, DEV_ON_FREE_PORT);
        lines.push(text.replace("http://127.0.0.1:5870/", "http://$RAFTSMAN_ADDR/"));
    }
    with_free_ports(&lines.join("\n"))
}

/// Replaces the port of each loopback address with a free port. Equal addresses stay equal.
fn with_free_ports(script: &str) -> String {
    let mut addresses: BTreeMap<&str, String> = BTreeMap::new();
    let mut parts = script.split("127.0.0.1:");
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (port, rest) = part.split_at(part.bytes().take_while(u8::is_ascii_digit).count());
        let address = addresses.entry(port).or_insert_with(unused_address);
        replaced.push_str(address);
        replaced.push_str(rest);
    }
    replaced
}
