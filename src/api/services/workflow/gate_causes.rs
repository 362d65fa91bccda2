//! Adds the remedy to the reason for which a gate holds a run back.

use raftsman_domain::NodeGroup;
use raftsman_protocol::pb;
use raftsman_state_machine::{GateCause, GateWait};

use super::explainer::{cause, related_to};

pub(super) fn gate_cause(group: &NodeGroup, wait: &GateWait, sentence: String) -> pb::Cause {
    let gate = format!("{} -g {group}", shell_word(wait.name.as_str()));
    let key = format!("{gate} --key {}", shell_word(wait.key.as_str()));
    let first = wait.runs.first().copied();
    let run = first.map_or_else(|| "RUN".to_owned(), |run| run.to_string());
    let remedy = match wait.cause {
        GateCause::Missing => format!("create it with `raftsman gate set {gate}`"),
        GateCause::Halted => format!(
            "retry the failed run with `raftsman job retry {run}`, or continue without it with `raftsman gate \
             release {key}`"
        ),
        GateCause::Order => format!("wait, or see what holds up that run with `raftsman job explain {run}`"),
        GateCause::Concurrency(0) => {
            format!("resume the key with `raftsman gate set {key} --unset concurrency`")
        }
        GateCause::Concurrency(_) => {
            format!("wait, or raise the key's limit with `raftsman gate set {key} --concurrency N`")
        }
        GateCause::TotalConcurrency(0) => {
            format!("resume the gate with `raftsman gate set {gate} --total-concurrency N`")
        }
        GateCause::TotalConcurrency(_) => {
            format!("wait, or raise the limit with `raftsman gate set {gate} --total-concurrency N`")
        }
        GateCause::Rate(_) => {
            format!("wait, or raise the key's rate with `raftsman gate set {key} --rate RATE`")
        }
        GateCause::TotalRate(_) => {
            format!("wait, or raise the rate with `raftsman gate set {gate} --total-rate RATE`")
        }
    };
    related_to(first, cause(wait.cause.code(), sentence, remedy))
}

/// Quotes a name where necessary, so that the remedy can be pasted into a shell.
fn shell_word(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_.:/@".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_quoted_for_the_shell() {
        assert_eq!(["acme", "", "Joe's $5"].map(shell_word), ["acme", "''", r"'Joe'\''s $5'"]);
    }
}
