//! Builds the commands that release a waiting run, so that they can be pasted into a shell.

use raftsman_domain::{Millis, NodeGroup, Rate, RunId};
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState};
use raftsman_state_machine::{GateCause, GateWait};

/// Quotes a name where necessary.
pub fn shell_word(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_.:/@".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Formats an option. A separate value that begins with a hyphen would be taken for another option.
pub(super) fn option(name: &str, value: &str) -> String {
    format!("{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, shell_word(value))
}

/// Returns the command that sends a signal without a payload.
pub fn signal_command(run: RunId, signal: &str) -> String {
    let separator = if signal.starts_with('-') { "-- " } else { "" };
    format!("raftsman job signal {run} {separator}{}", shell_word(signal))
}

/// Returns the words that introduce the command, and the command. Where there is a choice, the command stops no work.
/// `ahead` is the first run that the wait names, if it is active.
pub(super) fn for_gate(group: &NodeGroup, wait: &GateWait, ahead: Option<&ActiveRun>) -> (String, String) {
    let gate = format!("{} {}", shell_word(wait.name.as_str()), option("-g", group.as_str()));
    let key = format!("{gate} {}", option("--key", wait.key.as_str()));
    let run = wait.runs.first().copied().unwrap_or_default();
    let (action, command) = match wait.cause {
        // The limits of a deleted gate are unknown, and the smallest one is the safest.
        GateCause::Missing => ("create it again with".to_owned(), format!("gate set {gate} --concurrency 1")),
        GateCause::Halted => {
            (format!("retry run {run}, or continue without it with"), format!("gate release {key}"))
        }
        GateCause::Order => {
            let (action, command) = match ahead {
                Some(live) if live.is_in_flight() => {
                    ("wait for that run, or stop it with", format!("terminate {run}"))
                }
                Some(live) if matches!(live.state, ActiveState::Suspended { .. }) => {
                    ("resume that job with", format!("resume {}", run.job))
                }
                Some(live) if !live.periodic => {
                    ("wait for that job, or cancel it with", format!("cancel {}", run.job))
                }
                // Cancelling a periodic job would also end its schedule.
                Some(_) | None => ("see what that run waits for with", format!("explain {run}")),
            };
            (action.to_owned(), format!("job {command}"))
        }
        GateCause::Concurrency(limit) => (
            "stop a holder, or add a permit with".to_owned(),
            format!("gate set {key} --concurrency {}", limit + 1),
        ),
        GateCause::TotalConcurrency(limit) => (
            "stop a holder, or add a permit with".to_owned(),
            format!("gate set {gate} --total-concurrency {}", limit + 1),
        ),
        GateCause::Rate(rate) => {
            ("raise the rate with".to_owned(), format!("gate set {key} --rate {}", raised(rate)))
        }
        GateCause::TotalRate(rate) => {
            ("raise the rate with".to_owned(), format!("gate set {gate} --total-rate {}", raised(rate)))
        }
    };
    (action, format!("raftsman {command}"))
}

/// Doubles a rate, but to at least one start a minute, so that the next run starts soon.
fn raised(rate: Rate) -> Rate {
    const MINUTE: Millis = Millis::from_secs(60);
    let count = rate.count.saturating_mul(2);
    if u64::from(count) * MINUTE.get() < rate.period.get() {
        Rate { count: 1, period: MINUTE, ..rate }
    } else {
        Rate { count, ..rate }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raised_rate_allows_a_start_within_a_minute() {
        assert_eq!(["1/d", "5/s"].map(|rate| raised(rate.parse().unwrap()).to_string()), ["1/m", "10/s"]);
    }

    #[test]
    fn names_are_quoted_for_the_shell() {
        assert_eq!(["acme", "", "Joe's $5"].map(shell_word), ["acme", "''", r"'Joe'\''s $5'"]);
        assert_eq!(["a b", "-1"].map(|key| option("--key", key)), ["--key 'a b'", "--key=-1"]);
        assert!(signal_command(RunId::default(), "-a b").ends_with("/0 -- '-a b'"));
    }
}
