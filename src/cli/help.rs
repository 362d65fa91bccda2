//! `raftsman help`: the reference that an installed binary has with it, and its man pages.
//!
//! The pages are those of `docs/` as they were when it was built, so they fit the binary. A word is looked up as a page, as a
//! reason of an error, and as a command, in this order. Not here: what the pages say.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::Command;

use super::failure::{Failure, Outcome};
use crate::wire::Reason;

/// A page of the reference.
struct Page {
    name: &'static str,
    about: &'static str,
    text: &'static str,
}

macro_rules! pages {
    ($($name:literal $file:literal $about:literal)*) => {
        &[$( Page { name: $name, about: $about, text: include_str!(concat!("../../docs/", $file, ".md")) }, )*]
    };
}

const PAGES: &[Page] = pages! {
    "alarms" "operations/alarms" "the rules, what to do about each, and how to be told"
    "configuration" "reference/configuration" "each setting of a JobTracker, and the limits of the cluster"
    "cron" "guides/cron" "expressions, time zones and daylight saving"
    "errors" "reference/errors" "each reason of an error, what it means and what to do"
    "feedback" "guides/feedback" "how JobClients hear of the end of their jobs"
    "guarantees" "reference/guarantees" "what is promised, under which faults, and what is not"
    "jobs" "guides/jobs" "submit, wait for, stop and repeat jobs; missed runs; exit codes"
    "log-export" "operations/log-export" "the shapes of what `raftsman log export` prints"
    "metrics" "reference/metrics" "each metric and series"
    "migrating-from-lts" "guides/migrating-from-lts" "how to move, with the SELECTs for `raftsman import lts`"
    "migrating-from-others" "guides/migrating-from-others" "what becomes of the jobs of XXL-JOB and Dkron"
    "monitoring" "operations/monitoring" "Prometheus, what to do about each of its alerts, Grafana, logs"
    "operations" "operations/cluster" "start, watch, change, upgrade and repair a cluster"
    "performance" "reference/performance" "figures, and the limits to plan with"
    "security" "operations/security" "turn on TLS and tokens, and who may do what"
    "tasktracker" "guides/tasktracker" "what scripts and HTTP services receive, and how they fence"
};

/// Show a page of the reference, what an error means, or the help of a command
///
/// Without a word it lists the commands and the pages.
///
/// Examples:
///   raftsman help operations
///   raftsman help NO_LEADER
///   raftsman help job submit
///   raftsman help --man /tmp/man1
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Help {
    /// A page, a reason such as NO_LEADER, or a command
    #[arg(value_name = "WORD")]
    words: Vec<String>,
    /// Write the man pages of all commands into this directory
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "words")]
    man: Option<PathBuf>,
}

impl Help {
    pub(super) fn run(self) -> Outcome {
        let mut command = super::command();
        command.build();
        if let Some(directory) = self.man {
            std::fs::create_dir_all(&directory)?;
            return Ok(write_man_pages(&command, &directory)?);
        }
        if let Some(text) = told(&self.words) {
            // Where a page comes from is of use in a checkout only.
            let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("<!-- made from")).collect();
            writeln!(io::stdout(), "{}", lines.join("\n").trim_end())?;
            // A page does not hide the command of its name.
            if find(&mut command, &self.words).is_none() {
                return Ok(());
            }
            writeln!(io::stdout())?;
        }
        let Some(found) = find(&mut command, &self.words) else {
            let problem =
                format!("{:?} is no page, no reason and no command; {}", self.words.join(" "), pages());
            return Err(Failure::usage("WORD", problem));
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
    format!("the pages are {}", names.join(", "))
}

/// The page of this name, or what the page of errors says about a reason.
fn told(words: &[String]) -> Option<&'static str> {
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

/// One for each command, as `git` has them: `raftsman-job-submit.1`.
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
    fn a_word_is_a_page_a_reason_or_a_command() {
        assert!(told(&words("metrics")).unwrap().starts_with("# Metrics"));
        assert!(told(&words("no_leader")).unwrap().starts_with("NO_LEADER\n\nThe cluster has no leader"));
        let mut command = super::super::command();
        command.build();
        let mut name = |line| Some(find(&mut command, &words(line))?.get_display_name()?.to_owned());
        assert_eq!(name("jobs submit").as_deref(), Some("raftsman-job-submit"));
        assert_eq!(name("nonsense"), None);
    }

    #[test]
    fn every_reason_has_its_section() {
        for reason in Reason::ALL {
            assert!(told(&[reason.to_string()]).is_some(), "{reason}");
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
    fn what_the_binary_says_names_no_page_that_it_does_not_have() {
        let mut command = super::super::command();
        command.build();
        let mut found = Vec::new();
        look(&command, &mut found);
        let served = include_str!("../../docs/openapi.json").lines();
        found.extend(served.filter(|line| line.contains("docs/")).map(str::to_owned));
        assert_eq!(found, [""; 0]);
    }

    fn look(command: &Command, found: &mut Vec<String>) {
        let help = command.clone().render_long_help().to_string();
        let of_checkout = |line: &&str| line.contains("docs/") || line.contains("examples/");
        found.extend(help.lines().filter(of_checkout).map(str::to_owned));
        command.get_subcommands().for_each(|inner| look(inner, found));
    }
}
