//! Tests of steps and children that must not start, and of what later steps learn about them.

use raftsman_domain::{Action, When};

use super::{job, step, step_when};
use crate::fixture::Fixture;
use crate::schema::level::{CHECKPOINTS, NEWEST};
use crate::schema::row::FinalState;

#[test]
fn each_blocked_predecessor_is_an_input() {
    for (level, expected) in [(NEWEST, vec!["load", "index"]), (CHECKPOINTS, Vec::new())] {
        let mut it = Fixture::with_tracker_at(level);
        let report = step_when(When::Always, "report", &["load", "index"]);
        it.submit(job(vec![
            step("extract", &[]),
            step("load", &["extract"]),
            step("index", &["load"]),
            report,
        ]));
        let push = it.start("extract");
        it.complete(&push, Action::ExecuteFailed);
        let push = it.start("report");
        let (rows, link) =
            (it.machine.tables(), it.active(push.run).unwrap().extension.child.clone().unwrap());
        let scope = rows.input_scope(&link, level, None).unwrap().unwrap();
        let (mut cursor, mut names) = (Some((0, 0)), Vec::new());
        while let Some(first) = cursor {
            let page = rows.inputs(&scope, None, first, 1).unwrap();
            if let Some((name, child)) = page.rows.first() {
                let end = child.row.end.as_ref().unwrap();
                assert_eq!(end.final_state, FinalState::Cancelled);
                assert_eq!(end.error, "the step was blocked after step extract failed");
                names.push(name.to_string());
            }
            cursor = page.next;
        }
        assert_eq!(names, expected);
    }
}
