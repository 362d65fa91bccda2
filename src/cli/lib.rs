//! The command-line interface, with one file per command. Each command parses its arguments, calls the
//! cluster and prints the result.
//!
//! Data goes to stdout and everything else to stderr. Exit codes are defined in `failure`. The operations
//! themselves are implemented in `client`, `tasktracker` and `jobtracker`.

mod alarm;
mod audit;
#[cfg(feature = "server")]
mod auth;
mod calendar;
mod checkpoint;
mod cluster;
pub(crate) mod common;
#[cfg(feature = "server")]
mod config;
mod cron;
#[cfg(feature = "server")]
mod debug;
#[cfg(feature = "server")]
mod dev;
mod dispatch_control;
#[cfg(feature = "server")]
mod doctor;
mod fail_store;
#[cfg(feature = "failpoints")]
mod failpoints;
mod feedback;
#[cfg(feature = "test-support")]
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod fuzz;
mod gate;
mod group;
#[cfg(feature = "server")]
mod health_check;
mod help;
mod help_layout;
mod import;
mod job;
pub mod job_files;
#[cfg(feature = "server")]
mod jobtracker;
mod limits;
mod log_level;
mod monitor;
mod node;
#[cfg(feature = "server")]
mod outbox;
mod raft_log;
#[cfg(feature = "server")]
mod recover;
#[cfg(test)]
#[cfg(feature = "server")]
mod reference;
#[cfg(feature = "server")]
mod reinstate;
#[cfg(feature = "server")]
mod snapshot;
mod tasktracker;
mod tls;
mod version;

use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

use clap::{CommandFactory, Parser, Subcommand};
use raftsman_domain::redact_tokens;

use common::connect::ConnectOptions;
use common::failure::{CommandResult, Failure};
use common::output::{Format, Output};

/// How long running tasks may delay the exit.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

const EXIT_CODES_HELP: &str = "Exit codes:
  0    success
  1    the operation failed; for diff, there are differences
  2    invalid arguments
  3    not found
  4    unavailable: no connection, no leader, or timed out
  5    unauthenticated or permission denied
  6    conflict, or not in the required state
  7    the job did not succeed (job wait, job submit --wait, job steps --watch)
  8    the cluster is unhealthy
  9    saved in the FailStore, to be sent later (job submit --fail-store)
  130  interrupted";

/// The top-level command. Its help summary is the package description.
#[derive(Debug, Parser)]
#[command(name = "raftsman", version, about, long_about = None, infer_subcommands = true, disable_help_subcommand = true)]
#[command(after_long_help = EXIT_CODES_HELP)]
pub struct Cli {
    #[command(flatten)]
    global: GlobalOptions,
    #[command(subcommand)]
    command: Command,
}

/// The flags that every command accepts.
#[derive(Clone, Debug, clap::Args)]
struct GlobalOptions {
    #[command(flatten)]
    connect: ConnectOptions,
    /// Output format
    #[arg(
        short,
        long,
        global = true,
        value_enum,
        ignore_case = true,
        default_value_t,
        env = "RAFTSMAN_OUTPUT",
        hide_env_values = true
    )]
    output: Format,
    /// Omit the header row of tables
    #[arg(long, global = true)]
    no_headers: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[cfg(feature = "server")]
    Dev(dev::Dev),
    #[cfg(feature = "server")]
    #[command(visible_alias = "server")]
    Jobtracker(jobtracker::Run),
    #[command(visible_alias = "worker")]
    Tasktracker(tasktracker::TaskTrackerCommand),
    #[command(visible_alias = "jobs")]
    Job(job::JobCommand),
    Apply(job_files::Apply),
    Diff(job_files::Diff),
    Checkpoint(checkpoint::CheckpointCommand),
    Cron(self::cron::CronCommand),
    #[command(visible_alias = "calendars")]
    Calendar(calendar::CalendarArgs),
    #[command(visible_alias = "gates")]
    Gate(gate::GateCommand),
    #[command(visible_alias = "nodes")]
    Node(node::NodeCommand),
    Feedback(feedback::FeedbackCommand),
    #[command(visible_alias = "stats")]
    Monitor(monitor::MonitorCommand),
    #[command(visible_alias = "groups")]
    Group(group::GroupCommand),
    Cluster(cluster::ClusterCommand),
    #[cfg(feature = "server")]
    Snapshot(snapshot::SnapshotCommand),
    #[cfg(feature = "server")]
    Doctor(doctor::Doctor),
    #[cfg(feature = "server")]
    Debug(debug::DebugCommand),
    #[command(visible_alias = "alarms")]
    Alarm(alarm::AlarmCommand),
    Log(raft_log::LogCommand),
    Import(import::ImportCommand),
    FailStore(fail_store::FailStoreCommand),
    #[cfg(feature = "server")]
    Outbox(outbox::OutboxCommand),
    Tls(tls::TlsCommand),
    #[cfg(feature = "server")]
    Auth(auth::AuthCommand),
    Audit(audit::AuditCommand),
    #[cfg(feature = "server")]
    Config(config::ConfigCommand),
    /// List the failpoints of this build, one JSON object per line
    #[cfg(feature = "failpoints")]
    #[command(hide = true)]
    Failpoints,
    Help(help::Help),
    Version(version::Version),
    /// Print a shell completion script
    ///
    /// Example:
    ///   raftsman completions bash > /etc/bash_completion.d/raftsman
    #[command(verbatim_doc_comment)]
    Completions {
        shell: clap_complete::Shell,
    },
}

#[cfg(feature = "server")]
impl Command {
    /// Whether the files that this command creates in a data directory must be private.
    fn writes_data(&self) -> bool {
        // Root may check or repair another user's directory, and that user must be able to read the new files.
        let is_root = rustix::process::geteuid().is_root();
        matches!(self, Command::Dev(_) | Command::Jobtracker(_) | Command::Snapshot(_))
            || matches!(self, Command::Doctor(_) | Command::Cluster(_)) && !is_root
    }
}

impl GlobalOptions {
    fn output(&self) -> Output {
        Output { format: self.output, headers: !self.no_headers }
    }

    /// Formats a follow-up command to suggest, with `--addr` if it is needed to reach the same cluster.
    fn suggested_command(&self, words: impl std::fmt::Display) -> String {
        format!("raftsman {words}{}", self.connect.addr_flag())
    }
}

/// Parses this process's arguments, runs the command and returns its exit code.
pub fn main() -> ExitCode {
    #[cfg(target_os = "linux")]
    if let Some(code) = raftsman_tasktracker::run_supervisor_if_requested() {
        return code;
    }
    #[cfg(target_os = "linux")]
    if let Some(code) = common::init_process::run_if_pid_1() {
        return code;
    }
    if let Some(code) = checkpoint::run_if_called_by_script() {
        return code;
    }
    let cli = match common::arguments::parse() {
        Ok(cli) => cli,
        Err(failure) => return report(&failure),
    };
    #[cfg(feature = "server")]
    if cli.command.writes_data() {
        raftsman_platform::permissions::tighten_umask();
    }
    #[cfg(feature = "failpoints")]
    let _failpoints = failpoints::arm();
    let runtime = match raftsman_platform::runtime() {
        Ok(runtime) => runtime,
        Err(error) => {
            let _closed = writeln!(io::stderr(), "error: {error}");
            return ExitCode::from(2);
        }
    };
    let outcome = runtime.block_on(run(cli));
    // The last task that drops a JobTracker's databases closes them. This must finish before the process
    // exits, because RocksDB's exit handlers destroy state that closing needs, and the process would abort.
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    let code = match outcome {
        Ok(code) => code,
        Err(failure) if failure.is_broken_pipe() => ExitCode::SUCCESS,
        Err(failure) => report(&failure),
    };
    raftsman_platform::log_queue::flush();
    code
}

fn report(failure: &Failure) -> ExitCode {
    raftsman_platform::log_queue::write(&redact_tokens(&failure.message()));
    ExitCode::from(failure.exit_code())
}

/// Returns the clap definition of the command line, for generating documentation and for tests.
#[doc(hidden)]
pub fn command() -> clap::Command {
    help_layout::arrange(Cli::command())
}

async fn run(cli: Cli) -> Result<ExitCode, Failure> {
    let global = cli.global;
    let outcome = match cli.command {
        // These commands handle signals themselves.
        #[cfg(feature = "server")]
        Command::Dev(dev) => dev.run().await,
        #[cfg(feature = "server")]
        Command::Jobtracker(jobtracker) => jobtracker.run().await,
        Command::Tasktracker(tasktracker) => tasktracker.run(&global).await,
        // The other commands exit immediately on Ctrl-C.
        Command::Job(job) => interruptible(job.run(&global)).await,
        Command::Apply(apply) => interruptible(apply.run(&global)).await,
        // Its exit code is its result.
        Command::Diff(diff) => return interruptible(diff.run(&global)).await,
        Command::Checkpoint(checkpoint) => return checkpoint.run().await,
        Command::Cron(cron) => interruptible(cron.run(&global)).await,
        Command::Calendar(calendar) => interruptible(calendar.run(&global)).await,
        Command::Gate(gate) => interruptible(gate.run(&global)).await,
        Command::Node(node) => interruptible(node.run(&global)).await,
        // `listen` handles signals itself.
        Command::Feedback(feedback) => feedback.run(&global).await,
        Command::Monitor(monitor) => interruptible(monitor.run(&global)).await,
        Command::Group(group) => interruptible(group.run(&global)).await,
        Command::Cluster(cluster) => interruptible(cluster.run(&global)).await,
        #[cfg(feature = "server")]
        Command::Snapshot(snapshot) => interruptible(snapshot.run(&global)).await,
        #[cfg(feature = "server")]
        Command::Doctor(doctor) => interruptible(doctor.run(&global)).await,
        #[cfg(feature = "server")]
        Command::Debug(debug) => interruptible(debug.run(&global)).await,
        Command::Alarm(alarm) => interruptible(alarm.run(&global)).await,
        Command::Log(log) => interruptible(log.run(&global)).await,
        Command::Import(import) => interruptible(import.run(&global)).await,
        Command::FailStore(store) => interruptible(store.run(&global)).await,
        #[cfg(feature = "server")]
        Command::Outbox(outbox) => interruptible(outbox.run(&global)).await,
        Command::Tls(tls) => tls.run(&global),
        Command::Audit(audit) => interruptible(audit.run(&global)).await,
        #[cfg(feature = "server")]
        Command::Auth(auth) => interruptible(auth.run(&global)).await,
        #[cfg(feature = "server")]
        Command::Config(config) => config.run(&global),
        #[cfg(feature = "failpoints")]
        Command::Failpoints => failpoints::list(),
        Command::Help(help) => help.run(),
        Command::Version(version) => version.run(&global),
        Command::Completions { shell } => completions(shell),
    };
    outcome.map(|()| ExitCode::SUCCESS)
}

async fn interruptible<T>(running: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let mut running = std::pin::pin!(running);
    tokio::select! {
        biased;
        outcome = &mut running => return outcome,
        _ = tokio::signal::ctrl_c() => {}
    }
    // A command with its own Ctrl-C handler is polled once more, so that it can print its message. Tokio notifies the handlers
    // one at a time, and fires a timer only after it has notified them all.
    tokio::time::sleep(std::time::Duration::from_millis(1)).await;
    futures_util::FutureExt::now_or_never(running).unwrap_or(Err(Failure::Interrupted))
}

fn completions(shell: clap_complete::Shell) -> CommandResult {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "raftsman", &mut script);
    Ok(io::stdout().write_all(&script)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_definition_is_consistent() {
        command().debug_assert();
    }

    #[test]
    fn aliases_and_abbreviations_parse() {
        let lines = [
            "raftsman jobs ls",
            "raftsman job describe 42.0",
            "raftsman job kill 42.0/3",
            "raftsman worker list",
            "raftsman worker drain w1 --exit --wait",
            "raftsman tasktracker concurrency w1 --reset",
            "raftsman group pause trade --reason disk",
            "raftsman job update 42.0 --priority 1 --timeout none",
            "raftsman nodes list -o json",
            "raftsman feedback drop shop --dead",
            "raftsman node history -g trade --disconnected --since 1h",
            "raftsman groups ls",
            "raftsman gates ls",
            "raftsman job list --queue executing --tasktracker w1 --all",
            "raftsman job logs --type fixed-dead --failed --since 15m --newest",
            "raftsman job logs 42.0 -f",
            "raftsman cluster transfer-leader",
            "raftsman alarms ls --raised",
            "raftsman alarm silence dead_run trade --for 2h",
            "raftsman cron preview @daily",
            "raftsman ver",
            "raftsman job expo",
            "raftsman job bu cancel --kind k",
            "raftsman job approve 42.0 release --reject",
            "raftsman job reject 42.0 release",
            "raftsman job approve --task-id deploy release",
        ];
        for line in lines {
            Cli::try_parse_from(line.split(' ')).unwrap_or_else(|error| panic!("{line}: {error}"));
        }
    }

    /// Calls `visit` for each flag that takes a value, with the path of its subcommand.
    fn each_flag(command: &clap::Command, path: &[String], visit: &mut impl FnMut(&[String], &clap::Arg)) {
        for arg in
            command.get_arguments().filter(|arg| arg.get_long().is_some() && arg.get_action().takes_values())
        {
            visit(path, arg);
        }
        for subcommand in command.get_subcommands() {
            each_flag(subcommand, &[path, &[subcommand.get_name().to_owned()]].concat(), visit);
        }
    }

    /// Returns whether a subcommand rejects this value of a flag. Errors about other missing arguments do not
    /// count.
    fn rejects(path: &[String], arg: &clap::Arg, value: &str) -> bool {
        let flag = format!("--{}={value}", arg.get_long().expect("the argument has a long name"));
        let line = ["raftsman".to_owned()].into_iter().chain(path.iter().cloned()).chain([flag]);
        let rejected = command().try_get_matches_from(line).err();
        let kinds = [clap::error::ErrorKind::InvalidValue, clap::error::ErrorKind::ValueValidation];
        rejected.is_some_and(|error| kinds.contains(&error.kind()))
    }

    #[test]
    fn enum_values_are_accepted_as_they_are_printed() {
        let (mut tried, mut rejected) = (0, Vec::new());
        each_flag(&command(), &[], &mut |path, arg| {
            for value in arg
                .get_possible_values()
                .iter()
                .filter(|value| !["true", "false"].contains(&value.get_name()))
            {
                tried += 1;
                // Tables print states, line types and levels like `FIXED_DEAD`, and job types like
                // `real_time`.
                let snake = value.get_name().replace('-', "_");
                for printed in [snake.to_uppercase(), snake] {
                    if rejects(path, arg, &printed) {
                        rejected.push(format!("{} {} {printed}", path.join(" "), arg.get_id()));
                    }
                }
            }
        });
        assert!(tried > 60, "only {tried} values were found");
        assert_eq!(rejected, [""; 0]);
    }

    #[test]
    fn time_and_duration_flags_accept_common_formats() {
        let (mut tried, mut rejected) = (0, Vec::new());
        each_flag(&command(), &[], &mut |path, arg| {
            let name =
                arg.get_value_names().and_then(<[_]>::first).map(ToString::to_string).unwrap_or_default();
            let values: &[&str] = match name.as_str() {
                "TIME" => &["2031-04-05T06:07:08Z", "2031-04-05 06:07", "2031-04-05T06:07:08+08:00"],
                name if name.starts_with("DURATION") => &["1h30m", "5 min", "90 s", "1w"],
                _ => &[],
            };
            tried += values.len();
            let wrong = values.iter().filter(|value| rejects(path, arg, value));
            rejected.extend(wrong.map(|value| format!("{} {} {value}", path.join(" "), arg.get_id())));
        });
        assert!(tried > 100, "only {tried} values were tried");
        assert_eq!(rejected, [""; 0]);
    }

    #[test]
    fn every_command_and_argument_has_help() {
        fn find_undocumented(command: &clap::Command, path: &str, found: &mut Vec<String>) {
            let path = format!("{path} {}", command.get_name());
            if command.get_about().is_none() {
                found.push(path.clone());
            }
            let undocumented = command.get_arguments().filter(|arg| arg.get_help().is_none());
            found.extend(undocumented.map(|arg| format!("{path} {}", arg.get_id())));
            command.get_subcommands().for_each(|inner| find_undocumented(inner, &path, found));
        }
        let mut found = Vec::new();
        find_undocumented(&Cli::command(), "", &mut found);
        // The possible values of the `completions` argument document it.
        assert_eq!(found, [" raftsman completions shell"]);
    }

    #[test]
    fn completions_include_subcommands_and_flags() {
        let mut script = Vec::new();
        clap_complete::generate(clap_complete::Shell::Bash, &mut Cli::command(), "raftsman", &mut script);
        let script = String::from_utf8(script).unwrap();
        assert!(script.contains("transfer-leader") && script.contains("--payload-file"));
    }
}
