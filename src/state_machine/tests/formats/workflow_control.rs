//! The bytes of stopped workflows and pending approvals, from feature level 13. Once released, they must never
//! change.

use expect_test::expect;
use raftsman_domain::{Actor, Millis, Principal, Step, When};

use crate::fixture::Fixture;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{RequestKey, Terminate};
use crate::schema::level::{COMPOSITION, WORKFLOWS};
use crate::schema::row::Row;
use crate::tests::helpers::round_trip;
use crate::tests::workflows::{job, step, workflow};
use crate::{Command, Envelope, Key};

#[test]
fn a_stopped_workflow_has_its_released_bytes() {
    let mut it = Fixture::with_tracker_at(WORKFLOWS);
    it.raise_level(COMPOSITION);
    let cleanup = Step {
        when: When::Always,
        approval: true,
        start_deadline: Some(Millis::from_secs(9)),
        ..step("c", &[])
    };
    let run =
        it.submit(job(vec![Step { kind: None, workflow: Some(workflow(vec![cleanup])), ..step("g", &[]) }]));
    let stop = Command::Terminate(Terminate {
        request: RequestKey::None,
        run,
        reason: "late".into(),
        cleanup: true,
    });
    let mut lines = vec![format!("{:x}", round_trip(&stop))];
    let actor = Actor { who: Principal::Owner, from: String::new() };
    it.run(Envelope::from(stop).with_actor(actor));
    for (_, row) in
        it.machine.tables().scan(std::ops::Bound::Included(&Key::Meta), &Key::end()).map(Result::unwrap)
    {
        if matches!(&row, Row::Workflow(_) | Row::Audit(_))
            || matches!(&row, Row::Active(live) if live.awaits_approval())
        {
            assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
            lines.push(format!("{:x}", encode_row(&row)));
        }
    }
    expect![[r#"
        4b010c0000000000000000fc0000400000046c617465
        ff2a0000000101fc40420f000601fc0000400000fc0300400000fc01004000fc040040000000021901fc68650f000006012a000000000000000574726164650163c80101fc40420f00fc40420f0001fc68650f00000000000200000000000000000000
        27012500000000000000fc40420f00010000fc0000400005747261646504666c6f770bfc000040000000046c617465
        30012b0000000000000001fc0000400000fc40420f000101670001000101010101010000000000003001fc40420f00000001010400
        30012b0000000000000001fc0300400000fc40420f000101630001000101010101010000000000003001fc40420f00000001010300"#]].assert_eq(&lines.join("\n"));
}
