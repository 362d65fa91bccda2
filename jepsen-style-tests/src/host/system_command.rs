//! Runs system programs such as `ip`, `nft` and `mount`. When one fails, its stderr becomes the error
//! message.

use std::process::{Output, Stdio};

use anyhow::Context as _;
use tokio::io::AsyncWriteExt as _;

/// Runs a program and returns its stdout.
///
/// # Errors
/// If the program cannot be started, times out or exits with a nonzero code.
pub(crate) async fn run(words: &[&str]) -> anyhow::Result<String> {
    let [program, args @ ..] = words else { anyhow::bail!("no command was given") };
    let output = tokio::process::Command::new(program).args(args).stdin(Stdio::null()).output().await;
    judge(words, output)
}

/// Like [`run`], but also writes to the program's stdin.
///
/// # Errors
/// See [`run`].
pub(crate) async fn feed(words: &[&str], stdin: &str) -> anyhow::Result<String> {
    let [program, args @ ..] = words else { anyhow::bail!("no command was given") };
    let mut command = tokio::process::Command::new(program);
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().with_context(|| format!("cannot start {program}"))?;
    let mut pipe = child.stdin.take().context("stdin is not a pipe")?;
    pipe.write_all(stdin.as_bytes())
        .await
        .with_context(|| format!("cannot write to the stdin of {program}"))?;
    drop(pipe);
    judge(words, child.wait_with_output().await).with_context(|| stdin.trim().to_owned())
}

/// Runs a program without a runtime, for cleanup in destructors.
///
/// # Errors
/// See [`run`].
pub(crate) fn run_now(words: &[&str]) -> anyhow::Result<String> {
    let [program, args @ ..] = words else { anyhow::bail!("no command was given") };
    judge(words, std::process::Command::new(program).args(args).stdin(Stdio::null()).output())
}

fn judge(words: &[&str], output: std::io::Result<Output>) -> anyhow::Result<String> {
    let output = output.with_context(|| format!("cannot start {}", words[0]))?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        anyhow::bail!("{}: {} ({})", words.join(" "), said.trim(), output.status);
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
