//! Golden bytes of the options of steps, their states and item cursors. A line that has been released must never change.

use std::sync::Arc;

use expect_test::expect_file;
use raftsman_domain::workflow::{Comparison, Condition, Operand};
use raftsman_domain::{Position, RunId, Step, StepName, Timestamp, Workflow};

use crate::schema::codec::{decode_row, encode_row};
use crate::schema::level::COMPOSITION;
use crate::schema::row::Row;
use crate::schema::workflow::{
    ItemBatch, ItemCursor, ItemFindings, NestedCursor, StepRow, StepState, WorkflowExtension, WorkflowRow,
};

fn name() -> StepName {
    "a".parse().unwrap()
}

fn definitions() -> [Row; 4] {
    let only = |step| Arc::new(Workflow { steps: vec![step], ..Workflow::default() });
    let only_if = |operand, comparison| Step {
        only_if: Some(Box::new(Condition { operand, comparison, value: "v".into() })),
        ..Step::new(name())
    };
    let steps = [
        only_if(Operand::Param("p".into()), Comparison::Equals),
        only_if(Operand::Result { step: name(), field: "f".into() }, Comparison::NotEquals),
        Step { workflow: Some(only(Step { optional: true, ..Step::new(name()) })), ..Step::new(name()) },
        Step { secrets: Some(vec!["s".into()]), ..Step::new(name()) },
    ];
    steps.map(only).map(|workflow| {
        assert_eq!(workflow.level(), COMPOSITION);
        Row::Definition(workflow)
    })
}

fn progress() -> Row {
    let cursor = ItemCursor {
        child: 1,
        path: vec![NestedCursor { node: Position::new(2, 3), step: 4, child: 5 }],
        batch: Some(ItemBatch { id: Position::new(6, 7), count: 9 }),
        number: 8,
    };
    let states = [StepState::ConditionUnmet, StepState::FailureIgnored];
    Row::Workflow(Arc::new(WorkflowRow {
        run: RunId::default(),
        started: Timestamp::ZERO,
        steps: states.map(|state| StepRow { state, ..StepRow::pending(name(), 0) }).into(),
        next_slot: 2,
        halt: None,
        returned: None,
        extension: WorkflowExtension { item_cursors: [(1, cursor)].into(), ..WorkflowExtension::default() },
    }))
}

fn counting() -> Row {
    let Row::Workflow(mut row) = progress() else { unreachable!() };
    let findings = vec![ItemFindings { has_items: true, has_failure: false }];
    Arc::make_mut(&mut row).extension.item_findings.insert(1, findings);
    Arc::make_mut(&mut row).extension.outdated_slots.push(2);
    Row::Workflow(row)
}

fn edited() -> Row {
    let Row::Workflow(mut row) = progress() else { unreachable!() };
    Arc::make_mut(&mut row).extension = WorkflowExtension {
        start_by: Some(Timestamp::from_millis(3)),
        removed_steps: vec![name()],
        cleanup_slots: vec![4],
        ..WorkflowExtension::default()
    };
    Row::Workflow(row)
}

#[test]
fn golden_bytes_are_unchanged() {
    let mut text = String::new();
    for row in definitions().into_iter().chain([progress(), counting(), edited()]) {
        let bytes = encode_row(&row);
        text += &format!("row {bytes:x}\n    {row:?}\n");
        assert_eq!(decode_row(bytes), Ok(row));
    }
    expect_file!["../../testdata/golden_step_options.txt"].assert_eq(&text);
}
