//! `raftsman tasktracker`: the built-in agent with its shell and http runners.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::{Subcommand, ValueEnum};

use super::connect::Connect;
use super::failure::{Failure, Outcome};
use super::level::Level;
use super::logging::{self, Style};
use super::stop::told_to_stop;
use super::{Global, hold, node};
use crate::domain::{FieldError, Millis};
use crate::tasktracker;
use crate::tasktracker::{
    ExitCodes, HttpRunner, RawRunner, ShellRunner, TaskTracker, TaskTrackerBuilder, Thresholds,
};
use crate::tls::Mode;

/// Run TaskTrackers, and see them
#[derive(Debug, clap::Args)]
pub(super) struct TaskTrackerCommand {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    Run(Box<Run>),
    /// List TaskTrackers: the same as `raftsman node list --type tasktracker`
    ///
    /// Example:
    ///   raftsman tasktracker list -g trade --online
    #[command(visible_alias = "ls", verbatim_doc_comment)]
    List(node::List),
    Drain(hold::Drain),
    Undrain(hold::Undrain),
    Slots(hold::Slots),
}

/// Run a TaskTracker that executes jobs by a command or by a call
///
/// SIGTERM drains: nothing new is taken, what runs may finish, results are reported.
///
/// The shell runner runs a command for each job: the payload on its stdin, params in its
/// environment, each line of output becomes a line of the job log, stdout is the result. With
/// --script-from-payload the payload itself is the command: whoever may submit to the node group
/// may then run anything here.
///
/// The http runner posts the payload to a URL with what the job is in headers. 2xx is success with
/// the body as the result; 409, 425, 429 and 503 are EXECUTE_LATER; other 4xx are EXECUTE_FAILED; all
/// else, redirects too, is EXECUTE_EXCEPTION.
///
/// Examples:
///   raftsman tasktracker run -g trade --runner shell --command 'jq .order_id' --concurrency 8
///   raftsman tasktracker run -g hooks --runner http --url http://127.0.0.1:8080/jobs --kind order.ship
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
struct Run {
    /// The group whose jobs it runs
    #[arg(short = 'g', long = "node-group", visible_alias = "group", value_name = "GROUP")]
    node_group: String,
    /// How it runs them
    #[arg(long, value_enum, ignore_case = true)]
    runner: Runner,
    /// shell: the command, run by /bin/sh -c
    #[arg(long, value_name = "COMMAND", conflicts_with = "script_from_payload")]
    command: Option<String>,
    /// shell: the payload is the command
    #[arg(long)]
    script_from_payload: bool,
    /// http: where to post
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// http: trust only the CAs in this PEM file for an https --url. Default: the system's CAs and those of --ca-file
    #[arg(long, env = "RAFTSMAN_URL_CA_FILE", hide_env_values = true, value_name = "FILE")]
    url_ca_file: Option<PathBuf>,
    /// Only jobs of this kind; can be given many times. Else jobs of any kind
    #[arg(long = "kind", value_name = "KIND")]
    kinds: Vec<String>,
    /// How many executions run at a time
    #[arg(long, default_value_t = 4, value_name = "COUNT")]
    concurrency: u32,
    /// Its stable name, the same after a restart; else the one that --data-dir keeps, else one is made
    #[arg(long, value_name = "NAME")]
    identity: Option<String>,
    /// Where results that are not acknowledged yet outlive the process
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
    /// How long executions may run on after SIGTERM
    #[arg(long, default_value = "25s", value_name = "SPAN")]
    drain_timeout: Millis,
    /// shell: how long a stopped command has between TERM and KILL
    #[arg(long, default_value = "5s", value_name = "SPAN")]
    grace: Millis,
    /// shell: what becomes of processes that a command has started and that run on when it ends
    #[arg(long, value_enum, ignore_case = true, default_value_t, value_name = "FATE")]
    background: Background,
    /// shell: exit codes that are EXECUTE_SUCCESS
    #[arg(long, default_value = "0", value_delimiter = ',', value_name = "CODES")]
    exit_success: Vec<i32>,
    /// shell: exit codes that are EXECUTE_LATER
    #[arg(long, default_value = "75", value_delimiter = ',', value_name = "CODES")]
    exit_later: Vec<i32>,
    /// shell: exit codes that are EXECUTE_FAILED, never retried; all others are EXECUTE_EXCEPTION
    #[arg(long, value_delimiter = ',', value_name = "CODES")]
    exit_failed: Vec<i32>,
    /// What jobs log below this level does not go into the job log; the shell runner logs output as INFO and WARN
    #[arg(long, value_enum, ignore_case = true, default_value_t = Level::Info, value_name = "LEVEL")]
    biz_log_level: Level,
    /// Take nothing new while the processors are busier than so many percent
    #[arg(long, value_name = "PERCENT")]
    cpu_max: Option<f64>,
    /// Take nothing new while more than so many percent of the machine's memory are taken
    #[arg(long, value_name = "PERCENT")]
    memory_max: Option<f64>,
    /// Take nothing new while the load average of a minute is higher than this for each processor
    #[arg(long, value_name = "LOAD")]
    load_max: Option<f64>,
    /// Serve status, running jobs, terminate, metrics and LTS's commands over HTTP: PORT on loopback, or
    /// ADDRESS:PORT. Whoever reaches it may terminate jobs
    #[arg(long, value_name = "[ADDRESS:]PORT", env = "RAFTSMAN_TASKTRACKER_HTTP", hide_env_values = true)]
    http: Option<String>,
    /// The certificate of --http, in PEM: it speaks TLS then
    #[arg(long, value_name = "FILE", requires = "http", requires = "http_key_file")]
    http_cert_file: Option<PathBuf>,
    /// The key of that certificate
    #[arg(long, value_name = "FILE", requires = "http_cert_file")]
    http_key_file: Option<PathBuf>,
    /// Whether --http takes plain text beside TLS
    #[arg(long, value_enum, ignore_case = true, default_value_t, value_name = "MODE")]
    http_tls: HttpTls,
    /// A name by which browsers may reach --http, such as that of a proxy; can be given many times. Addresses,
    /// localhost and the names of the TaskTracker and its machine are known, and programs may use any name
    #[arg(long = "http-host", value_name = "NAME", requires = "http")]
    http_hosts: Vec<String>,
    /// Which events are logged; RAFTSMAN_LOG wins
    #[arg(long, default_value = "info", value_name = "FILTER")]
    log: String,
    /// How log lines look
    #[arg(long, value_enum, ignore_case = true, default_value_t, value_name = "FORMAT")]
    log_format: Style,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Runner {
    /// A command
    Shell,
    /// A call
    Http,
}

/// What the endpoint takes that has a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum HttpTls {
    /// TLS alone
    #[default]
    Require,
    /// Both, while those who ask change over
    Allow,
}

/// What is left in the background.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Background {
    /// It may stay; the job log names it
    #[default]
    Stay,
    /// It is stopped before the run ends
    Stop,
}

impl TaskTrackerCommand {
    pub(super) async fn run(self, global: &Global) -> Outcome {
        match self.verb {
            Verb::Run(run) => run.run(global).await,
            Verb::List(list) => super::interruptible(list.of_tasktrackers().run(global)).await,
            Verb::Drain(drain) => super::interruptible(drain.run(global)).await,
            Verb::Undrain(undrain) => super::interruptible(undrain.run(global)).await,
            Verb::Slots(slots) => super::interruptible(slots.run(global)).await,
        }
    }
}

impl Run {
    async fn run(self, global: &Global) -> Outcome {
        logging::start(self.log_format, &self.log)?;
        let mut builder = TaskTracker::builder(&self.node_group)
            .addresses(&global.connect.addr)
            .access(self.connect(global).access())
            .concurrency(self.concurrency)
            .drain_timeout(self.drain_timeout.into())
            .biz_log_level(self.biz_log_level.into())
            .thresholds(self.thresholds());
        if let Some(address) = &self.http {
            builder = builder.http(address);
        }
        if let (Some(cert), Some(key)) = (&self.http_cert_file, &self.http_key_file) {
            let mode = if self.http_tls == HttpTls::Allow { Mode::Allow } else { Mode::Require };
            builder = builder.http_tls(mode, cert, key);
        }
        builder = self.http_hosts.iter().fold(builder, |builder, name| builder.http_host(name));
        if let Some(identity) = &self.identity {
            builder = builder.identity(identity);
        }
        if let Some(data_dir) = &self.data_dir {
            builder = builder.data_dir(data_dir);
        }
        let stop = told_to_stop().await;
        let builder = match self.runner {
            Runner::Shell => self.register(builder, self.shell()?.kept()),
            Runner::Http => self.register(builder, self.http(global.connect.ca_file.as_deref())?),
        }?;
        builder.run_until(stop).await.context("the tasktracker ended").map_err(Failure::from)
    }

    /// Authorities may be given for the URL alone, and then the JobTrackers need not speak TLS.
    fn connect(&self, global: &Global) -> Connect {
        let mut connect = global.connect.clone();
        let maybe_for_url = self.url.as_deref().is_some_and(is_https)
            && connect.ca_file.is_some()
            && self.url_ca_file.is_none();
        if maybe_for_url && !connect.addr.contains("https://") {
            connect.tls = connect.tls.or(Some(Mode::Prefer));
        }
        connect
    }

    fn thresholds(&self) -> Thresholds {
        Thresholds { cpu_percent: self.cpu_max, memory_percent: self.memory_max, load_per_cpu: self.load_max }
    }

    fn register(
        &self,
        builder: TaskTrackerBuilder,
        runner: impl RawRunner + Clone,
    ) -> Result<TaskTrackerBuilder, Failure> {
        if self.kinds.is_empty() {
            if self.script_from_payload {
                tracing::warn!(
                    "it runs the payload of every job of its node group; --kind sh takes scripts alone"
                );
            }
            return Ok(builder.register_any(runner));
        }
        let mut kinds = self.kinds.clone();
        kinds.sort();
        kinds.dedup();
        for kind in &kinds {
            crate::domain::Kind::new(kind)?;
        }
        Ok(kinds.into_iter().fold(builder, |builder, kind| builder.register_raw(kind, runner.clone())))
    }

    fn shell(&self) -> Result<ShellRunner, Failure> {
        if self.url.is_some() {
            return Err(Failure::usage("--url", "is of the http runner; give --command"));
        }
        let runner = match (&self.command, self.script_from_payload) {
            (Some(command), _) => ShellRunner::command(command),
            (None, true) => ShellRunner::script_from_payload(),
            (None, false) => {
                return Err(Failure::usage("--command", "is missing; give it, or --script-from-payload"));
            }
        };
        let exit_codes = ExitCodes {
            success: self.exit_success.clone(),
            later: self.exit_later.clone(),
            failed: self.exit_failed.clone(),
        };
        let background = match self.background {
            Background::Stay => tasktracker::Background::Stay,
            Background::Stop => tasktracker::Background::Stop,
        };
        Ok(runner.exit_codes(exit_codes).grace(self.grace.into()).background(background))
    }

    fn http(&self, ca_file: Option<&Path>) -> Result<HttpRunner, Failure> {
        if self.command.is_some() || self.script_from_payload {
            return Err(Failure::usage("--command", "is of the shell runner; give --url"));
        }
        let url = self.url.as_deref().ok_or_else(|| Failure::usage("--url", "is missing: where to post"))?;
        Ok(match (&self.url_ca_file, ca_file) {
            (Some(own), _) if is_https(url) => HttpRunner::with_ca_file(url, own)
                .map_err(|invalid| FieldError { field: "url_ca_file".into(), ..invalid })?,
            (None, Some(shared)) if is_https(url) => HttpRunner::with_extra_ca_file(url, shared)?,
            _ => HttpRunner::new(url)?,
        })
    }
}

fn is_https(url: &str) -> bool {
    url.get(..6).is_some_and(|scheme| scheme.eq_ignore_ascii_case("https:"))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        global: Global,
        #[command(flatten)]
        run: Run,
    }

    fn line(line: &str) -> Line {
        Line::try_parse_from(format!("run -g trade {line}").split(' '))
            .unwrap_or_else(|error| panic!("{error}"))
    }

    fn run(flags: &str) -> Run {
        line(flags).run
    }

    #[test]
    fn authorities_that_may_be_for_the_url_alone_ask_no_tls_of_jobtrackers() {
        let tls = |flags: &str| {
            let line = line(&format!("{flags} --ca-file x.pem"));
            line.run.connect(&line.global).tls
        };
        assert_eq!(tls("--runner http --url https://x/"), Some(Mode::Prefer));
        assert_eq!(tls("--runner http --url https://x/ --tls require"), Some(Mode::Require));
        // Else they are for the JobTrackers, and a file alone asks for TLS.
        assert_eq!(tls("--runner http --url https://x/ --addr https://n1:5870"), None);
        assert_eq!(tls("--runner http --url http://x/"), None);
        assert_eq!(tls("--runner shell --command cat"), None);
    }

    #[test]
    fn each_runner_asks_for_what_it_needs_and_refuses_what_it_does_not() {
        assert!(run("--runner shell --command cat").shell().is_ok());
        assert!(run("--runner shell --script-from-payload").shell().is_ok());
        assert!(run("--runner http --url http://127.0.0.1:1/x").http(None).is_ok());
        let told = [
            run("--runner shell").shell().unwrap_err().message(),
            run("--runner shell --url http://x:1/").shell().unwrap_err().message(),
            run("--runner http").http(None).unwrap_err().message(),
            run("--runner http --command cat --url http://x:1/").http(None).unwrap_err().message(),
            run("--runner http --url ftp://x").http(None).unwrap_err().message(),
        ];
        expect_test::expect![[r#"
            error: the command is wrong
              --command: is missing; give it, or --script-from-payload
            error: the command is wrong
              --url: is of the http runner; give --command
            error: the command is wrong
              --url: is missing: where to post
            error: the command is wrong
              --command: is of the shell runner; give --url
            error: the command is wrong
              url: "ftp://x" is not a URL such as http://127.0.0.1:8080/jobs
        "#]]
        .assert_eq(&told.concat());
    }

    #[test]
    fn thresholds_have_ltss_units() {
        let thresholds =
            run("--runner shell --command cat --cpu-max 90 --memory-max 80.5 --load-max 2").thresholds();
        let told = (thresholds.cpu_percent, thresholds.memory_percent, thresholds.load_per_cpu);
        assert_eq!(told, (Some(90.0), Some(80.5), Some(2.0)));
    }

    #[test]
    fn exit_codes_are_lists() {
        let run = run("--runner shell --command cat --exit-success 0,3 --exit-failed 64,65");
        assert_eq!((run.exit_success, run.exit_later, run.exit_failed), (vec![0, 3], vec![75], vec![64, 65]));
    }
}
