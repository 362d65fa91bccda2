//! Arranges commands and options under headings. `-h` shows the common ones on one screen, and `--help` shows all.

use std::fmt::Write as _;

use clap::{Arg, Command};

/// Headings, each with the names of its commands or long options. A `*` marks those that `-h` shows.
type Sections = [(&'static str, &'static str)];

const COMMANDS: &Sections = &[
    ("Run Raftsman", "dev* jobtracker* tasktracker*"),
    (
        "Work with jobs",
        "job* apply* diff* checkpoint cron calendar gate* group* feedback fail-store outbox import*",
    ),
    ("Observe", "doctor* alarm* monitor node audit log debug"),
    ("Administer", "cluster* snapshot config auth tls"),
    ("Get help", "help version completions"),
];

const JOB_COMMANDS: &Sections = &[
    ("Start", "submit* trigger* backfill wait"),
    ("Inspect", "get* list* schedules* upcoming logs* runs* steps checkpoints history export"),
    ("Resolve", "problems* explain* retry* approvals approve* reject signal dismiss"),
    ("Change or stop", "update* cancel* suspend* resume* terminate rollback delete bulk"),
];

/// The options of `job submit` and `job update`.
const JOB_OPTIONS: &Sections = &[
    ("Job", "node-group* task-id* file* var var-file kind move-to priority"),
    (
        "Input",
        "command shell payload* payload-file secret-payload no-secret-payload content-type param* remove-param clear-params \
         secret-param remove-secret-param clear-secret-params",
    ),
    (
        "Calling a URL",
        "http method header json body data bearer-token basic-auth success retry-statuses expect-body log-response \
         follow-redirects send-metadata",
    ),
    (
        "Schedule",
        "cron* every* in* at on-demand tz* dst count count-runs first fixed-delay calendar shift start end spread allow-overlap \
         misfire misfire-after no-count-runs no-fixed-delay no-calendar no-start no-end no-spread",
    ),
    (
        "Retries and time limits",
        "retries* timeout* backoff jitter start-deadline at-most-once no-at-most-once reclaims-max failure-handler",
    ),
    (
        "Shards, steps and routing",
        "shards broadcast parallel tolerate no-sharding steps-file may-spawn clear-may-spawn label clear-labels sticky-key",
    ),
    (
        "Gates",
        "gate key gate-concurrency gate-total-concurrency gate-rate gate-total-rate gate-ordered gate-breaker no-gate debounce",
    ),
    (
        "Description and notifications",
        "description owner tag clear-tags notify-on-failure notify-failures-in-a-row notify-on-recovery \
         notify-running-longer-than notify-finish-within notify-no-success-for notify-report-on close-failures feedback no-feedback",
    ),
    (
        "Request",
        "wait* wait-timeout raw on-conflict expected-revision reason dry-run request-id fail-store traceparent",
    ),
];

const GLOBAL_OPTIONS: &Sections =
    &[("Global options", "addr output* tls ca-file token-file request-timeout no-headers")];

/// clap cannot group subcommands, so their list is passed as the text before the help.
const COMMANDS_TEMPLATE: &str =
    "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}Options:\n{options}{after-help}";

/// The width at which clap wraps the help.
const COLUMNS_MAX: usize = 100;

pub(crate) fn arrange(root: Command) -> Command {
    let arrange_job = |job: Command| {
        let job = job.mut_subcommands(|inner| match inner.get_name() {
            "submit" | "update" => {
                with_footer(group_options(inner, JOB_OPTIONS), "--help lists all options.")
            }
            _ => inner,
        });
        group_commands(job, JOB_COMMANDS)
    };
    let root =
        root.mut_subcommands(|inner| if inner.get_name() == "job" { arrange_job(inner) } else { inner });
    group_commands(group_options(root, GLOBAL_OPTIONS), COMMANDS)
}

/// Returns the names of a section, and whether `-h` shows each.
fn entries(names: &str) -> impl Iterator<Item = (&str, bool)> {
    names.split_whitespace().map(|name| (name.trim_end_matches('*'), name.ends_with('*')))
}

fn group_options(mut command: Command, sections: &Sections) -> Command {
    let all = sections.iter().flat_map(|(heading, names)| entries(names).map(move |entry| (*heading, entry)));
    for (position, (heading, (long, is_common))) in all.enumerate() {
        let found =
            command.get_arguments().find(|arg| arg.get_long() == Some(long)).map(Arg::get_id).cloned();
        let Some(id) = found else { continue };
        // This also moves the argument to the end, which determines the order of the headings.
        command = command
            .mut_arg(id, |arg| arg.help_heading(heading).display_order(position).hide_short_help(!is_common));
    }
    command
}

fn group_commands(command: Command, sections: &Sections) -> Command {
    let list = |is_shown: fn(bool) -> bool| {
        let width = command.get_subcommands().map(|inner| inner.get_name().len()).max().unwrap_or(0);
        let style = command.get_styles().get_header();
        let section = |(heading, names): &(&str, &str)| {
            // A build without the server lacks some commands.
            let shown = entries(names).filter(|(_, is_common)| is_shown(*is_common));
            let shown = shown.filter_map(|(name, _)| command.find_subcommand(name));
            let lines: String = shown.map(|inner| command_lines(inner, width)).collect();
            (!lines.is_empty()).then(|| format!("{style}{heading}:{style:#}{lines}"))
        };
        sections.iter().filter_map(section).collect::<Vec<_>>().join("\n\n")
    };
    let (common, all) = (list(|is_common| is_common), list(|_| true));
    let command = command.help_template(COMMANDS_TEMPLATE).before_help(common).before_long_help(all);
    with_footer(command, "--help lists all commands and options.")
}

/// Adds a last line to `-h` only. `--help` would repeat it unless it has a text of its own.
fn with_footer(command: Command, footer: &'static str) -> Command {
    let long = command.get_after_long_help().cloned().unwrap_or_else(|| "-h shows a short summary.".into());
    command.after_help(footer).after_long_help(long)
}

/// Formats a command's name and summary, starting with a line break.
fn command_lines(command: &Command, width: usize) -> String {
    let mut about = command.get_about().map(ToString::to_string).unwrap_or_default();
    for alias in command.get_visible_aliases() {
        write!(about, " [alias: {alias}]").expect("writing to a String cannot fail");
    }
    let mut lines = format!("\n  {:width$} ", command.get_name());
    for word in about.split(' ') {
        if lines.rsplit('\n').next().map_or(0, str::len) + 1 + word.len() > COLUMNS_MAX {
            write!(lines, "\n  {:width$} ", "").expect("writing to a String cannot fail");
        }
        lines.extend([" ", word]);
    }
    lines
}

#[cfg(test)]
#[cfg(feature = "server")]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn find(path: &str) -> Command {
        let mut root = crate::command();
        root.build();
        path.split_whitespace().fold(&root, |above, name| above.find_subcommand(name).unwrap()).clone()
    }

    fn names(sections: &Sections) -> BTreeSet<String> {
        sections.iter().flat_map(|(_, names)| entries(names)).map(|(name, _)| name.to_owned()).collect()
    }

    #[test]
    fn every_command_and_job_option_has_a_heading() {
        for (path, sections) in [("", COMMANDS), ("job", JOB_COMMANDS)] {
            let command = find(path);
            let visible = command.get_subcommands().filter(|inner| !inner.is_hide_set());
            assert_eq!(
                visible.map(|inner| inner.get_name().to_owned()).collect::<BTreeSet<_>>(),
                names(sections)
            );
        }
        let commands = [find("job submit"), find("job update")];
        let options = commands.iter().flat_map(Command::get_arguments).filter_map(Arg::get_long);
        let options: BTreeSet<_> = options.filter(|long| *long != "help").map(str::to_owned).collect();
        assert_eq!(options, &names(JOB_OPTIONS) | &names(GLOBAL_OPTIONS));
    }

    #[test]
    fn short_help_fits_on_a_screen_and_long_help_has_the_rest() {
        for (path, rare) in [
            ("", "  snapshot "),
            ("job", "  rollback "),
            ("job submit", "--jitter"),
            ("job update", "--no-gate"),
        ] {
            let mut command = find(path).term_width(COLUMNS_MAX);
            let (short, long) = (command.render_help().to_string(), command.render_long_help().to_string());
            assert!(short.lines().count() <= 40 && !short.contains(rare), "{short}");
            assert!(long.contains(rare) && !long.contains("--help lists"), "{long}");
        }
    }
}
