//! Golden bytes of the precondition on a task key. A line that has been released must never change.

use expect_test::expect;
use raftsman_domain::JobId;

use crate::schema::command::{Precondition, TaskHolder};
use crate::schema::level::V0_2_0;
use crate::tests::helpers::{group, operation, round_trip};
use crate::{Command, Envelope};

fn checking(holder: TaskHolder, inner: Command) -> Envelope {
    Envelope::from(inner).with_precondition(Precondition::TaskHolder(group(), "a".parse().unwrap(), holder))
}

#[test]
fn golden_bytes_are_unchanged() {
    let (job, mut text): (JobId, _) = ("4.0".parse().unwrap(), String::new());
    for holder in [
        TaskHolder::None,
        TaskHolder::Ended(job),
        TaskHolder::Schedule { job, is_executing: true },
        TaskHolder::Other(job),
    ] {
        let command = checking(holder, Command::Delete(operation(job)));
        text += &format!("{:x}\n", round_trip(&command));
        assert_eq!(command.level(), V0_2_0);
    }
    expect![[r#"
        c8011d0000000000000005747261646501610013170109000000000000000000fc000040000000
        c8012200000000000000057472616465016101fc0000400013170109000000000000000000fc000040000000
        c8012300000000000000057472616465016102fc000040000113170109000000000000000000fc000040000000
        c8012200000000000000057472616465016103fc0000400013170109000000000000000000fc000040000000
    "#]]
    .assert_eq(&text);
}
