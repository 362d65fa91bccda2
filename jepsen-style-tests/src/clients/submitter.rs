//! Controls a JobClient process: a Rust one with a FailStore, or the client of another SDK. It submits jobs until it
//! is stopped. When the clients of its host are killed, it is killed too and then restarted on the same directory.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use rustix::process::Signal;
use tokio::sync::Mutex;

use crate::cluster::access::Role;
use crate::cluster::admin::repeat_until_ok;
use crate::cluster::language::{Language, Program};
use crate::cluster::process::{Process, ProcessSpec};
use crate::cluster::tasktracker::TrackerEnvironment;
use crate::commands::run::lines;
use crate::generator::spec::GROUP;
use crate::history::format::{Event, EventKind};
use crate::host::disk::text;
use crate::host::network::Host;

/// The process sends its saved jobs before it exits, which takes time.
const EXIT_TIMEOUT: Duration = Duration::from_secs(60);
const FIRST_CALL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct Submitter {
    /// The name of its host.
    pub(crate) name: String,
    spec: ProcessSpec,
    process: Mutex<Option<Process>>,
}

impl Submitter {
    /// Prepares a submitter without starting it.
    ///
    /// # Errors
    /// If its directories cannot be created.
    pub(crate) fn make(host: Host, environment: &TrackerEnvironment<'_>) -> anyhow::Result<Submitter> {
        let name = host.name.clone();
        let run_dir = environment.run_dir.join("nodes").join(&name);
        std::fs::create_dir_all(&run_dir).with_context(|| run_dir.display().to_string())?;
        let (saves, store): (PathBuf, PathBuf) =
            (run_dir.join("saves.jsonl"), environment.dir.join(format!("{name}-failstore")));
        let mut args = vec!["test-submitter".to_owned()];
        for (flag, value) in [
            ("--client", name.as_str()),
            ("--addresses", &environment.addresses),
            ("--fail-store", text(&store)),
            ("--saves", text(&saves)),
        ] {
            args.extend([flag.to_owned(), value.to_owned()]);
        }
        let program = std::env::current_exe().context("cannot find the path of the jst binary")?;
        let env = [environment.env, &environment.access.env(Role::Submitter)].concat();
        let log = run_dir.join("submitter.log");
        let spec = ProcessSpec { host, program, args, env, log };
        Ok(Submitter { name, spec, process: Mutex::new(None) })
    }

    /// Prepares the client of an SDK without starting it. It writes `history.jsonl` in its host's directory.
    ///
    /// # Errors
    /// If its directory cannot be created.
    pub(crate) fn in_language(
        language: Language,
        host: Host,
        environment: &TrackerEnvironment<'_>,
    ) -> anyhow::Result<Submitter> {
        let mut client = Submitter::make(host, environment)?;
        let spec = &mut client.spec;
        let history = spec.log.with_file_name("history.jsonl");
        spec.log.set_file_name("client.log");
        spec.args.truncate(1);
        for (flag, value) in [
            ("--group", GROUP),
            ("--addresses", &environment.addresses),
            ("--history", text(&history)),
            ("--seed", &environment.seed.to_string()),
        ] {
            spec.args.extend([flag.to_owned(), value.to_owned()]);
        }
        environment.programs.select(language, Program::Client, spec);
        Ok(client)
    }

    /// # Errors
    /// If the process cannot be started.
    pub(crate) async fn start(&self) -> anyhow::Result<()> {
        *self.process.lock().await = Some(self.spec.start()?);
        Ok(())
    }

    /// Waits until the client of an SDK has recorded an acknowledged call. A JVM can need seconds to get that far.
    ///
    /// # Errors
    /// If that does not happen in time.
    pub(crate) async fn await_first_call(&self) -> anyhow::Result<()> {
        let history = self.spec.log.with_file_name("history.jsonl");
        repeat_until_ok(FIRST_CALL_TIMEOUT, || async {
            let is_acknowledged = |event: &Event| event.kind == EventKind::Ok;
            anyhow::ensure!(
                lines(&history)?.iter().any(is_acknowledged),
                "no call of {} was acknowledged",
                self.name
            );
            Ok(())
        })
        .await
    }

    /// Sends SIGKILL, and returns whether there was a process.
    ///
    /// # Errors
    /// If the process does not exit in time.
    pub(crate) async fn kill(&self) -> anyhow::Result<bool> {
        self.end_by(Signal::KILL).await
    }

    /// Sends SIGTERM. The process stops submitting, sends its saved jobs and exits.
    ///
    /// # Errors
    /// If the process does not exit in time.
    pub(crate) async fn stop(&self) -> anyhow::Result<bool> {
        self.end_by(Signal::TERM).await
    }

    async fn end_by(&self, signal: Signal) -> anyhow::Result<bool> {
        let Some(process) = self.process.lock().await.take() else { return Ok(false) };
        process.signal(signal);
        anyhow::ensure!(
            process.end(EXIT_TIMEOUT).await.is_some(),
            "the submitter {} did not exit in time",
            self.name
        );
        Ok(true)
    }
}
