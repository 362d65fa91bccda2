//! The shell runner, which runs a command for each job. The payload is either the command's
//! stdin or the script itself (see `strict`), and the job's metadata is in the environment.
//!
//! Each output line becomes a business log line, and stdout is the result. A stopped run ends only after all
//! its processes have exited, including those that left its process group (see `spawn`). The built-in
//! agent uses supervisors to ensure this even if the agent is killed (see `supervisor`).
//!
//! A run that is not stopped ends with its main process. Its background processes are named in the job log
//! and keep running by default. Those in the main process group are killed if they keep the output open. A run never
//! succeeds if the TaskTracker has signalled any of its processes.

#[cfg(target_os = "linux")]
mod channel;
pub mod checkpoints;
mod checks;
mod input_cache;
#[cfg(target_os = "linux")]
mod leftovers;
mod marker;
mod output;
#[cfg(test)]
mod plain_shell_tests;
mod process_tree;
mod quoted_script;
mod run;
mod script;
mod spawn;
mod strict;
#[cfg(target_os = "linux")]
mod supervisor;
#[cfg(target_os = "linux")]
mod supervisor_pool;
mod syntax;
mod withheld_inputs;
mod workflow_files;

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use raftsman_domain::shell_command::EXIT_IS_FAILURE_PARAM;

use super::environment::{ambiguous_variables, check_params, environment};
use super::workflow::parse_json_steps;
use super::{JobContext, JobError, JobResult, RawRun, RawRunner, StepParser};
use checkpoints::CheckpointServer;
use marker::RunMarker;
use output::{CapturedOutput, OutputReader, Streams, describe_exit};
use quoted_script::QuoteFilter;
use run::CommandRun;
use script::Program;
use spawn::{LaunchOptions, Processes};
use strict::StrictShell;
#[cfg(target_os = "linux")]
use supervisor_pool::SupervisorPool;
use workflow_files::WorkflowFiles;

pub(super) use input_cache::InputCache;
#[cfg(target_os = "linux")]
pub(super) use leftovers::stop_leftovers;
#[cfg(target_os = "linux")]
#[doc(hidden)]
pub use supervisor::run_supervisor_if_requested;

/// Supervisors exist only on Linux.
#[cfg(not(target_os = "linux"))]
type SupervisorPool = std::convert::Infallible;

/// The default time between SIGTERM and SIGKILL.
const GRACE_DEFAULT: Duration = Duration::from_secs(5);
/// The maximum time between SIGTERM and SIGKILL after the TaskTracker has died. It is short because the
/// cluster will soon run the job elsewhere.
const ORPHAN_GRACE_MAX: Duration = Duration::from_secs(1);

/// Maps exit codes to outcomes. A code that is in none of the lists is `EXECUTE_EXCEPTION`.
#[derive(Clone, Debug)]
pub struct ExitCodes {
    /// The codes for `EXECUTE_SUCCESS`. The default is 0.
    pub success: Vec<i32>,
    /// The codes for `EXECUTE_LATER`. The default is 75, which is `EX_TEMPFAIL` in sysexits.h.
    pub later: Vec<i32>,
    /// The codes for `EXECUTE_FAILED`. There are none by default.
    pub failed: Vec<i32>,
}

impl Default for ExitCodes {
    fn default() -> ExitCodes {
        ExitCodes { success: vec![0], later: vec![75], failed: Vec::new() }
    }
}

/// How to treat background processes that are still running when a command exits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Background {
    /// They keep running. This is the default.
    #[default]
    Stay,
    /// They are stopped before the run ends, with SIGTERM and then SIGKILL, and the run fails.
    Stop,
}

#[derive(Clone, Debug)]
enum Script {
    Command(String),
    Payload(StrictShell),
}

/// A runner that executes a shell command or script for each job.
#[derive(Clone, Debug)]
pub struct ShellRunner {
    script: Script,
    exit_codes: ExitCodes,
    grace: Duration,
    background: Background,
    step_parser: StepParser,
    unsets_ambiguous_params: bool,
    /// `None` in programs whose binary cannot act as a supervisor.
    supervisors: Option<Arc<SupervisorPool>>,
    /// The `PATH` of scripts, if it differs from that of this process.
    search_path: Option<String>,
}

impl ShellRunner {
    /// Creates a runner that executes the same command for every job, with the payload on stdin.
    pub fn command(command: impl Into<String>) -> ShellRunner {
        ShellRunner::with_script(Script::Command(command.into()))
    }

    /// Creates a runner that executes the payload as a script, with the interpreter from its `#!` line, or else with
    /// `bash -eo pipefail`, or `sh -e` if there is no bash. Register it for the kind `sh`. Anyone who can submit jobs to the node
    /// group can then run arbitrary code on this host.
    pub fn script_from_payload() -> ShellRunner {
        ShellRunner::with_script(Script::Payload(StrictShell::find()))
    }

    fn with_script(script: Script) -> ShellRunner {
        let (exit_codes, background) = (ExitCodes::default(), Background::default());
        ShellRunner {
            script,
            exit_codes,
            grace: GRACE_DEFAULT,
            background,
            step_parser: parse_json_steps,
            unsets_ambiguous_params: false,
            supervisors: None,
            search_path: None,
        }
    }

    #[must_use]
    pub fn exit_codes(mut self, exit_codes: ExitCodes) -> ShellRunner {
        self.exit_codes = exit_codes;
        self
    }

    /// Sets the time between SIGTERM and SIGKILL when a command is stopped. The default is 5 seconds.
    #[must_use]
    pub fn grace(mut self, grace: Duration) -> ShellRunner {
        self.grace = grace;
        self
    }

    /// Sets how to treat background processes that are still running when a command exits. The default is
    /// [`Background::Stay`].
    #[must_use]
    pub fn background(mut self, background: Background) -> ShellRunner {
        self.background = background;
        self
    }

    /// Sets the parser for returned steps. The default reads JSON with the most common fields of job files.
    #[must_use]
    pub fn step_parser(mut self, parser: StepParser) -> ShellRunner {
        self.step_parser = parser;
        self
    }

    /// Leaves a variable unset if params with different values would share it, as `n` and `N` share `RAFTSMAN_PARAM_N`. By
    /// default, such a job fails. `RAFTSMAN_PARAMS` has all params in either case.
    #[must_use]
    pub fn unset_ambiguous_params(mut self) -> ShellRunner {
        self.unsets_ambiguous_params = true;
        self
    }

    /// Runs commands under supervisors, so that their processes do not survive if this process is killed. The
    /// binary's `main` must call [`run_supervisor_if_requested`] first, and this method must be called inside
    /// a Tokio runtime. Scripts can then also call that binary as `raftsman`.
    #[must_use]
    #[doc(hidden)]
    pub fn supervised(mut self) -> ShellRunner {
        self.search_path = checkpoints::search_path();
        #[cfg(target_os = "linux")]
        {
            let supervisors = Arc::new(SupervisorPool::default());
            supervisors.start_spare();
            self.supervisors = Some(supervisors);
        }
        self
    }

    async fn run(&self, context: JobContext, payload: Bytes) -> JobResult<Bytes> {
        let script = match &self.script {
            Script::Command(command) => command.as_bytes(),
            Script::Payload(_) if context.failure().is_some() => {
                return Err(JobError::fail(
                    "this job is a failure handler, whose payload is that of the failed job and must not run as a script; \
                     handle its kind with --command instead of --script-from-payload",
                ));
            }
            Script::Payload(_) => &payload[..],
        };
        let mut environment = environment(&context);
        if self.unsets_ambiguous_params {
            let ambiguous = ambiguous_variables(&context);
            environment.retain(|(variable, _)| !ambiguous.contains(variable));
        } else {
            check_params(&context, script).map_err(JobError::fail)?;
        }
        let (program, input) = match &self.script {
            Script::Command(command) => (Program::command(command), payload.clone()),
            Script::Payload(strict) => (Program::payload(&payload, strict)?, Bytes::new()),
        };
        let cannot_run = match &program.script {
            Some(_) => format!("cannot run the script's interpreter {}", program.program),
            None => format!("cannot run {}", program.program),
        };
        // Bash quotes a command together with the checks that were added to it.
        let is_secret = context.push.secret_payload();
        let filter =
            is_secret.then(|| QuoteFilter::new(&[script, program.arguments.concat().as_bytes()].concat()));
        let marker = RunMarker::create(context.tasktracker());
        let workflow_files = WorkflowFiles::prepare(marker.directory(), &context, script).await?;
        environment.extend(workflow_files.variables());
        environment.extend(self.search_path.clone().map(|path| ("PATH".to_owned(), path)));
        let (streams, files) = Streams::open().context("cannot open pipes")?;
        let checkpoints = CheckpointServer::listen(marker.directory());
        let plan = LaunchOptions {
            program,
            marker,
            environment,
            files,
            orphan_grace: self.grace.min(ORPHAN_GRACE_MAX),
            may_stay: self.background == Background::Stay,
        };
        let started = Processes::start(plan, self.supervisors.as_ref()).await;
        let mut run = CommandRun::new(started.with_context(|| cannot_run.clone())?, context.clone());
        let (mut output, logger) = (CapturedOutput::empty(), context.biz_logger());
        let processes = {
            let following = std::pin::pin!(streams.capture(&input, &logger, filter, &mut output));
            let mut reader = OutputReader::new(following);
            // Requests are also served during the grace period, so that a signal handler can clean up.
            tokio::select! {
                biased;
                ended = run.wait(&mut reader, self.grace, self.background) => ended.context(cannot_run)?,
                (halted, _open_calls) = checkpoints.serve(&context) => {
                    Box::pin(run.kill(&mut reader)).await;
                    return Err(halted.error);
                }
            }
        };
        // Releasing the processes removes the directory, so the files are opened first.
        let inputs = workflow_files.check_inputs();
        let (status, written) = (processes.status(), workflow_files.finish());
        processes.release();
        let result = self.outcome(status, &context, output);
        // The missing inputs explain any other failure of the script.
        inputs?;
        let result = result?;
        // A wait that has lost a race is no work.
        if run.killed_background().iter().any(|process| !checkpoints.has_open_call(process.pid)) {
            anyhow::bail!(match self.background {
                Background::Stay => {
                    "the command ended before its background processes, which were killed; wait for each with `wait $!`, or \
                     redirect both its outputs, as in `>log 2>&1 &`, to leave it running"
                }
                Background::Stop => {
                    "the command ended before its background processes, which were killed; wait for each with `wait $!`, or \
                     end it in the command"
                }
            });
        }
        if let Some(written) = written? {
            Box::pin(written.send(&context, self.step_parser)).await?;
        }
        Ok(result)
    }

    fn outcome(
        &self,
        status: Option<ExitStatus>,
        context: &JobContext,
        output: CapturedOutput,
    ) -> JobResult<Bytes> {
        // A script that has received the signal of a stop may have done any part of its work, whatever its exit code is.
        let is_stopped = context.stop.is_observed();
        let stderr = output.stderr;
        let describe =
            |code| describe_exit(code, &String::from_utf8_lossy(&stderr.into_bytes()), context.params());
        let code = match status.and_then(|status| status.code()) {
            Some(code) if !is_stopped => code,
            code => {
                let message = match (code, status) {
                    (Some(code), _) => describe(code),
                    (None, Some(status)) => {
                        format!("killed by signal {}", status.signal().unwrap_or_default())
                    }
                    (None, None) => {
                        "the job's supervisor process was killed, so the job's processes were stopped".into()
                    }
                };
                return Err(if is_stopped {
                    anyhow::Error::from(JobError::Cancelled).context(message)
                } else {
                    anyhow::anyhow!(message)
                });
            }
        };
        if self.exit_codes.success.contains(&code) {
            Ok(output.stdout.into_bytes().into())
        } else if self.exit_codes.later.contains(&code) {
            Err(JobError::later(describe(code)))
        } else if self.exit_codes.failed.contains(&code) || is_known_failure(code, context) {
            Err(JobError::fail(describe(code)))
        } else {
            Err(anyhow::anyhow!(describe(code)))
        }
    }
}

/// Whether the job counts this exit code as an ordinary failure.
fn is_known_failure(code: i32, context: &JobContext) -> bool {
    (1..=127).contains(&code)
        && context.push.at_most_once()
        && context.params().get(EXIT_IS_FAILURE_PARAM).is_some_and(|value| value == "true")
}

impl RawRunner for ShellRunner {
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_> {
        Box::pin(self.run(context, payload))
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{Action, limits};

    use super::super::tests::{context, context_with};
    use super::*;
    use crate::runner::outcome;
    use crate::{Journal, StopCause};

    async fn run(runner: ShellRunner, payload: &str) -> (Action, String) {
        let (context, _, _) = context();
        let outcome = outcome(runner.run(context, Bytes::copy_from_slice(payload.as_bytes())).await);
        let output = if outcome.action == Action::ExecuteSuccess {
            String::from_utf8_lossy(&outcome.result).into_owned()
        } else {
            outcome.error
        };
        (outcome.action, output)
    }

    #[tokio::test]
    async fn failure_handler_sees_the_failure_and_never_runs_its_payload() {
        use raftsman_protocol::pb;
        let handle = async |runner: ShellRunner| {
            let (mut context, _, _) = context();
            std::sync::Arc::make_mut(&mut context.push).failure = Some(pb::RunFailure {
                task_id: "upload-17".into(),
                cause: pb::RunFailureCause::WorkerLost.into(),
                error: "reclaimed more than 1 times".into(),
                ..pb::RunFailure::default()
            });
            outcome(runner.run(context, "echo again".into()).await)
        };
        let command = "echo $RAFTSMAN_FAILURE_TASK_ID $RAFTSMAN_FAILURE_CAUSE $RAFTSMAN_FAILURE_OUTCOME_UNKNOWN \
                       $RAFTSMAN_FAILURE_ERROR; cat";
        let output = handle(ShellRunner::command(command)).await.result;
        assert_eq!(output, "upload-17 WORKER_LOST false reclaimed more than 1 times\necho again");
        assert_eq!(handle(ShellRunner::script_from_payload()).await.action, Action::ExecuteFailed);
    }

    #[tokio::test]
    async fn own_exit_code_is_a_known_failure_only_if_the_job_says_so() {
        let stopped_by_timeout = "trap 'exit 1' TERM; echo begun; while :; do sleep 0.01; done";
        for (script, value, at_most_once, expected) in [
            ("exit 1", "true", true, Action::ExecuteFailed),
            ("exit 127", "true", true, Action::ExecuteFailed),
            ("exit 137", "true", true, Action::ExecuteException),
            ("kill -9 $$", "true", true, Action::ExecuteException),
            (stopped_by_timeout, "true", true, Action::ExecuteException),
            ("exit 1", "false", true, Action::ExecuteException),
            ("exit 1", "true", false, Action::ExecuteException),
        ] {
            let (mut context, journal, stop) = context_with(&[(EXIT_IS_FAILURE_PARAM, value)]);
            std::sync::Arc::make_mut(&mut context.push).at_most_once = Some(at_most_once);
            let running =
                tokio::spawn(
                    async move { ShellRunner::script_from_payload().run(context, script.into()).await },
                );
            if script == stopped_by_timeout {
                journal.written().await;
                stop.request_stop(StopCause::TimedOut);
            }
            assert_eq!(outcome(running.await.expect("no panic")).action, expected, "{script}");
        }
    }

    #[tokio::test]
    async fn the_payload_is_on_stdin_and_stdout_is_the_result() {
        let counted = run(ShellRunner::command("wc -c"), "twelve bytes").await;
        assert_eq!((counted.0, counted.1.trim()), (Action::ExecuteSuccess, "12"));
        let script =
            run(ShellRunner::script_from_payload(), "echo $RAFTSMAN_TASK_ID $RAFTSMAN_PARAM_ORDER_ID").await;
        assert_eq!(script, (Action::ExecuteSuccess, "t1 77\n".into()));
        assert_eq!(run(ShellRunner::command("exit 0"), &"x".repeat(1 << 20)).await.0, Action::ExecuteSuccess);
    }

    #[tokio::test]
    async fn exit_code_determines_the_outcome_and_stderr_the_message() {
        let fails =
            async |code: i32| run(ShellRunner::command(format!("echo why >&2; exit {code}")), "").await;
        assert_eq!(fails(75).await, (Action::ExecuteLater, "exit code 75: why".into()));
        assert_eq!(fails(3).await, (Action::ExecuteException, "exit code 3: why".into()));
        let codes = ExitCodes { failed: vec![9], ..ExitCodes::default() };
        let failed = run(ShellRunner::script_from_payload().exit_codes(codes), "exit 9").await;
        assert_eq!(failed, (Action::ExecuteFailed, "exit code 9".into()));
        let killed = run(ShellRunner::script_from_payload(), "kill -9 $$").await;
        assert_eq!(killed, (Action::ExecuteException, "killed by signal 9".into()));
        assert_eq!(
            run(ShellRunner::script_from_payload(), &"#".repeat(200_000)).await.0,
            Action::ExecuteFailed
        );
    }

    #[tokio::test]
    async fn ambiguous_variables_fail_the_job_unless_they_are_left_unset() {
        let params = [("n", "50"), ("N", "9"), ("dry_run", "0"), ("dry-run", "1"), ("a", "x"), ("A", "x")];
        let runner = ShellRunner::command(
            r#"echo ${RAFTSMAN_PARAM_N-unset} ${RAFTSMAN_PARAM_DRY_RUN-unset} $RAFTSMAN_PARAM_DRY_2D_RUN $RAFTSMAN_PARAM_A "$RAFTSMAN_PARAMS""#,
        );
        let error = runner.run(context_with(&params).0, Bytes::new()).await.unwrap_err();
        assert!(error.to_string().contains("--unset-ambiguous-params"), "{error}");
        let runner = runner.unset_ambiguous_params();
        let output = runner.run(context_with(&params).0, Bytes::new()).await.unwrap();
        let all = r#"{"A":"x","N":"9","a":"x","dry-run":"1","dry_run":"0","n":"50"}"#;
        assert_eq!(output, format!("unset unset 1 x {all}\n"));
    }

    async fn lines(script: &str) -> Vec<String> {
        let (context, journal, _) = context();
        ShellRunner::script_from_payload().run(context, script.to_owned().into()).await.expect("it succeeds");
        Journal::fetch(&journal).lines.remove(0).1.into_iter().map(|line| line.text).collect()
    }

    #[tokio::test]
    async fn output_is_logged_and_long_result_keeps_both_ends() {
        let (context, journal, _) = context();
        let script = "printf 'one\\ntwo\\n'; echo three >&2; seq 30000; echo last";
        let result =
            ShellRunner::script_from_payload().run(context, script.into()).await.expect("it succeeds");
        let result = String::from_utf8(result.into()).unwrap();
        assert!(result.len() <= limits::RESULT_BYTES_MAX, "{}", result.len());
        assert!(result.starts_with("one\ntwo\n1\n") && result.ends_with("\n30000\nlast\n"));
        assert!(result.contains(" bytes cut ...]"));
        let lines = Journal::fetch(&journal).lines.remove(0).1;
        assert!(lines.iter().any(|line| line.text == "one"), "{lines:?}");
        assert!(lines.iter().any(|line| line.text == "three" && line.level == 3), "{lines:?}");
    }

    #[tokio::test]
    async fn long_lines_are_split_at_character_boundaries() {
        let lines = lines("for i in $(seq 400); do printf '订单同步完成'; done; echo; echo end").await;
        assert_eq!(lines.concat(), format!("{}end", "订单同步完成".repeat(400)));
        assert_eq!((lines.len(), lines[0].len()), (3, 4095));
    }

    #[tokio::test]
    async fn last_stderr_line_is_the_error_message() {
        let script =
            "seq -f 'debug: row %g was read' 5000 >&2; echo 'FATAL: disk quota exceeded' >&2; exit 3";
        let failed = run(ShellRunner::script_from_payload(), script).await;
        assert_eq!(failed, (Action::ExecuteException, "exit code 3: FATAL: disk quota exceeded".into()));
    }

    #[tokio::test]
    async fn error_is_the_text_that_a_terminal_shows_last_and_the_log_keeps_its_colours() {
        let (context, journal, _) = context();
        let script = r"printf '1 of 2\r2 of 2\r\033[K\033[31mdisk full\r\n\033[0m' >&2; exit 1";
        let error = ShellRunner::script_from_payload().run(context, script.into()).await.unwrap_err();
        assert_eq!(error.to_string(), "exit code 1: disk full");
        let lines = Journal::fetch(&journal).lines.remove(0).1;
        assert!(lines[0].text.contains("\x1b[31mdisk full"), "{lines:?}");
    }

    #[tokio::test]
    async fn shebang_selects_the_interpreter() {
        let output = async |script: &str| run(ShellRunner::script_from_payload(), script).await;
        let bash = "#!/bin/bash\r\n[[ a == a ]] && echo yes\r\n";
        assert_eq!(output(bash).await, (Action::ExecuteSuccess, "yes\n".into()));
        let awk = output("#!/usr/bin/awk -f\nBEGIN { print 6 * 7 }").await;
        assert_eq!(awk, (Action::ExecuteSuccess, "42\n".into()));
        let (action, error) = output("#!/usr/bin/none such\n").await;
        assert_eq!(action, Action::ExecuteException);
        assert!(
            error.starts_with("cannot run the script's interpreter /usr/bin/none: No such file"),
            "{error}"
        );
    }

    #[tokio::test]
    async fn stop_kills_the_whole_group_even_if_it_ignores_sigterm() {
        let (context, journal, stop) = context_with(&[]);
        let runner = ShellRunner::script_from_payload().grace(Duration::from_millis(50));
        let script = Bytes::from_static(
            b"trap '' TERM; (trap '' TERM; sleep 1000) & echo begun; sleep 1000; sleep 1000",
        );
        let running = tokio::spawn(async move { runner.run(context, script).await });
        journal.written().await;
        stop.request_stop(StopCause::TimedOut);
        let error = running.await.expect("no panic").expect_err("it was stopped");
        assert_eq!(format!("{error:#}"), "killed by signal 9: cancelled");
        assert!(error.downcast_ref::<JobError>().is_some());
    }

    #[tokio::test]
    async fn dropping_the_run_kills_the_group() {
        let directory = tempfile::tempdir().unwrap();
        let fifo = directory.path().join("alive");
        let (context, journal, _) = context();
        // The lock is held as long as any process of the group is running.
        let script = format!("exec 9>{0}; flock 9; echo begun; sleep 1000 & sleep 1000", fifo.display());
        let runner = ShellRunner::script_from_payload();
        let running = tokio::spawn(async move { runner.run(context, Bytes::from(script)).await });
        journal.written().await;
        running.abort();
        let free =
            tokio::process::Command::new("flock").arg(&fifo).arg("true").status().await.expect("flock runs");
        assert!(free.success());
    }

    /// Runs a script, stops it after its first output, and returns the error and the time that stopping took.
    async fn stopped(script: &str, grace: Duration) -> (String, Duration) {
        let (context, journal, stop) = context();
        let (runner, script) = (ShellRunner::script_from_payload().grace(grace), script.to_owned());
        let running = tokio::spawn(async move { runner.run(context, script.into()).await });
        journal.written().await;
        let stop_requested_at = tokio::time::Instant::now();
        stop.request_stop(StopCause::TimedOut);
        let error = running.await.expect("no panic").expect_err("it was stopped");
        (format!("{error:#}"), stop_requested_at.elapsed())
    }

    /// A file lock that is held as long as any process of a script has descriptor 9 open.
    struct LivenessLock(tempfile::TempDir);

    impl LivenessLock {
        fn new() -> LivenessLock {
            LivenessLock(tempfile::tempdir().unwrap())
        }

        fn lock(&self) -> String {
            let path = self.0.path().join("alive");
            format!("exec 9>{0}; flock 9", path.display())
        }

        fn is_released(&self) -> bool {
            let mut flock = std::process::Command::new("flock");
            flock.arg("--nonblock").arg(self.0.path().join("alive")).arg("true").status().unwrap().success()
        }
    }

    #[tokio::test]
    async fn stopped_run_ends_after_all_its_processes_exit() {
        let alive = LivenessLock::new();
        // The outer shell exits immediately on SIGTERM.
        let slow = "sh -c 'trap \"sleep 0.2; exit\" TERM; echo begun; while :; do sleep 0.01; done' & wait";
        let (error, took) = stopped(&format!("{}; {slow}", alive.lock()), Duration::from_secs(60)).await;
        assert_eq!(error, "killed by signal 15: cancelled");
        assert!(alive.is_released() && took >= Duration::from_millis(200), "{took:?}");
    }

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn daemons_of_a_stopped_run_are_killed_after_the_grace_period() {
        for daemon in ["setsid sh -c", "(setsid sh -c", "env -i setsid sh -c", "(env -i setsid sh -c"] {
            let (alive, grace) = (LivenessLock::new(), Duration::from_millis(100));
            let end = if daemon.starts_with('(') { "&);" } else { "&" };
            // Without a supervisor, the limit that marks a process is set just after the process has started.
            let marked = "while grep -q 'file locks *unlimited' /proc/$$/limits; do sleep 0.01; done";
            let script = format!(
                "{}; {marked}; {daemon} 'trap \"\" TERM; echo begun; sleep 1000' {end} wait; sleep 1000",
                alive.lock()
            );
            let (_, took) = stopped(&script, grace).await;
            assert!(alive.is_released() && took >= grace, "{daemon}: {took:?}");
        }
    }

    #[tokio::test]
    async fn exit_code_does_not_count_after_the_signal_of_a_stop() {
        for code in [0, 75] {
            let script =
                format!("trap 'exit {code}' TERM; echo begun; while :; do sleep 0.01 || :; done 2>/dev/null");
            let (error, _) = stopped(&script, Duration::from_secs(60)).await;
            assert_eq!(error, format!("exit code {code}: cancelled"));
        }
    }

    #[tokio::test]
    async fn killed_pipe_is_summarised_by_its_signal() {
        for (script, expected) in [
            ("sh -c 'kill -9 $$' | cat", "exit code 137 (SIGKILL)"),
            ("echo copying >&2\ntrue | sh -c 'kill -9 $$' | cat\ntrue", "exit code 137 (SIGKILL): copying"),
            ("sh -c 'kill -PIPE $$' | cat", "exit code 141 (SIGPIPE)"),
        ] {
            assert_eq!(run(ShellRunner::script_from_payload(), script).await.1, expected);
        }
    }

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn command_fails_if_its_background_work_is_killed() {
        use raftsman_domain::shell_command::{Shell, ShellCommand, compile_script};

        for (command, expected) in [
            ("(sleep 1000 &) # nightly", Action::ExecuteException),
            ("sleep 0.01 & wait", Action::ExecuteSuccess),
            ("sleep 1000 & trap 'kill $!' EXIT", Action::ExecuteSuccess),
            ("sleep 2 > /dev/null 2>&1 &", Action::ExecuteSuccess),
        ] {
            let source = ShellCommand { command: command.into(), ..ShellCommand::default() };
            for shell in [None, Some(Shell::Bash)] {
                let script = compile_script(&source, shell).unwrap();
                assert_eq!(run(ShellRunner::script_from_payload(), &script).await.0, expected, "{command}");
            }
            assert_eq!(run(ShellRunner::command(command), "").await.0, expected, "{command}");
        }
    }

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn background_processes_are_logged_and_can_be_stopped() {
        // The child has the shell's command line until it has executed `sleep`.
        let finish = "until grep -qa '^sleep' /proc/$!/cmdline; do sleep 0.01; done; echo done";
        let alive = LivenessLock::new();
        let script = format!("{}; sleep 1007 >/dev/null 2>&1 & {finish}", alive.lock());
        let logged = lines(&script).await;
        let find_line = |message: &str| {
            logged.iter().find(|line| line.contains(message)).unwrap_or_else(|| panic!("{logged:?}"))
        };
        let left = find_line("left in the background: sleep 1007 (pid ");
        assert!(!alive.is_released());
        let pid = left.rsplit("pid ").next().unwrap().trim_end_matches(')');
        assert!(std::process::Command::new("kill").arg(pid).status().unwrap().success());
        let (context, journal, _) = context();
        let runner = ShellRunner::script_from_payload().background(Background::Stop);
        let alive = LivenessLock::new();
        let script = format!("{}; sleep 1008 >/dev/null 2>&1 & {finish}", alive.lock());
        let error = runner.run(context, script.into()).await.unwrap_err();
        assert!(error.to_string().contains("background processes, which were killed"), "{error}");
        assert!(alive.is_released());
        let logged = Journal::fetch(&journal).lines.remove(0).1;
        assert!(
            logged.iter().any(|line| line.text.starts_with("stopped in the background: sleep 1008")),
            "{logged:?}"
        );
        let (context, journal, _) = context_with(&[]);
        ShellRunner::script_from_payload()
            .run(context, format!("sleep 1009 & {finish}").into())
            .await
            .unwrap_err();
        assert!(Journal::fetch(&journal).lines.remove(0).1.iter().any(|line| {
            line.text.starts_with("killed background processes that kept the output open: sleep 1009")
        }));
    }
}
