//! `raftsman help`: shows the manual pages that are embedded in the binary, and writes man pages.
//!
//! The pages are included from `docs/` at build time, so they always match the binary. A topic is looked up
//! as a page, then as an error reason, then as a command.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::Command;
use raftsman_protocol::Reason;

use super::common::failure::{CommandResult, Failure};

/// An embedded page of the manual.
struct Page {
    name: &'static str,
    about: &'static str,
    text: &'static str,
}

/// Each entry has a topic, its files and a summary. Files that are joined with `+` are printed in that order.
macro_rules! pages {
    ($($name:literal $file:literal $(+ $more:literal)* $about:literal)*) => {
        &[$( Page {
            name: $name,
            about: $about,
            text: concat!(
                include_str!(concat!("../../docs/", $file, ".md")),
                $( "\n", include_str!(concat!("../../docs/", $more, ".md")), )*
            ),
        }, )*]
    };
}

const PAGES: &[Page] = pages! {
    "alarms" "operations/alarms" + "reference/alarms" "alarm rules and how to respond to them"
    "backup" "operations/backup" "saving and restoring snapshots; recovering from lost or damaged disks"
    "breakers" "guides/breakers" "holding back jobs during an outage, without using their retries"
    "calendars" "guides/calendars" + "reference/schedules" "holidays and working days for cron jobs"
    "call-a-url" "guides/call-a-url" + "guides/http-workers" "jobs that make an HTTP request"
    "changing-jobs" "guides/changing-jobs" "updating and replacing active jobs"
    "checkpoints" "guides/checkpoints" "resuming long jobs, waiting for signals and running at most once"
    "configuration" "reference/configuration" "JobTracker settings and cluster limits"
    "cron" "guides/cron" "expressions, time zones and daylight saving"
    "errors" "reference/errors" "error reasons, their meanings and fixes"
    "feedback" "guides/feedback" "delivering run results to JobClients"
    "gates" "guides/gates" "concurrency, order and rate limits by key; debounce"
    "guarantees" "reference/guarantees" "delivery and durability guarantees, and their limits"
    "identity-providers" "operations/single-sign-on" + "reference/access" "single sign-on with Keycloak, Microsoft Entra ID and Google"
    "job-fields" "reference/job-fields" "every field of a job file, with an example"
    "job-files" "guides/job-files" + "reference/job-files" "schedules in YAML or JSON files: apply, diff and export"
    "jobs" "guides/jobs" + "reference/jobs" "submitting, scheduling and stopping jobs; missed runs; size limits"
    "limits" "operations/limits" "retention, rate limits and backpressure"
    "log-export" "reference/log-export" "the output format of `raftsman log export`"
    "metrics" "reference/metrics" "metrics and time series"
    "migrating-from-cron" "guides/migrating-from-others" + "reference/imports" "importing jobs from crontabs"
    "migrating-from-lts" "guides/migrating-from-lts" + "reference/imports" "migrating from LTS, with the export queries for `raftsman import lts`"
    "migrating-from-others" "guides/migrating-from-others" + "reference/imports" "importing jobs from XXL-JOB and Dkron"
    "monitoring" "operations/monitoring" "Prometheus, alert runbooks, Grafana and logs"
    "notifications" "operations/notifications" + "reference/alarms" "notification targets, routes and message formats"
    "operations" "operations/cluster" + "reference/cluster" "starting a cluster, checking its health and replacing nodes"
    "outbox" "guides/outbox" "submitting jobs in a database transaction"
    "performance" "reference/performance" "benchmarks and capacity planning"
    "retries" "guides/retries" "retry policies, backoff and dead runs"
    "routing" "guides/routing" "choosing TaskTrackers with labels and sticky keys"
    "runners" "guides/tasktracker" + "reference/workers" "the shell and HTTP runners"
    "security" "operations/security" + "reference/access" "TLS, API tokens and roles"
    "single-sign-on" "operations/single-sign-on" + "reference/access" "logging in to the console through OpenID Connect or a proxy"
    "sites" "operations/sites" "surviving the loss of a data centre"
    "tasktracker" "guides/tasktracker" + "reference/workers" "running jobs as scripts or HTTP requests; fencing tokens"
    "troubleshooting" "operations/on-call" + "reference/troubleshooting" "causes and fixes, by symptom"
    "upgrades" "operations/upgrades" "rolling upgrades and rollbacks"
    "workflows" "guides/workflows" + "reference/workflows" "steps, fan-outs, shards, approvals and backfills"
};

/// Show help for a command, a manual page or an error reason
///
/// Without a topic, lists the commands and the manual pages.
///
/// Examples:
///   raftsman help operations
///   raftsman help NO_LEADER
///   raftsman help job submit
///   raftsman help --man /tmp/man1
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Help {
    /// Manual page, error reason (such as NO_LEADER) or command
    #[arg(value_name = "TOPIC")]
    words: Vec<String>,
    /// Write man pages for all commands to this directory
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "words")]
    man: Option<PathBuf>,
}

impl Help {
    pub(super) fn run(self) -> CommandResult {
        let mut command = super::command();
        command.build();
        if let Some(directory) = self.man {
            std::fs::create_dir_all(&directory)?;
            return Ok(write_man_pages(&command, &directory)?);
        }
        if let Some(text) = page_text(&self.words) {
            // The comment that names a generated page's source is only useful in a checkout.
            let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("<!-- made from")).collect();
            writeln!(io::stdout(), "{}", lines.join("\n").trim_end())?;
            // If a command has the same name as the page, print its help too.
            if find(&mut command, &self.words).is_none() {
                return Ok(());
            }
            writeln!(io::stdout())?;
        }
        let Some(found) = find(&mut command, &self.words) else {
            let problem = format!(
                "{:?} is not a manual page, error reason or command; {}",
                self.words.join(" "),
                pages()
            );
            return Err(Failure::usage("TOPIC", problem));
        };
        found.print_long_help()?;
        if self.words.is_empty() {
            writeln!(io::stdout(), "\nPages:")?;
            for page in PAGES {
                writeln!(io::stdout(), "  raftsman help {:<18}  {}", page.name, page.about)?;
            }
        }
        Ok(())
    }
}

fn pages() -> String {
    let names: Vec<&str> = PAGES.iter().map(|page| page.name).collect();
    format!("available pages: {}", names.join(", "))
}

/// Returns the page with this name, or the section of the errors page for this reason.
fn page_text(words: &[String]) -> Option<&'static str> {
    let [word] = words else { return None };
    let page = |name: &str| PAGES.iter().find(|page| page.name == name).map(|page| page.text);
    if let Some(text) = page(word) {
        return Some(text);
    }
    let reason = Reason::from_wire(&word.to_uppercase().replace('-', "_"))?;
    let mut sections = page("errors")?.split("\n## ");
    sections.find(|section| section.lines().next() == Some(reason.as_str()))
}

fn find<'a>(command: &'a mut Command, words: &[String]) -> Option<&'a mut Command> {
    words.iter().try_fold(command, |above, word| above.find_subcommand_mut(word))
}

/// Writes one man page per command, named like those of `git`: `raftsman-job-submit.1`.
fn write_man_pages(command: &Command, directory: &Path) -> io::Result<()> {
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        write_man_pages(inner, directory)?;
    }
    let page = clap_mangen::Man::new(command.clone())
        .source(concat!("raftsman ", env!("CARGO_PKG_VERSION")))
        .manual("Raftsman");
    page.generate_to(directory).map(|_path| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn topic_resolves_to_a_page_reason_or_command() {
        assert!(page_text(&words("metrics")).unwrap().starts_with("# Metrics"));
        assert!(
            page_text(&words("no_leader")).unwrap().starts_with("NO_LEADER\n\nThe cluster currently has no")
        );
        let mut command = super::super::command();
        command.build();
        let mut name = |line| Some(find(&mut command, &words(line))?.get_display_name()?.to_owned());
        assert_eq!(name("jobs submit").as_deref(), Some("raftsman-job-submit"));
        assert_eq!(name("nonsense"), None);
    }

    #[test]
    fn every_reason_has_its_section() {
        for reason in Reason::ALL {
            assert!(page_text(&[reason.to_string()]).is_some(), "{reason}");
        }
    }

    #[test]
    fn every_command_has_a_man_page() {
        let directory = tempfile::tempdir().unwrap();
        let mut command = super::super::command();
        command.build();
        write_man_pages(&command, directory.path()).unwrap();
        let page = std::fs::read_to_string(directory.path().join("raftsman-job-submit.1")).unwrap();
        assert!(
            page.contains("raftsman\\-job\\-submit \\- Submit") && page.contains("RAFTSMAN_ADDR"),
            "{page}"
        );
    }

    #[test]
    fn help_and_openapi_do_not_cite_repository_paths() {
        let mut command = super::super::command();
        command.build();
        let mut found = Vec::new();
        collect_checkout_paths(&command, &mut found);
        let served = include_str!("../../docs/openapi.json").lines();
        found.extend(served.filter(|line| line.contains("docs/")).map(str::to_owned));
        assert_eq!(found, [""; 0]);
    }

    fn collect_checkout_paths(command: &Command, found: &mut Vec<String>) {
        let help = command.clone().render_long_help().to_string();
        let names_checkout_path = |line: &&str| line.contains("docs/") || line.contains("examples/");
        found.extend(help.lines().filter(names_checkout_path).map(str::to_owned));
        command.get_subcommands().for_each(|inner| collect_checkout_paths(inner, found));
    }
}
