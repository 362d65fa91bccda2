//! `raftsman gate set`. The API replaces all limits of a gate or key, so the flags are merged into the current ones.

use clap::ValueEnum;
use raftsman_client::JobClient;
use raftsman_domain::{Millis, Rate};
use raftsman_protocol::{Reason, duration, pb};

use super::GateRef;
use super::text::{limits_text, override_text};
use crate::GlobalOptions;
use crate::common::connect::{gates, new_idempotency};
use crate::common::failure::{CommandResult, Failure};
use crate::common::json::to_json;
use crate::common::output::print_stderr;
use crate::job::submit::{Backoff, backoff};

/// The flags that apply only to a whole gate.
const GATE_ONLY: [&str; 9] = [
    "total_concurrency",
    "total_rate",
    "total_burst",
    "hold",
    "ordered",
    "on_failure",
    "breaker",
    "probe",
    "give_up_after",
];

/// Create a gate, or change its limits or those of one key
///
/// Limits that you do not name keep their values, and running jobs continue. From then on, the limits
/// that jobs declare for the gate are ignored. See `raftsman help gates`.
///
/// Examples:
///   raftsman gate set exports -g trade --concurrency 4 --total-concurrency 50
///   raftsman gate set exports -g trade --key acme --concurrency 10 --weight 3
///   raftsman gate set exports -g trade --unset total-concurrency
///   raftsman gate set orders -g trade --ordered --on-failure halt
///   raftsman gate set payments-api -g trade --total-rate 100/s
///   raftsman gate set webhooks -g trade --breaker 5 --probe 10s..5m
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Set {
    #[command(flatten)]
    gate: GateRef,
    /// Maximum number of permits of each key; with --key, 0 pauses that key
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    concurrency: Option<i32>,
    /// Maximum number of permits of all keys together; 0 pauses the gate
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    total_concurrency: Option<i32>,
    /// Maximum rate of starts of each key, such as 100/s, 30/m or 10/15s
    #[arg(long, value_name = "RATE", value_parser = rate)]
    rate: Option<String>,
    /// How many starts of a key may happen at once. Default: 100 ms of the rate, and at least 1
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    burst: Option<i32>,
    /// Maximum rate of starts of all keys together
    #[arg(long, value_name = "RATE", value_parser = rate)]
    total_rate: Option<String>,
    /// How many starts of all keys may happen at once. Default: 100 ms of the total rate, and at least 1
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    total_burst: Option<i32>,
    /// How long a run holds its permit; execution for a new gate that is not ordered
    #[arg(long, value_enum, ignore_case = true)]
    hold: Option<Hold>,
    /// Start the runs of each key one at a time, in order
    #[arg(long)]
    ordered: bool,
    /// What a failed run does to its key in an ordered gate; continue for a new gate
    #[arg(long, value_enum, ignore_case = true, value_name = "ACTION")]
    on_failure: Option<OnFailure>,
    /// Trip a key after this many failed executions in a row; see `raftsman help breakers`
    #[arg(long, value_name = "FAILURES", allow_negative_numbers = true)]
    breaker: Option<i32>,
    /// Delay between the probes of a tripped key, fixed or doubling. Default: 10s..5m
    #[arg(long, value_name = "DELAY[..MAX]", value_parser = probe_range)]
    probe: Option<(Millis, Millis)>,
    /// How long a tripped key holds its runs back. Default: 24h
    #[arg(long, value_name = "DURATION")]
    give_up_after: Option<Millis>,
    /// Remove this limit; repeatable
    #[arg(long, value_enum, ignore_case = true, value_name = "FIELD", value_delimiter = ',')]
    unset: Vec<Field>,
    /// Override --concurrency, --rate, --burst or --weight for this key only
    #[arg(long, value_name = "KEY", allow_negative_numbers = true, conflicts_with_all = GATE_ONLY)]
    key: Option<String>,
    /// With --key: its share of the permits when keys compete, from 1 to 1000; other keys have 1
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, requires = "key")]
    #[arg(conflicts_with_all = GATE_ONLY)]
    weight: Option<i32>,
    /// With --key: remove its override
    #[arg(long, requires = "key", conflicts_with_all = ["concurrency", "rate", "burst", "weight", "unset"])]
    #[arg(conflicts_with_all = GATE_ONLY)]
    clear: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Hold {
    /// While a TaskTracker executes the run
    Execution,
    /// From the run's first start to its end, including retries and steps
    Run,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OnFailure {
    /// Start the key's next run
    Continue,
    /// Close the key until the run is retried or the key is released
    Halt,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Field {
    Concurrency,
    #[value(alias = "total_concurrency")]
    TotalConcurrency,
    Rate,
    Burst,
    #[value(alias = "total_rate")]
    TotalRate,
    #[value(alias = "total_burst")]
    TotalBurst,
    Hold,
    Ordered,
    Breaker,
    Weight,
}

/// Parses a rate, and returns it in the spelling that the cluster stores.
pub(crate) fn rate(text: &str) -> Result<String, String> {
    text.parse::<Rate>()
        .map(|rate| rate.to_string())
        .map_err(|invalid| format!("the rate {}", invalid.problem))
}

/// Parses the delays between probes, which are written like a backoff: `30s` or `10s..5m`.
pub(crate) fn probe_range(text: &str) -> Result<(Millis, Millis), String> {
    Ok(match backoff(text)? {
        Backoff::Fixed(delay) => (delay, delay),
        Backoff::Exponential(initial, max) => (initial, max),
    })
}

impl Set {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        self.check()?;
        let client = global.connect.client().await?;
        match &self.key {
            Some(key) => self.set_key(global, &client, key).await,
            None => self.set_gate(global, &client).await,
        }
    }

    fn check(&self) -> CommandResult {
        for field in &self.unset {
            let (is_given, is_of_gate, is_of_key) = match field {
                Field::Concurrency => (self.concurrency.is_some(), true, true),
                Field::Rate => (self.rate.is_some(), true, true),
                Field::Burst => (self.burst.is_some(), true, true),
                Field::TotalConcurrency => (self.total_concurrency.is_some(), true, false),
                Field::TotalRate => (self.total_rate.is_some(), true, false),
                Field::TotalBurst => (self.total_burst.is_some(), true, false),
                Field::Hold => (self.hold.is_some(), true, false),
                Field::Ordered => (self.ordered, true, false),
                Field::Breaker => (self.changes_breaker(), true, false),
                Field::Weight => (self.weight.is_some(), false, true),
            };
            let problem = match self.key {
                _ if is_given => "is also set by its flag; remove one of them",
                Some(_) if !is_of_key => "belongs to the whole gate; remove --key",
                None if !is_of_gate => "belongs to one key; add --key",
                Some(_) | None => continue,
            };
            let name = field.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default();
            return Err(Failure::usage("--unset", format!("{name} {problem}")));
        }
        let sets_nothing = self.key_limits(pb::KeyLimits::default()) == pb::KeyLimits::default();
        if self.key.is_some() && sets_nothing && self.unset.is_empty() && !self.clear {
            return Err(Failure::usage("--key", "needs --concurrency, --rate, --weight, --unset or --clear"));
        }
        Ok(())
    }

    async fn set_gate(&self, global: &GlobalOptions, client: &JobClient) -> CommandResult {
        let current = match self.gate.get(client, None, 1).await {
            Ok(found) => found.gate.unwrap_or_default(),
            // Removing a limit must not create a gate under a misspelled name.
            Err(error) if error.reason() == Some(Reason::GateNotFound) && self.unset.is_empty() => {
                pb::Gate::default()
            }
            Err(error) => return Err(error.into()),
        };
        let limits = self.gate_limits(current.limits.unwrap_or_default());
        if limits.breaker.is_some_and(|breaker| breaker.failures.is_none()) {
            let problem = "is required with --probe and --give-up-after, because the gate has no breaker yet";
            return Err(Failure::usage("--breaker", problem));
        }
        let summary = limits_text(&limits);
        let request = pb::SetGateRequest {
            node_group: self.gate.node_group.clone(),
            name: self.gate.name.clone(),
            limits: Some(limits),
            expected_revision: Some(current.revision),
            idempotency: new_idempotency(),
            ..Default::default()
        };
        let response = client.call(request, async |via, request| gates(via).set_gate(request).await).await?;
        print_stderr(format_args!("gate {}: {summary}", self.gate.name));
        if current.declared {
            print_stderr("the limits that jobs declare for this gate are ignored from now on");
        } else if !current.job_set.is_empty() && !current.overridden && response.changed {
            print_stderr(format_args!(
                "the files of job set {} do not control this gate until you restore its previous limits",
                current.job_set
            ));
        }
        let outcome = if current.revision == 0 { "CREATED" } else { outcome_of(response.changed) };
        self.gate.print_outcome(global, outcome, to_json(&response))
    }

    async fn set_key(&self, global: &GlobalOptions, client: &JobClient, key: &str) -> CommandResult {
        let found = self.gate.get(client, Some(key.into()), 1).await?;
        let current = found.key.and_then(|status| status.limits).filter(|_| !self.clear);
        let limits = self.key_limits(current.unwrap_or_default());
        let summary = Some(override_text(&limits)).filter(|text| !text.is_empty());
        let request = pb::SetGateKeyRequest {
            node_group: self.gate.node_group.clone(),
            name: self.gate.name.clone(),
            key: key.into(),
            limits: Some(limits),
            idempotency: new_idempotency(),
        };
        let response =
            client.call(request, async |via, request| gates(via).set_gate_key(request).await).await?;
        let summary = summary.as_deref().unwrap_or("no override");
        print_stderr(format_args!("key {key:?} of gate {}: {summary}", self.gate.name));
        self.gate.print_outcome(global, outcome_of(response.changed), to_json(&response).with("key", key))
    }

    fn gate_limits(&self, current: pb::GateLimits) -> pb::GateLimits {
        let keeps_order = self.keeps(Field::Ordered);
        let becomes_ordered = self.ordered && !current.ordered;
        let hold = match self.hold {
            Some(Hold::Execution) => pb::GateHold::Execution,
            Some(Hold::Run) => pb::GateHold::Run,
            None if becomes_ordered || !self.keeps(Field::Hold) => pb::GateHold::Unspecified,
            None => current.hold(),
        };
        let keeps_concurrency = self.keeps(Field::Concurrency) && !becomes_ordered;
        let keeps_burst = self.keeps(Field::Burst) && self.keeps(Field::Rate);
        let keeps_total_burst = self.keeps(Field::TotalBurst) && self.keeps(Field::TotalRate);
        pb::GateLimits {
            concurrency: self.concurrency.or(current.concurrency.filter(|_| keeps_concurrency)),
            total_concurrency: self
                .total_concurrency
                .or(current.total_concurrency.filter(|_| self.keeps(Field::TotalConcurrency))),
            rate: self.merged_rate(self.rate.as_deref(), current.rate, Field::Rate),
            burst: self.burst.or(current.burst.filter(|_| keeps_burst)),
            total_rate: self.merged_rate(self.total_rate.as_deref(), current.total_rate, Field::TotalRate),
            total_burst: self.total_burst.or(current.total_burst.filter(|_| keeps_total_burst)),
            hold: hold.into(),
            ordered: self.ordered || current.ordered && keeps_order,
            halt_on_failure: self
                .on_failure
                .map_or(current.halt_on_failure && keeps_order, |action| action == OnFailure::Halt),
            breaker: self.merged_breaker(current.breaker),
        }
    }

    /// Limits without a breaker would keep the stored one, so it is removed with 0 failures.
    fn merged_breaker(&self, current: Option<pb::Breaker>) -> Option<pb::Breaker> {
        if !self.keeps(Field::Breaker) {
            return current.map(|_| pb::Breaker { failures: Some(0), ..Default::default() });
        }
        let current = current.or_else(|| self.changes_breaker().then(pb::Breaker::default))?;
        Some(pb::Breaker {
            failures: self.breaker.or(current.failures),
            probe_initial: self.probe.map(|(initial, _)| duration(initial)).or(current.probe_initial),
            probe_max: self.probe.map(|(_, max)| duration(max)).or(current.probe_max),
            give_up_after: self.give_up_after.map(duration).or(current.give_up_after),
        })
    }

    fn changes_breaker(&self) -> bool {
        self.breaker.is_some() || self.probe.is_some() || self.give_up_after.is_some()
    }

    fn key_limits(&self, current: pb::KeyLimits) -> pb::KeyLimits {
        pb::KeyLimits {
            concurrency: self.concurrency.or(current.concurrency.filter(|_| self.keeps(Field::Concurrency))),
            rate: self.merged_rate(self.rate.as_deref(), current.rate, Field::Rate),
            burst: self
                .burst
                .or(current.burst.filter(|_| self.keeps(Field::Burst) && self.keeps(Field::Rate))),
            weight: self.weight.or(current.weight.filter(|_| self.keeps(Field::Weight))),
        }
    }

    fn merged_rate(&self, given: Option<&str>, current: String, field: Field) -> String {
        given.map(str::to_owned).or(self.keeps(field).then_some(current)).unwrap_or_default()
    }

    fn keeps(&self, field: Field) -> bool {
        !self.unset.contains(&field)
    }
}

fn outcome_of(changed: bool) -> &'static str {
    if changed { "UPDATED" } else { "UNCHANGED" }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        set: Set,
    }

    fn parse(flags: &str) -> Option<Set> {
        let set = TestCli::try_parse_from(["set", "g"].into_iter().chain(flags.split(' '))).ok()?.set;
        set.check().is_ok().then_some(set)
    }

    #[test]
    fn each_change_keeps_the_other_limits() {
        let mut limits = pb::GateLimits::default();
        for (flags, expected) in [
            ("--concurrency 4 --rate 60/minute --burst 5", "4 per key, 60/m (burst 5) per key"),
            ("--total-concurrency 0 --hold execution", "4 per key, paused, 60/m (burst 5) per key"),
            ("--unset rate,total-concurrency", "4 per key"),
            ("--ordered --on-failure halt --rate 1/s", "ordered, halts on failure, 1/s per key"),
            ("--unset ordered --unset rate", "no limits"),
            ("--breaker 5", "breaker 5"),
            ("--probe 1s..5m --concurrency 2", "2 per key, breaker 5 (probe 1s..5m)"),
            ("--breaker 3 --give-up-after 1h", "2 per key, breaker 3 (probe 1s..5m, gives up after 1h)"),
            ("--unset breaker", "2 per key, no breaker"),
        ] {
            limits = parse(flags).unwrap().gate_limits(limits);
            assert_eq!(limits_text(&limits), expected, "{flags}");
        }
    }

    #[test]
    fn contradictory_flags_are_rejected() {
        for flags in [
            "--key k",
            "--weight 2",
            "--weight 2 --ordered",
            "--clear --total-rate 1/s",
            "--key k --ordered",
            "--key k --clear --rate 1/s",
            "--key k --unset total-rate",
            "--unset weight",
            "--rate 1/s --unset rate",
            "--rate 100",
            "--key k --breaker 5",
            "--probe 1s --unset breaker",
        ] {
            assert!(parse(flags).is_none(), "{flags}");
        }
    }
}
