//! Tests what the end of a workflow contributes to alarms.

use raftsman_domain::{Action, Children, JobSpec, Millis};

use super::{fan_out, job, step};
use crate::fixture::Fixture;
use crate::schema::level::{HEALTH, NEWEST};
use crate::schema::row::{FinalState, Row};
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::group;
use crate::{Key, Reply};

#[test]
fn timeout_names_the_interrupted_step_and_leads_to_its_child() {
    for (level, detail) in [(HEALTH - 1, ""), (NEWEST, "; step hangs had not ended")] {
        let mut it = Fixture::with_tracker_at(level);
        let steps = vec![step("hangs", &[]), step("later", &["hangs"])];
        let root = it.submit(JobSpec { run_timeout: Some(Millis::from_secs(10)), ..job(steps) });
        it.wait(10);
        it.finish(root);
        assert_eq!(
            it.ended(root).error,
            format!("the workflow did not finish within its run timeout{detail}")
        );
        let child = it.machine.tables().failed_descendant(root).unwrap();
        assert_eq!(child.map(|run| run.job), Some(it.first_child(root, 0)));
    }
}

#[test]
fn only_failures_within_the_tolerance_are_counted_as_tolerated() {
    for (level, expected) in [(HEALTH - 1, 0), (NEWEST, 2)] {
        let mut it = Fixture::with_tracker_at(level);
        let mut shards = fan_out("shard", Children::Shards(3));
        shards.fan_out.tolerate = 2;
        let root = it.submit(job(vec![shards]));
        it.finish_with(root, |_| Action::ExecuteFailed);
        let Some(Row::Group(counts)) = it.get(&Key::Group(group())) else {
            panic!("the group has no counters")
        };
        assert_eq!((counts.failed, counts.extension.tolerated_failed), (3, expected));
    }
}

#[test]
fn retry_that_would_execute_nothing_is_rejected_instead_of_counting_as_a_success() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![fan_out("shard", Children::Shards(2))]));
    it.finish(root);
    assert_eq!(it.final_state(root), FinalState::Succeeded);
    let Reply::Rejected(rejection) = it.try_retry(root, StepChoices::default()) else {
        panic!("it was retried")
    };
    assert!(format!("{rejection:?}").contains("would execute nothing"), "{rejection:?}");
}
