//! Adds the remedy to the reason for which a gate holds a run back.

use raftsman_domain::NodeGroup;
use raftsman_jobtracker::health::shell_word;
use raftsman_protocol::pb;
use raftsman_state_machine::{GateCause, GateWait};

use super::explainer::{cause, related_to};

pub(super) fn gate_cause(group: &NodeGroup, wait: &GateWait, sentence: String) -> pb::Cause {
    let gate = format!("{} -g {}", shell_word(wait.name.as_str()), shell_word(group.as_str()));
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
