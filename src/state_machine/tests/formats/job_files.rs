//! The bytes and hashes that job sets gained in feature level 13. Once released, they must never change.

use std::sync::Arc;

use expect_test::expect;
use raftsman_domain::{GateLimits, JobSet, JobSpec, Step, Timestamp, Workflow};

use crate::rules::job_set::work_hash;
use crate::schema::calendar::{CalendarRow, SetCalendar, SetCalendarExtension};
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{Command, RequestKey};
use crate::schema::gate::{ChangeGate, GateChange, GateRow};
use crate::schema::job_set::{ApplyJobs, DefinitionExtension, JobDefinition, MemberExtension, SetMemberRow};
use crate::schema::level::COMPOSITION;
use crate::schema::row::Row;
use crate::tests::helpers::round_trip;

fn set() -> JobSet {
    "s".parse().unwrap()
}

fn spec() -> JobSpec {
    JobSpec::new("g".parse().unwrap(), "t".parse().unwrap(), "k".parse().unwrap())
}

fn limits() -> GateLimits {
    GateLimits { concurrency: Some(2), ..GateLimits::default() }
}

#[test]
fn commands_have_their_released_bytes() {
    let plain = JobDefinition::new(Arc::new(spec()), Vec::new());
    let fallback_gates = vec![(spec().node_group, "db".parse().unwrap(), limits())];
    let extension = DefinitionExtension {
        renamed_from: "old".parse().ok(),
        suspended: true,
        fallback_gates,
        expired: true,
    };
    let jobs = vec![plain.clone(), JobDefinition { extension, ..plain }];
    let on_gate = |change| {
        Command::ChangeGate(Box::new(ChangeGate {
            node_group: spec().node_group,
            name: "db".parse().unwrap(),
            change,
        }))
    };
    let extension = SetCalendarExtension { set: Some(set()), take_over: true };
    let commands = [
        Command::ApplyJobs(ApplyJobs {
            request: RequestKey::None,
            set: set(),
            take_over: false,
            reason: String::new(),
            jobs,
        }),
        on_gate(GateChange::Apply { set: set(), limits: limits(), take_over: true }),
        on_gate(GateChange::Prune { set: set(), is_named: true }),
        Command::SetCalendar(SetCalendar {
            name: "c".parse().unwrap(),
            calendar: None,
            expected_revision: None,
            extension,
        }),
    ];
    let hex = |command: Command| {
        assert_eq!(command.level(), COMPOSITION);
        format!("{:x}\n", round_trip(&command))
    };
    expect![[r#"
        ff1d0000000000000101036f6c6402010301016702646201020000000000000401003d016c0000000800000000017300000201740167016b186170706c69636174696f6e2f6f637465742d73747265616d00c8000000fb307500000100fb60ea000000000001740167016b186170706c69636174696f6e2f6f637465742d73747265616d00c8000000fb307500000100fb60ea00000000000000000000000000
        450111000000000000000167026462040173010200000000000001
        45010900000000000000016702646205017301
        ff07000000010101730201004601040000000000000001630000
    "#]].assert_eq(&commands.map(hex).concat());
}

#[test]
fn rows_have_their_released_bytes() {
    let extension = MemberExtension {
        work: Some(7),
        declared_suspended: true,
        pruned_while_suspended: true,
        ..MemberExtension::default()
    };
    let member = SetMemberRow {
        set: Some(set()),
        job: "4.0".parse().unwrap(),
        revision: 1,
        definition: Some(9),
        extension,
    };
    let (mut gate, mut calendar) =
        (GateRow::new(limits()), CalendarRow::next(None, Timestamp::ZERO, Arc::default()));
    (gate.extension.owner, calendar.extension.set) = (Some((set(), limits())), Some(set()));
    let rows = [Row::SetMember(member.into()), Row::Gate(gate.into()), Row::Calendar(calendar.into())];
    let hex = |row: Row| {
        assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
        format!("{:x}\n", encode_row(&row))
    };
    expect![[r#"
        ff08000000010107020103010029010b00000000000000010173fc00004000010109
        ff0d0000000101017301020000000000000031010d0000000000000001020000000000000100000000
        ff05000000010101730033010600000000000000010060000000
    "#]]
    .assert_eq(&rows.map(hex).concat());
}

/// The hash contains the defaults of the tuning fields. Another value would repeat every ended job of every set.
#[test]
fn work_has_its_released_hash() {
    let mut workflow = spec();
    workflow.extension.workflow =
        Some(Arc::new(Workflow { steps: vec![Step::new("a".parse().unwrap())], ..Workflow::default() }));
    expect!["c4ebbf9832773c92 5897ea53ff5275b2"].assert_eq(&format!(
        "{:x} {:x}",
        work_hash(&spec()),
        work_hash(&workflow)
    ));
}

#[test]
fn end_of_a_pruned_suspension_has_its_released_bytes() {
    let extension =
        MemberExtension { suspended_until: Some(Timestamp::from_millis(9)), ..MemberExtension::default() };
    let member =
        SetMemberRow { set: None, job: "4.0".parse().unwrap(), revision: 1, definition: None, extension };
    let row = Row::SetMember(member.into());
    assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
    expect!["ff04000000e60109002901080000000000000000fc000040000100"]
        .assert_eq(&format!("{:x}", encode_row(&row)));
}
