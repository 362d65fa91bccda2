//! `raftsman checkpoint`: the checkpoints, waits and signals of a shell job, for use inside its script.
//!
//! The command talks only to the TaskTracker that runs the script. It returns only if the script may continue, because
//! a shell ignores exit codes by default. Even a usage error is therefore sent to the TaskTracker.

mod once;

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStringExt as _;
use std::process::ExitCode;

use bytes::Bytes;
use clap::{Parser, Subcommand};
use raftsman_domain::{Millis, Timestamp, redact_tokens};
use raftsman_tasktracker::script_checkpoints::{Request, Script};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::common::failure::Failure;
use super::common::time_args::parse_timestamp;

/// The status that a shell reports for a command that SIGTERM has ended.
const EXIT_TERMINATED: u8 = 143;

/// Store checkpoints and wait from inside a shell job
///
/// A later execution of the run starts the script from the top and skips what has finished. If the run has to wait or
/// a call fails, the command does not return: the TaskTracker kills the script. To read the checkpoints of a run from
/// outside, use `raftsman job checkpoints`.
#[derive(Debug, Parser)]
#[command(infer_subcommands = true, disable_help_subcommand = true)]
pub(crate) struct CheckpointCommand {
    #[command(subcommand)]
    call: Call,
}

#[derive(Debug, Subcommand)]
enum Call {
    /// Run a command unless it has already succeeded in this run, and print its stored output
    ///
    /// Its standard output may have at most 64 KiB. If it fails, nothing is stored and its exit code is
    /// passed on. Nor is anything stored if a stop of the job has signalled it.
    ///
    /// Example:
    ///   raftsman job submit sh --payload 'raftsman checkpoint once today -- date' --wait
    #[command(verbatim_doc_comment)]
    Once {
        /// Name of the checkpoint, which must be unique within the run
        name: String,
        /// Run it even after the job was asked to stop, and likewise the calls that it makes
        #[arg(long)]
        cleanup: bool,
        /// Program and its arguments
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
    /// Replace a cursor
    ///
    /// Example:
    ///   raftsman job submit sh --payload 'raftsman checkpoint save row 500' --wait
    #[command(verbatim_doc_comment)]
    Save {
        /// Name of the cursor
        name: String,
        /// New value, at most 64 KiB
        #[arg(allow_hyphen_values = true)]
        value: OsString,
        /// Store it even after the job was asked to stop; the value must cover only finished work
        #[arg(long)]
        cleanup: bool,
    },
    /// Print a cursor
    ///
    /// Example:
    ///   raftsman job submit sh --payload 'raftsman checkpoint load row --default 0' --wait
    #[command(verbatim_doc_comment)]
    Load {
        /// Name of the cursor
        name: String,
        /// Print this if the cursor has not been saved yet
        #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
        default: Option<OsString>,
    },
    /// Wait without using a slot or a retry
    ///
    /// Example:
    ///   raftsman job submit sh --payload 'raftsman checkpoint wait pause 1s' --wait
    #[command(verbatim_doc_comment)]
    Wait {
        /// Name of the checkpoint, which must be unique within the run
        name: String,
        /// How long to wait, counted from the run's first call
        #[arg(required_unless_present = "until")]
        duration: Option<Millis>,
        /// Wait until this time instead
        #[arg(long, value_name = "TIME", value_parser = parse_timestamp, conflicts_with = "duration")]
        until: Option<Timestamp>,
    },
    /// Wait for a signal, and print its payload
    ///
    /// Example:
    ///   raftsman job submit sh --payload 'raftsman checkpoint receive packed --timeout 3d'
    #[command(verbatim_doc_comment)]
    Receive {
        /// Name of the signal
        signal: String,
        /// Name of the checkpoint, which a loop must vary [default: the name of the signal]
        #[arg(long)]
        name: Option<String>,
        /// Fail the run if no signal arrives within this time [default: 366d]
        #[arg(long, value_name = "DURATION")]
        timeout: Option<Millis>,
        /// After the timeout, print this and continue
        #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
        default: Option<OsString>,
    },
    /// Wait for the first of several signals, and print its name, a line break and its payload
    ///
    /// Every later execution gets the same signal. The other signals stay unread.
    ///
    /// Example:
    ///   raftsman job submit sh --payload 'raftsman checkpoint receive-any approved rejected --timeout 3d'
    #[command(verbatim_doc_comment)]
    ReceiveAny {
        /// Names of the signals
        #[arg(required = true, value_name = "SIGNAL")]
        signals: Vec<String>,
        /// Name of the checkpoint, which a loop must vary [default: the names of the signals, sorted and joined by +]
        #[arg(long)]
        name: Option<String>,
        /// Fail the run if no signal arrives within this time [default: 366d]
        #[arg(long, value_name = "DURATION")]
        timeout: Option<Millis>,
        /// After the timeout, print only this and continue
        #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
        default: Option<OsString>,
    },
    /// End this execution, and start the script again later without using a retry
    ///
    /// Example:
    ///   raftsman job submit sh --payload '[ -e ready ] || raftsman checkpoint snooze 1h'
    #[command(verbatim_doc_comment)]
    Snooze {
        /// Time until the next execution
        duration: Millis,
    },
    /// Exit 0 if the TaskTracker has begun to drain, and 1 otherwise
    ///
    /// A drain does not stop the script before the drain timeout. A long script can save its cursor
    /// and snooze for 0s, so that another TaskTracker continues it and no work is interrupted.
    ///
    /// Example:
    ///   raftsman job submit sh --payload 'if raftsman checkpoint draining; then raftsman checkpoint snooze 0s; fi' --wait
    #[command(verbatim_doc_comment)]
    Draining,
    /// Make this execution the last one of its run
    ///
    /// Example:
    ///   raftsman job submit sh --payload 'raftsman checkpoint at-most-once && echo paid' --wait
    #[command(verbatim_doc_comment)]
    AtMostOnce,
    /// Print an idempotency key that is the same in every execution of the run
    ///
    /// Example:
    ///   raftsman job submit sh --payload 'raftsman checkpoint key charge' --wait
    #[command(verbatim_doc_comment)]
    Key {
        /// Name of the checkpoint
        name: String,
    },
}

/// Runs the command if a script has called it. This precedes the general parser, which exits after a usage error, and
/// which takes longer than the call.
pub(crate) fn run_if_called_by_script() -> Option<ExitCode> {
    if std::env::args_os().nth(1)? != "checkpoint" {
        return None;
    }
    let mut script = Script::current()?;
    let mut arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    // A cursor's value is data, even if it is spelled like a flag.
    if let [_, call, flags @ .., _, value] = &arguments[..]
        && call == "save"
        && flags.iter().all(|flag| flag == "--cleanup")
        && (value == "-h" || value == "--help" || value == "--cleanup" && arguments.len() == 4)
    {
        arguments.insert(arguments.len() - 1, "--".into());
    }
    let call = match CheckpointCommand::try_parse_from(arguments) {
        Ok(command) => Ok(command.call),
        Err(error) if error.use_stderr() => Err(summary(&error)),
        Err(_help) => return None,
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
    Some(runtime.unwrap_or_else(|error| script.kill(&error)).block_on(async {
        match call {
            Ok(call) => call.run(script).await,
            Err(problem) => print(script.request(&Request::Invalid { problem }).await),
        }
    }))
}

impl CheckpointCommand {
    pub(crate) async fn run(self) -> Result<ExitCode, Failure> {
        let problem =
            "works only inside a shell job; to read the checkpoints of a run, use `raftsman job checkpoints`";
        let script = Script::current().ok_or_else(|| Failure::usage("checkpoint", problem))?;
        Ok(self.call.run(script).await)
    }
}

impl Call {
    async fn run(self, mut script: Script) -> ExitCode {
        // If a signal ended this process, a script that handles the signal would continue without the response.
        let [terminate, _interrupt, _hangup] =
            [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::hangup()].map(signal);
        let bytes = |text: OsString| Bytes::from(text.into_vec());
        let is_inside_cleanup = std::env::var_os(Script::CLEANUP_VARIABLE).is_some();
        let request = match self {
            Call::Once { name, command, cleanup } => {
                return once::run(script, name, &command, cleanup || is_inside_cleanup).await;
            }
            Call::Load { name, default } => {
                return print(script.request(&Request::Load { name }).await.or(default.map(bytes)));
            }
            Call::Draining => {
                let is_draining = script.request(&Request::IsDraining).await.is_some();
                return if is_draining { ExitCode::SUCCESS } else { ExitCode::FAILURE };
            }
            Call::Save { name, value, cleanup } => {
                Request::Save { name, value: bytes(value), cleanup: cleanup || is_inside_cleanup }
            }
            Call::Wait { name, until: Some(at), .. } => Request::WaitUntil { name, unix_ms: at.as_millis() },
            Call::Wait { name, duration, until: None } => {
                Request::Wait { name, time: duration.expect("clap requires it without --until").into() }
            }
            Call::Receive { signal, name, timeout, default } => Request::Receive {
                name: name.unwrap_or_else(|| signal.clone()),
                signal,
                timeout: timeout.map(Into::into),
                default: default.map(bytes),
            },
            Call::ReceiveAny { signals, name, timeout, default } => Request::ReceiveAny {
                name: name.unwrap_or_else(|| Request::default_name(&signals)),
                signals,
                timeout: timeout.map(Into::into),
                default: default.map(bytes),
            },
            Call::Snooze { duration } => Request::Snooze { delay: duration.into() },
            Call::AtMostOnce => Request::AtMostOnce,
            Call::Key { name } => Request::Key { name },
        };
        match (&request, terminate) {
            (
                Request::Wait { name, .. }
                | Request::WaitUntil { name, .. }
                | Request::Receive { name, .. }
                | Request::ReceiveAny { name, .. },
                Ok(terminate),
            ) => wait(script, &request, name, terminate).await,
            _ => print(script.request(&request).await),
        }
    }
}

/// Sends the request of a wait, which SIGTERM cancels if it has lost a race.
async fn wait(mut script: Script, request: &Request, name: &str, mut terminate: Signal) -> ExitCode {
    let mut response = std::pin::pin!(script.request(request));
    loop {
        tokio::select! {
            biased;
            Some(()) = terminate.recv() => {}
            value = &mut response => return print(value),
        }
        if let Some(mut second_connection) = Script::current()
            && second_connection.request(&Request::MayCancel { name: name.into() }).await.is_some()
        {
            return ExitCode::from(EXIT_TERMINATED);
        }
    }
}

/// Writes a value to stdout unchanged.
fn print(value: Option<Bytes>) -> ExitCode {
    match io::stdout().write_all(&value.unwrap_or_default()).and_then(|()| io::stdout().flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            let _closed = writeln!(io::stderr(), "error: cannot print the value: {error}");
            ExitCode::FAILURE
        }
        Ok(()) | Err(_) => ExitCode::SUCCESS,
    }
}

/// Returns clap's message and usage as one line.
fn summary(error: &clap::Error) -> String {
    let text = error.to_string();
    let text = text
        .trim_start_matches("error: ")
        .split("\n\nFor more")
        .next()
        .unwrap_or_default()
        .replace("\n\n", "; ");
    redact_tokens(&text).split_whitespace().collect::<Vec<_>>().join(" ")
}
