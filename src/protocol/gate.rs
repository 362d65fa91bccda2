//! Converts gates, debouncing and the calendar, start, end and spread of a job between their wire and domain forms.
//!
//! Fields at their defaults stay unset on the wire, so that an exported job shows only what its author chose, and
//! parsing the result gives the same value again.

use raftsman_domain::extension::JobExtension;
use raftsman_domain::gate::limits::{COUNT_MAX, WEIGHT_MAX};
use raftsman_domain::{
    Breaker, CalendarName, Debounce, FieldError, GateHold, GateKey, GateLimits, GateName, JobGate, KeyLimits,
    NodeGroup, Rate,
};

use super::convert::read_enum;
use super::job::Violations;
use super::{duration, pb, timestamp};

/// Returns whether the job or one of its steps declares or removes a breaker.
#[doc(hidden)]
pub fn declares_breaker(job: &pb::Job) -> bool {
    fn any(gate: Option<&pb::JobGate>, steps: &[pb::Step]) -> bool {
        gate.and_then(|gate| gate.limits.as_ref()).is_some_and(|limits| limits.breaker.is_some())
            || steps.iter().any(|step| any(step.gate.as_ref(), &step.steps))
    }
    any(job.gate.as_ref(), &job.steps)
}

/// Validates and converts the limits of a gate.
///
/// # Errors
/// One violation for each limit that is out of range or contradicts another, with a path such as `total_rate`.
pub fn gate_limits_from_pb(wire: &pb::GateLimits) -> Result<GateLimits, Vec<FieldError>> {
    let mut violations = Violations(Vec::new());
    let limits = gate_limits(wire, &mut violations);
    violations.0.extend(limits.check().err().unwrap_or_default());
    if violations.0.is_empty() { Ok(limits) } else { Err(violations.0) }
}

/// Validates and converts a gate with its limits.
///
/// # Errors
/// One violation for each invalid field.
#[doc(hidden)]
pub fn parse_gate_definition(
    wire: &pb::GateDefinition,
) -> Result<(NodeGroup, GateName, GateLimits), Vec<FieldError>> {
    let name = GateName::new(&wire.name).map_err(|error| FieldError::new("name", error.problem));
    let limits = gate_limits_from_pb(&wire.limits.clone().unwrap_or_default());
    match (NodeGroup::new(&wire.node_group), name, limits) {
        (Ok(group), Ok(name), Ok(limits)) => Ok((group, name, limits)),
        (group, name, limits) => {
            let of_limits = limits.err().into_iter().flatten().map(|error| error.under("limits"));
            Err(group.err().into_iter().chain(name.err()).chain(of_limits).collect())
        }
    }
}

/// Converts the limits of a gate to their wire form. `hold` is set only if it differs from its default.
pub fn gate_limits_to_pb(limits: &GateLimits) -> pb::GateLimits {
    let hold = match limits.hold {
        GateHold::Run if !limits.ordered => pb::GateHold::Run,
        GateHold::Run | GateHold::Execution => pb::GateHold::Unspecified,
    };
    let ((rate, burst), (total_rate, total_burst)) = (rate_to_pb(limits.rate), rate_to_pb(limits.total_rate));
    pb::GateLimits {
        concurrency: limits.concurrency.map(signed),
        total_concurrency: limits.total_concurrency.map(signed),
        rate,
        burst,
        total_rate,
        total_burst,
        hold: hold.into(),
        ordered: limits.ordered,
        halt_on_failure: limits.halt_on_failure,
        breaker: limits.breaker.map(pb::Breaker::from),
    }
}

/// Validates and converts the override of a key.
///
/// # Errors
/// One violation for each limit that is out of range.
pub fn key_limits_from_pb(wire: &pb::KeyLimits) -> Result<KeyLimits, Vec<FieldError>> {
    let mut violations = Violations(Vec::new());
    let limits = KeyLimits {
        concurrency: count("concurrency", wire.concurrency, (0, COUNT_MAX), &mut violations),
        rate: rate(("rate", &wire.rate), ("burst", wire.burst), &mut violations),
        weight: count("weight", wire.weight, (1, WEIGHT_MAX), &mut violations),
    };
    violations.0.extend(limits.check().err().unwrap_or_default());
    if violations.0.is_empty() { Ok(limits) } else { Err(violations.0) }
}

/// Converts the override of a key to its wire form.
pub fn key_limits_to_pb(limits: &KeyLimits) -> pb::KeyLimits {
    let (rate, burst) = rate_to_pb(limits.rate);
    pb::KeyLimits {
        concurrency: limits.concurrency.map(signed),
        rate,
        burst,
        weight: limits.weight.map(signed),
    }
}

/// Returns whether the job itself sets a gate, a debounce, a calendar, a start or end time, or a spread.
pub(super) fn has_own_gate_fields(job: &pb::Job) -> bool {
    job.gate.is_some()
        || job.debounce.is_some()
        || job.start_time.is_some()
        || job.end_time.is_some()
        || job.spread.is_some()
        || cron_of(job).is_some_and(|cron| !cron.calendar.is_empty() || cron.shift.unwrap_or(0) != 0)
}

/// Reads the fields of feature level 10 from a submitted job, and sets the conflict policy that debouncing implies.
/// `JobSpec::check` checks how the fields fit together.
pub(super) fn read_fields(job: &mut pb::Job, extension: &mut JobExtension, violations: &mut Violations) {
    extension.gate = job.gate.as_ref().and_then(|gate| job_gate(gate, violations));
    if let Some(wire) = job.debounce {
        extension.debounce = debounce(wire, violations);
        imply_replace(job, violations);
    }
    if let Some(cron) = cron_of(job) {
        extension.shift = cron.shift.unwrap_or(0);
        match Some(&cron.calendar).filter(|name| !name.is_empty()).map(CalendarName::new).transpose() {
            Ok(calendar) => extension.calendar = calendar,
            Err(violation) => {
                violations.add("cron.calendar", violation.problem);
                // Otherwise the shift would also be reported, for lacking a calendar.
                extension.shift = 0;
            }
        }
    }
    let mut time = |field: &'static str, at: Option<prost_types::Timestamp>| {
        super::read_timestamp(at?).map_err(|problem| violations.add(field, problem)).ok()
    };
    (extension.start, extension.end) = (time("start_time", job.start_time), time("end_time", job.end_time));
    extension.spread = violations.parse_duration("spread", job.spread);
}

/// Writes the fields of feature level 10 into a job that already has its schedule.
pub(super) fn write_fields(extension: &JobExtension, job: &mut pb::Job) {
    job.gate = extension.gate.as_deref().map(pb::JobGate::from);
    if let Some(debounce) = extension.debounce {
        job.debounce = Some(debounce.into());
        // A job that was applied is stored with the default policy, which would contradict its debounce.
        job.set_on_conflict(pb::OnConflict::Replace);
    }
    if let (Some(pb::job::Schedule::Cron(cron)), Some(calendar)) = (&mut job.schedule, &extension.calendar) {
        cron.calendar = calendar.to_string();
        cron.shift = Some(extension.shift).filter(|shift| *shift != 0);
    }
    job.start_time = extension.start.map(timestamp);
    job.end_time = extension.end.map(timestamp);
    job.spread = extension.spread.map(duration);
}

/// Converts the gate of a job or step. The paths of its violations start at `gate`.
pub(super) fn job_gate(wire: &pb::JobGate, violations: &mut Violations) -> Option<Box<JobGate>> {
    let mut own = Violations(Vec::new());
    let name = GateName::new(&wire.name).map_err(|violation| own.0.push(violation)).ok();
    let key = own.unwrap_or_record(GateKey::new(&wire.key), GateKey::default);
    let limits = wire.limits.as_ref().map(gate_limits_from_pb).transpose().unwrap_or_else(|found| {
        own.0.extend(found.into_iter().map(|violation| violation.under("limits")));
        None
    });
    violations.0.extend(own.0.into_iter().map(|violation| violation.under("gate")));
    Some(Box::new(JobGate { name: name?, key, limits, key_from_item: wire.key_from_item }))
}

fn cron_of(job: &pb::Job) -> Option<&pb::CronSchedule> {
    if let Some(pb::job::Schedule::Cron(cron)) = &job.schedule { Some(cron) } else { None }
}

fn debounce(wire: pb::Debounce, violations: &mut Violations) -> Option<Debounce> {
    let mut span = |field: &'static str, value: Option<prost_types::Duration>| {
        super::read_duration(value?).map_err(|problem| violations.add(field, problem)).ok()
    };
    let (delay, max_wait) = (span("debounce.delay", wire.delay), span("debounce.max_wait", wire.max_wait));
    if wire.delay.is_none() {
        violations.add("debounce.delay", "is required and must be at least 1ms");
    }
    Some(Debounce::new(delay?, max_wait))
}

fn imply_replace(job: &mut pb::Job, violations: &mut Violations) {
    let contradiction = match pb::OnConflict::try_from(job.on_conflict) {
        Ok(pb::OnConflict::Unspecified | pb::OnConflict::Replace | pb::OnConflict::Continue) => None,
        Ok(pb::OnConflict::Ignore) => Some("IGNORE"),
        Ok(pb::OnConflict::Reject) => Some("REJECT"),
        // The caller reports an unknown number.
        Err(_) => return,
    };
    if let Some(policy) = contradiction {
        let problem = format!("is {policy}, but debounce replaces the waiting job; remove it");
        violations.add("on_conflict", problem);
    }
    job.set_on_conflict(pb::OnConflict::Replace);
}

fn gate_limits(wire: &pb::GateLimits, violations: &mut Violations) -> GateLimits {
    let hold = read_enum::<pb::GateHold>("hold", wire.hold);
    let hold = match violations.unwrap_or_record(hold, || pb::GateHold::Unspecified) {
        pb::GateHold::Unspecified if wire.ordered => GateHold::Run,
        pb::GateHold::Unspecified | pb::GateHold::Execution => GateHold::Execution,
        pb::GateHold::Run => GateHold::Run,
    };
    GateLimits {
        concurrency: count("concurrency", wire.concurrency, (1, COUNT_MAX), violations),
        total_concurrency: count("total_concurrency", wire.total_concurrency, (0, COUNT_MAX), violations),
        rate: rate(("rate", &wire.rate), ("burst", wire.burst), violations),
        total_rate: rate(("total_rate", &wire.total_rate), ("total_burst", wire.total_burst), violations),
        hold,
        ordered: wire.ordered,
        halt_on_failure: wire.halt_on_failure,
        breaker: wire.breaker.and_then(|wire| breaker(wire, violations)),
    }
}

fn breaker(wire: pb::Breaker, violations: &mut Violations) -> Option<Breaker> {
    let mut time = |field: &'static str, value: Option<prost_types::Duration>| {
        super::read_duration(value?).map_err(|problem| violations.add(field, problem)).ok()
    };
    let (initial, max) =
        (time("breaker.probe_initial", wire.probe_initial), time("breaker.probe_max", wire.probe_max));
    let give_up_after = time("breaker.give_up_after", wire.give_up_after);
    if wire.failures.is_none() {
        violations.add(
            "breaker.failures",
            "is required; give the failures in a row that trip a key, or 0 for no breaker",
        );
    }
    let breaker = Breaker::new(count("breaker.failures", wire.failures, (0, COUNT_MAX), violations)?);
    Some(breaker.with_probes(initial, max).giving_up_after(give_up_after.unwrap_or(breaker.give_up_after)))
}

/// Rejects a negative count. The range is only for the message, because the domain checks the other values.
fn count(
    field: &'static str,
    value: Option<i32>,
    (min, max): (u32, u32),
    violations: &mut Violations,
) -> Option<u32> {
    let value = value?;
    let report = |_| violations.add(field, format!("is {value}; must be between {min} and {max}"));
    u32::try_from(value).map_err(report).ok()
}

/// Converts a rate and its burst, each of which is given with the name of its field.
fn rate(
    (field, text): (&'static str, &str),
    (burst_field, burst): (&'static str, Option<i32>),
    violations: &mut Violations,
) -> Option<Rate> {
    if text.is_empty() {
        if burst.is_some() {
            violations.add(burst_field, format!("applies only with {field}; set {field} too, or remove it"));
        }
        return None;
    }
    let rate = text.parse::<Rate>().map_err(|violation| violations.add(field, violation.problem)).ok()?;
    Some(Rate { burst: count(burst_field, burst, (1, COUNT_MAX), violations), ..rate })
}

fn rate_to_pb(rate: Option<Rate>) -> (String, Option<i32>) {
    rate.map(|rate| (rate.to_string(), rate.burst.map(signed))).unwrap_or_default()
}

fn signed(count: u32) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}

impl From<&JobGate> for pb::JobGate {
    fn from(gate: &JobGate) -> pb::JobGate {
        pb::JobGate {
            name: gate.name.to_string(),
            key: gate.key.to_string(),
            limits: gate.limits.as_ref().map(gate_limits_to_pb),
            key_from_item: gate.key_from_item,
        }
    }
}

impl From<Breaker> for pb::Breaker {
    fn from(breaker: Breaker) -> pb::Breaker {
        let default = Breaker::new(breaker.failures);
        let has_own_probes =
            (breaker.probe_initial, breaker.probe_max) != (default.probe_initial, default.probe_max);
        pb::Breaker {
            failures: Some(signed(breaker.failures)),
            probe_initial: has_own_probes.then(|| duration(breaker.probe_initial)),
            probe_max: has_own_probes.then(|| duration(breaker.probe_max)),
            give_up_after: (breaker.give_up_after != default.give_up_after)
                .then(|| duration(breaker.give_up_after)),
        }
    }
}

impl From<Debounce> for pb::Debounce {
    fn from(debounce: Debounce) -> pb::Debounce {
        let is_default = debounce == Debounce::new(debounce.delay, None);
        pb::Debounce {
            delay: Some(duration(debounce.delay)),
            max_wait: (!is_default).then(|| duration(debounce.max_wait)),
        }
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{JobSpec, Millis, OnConflict, Timestamp};

    use super::*;
    use crate::parse_job;

    const NOW: Timestamp = Timestamp::from_millis(1_000_000);

    fn plain() -> pb::Job {
        pb::Job { task_id: "t".into(), node_group: "g".into(), kind: "k".into(), ..pb::Job::default() }
    }

    fn gate(limits: pb::GateLimits) -> Option<pb::JobGate> {
        Some(pb::JobGate {
            name: "exports".into(),
            key: "acme".into(),
            limits: Some(limits),
            key_from_item: false,
        })
    }

    fn cron(calendar: &str, shift: i32) -> Option<pb::job::Schedule> {
        let (expression, calendar) = ("@daily".into(), calendar.into());
        let cron = pb::CronSchedule { expression, calendar, shift: Some(shift), ..Default::default() };
        Some(pb::job::Schedule::Cron(cron))
    }

    fn debounced(on_conflict: pb::OnConflict) -> pb::Job {
        let debounce = Some(pb::Debounce { delay: Some(duration(Millis::from_secs(5))), max_wait: None });
        pb::Job { debounce, on_conflict: on_conflict.into(), ..plain() }
    }

    fn invalid_fields(job: pb::Job) -> Vec<String> {
        parse_job(job, NOW).unwrap_err().into_iter().map(|error| error.field.into_owned()).collect()
    }

    #[test]
    fn plain_job_allocates_no_extension() {
        for job in [plain(), pb::Job { schedule: cron("", 0), ..plain() }] {
            assert!(parse_job(job, NOW).unwrap().extension.allocated().is_none());
        }
    }

    #[test]
    fn all_fields_round_trip() {
        let limits = pb::GateLimits {
            concurrency: Some(4),
            total_concurrency: Some(0),
            rate: "10/15s".into(),
            burst: Some(3),
            total_rate: "1/d".into(),
            hold: pb::GateHold::Run.into(),
            ..Default::default()
        };
        let ordered = pb::GateLimits { ordered: true, halt_on_failure: true, ..Default::default() };
        let step = pb::Step { name: "a".into(), gate: gate(ordered), ..Default::default() };
        let job = pb::Job {
            gate: gate(limits),
            steps: vec![step],
            schedule: cron("cn", -1),
            start_time: Some(timestamp(NOW)),
            end_time: Some(timestamp(NOW + Millis::from_secs(60))),
            spread: Some(duration(Millis::from_secs(30))),
            ..plain()
        };
        let spec = parse_job(job.clone(), NOW).unwrap();
        let shown = pb::Job::from(spec.clone());
        assert_eq!((&shown.gate, &shown.steps), (&job.gate, &job.steps));
        assert_eq!(
            (shown.start_time, shown.end_time, shown.spread),
            (job.start_time, job.end_time, job.spread)
        );
        assert_eq!(cron_of(&shown).map(|cron| (cron.calendar.as_str(), cron.shift)), Some(("cn", Some(-1))));
        assert_eq!(parse_job(shown, NOW), Ok(spec));
    }

    #[test]
    fn zero_shift_is_returned_as_unset() {
        let spec = parse_job(pb::Job { schedule: cron("cn", 0), ..plain() }, NOW).unwrap();
        assert_eq!(cron_of(&spec.into()).unwrap().shift, None);
    }

    #[test]
    fn debounce_implies_replace_and_waits_ten_delays_at_most() {
        let spec = parse_job(debounced(pb::OnConflict::Unspecified), NOW).unwrap();
        assert_eq!(spec.on_conflict, OnConflict::Replace);
        assert_eq!(spec.extension.debounce.unwrap().max_wait, Millis::from_secs(50));
        let applied = JobSpec { on_conflict: OnConflict::Ignore, ..spec.clone() };
        assert_eq!(parse_job(applied.into(), NOW), Ok(spec));
        for policy in [pb::OnConflict::Ignore, pb::OnConflict::Reject] {
            assert_eq!(invalid_fields(debounced(policy)), ["on_conflict"]);
        }
        let without_delay = pb::Job { debounce: Some(pb::Debounce::default()), ..plain() };
        assert_eq!(invalid_fields(without_delay), ["debounce.delay"]);
    }

    #[test]
    fn ordered_implies_hold_run_and_one_permit() {
        let ordered = pb::GateLimits { ordered: true, ..Default::default() };
        let limits = gate_limits_from_pb(&ordered).unwrap();
        assert_eq!((limits.hold, limits.concurrency_of(&KeyLimits::default())), (GateHold::Run, Some(1)));
        let hold = pb::GateHold::Execution.into();
        let job = pb::Job { gate: gate(pb::GateLimits { concurrency: Some(2), hold, ..ordered }), ..plain() };
        assert_eq!(invalid_fields(job), ["gate.limits.concurrency", "gate.limits.hold"]);
    }

    #[test]
    fn each_invalid_field_is_reported_once_by_its_path() {
        let limits = pb::GateLimits {
            concurrency: Some(-1),
            burst: Some(1),
            total_rate: "fast".into(),
            ..Default::default()
        };
        let gate = Some(pb::JobGate { key: "a\nb".into(), limits: Some(limits), ..Default::default() });
        let steps = vec![pb::Step { name: "a".into(), gate, ..Default::default() }];
        assert_eq!(
            invalid_fields(pb::Job { steps, schedule: cron("a\tb", 1), ..plain() }),
            [
                "steps[0].gate.name",
                "steps[0].gate.key",
                "steps[0].gate.limits.concurrency",
                "steps[0].gate.limits.burst",
                "steps[0].gate.limits.total_rate",
                "cron.calendar"
            ]
        );
    }

    #[test]
    fn key_limits_round_trip_and_are_checked() {
        let wire =
            pb::KeyLimits { concurrency: Some(0), rate: "5/m".into(), burst: Some(2), weight: Some(3) };
        assert_eq!(key_limits_to_pb(&key_limits_from_pb(&wire).unwrap()), wire);
        let errors = key_limits_from_pb(&pb::KeyLimits { weight: Some(0), ..wire }).unwrap_err();
        assert_eq!(errors[0].field, "weight");
    }
}
