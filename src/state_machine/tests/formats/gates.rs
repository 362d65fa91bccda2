//! Golden bytes and levels of the formats of gates and debouncing, which feature level 10 added.

use std::fmt::Write as _;
use std::sync::Arc;

use expect_test::expect_file;

use super::codec::key_line;
use crate::domain::{
    Debounce, GateHold, GateLimits, JobGate, JobPatch, JobSpec, KeyLimits, Millis, Position, Rate, RunId,
    Step, Timestamp, Workflow,
};
use crate::state_machine::lifecycle::start;
use crate::state_machine::schema::codec::{decode_command, decode_row, encode_command, encode_row};
use crate::state_machine::schema::command::{JobRef, RequestKey, Submit, Update};
use crate::state_machine::schema::gate::{ChangeGate, GateChange, GateKeyRow, GateRow, TokenBucket};
use crate::state_machine::schema::level::GATES;
use crate::state_machine::schema::row::{ActiveState, Row};
use crate::state_machine::schema::workflow::Emit;
use crate::state_machine::{Command, Key};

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

fn commands() -> Vec<Command> {
    let submit = |spec| {
        Command::Submit(Submit { request: RequestKey::None, jobs: vec![Arc::new(spec)], rejected: vec![] })
    };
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
        update(JobPatch::restoring(&full)),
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
    commands
}

fn rows() -> Vec<Row> {
    let (now, mut bucket) = (Timestamp::from_millis(1000), TokenBucket::default());
    bucket.take(RATE, now);
    let last_start = (now, Position::new(4, 2));
    let spec = job(|spec| spec.extension.gate = gate());
    vec![
        Row::Gate(Arc::new(GateRow { limits: LIMITS, revision: 3, declared: true, bucket })),
        Row::GateKey(Arc::new(GateKeyRow {
            limits: KEY_LIMITS,
            last_start,
            bucket,
            halted_by: Some(RunId::default()),
        })),
        Row::Active(Arc::new(start::new_run(now, &spec, (1, 1), now, ActiveState::Ready { since: now }))),
    ]
}

/// A line that has been released must never change.
#[test]
fn golden_bytes_are_unchanged_and_round_trip() {
    let mut text = String::new();
    for command in commands() {
        let bytes = encode_command(&command);
        writeln!(text, "command {bytes:x}").unwrap();
        assert_eq!(command.level(), GATES, "{command:?}");
        assert_eq!(decode_command(bytes), Ok(command));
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
