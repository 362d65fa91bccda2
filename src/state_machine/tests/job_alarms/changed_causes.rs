//! The alarm of a schedule records each new cause of its failures.

use raftsman_domain::AlarmRule;

use super::at_level;
use crate::fixture::Fixture;
use crate::schema::level::{NEWEST, URL_JOBS};

/// Returns the number of the last run of each cause, and when the cause appeared.
fn causes(it: &Fixture) -> Vec<(u64, u64)> {
    let causes = it.only_alarm(AlarmRule::JobFailed).extension.schedule_causes;
    causes.iter().map(|cause| (cause.run.number, cause.since.as_millis())).collect()
}

#[test]
fn only_another_cause_is_new_and_only_from_the_upgrade_on() {
    let mut it = at_level(URL_JOBS);
    it.play("at 0 submit nightly trade every=1000");
    it.execute(0, "failed error=timeout");
    it.execute(1000, "failed error=order:{n}");
    assert_eq!(causes(&it), []);
    it.raise_level(NEWEST);
    it.execute(2000, "failed error=order:{n}");
    assert_eq!(causes(&it), []);
    it.execute(3000, "failed error=denied");
    assert_eq!(causes(&it), [(2, 0), (3, 3000)]);
    it.execute(4000, "failed error=order:{n}");
    it.execute(5000, "failed error=denied");
    assert_eq!(causes(&it), [(4, 0), (5, 3000)]);
    it.execute(6000, "success");
    it.execute(7000, "failed error=timeout");
    assert_eq!(causes(&it), []);
}
