//! The flags that put a job behind a gate or debounce it.

use clap::builder::NonEmptyStringValueParser;
use raftsman_protocol::{duration, pb};

use crate::common::failure::Failure;
use crate::gate::rate;

/// The flags that `job submit` and `job update` share.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub(super) struct GateFlags {
    /// Gate that decides when the job's runs may start; see `raftsman help gates`. It must exist, unless a
    /// --gate-* flag declares it
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    gate: Option<String>,
    /// The job's key at its gate, such as a customer id; empty for a new job
    #[arg(long, value_name = "KEY", allow_negative_numbers = true)]
    key: Option<String>,
    /// Declare the gate with this many permits for each key
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    gate_concurrency: Option<i32>,
    /// Declare the gate with this many permits for all keys together
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    gate_total_concurrency: Option<i32>,
    /// Declare the gate with this rate of starts for each key, such as 100/s or 30/m
    #[arg(long, value_name = "RATE", value_parser = rate)]
    gate_rate: Option<String>,
    /// Declare the gate with this rate of starts for all keys together
    #[arg(long, value_name = "RATE", value_parser = rate)]
    gate_total_rate: Option<String>,
    /// Declare the gate as ordered: the runs of each key start one at a time, in order
    #[arg(long)]
    gate_ordered: bool,
    /// Declare the gate with a breaker that trips a key after this many failed executions in a row
    #[arg(long, value_name = "FAILURES", allow_negative_numbers = true)]
    gate_breaker: Option<i32>,
}

impl GateFlags {
    pub(super) fn is_empty(&self) -> bool {
        *self == GateFlags::default()
    }

    /// Returns the job's gate with these flags applied. The key stays when the gate changes, but declared limits do not.
    pub(super) fn merged_into(&self, current: Option<pb::JobGate>) -> Result<Option<pb::JobGate>, Failure> {
        if self.is_empty() {
            return Ok(current);
        }
        let mut gate = current.unwrap_or_default();
        if let Some(name) = self.gate.clone().filter(|name| *name != gate.name) {
            (gate.name, gate.limits) = (name, None);
        }
        if gate.name.is_empty() {
            let problem = "is required with --key and the --gate-* flags; to keep jobs on one TaskTracker, \
                           use --sticky-key instead";
            return Err(Failure::usage("--gate", problem));
        }
        gate.key = self.key.clone().unwrap_or(gate.key);
        if self.declared(pb::GateLimits::default()) != pb::GateLimits::default() {
            gate.limits = Some(self.declared(gate.limits.unwrap_or_default()));
        }
        Ok(Some(gate))
    }

    fn declared(&self, current: pb::GateLimits) -> pb::GateLimits {
        pb::GateLimits {
            concurrency: self.gate_concurrency.or(current.concurrency),
            total_concurrency: self.gate_total_concurrency.or(current.total_concurrency),
            rate: self.gate_rate.clone().unwrap_or(current.rate),
            total_rate: self.gate_total_rate.clone().unwrap_or(current.total_rate),
            ordered: self.gate_ordered || current.ordered,
            hold: if self.gate_ordered { pb::GateHold::Run.into() } else { current.hold },
            breaker: match self.gate_breaker {
                Some(failures) => {
                    Some(pb::Breaker { failures: Some(failures), ..current.breaker.unwrap_or_default() })
                }
                None => current.breaker,
            },
            ..current
        }
    }
}

/// Parses `5s`, or `5s..1m` with the maximum wait.
pub(super) fn debounce(text: &str) -> Result<pb::Debounce, String> {
    let (delay, max_wait) = text.split_once("..").map_or((text, None), |(delay, max)| (delay, Some(max)));
    let parse = |text: &str| text.parse().map(duration);
    Ok(pb::Debounce { delay: Some(parse(delay)?), max_wait: max_wait.map(parse).transpose()? })
}
