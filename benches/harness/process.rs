//! Controls a child process with commands on its stdin and responses on its stdout. The child exits when its
//! handle is dropped, or when the parent's exit closes its stdin. A JobTracker can instead be another
//! `raftsman` build, which is controlled by signals and exits only when its handle is dropped.

#![expect(clippy::disallowed_methods, reason = "std cannot wait for a port to open")]

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::net::TcpStream;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process};

/// How long another build may take until it listens.
const LISTENS_WITHIN: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) name: String,
    pub(crate) child: Child,
    lines: Lines<BufReader<ChildStdout>>,
    /// It is another build, which reads no lines.
    by_signal: bool,
}

impl Process {
    pub(crate) fn start(name: &str, args: &[&str]) -> anyhow::Result<Process> {
        Process::start_with(name, args, None)
    }

    /// The same with a token that it shows to JobTrackers.
    pub(crate) fn start_with(name: &str, args: &[&str], token: Option<&str>) -> anyhow::Result<Process> {
        let token = token.map(|token| ("RAFTSMAN_TOKEN", token));
        Process::spawn(name, Command::new(std::env::current_exe()?).args(args).envs(token), false)
    }

    /// Another build of the product; returns when it listens at `address`.
    pub(crate) fn of_build(
        name: &str,
        program: &str,
        args: &[&str],
        address: &str,
    ) -> anyhow::Result<Process> {
        let mut process = Process::spawn(name, Command::new(program).args(args).stderr(Stdio::null()), true)?;
        let started = Instant::now();
        while TcpStream::connect(address).is_err() {
            anyhow::ensure!(started.elapsed() < LISTENS_WITHIN, "{name} does not listen at {address}");
            anyhow::ensure!(process.child.try_wait()?.is_none(), "{name} ended before it listened");
            std::thread::sleep(Duration::from_millis(5));
        }
        Ok(process)
    }

    fn spawn(name: &str, command: &mut Command, by_signal: bool) -> anyhow::Result<Process> {
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().with_context(|| format!("cannot start {name}"))?;
        let stdout = child.stdout.take().context("it has a stdout")?;
        Ok(Process { name: name.into(), child, lines: BufReader::new(stdout).lines(), by_signal })
    }

    /// Tells a JobTracker to end in order.
    pub(crate) fn stop(&mut self) -> anyhow::Result<()> {
        if self.by_signal { self.signal(Signal::TERM) } else { self.tell("stop") }
    }

    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let pid = i32::try_from(self.pid()).ok().and_then(Pid::from_raw).context("a pid")?;
        Ok(kill_process(pid, signal)?)
    }

    pub(crate) fn tell(&mut self, line: &str) -> anyhow::Result<()> {
        let stdin = self.child.stdin.as_mut().context("it has a stdin")?;
        writeln!(stdin, "{line}").with_context(|| format!("{} is gone", self.name))
    }

    /// Waits for a line that begins with `word`; returns the rest of it.
    pub(crate) fn expect(&mut self, word: &str) -> anyhow::Result<String> {
        loop {
            let line =
                self.lines.next().with_context(|| format!("{} ended before it {word}", self.name))??;
            if let Some(rest) = line.strip_prefix(word) {
                return Ok(rest.trim().to_owned());
            }
        }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
