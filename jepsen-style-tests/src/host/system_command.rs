//! Runs system programs such as `ip`, `nft` and `mount`. When one fails, its stderr becomes the error
//! message.

use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;

/// These programs normally finish within a second, but can hang on a failed or throttled disk.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Runs a program and returns its stdout.
///
/// # Errors
/// If the program cannot be started, times out or exits with a nonzero code.
pub(crate) async fn run(argv: &[&str]) -> anyhow::Result<String> {
    let [program, args @ ..] = argv else { anyhow::bail!("no command was given") };
    let output =
        tokio::process::Command::new(program).args(args).stdin(Stdio::null()).kill_on_drop(true).output();
    wait_for_output(argv, output).await
}

/// Like [`run`], but also writes to the program's stdin.
///
/// # Errors
/// See [`run`].
pub(crate) async fn run_with_stdin(argv: &[&str], stdin: &str) -> anyhow::Result<String> {
    let [program, args @ ..] = argv else { anyhow::bail!("no command was given") };
    let mut command = tokio::process::Command::new(program);
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().with_context(|| format!("cannot start {program}"))?;
    let mut pipe = child.stdin.take().context("stdin is not a pipe")?;
    pipe.write_all(stdin.as_bytes())
        .await
        .with_context(|| format!("cannot write to the stdin of {program}"))?;
    drop(pipe);
    wait_for_output(argv, child.wait_with_output()).await.with_context(|| stdin.trim().to_owned())
}

/// Runs a program without a runtime, for cleanup in destructors.
///
/// # Errors
/// See [`run`].
pub(crate) fn run_blocking(argv: &[&str]) -> anyhow::Result<String> {
    let [program, args @ ..] = argv else { anyhow::bail!("no command was given") };
    // The standard library cannot wait for a process with a deadline, so `timeout` enforces it.
    let mut command = std::process::Command::new("timeout");
    command.args(["--signal=KILL", &TIMEOUT.as_secs().to_string(), program]).args(args);
    check_output(argv, command.stdin(Stdio::null()).output())
}

async fn wait_for_output(
    argv: &[&str],
    output: impl Future<Output = std::io::Result<Output>>,
) -> anyhow::Result<String> {
    let timed_out = || format!("{} did not finish within {TIMEOUT:?}", argv.join(" "));
    check_output(argv, timeout(TIMEOUT, output).await.with_context(timed_out)?)
}

fn check_output(argv: &[&str], output: std::io::Result<Output>) -> anyhow::Result<String> {
    let output = output.with_context(|| format!("cannot start {}", argv[0]))?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        anyhow::bail!("{}: {} ({})", argv.join(" "), stderr.trim(), output.status);
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
