//! Golden bytes and levels of the formats of gates, debouncing and calendars, which feature level 10 added.

mod breakers;

use std::fmt::Write as _;
use std::sync::Arc;

use expect_test::expect_file;
use raftsman_domain::{
    CalendarDay, Day, Debounce, GateHold, GateLimits, JobGate, JobPatch, JobSpec, KeyLimits, Millis,
    Position, Rate, RunId, ShiftProgress, Step, Timestamp, WorkCalendar, Workflow,
};

use super::codec::key_line;
use crate::lifecycle::start;
use crate::schema::calendar::{CalendarRow, SetCalendar};
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{JobPlan, JobRef, Plan, RequestKey, Submit, Update};
use crate::schema::extension::{PeriodicExtension, PlanExtension};
use crate::schema::gate::{ChangeGate, GateChange, GateKeyRow, GateRow, TokenBucket};
use crate::schema::level::GATES;
use crate::schema::row::{ActiveState, PeriodicRow, Recurrence, Row};
use crate::schema::workflow::Emit;
use crate::tests::helpers::round_trip;
use crate::{Command, Key};

const RATE: Rate = Rate { count: 7, period: Millis::new(1000), burst: Some(2) };
const KEY_LIMITS: KeyLimits = KeyLimits { concurrency: Some(0), rate: Some(RATE), weight: Some(3) };
const LIMITS: GateLimits = GateLimits {
    concurrency: Some(1),
    total_concurrency: Some(9),
    rate: Some(RATE),
    total_rate: Some(Rate { burst: None, ..RATE }),
    hold: GateHold::Run,
    ordered: true,
    halt_on_failure: true,
    breaker: None,
};

fn gate() -> Option<Box<JobGate>> {
    Some(Box::new(JobGate {
        limits: Some(LIMITS),
        ..JobGate::new("g".parse().unwrap(), "acme".parse().unwrap())
    }))
}

fn job(edit: impl FnOnce(&mut JobSpec)) -> JobSpec {
    let mut spec = JobSpec::new("trade".parse().unwrap(), "t1".parse().unwrap(), "k".parse().unwrap());
    edit(&mut spec);
    spec
}

fn at(millis: u64) -> Timestamp {
    Timestamp::from_millis(millis)
}

fn shift_progress() -> Vec<ShiftProgress> {
    vec![ShiftProgress { since: at(2), first_pending: Day::new(jiff::civil::date(2026, 10, 2)).unwrap() }]
}

fn calendar() -> Arc<WorkCalendar> {
    let date = |day| Day::new(jiff::civil::date(2026, 10, day)).unwrap();
    let day = |working, name: &str| CalendarDay { working, name: name.into() };
    let days = [(date(1), day(false, "National Day")), (date(10), day(true, ""))].into();
    Arc::new(WorkCalendar { weekend: 0b110_0000, days, covered_until: Some(date(31)) })
}

fn commands() -> Vec<Command> {
    let submit = |spec| Command::Submit(Submit::new(RequestKey::None, vec![Arc::new(spec)]));
    let update = |patch| {
        let (request, job) = (RequestKey::None, JobRef::Id(RunId::default().job));
        Command::Update(Update {
            request,
            job,
            expected_revision: 0,
            patch: Some(Box::new(patch)),
            reason: String::new(),
        })
    };
    let only = |step| Arc::new(Workflow { steps: vec![step], ..Workflow::default() });
    let inner = Step { gate: gate(), ..Step::new("inner".parse().unwrap()) };
    let steps = only(Step { workflow: Some(only(inner)), ..Step::new("outer".parse().unwrap()) });
    let mut new_steps = JobPatch::default();
    new_steps.extension.workflow = Some(Some(Arc::clone(&steps)));
    let full = job(|spec| {
        let fields = &mut spec.extension;
        (fields.gate, fields.debounce) = (gate(), Some(Debounce::new(Millis::new(5), None)));
        (fields.calendar, fields.shift, fields.spread) = ("cn".parse().ok(), -1, Some(Millis::new(6)));
        (fields.start, fields.end) = (Some(Timestamp::from_millis(1)), Some(Timestamp::from_millis(2)));
    });
    let changes = [
        GateChange::Set { limits: LIMITS, expected_revision: Some(4) },
        GateChange::SetKey { key: "acme".parse().unwrap(), limits: KEY_LIMITS },
        GateChange::Release { key: "".parse().unwrap() },
        GateChange::Delete,
    ];
    let change = |change| {
        Command::ChangeGate(Box::new(ChangeGate {
            node_group: "trade".parse().unwrap(),
            name: "g".parse().unwrap(),
            change,
        }))
    };
    let mut commands = vec![
        update(JobPatch::restoring(&full).limited_to_level(GATES)),
        update(new_steps),
        submit(full),
        submit(job(|spec| spec.extension.workflow = Some(Arc::clone(&steps)))),
        Command::Emit(Emit {
            execution: Default::default(),
            first: 0,
            items: Vec::new(),
            steps: Some(steps),
        }),
    ];
    commands.extend(changes.map(change));
    let set_calendar = |calendar, expected_revision| {
        Command::SetCalendar(SetCalendar {
            name: "cn".parse().unwrap(),
            calendar,
            expected_revision,
            extension: Default::default(),
        })
    };
    let plan = JobPlan {
        job: RunId::default().job,
        revision: 1,
        after: at(1),
        resumed: None,
        suspended: None,
        skipped: None,
        scheduled_times: vec![at(2)],
        ended: false,
        extension: PlanExtension {
            calendar_revision: 3,
            idle_until: Some(at(4)),
            shift_progress: shift_progress(),
        }
        .into(),
    };
    commands.extend([
        set_calendar(Some(calendar()), Some(4)),
        set_calendar(None, None),
        Command::Plan(Plan { jobs: vec![plan] }),
    ]);
    commands
}

fn rows() -> Vec<Row> {
    let (now, mut bucket) = (Timestamp::from_millis(1000), TokenBucket::default());
    bucket.take(RATE, now);
    let last_start = (now, Position::new(4, 2));
    let spec = job(|spec| spec.extension.gate = gate());
    let mut delayed =
        start::new_run(now, &job(|_| ()), (1, 1), now, ActiveState::Waiting { until: at(1005) });
    delayed.extension.delay = Millis::new(5);
    let periodic = PeriodicRow {
        node_group: spec.node_group.clone(),
        revision: 1,
        recurrence: Recurrence::Planned { ahead: [at(2)].into(), ended: false, stalled: false },
        settled: at(1),
        next_number: 0,
        active_runs: 0,
        last_skip: None,
        suspended: false,
        resumed: None,
        extension: PeriodicExtension {
            calendar: "cn".parse().ok(),
            calendar_revision: 3,
            complete_until: at(4),
            idle_until: Some(at(5)),
            delay: Millis::new(6),
            end: Some(at(7)),
            shift_progress: shift_progress(),
            ..PeriodicExtension::default()
        }
        .into(),
    };
    let first_revision = CalendarRow::next(None, at(1), Arc::default());
    vec![
        Row::Gate(Arc::new(GateRow { revision: 3, declared: true, bucket, ..GateRow::new(LIMITS) })),
        Row::GateKey(Arc::new(GateKeyRow {
            limits: KEY_LIMITS,
            last_start,
            bucket,
            halted_by: Some(RunId::default()),
            ..GateKeyRow::default()
        })),
        Row::Active(Arc::new(start::new_run(now, &spec, (1, 1), now, ActiveState::Ready { since: now }))),
        Row::Active(Arc::new(delayed)),
        Row::Periodic(Arc::new(periodic)),
        Row::Calendar(Arc::new(CalendarRow::next(Some(&first_revision), now, calendar()))),
    ]
}

/// A line that has been released must never change.
#[test]
fn golden_bytes_are_unchanged_and_round_trip() {
    let mut text = String::new();
    for command in commands() {
        let bytes = round_trip(&command);
        writeln!(text, "command {bytes:x}").unwrap();
        assert_eq!(command.level(), GATES, "{command:?}");
    }
    for row in rows() {
        let bytes = encode_row(&row);
        writeln!(text, "row {bytes:x}").unwrap();
        assert_eq!(decode_row(bytes), Ok(row));
    }
    let (group, name) = ("trade".parse().unwrap(), "g".parse().unwrap());
    let of_key = Key::gate_key(&group, &name, &"acme".parse().unwrap());
    text.extend([Key::Gate(group, name), of_key, Key::Calendar("cn".parse().unwrap())].iter().map(key_line));
    expect_file!["../../testdata/golden_gates.txt"].assert_eq(&text);
}
