//! Runs a walkthrough, such as the tutorial, as one shell script.
//!
//! A walkthrough starts its own cluster, and its commands depend on the files, shell variables and background
//! processes of earlier commands. The script differs from the page in two ways: `make` does nothing, because
//! the binary is already built, and every port is replaced with a free one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::pages::{self, DEV_IN_BACKGROUND, DocumentedCommand};
use super::sandbox::{lock_host, read_log, wait_for_exit, without_raftsman_env};
use crate::{RAFTSMAN, ports};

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
    let _host_lock = lock_host();
    let home = tempfile::tempdir().expect("a temporary directory");
    // The tutorial adds `$CARGO_TARGET_DIR/release` to the PATH.
    let bin = home.path().join("release");
    fs::create_dir(&bin).expect("the temporary directory is writable");
    std::os::unix::fs::symlink(RAFTSMAN, bin.join("raftsman")).expect("the temporary directory is writable");
    fs::write(home.path().join("script.sh"), script(steps)).expect("the temporary directory is writable");
    let log = home.path().join("output");
    let out = File::create(&log).expect("the temporary directory is writable");
    let mut shell = without_raftsman_env(Command::new("bash"))
        .args(["-e", "-o", "pipefail", "script.sh"])
        .current_dir(home.path())
        .env("PATH", format!("{}:{}", bin.display(), std::env::var("PATH").unwrap_or_default()))
        .env("CARGO_TARGET_DIR", home.path())
        .env("TMPDIR", home.path())
        .process_group(0)
        .stdin(Stdio::null())
        .stderr(out.try_clone().expect("a file handle can be duplicated"))
        .stdout(out)
        .spawn()
        .expect("bash is installed");
    let status = wait_for_exit(&mut shell, SCRIPT_TIMEOUT);
    // A failed script leaves its background processes running. After a successful one, the group is empty.
    let group = format!("-{}", shell.id());
    let _killed = Command::new("kill").args(["-KILL", "--", group.as_str()]).stderr(Stdio::null()).status();
    let _reaped = shell.wait();

    let output = read_log(&log);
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
        lines.push(step.text.replace(DEV_IN_BACKGROUND, DEV_ON_FREE_PORT));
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
        let address = addresses.entry(port).or_insert_with(|| ports::reserve("127.0.0.1").to_string());
        replaced.push_str(address);
        replaced.push_str(rest);
    }
    replaced
}
