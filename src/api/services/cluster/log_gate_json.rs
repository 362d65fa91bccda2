//! Converts the commands and fields of feature level 10 to the JSON of the log export.

use raftsman_domain::{Debounce, GateHold, GateLimits, JobGate, Rate, WorkCalendar};
use raftsman_state_machine::schema::calendar::SetCalendar;
use raftsman_state_machine::schema::gate::{ChangeGate, GateChange};
use serde_json::{Value, json};

use super::log_entry_json::text;

pub(super) fn job_gate(gate: &JobGate) -> Value {
    json!({
        "name": gate.name, "key": gate.key, "limits": gate.limits.as_ref().map(gate_limits),
        "key_from_item": gate.key_from_item,
    })
}

pub(super) fn change_gate(command: &ChangeGate) -> Value {
    let (name, mut fields) = match &command.change {
        GateChange::Set { limits, expected_revision } => {
            ("set_gate", json!({"limits": gate_limits(limits), "expected_revision": expected_revision}))
        }
        GateChange::SetKey { key, limits } => {
            let limits = json!({
                "concurrency": limits.concurrency, "rate": limits.rate.map(rate), "weight": limits.weight,
            });
            ("set_gate_key", json!({"key": key, "limits": limits}))
        }
        GateChange::Release { key } => ("release_gate_key", json!({"key": key})),
        GateChange::ReleaseHalt { key, halted_by } => {
            ("release_gate_key", json!({"key": key, "halted_by": text(halted_by)}))
        }
        GateChange::ResetBreaker { key } => ("reset_gate_breaker", json!({"key": key})),
        GateChange::Delete => ("delete_gate", json!({})),
        GateChange::Apply { set, limits, take_over } => {
            ("apply_gate", json!({"set": set, "limits": gate_limits(limits), "take_over": take_over}))
        }
        GateChange::Prune { set, is_named } => ("prune_gate", json!({"set": set, "is_named": is_named})),
    };
    fields["node_group"] = json!(command.node_group);
    fields["name"] = json!(command.name);
    json!({name: fields})
}

pub(super) fn set_calendar(command: &SetCalendar) -> Value {
    let mut fields = json!({
        "name": command.name, "calendar": command.calendar.as_deref().map(calendar),
        "expected_revision": command.expected_revision,
    });
    if let Some(set) = &command.extension.set {
        fields["set"] = json!(set);
        fields["take_over"] = json!(command.extension.take_over);
    }
    json!({"set_calendar": fields})
}

pub(super) fn debounce(debounce: Debounce) -> Value {
    json!({"delay_ms": debounce.delay.get(), "max_wait_ms": debounce.max_wait.get()})
}

pub(super) fn gate_limits(limits: &GateLimits) -> Value {
    let hold = match limits.hold {
        GateHold::Execution => "execution",
        GateHold::Run => "run",
    };
    let mut fields = json!({
        "concurrency": limits.concurrency, "total_concurrency": limits.total_concurrency,
        "rate": limits.rate.map(rate), "total_rate": limits.total_rate.map(rate), "hold": hold,
        "ordered": limits.ordered, "halt_on_failure": limits.halt_on_failure,
    });
    if let Some(breaker) = limits.breaker {
        fields["breaker"] = json!({
            "failures": breaker.failures, "probe_initial_ms": breaker.probe_initial.get(),
            "probe_max_ms": breaker.probe_max.get(), "give_up_after_ms": breaker.give_up_after.get(),
        });
    }
    fields
}

fn rate(rate: Rate) -> Value {
    json!({"count": rate.count, "period_ms": rate.period.get(), "burst": rate.burst()})
}

fn calendar(calendar: &WorkCalendar) -> Value {
    let weekend: Vec<u8> = (1..=7).filter(|day| calendar.weekend & (1 << (day - 1)) != 0).collect();
    let days = calendar.days.iter();
    let days: Vec<Value> = days
        .map(|(date, day)| json!({"date": text(date), "working": day.working, "name": day.name}))
        .collect();
    json!({"weekend": weekend, "days": days, "covered_until": calendar.covered_until.map(text)})
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use raftsman_domain::{CalendarDay, JobSpec};

    use super::super::log_entry_json::job;
    use super::super::log_job_fields_json::job_fields;
    use super::*;

    #[test]
    fn job_is_exported_with_its_gate_and_the_effective_burst() {
        let mut spec =
            JobSpec::new("reports".parse().unwrap(), "export".parse().unwrap(), "shell".parse().unwrap());
        assert_eq!(job_fields(&spec), serde_json::Map::new());
        let limits = Some(GateLimits { rate: Some("500/s".parse().unwrap()), ..GateLimits::default() });
        let gate = JobGate::new("exports".parse().unwrap(), "acme".parse().unwrap());
        spec.extension.gate = Some(Box::new(JobGate { limits, ..gate }));
        let gate = &job(&spec)["gate"];
        assert_eq!((&gate["name"], &gate["key"]), (&json!("exports"), &json!("acme")));
        assert_eq!(gate["limits"]["rate"], json!({"count": 500, "period_ms": 1000, "burst": 50}));
    }

    #[test]
    fn each_change_of_a_gate_is_a_command_of_its_own() {
        let (node_group, name) = ("reports".parse().unwrap(), "exports".parse().unwrap());
        let change = GateChange::Release { key: "acme".parse().unwrap() };
        assert_eq!(
            change_gate(&ChangeGate { node_group, name, change }),
            json!({"release_gate_key": {"node_group": "reports", "name": "exports", "key": "acme"}})
        );
    }

    #[test]
    fn calendar_is_exported_with_iso_weekdays_and_dates() {
        let holiday = CalendarDay { working: false, name: "National Day".into() };
        let days = [("2026-10-01".parse().unwrap(), holiday)].into();
        let calendar = Some(Arc::new(WorkCalendar { days, ..WorkCalendar::default() }));
        let exported = set_calendar(&SetCalendar {
            name: "cn".parse().unwrap(),
            calendar,
            expected_revision: None,
            extension: Default::default(),
        });
        let days = json!([{"date": "2026-10-01", "working": false, "name": "National Day"}]);
        assert_eq!(
            exported["set_calendar"]["calendar"],
            json!({"weekend": [6, 7], "days": days, "covered_until": null})
        );
    }
}
