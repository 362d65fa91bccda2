//! Jobs that together use every option of [`Submit`] and [`Step`], for `sdk/conformance/job_fields.py`.

use std::time::Duration;

use raftsman::client::{Breaker, Condition, GateLimits, Step, Submit};
use raftsman::domain::{
    Backoff, CloseFailures, CronSchedule, DstRule, Millis, MisfirePolicy, NotifyPolicy, OnConflict,
    OnFailure, RepeatSchedule, ReportOn, RetryPolicy, Schedule, Timestamp, When,
};
use raftsman::{JobClient, Retry};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
/// A time in the year 2096.
const FUTURE: Timestamp = Timestamp::from_millis(4_000_000_000_000);

pub(crate) fn all(client: &JobClient, node_group: &str) -> Vec<Submit> {
    let job = || client.submit_raw("k", "hi").node_group(node_group);
    let backoff =
        Backoff::Exponential { initial: MINUTE.into(), max: (5 * MINUTE).into(), jitter_percent: 10 };
    let cron = CronSchedule {
        expression: "0 2 * * *".into(),
        time_zone: "Asia/Shanghai".into(),
        dst: DstRule::SkipFirst,
    };
    let repeat = RepeatSchedule { interval: HOUR.into(), count: Some(3), first: Some(FUTURE) };
    let notify = NotifyPolicy {
        on_failure: false,
        failures_in_a_row: 2,
        on_recovery: false,
        running_longer_than: Some(HOUR.into()),
        no_success_for: Some((24 * HOUR).into()),
    };
    let limits = GateLimits::new().concurrency(2).total_concurrency(4).rate("5/s").burst(2);
    vec![
        job().content_type("text/plain").param("a", "b").secret_param("password", "secret").priority(5),
        job()
            .retry(Retry::fixed(3, MINUTE))
            .run_timeout(MINUTE)
            .start_deadline(HOUR)
            .on_conflict(OnConflict::Reject),
        job()
            .feedback_to("shop")
            .description("text")
            .owner("ann")
            .tag("eu")
            .label("gpu", "a100")
            .sticky_key("a"),
        job()
            .may_spawn_in("resize", "photos")
            .trace("00-0123456789abcdef0123456789abcdef-0123456789abcdef-01", "a=b"),
        job().run_at(FUTURE).retry(RetryPolicy { retries_max: 3, backoff }),
        job().secret_payload(),
        job().failure_handler("k.failed").reclaims_max(1),
        job().gate("hooks").gate_limits(
            GateLimits::new().breaker(Breaker::new(5).probe(MINUTE, HOUR).give_up_after(2 * HOUR)),
        ),
        job().task_id("delay").run_in(HOUR),
        job().schedule(Schedule::Cron(cron)).calendar("office").shift(1).misfire(MisfirePolicy::Skip),
        job()
            .cron("@daily", "UTC")
            .start_time(FUTURE)
            .end_time(FUTURE + Millis::from(999 * HOUR))
            .spread(MINUTE),
        job()
            .schedule(Schedule::Repeat(repeat))
            .rely_on_previous_cycle(false)
            .misfire(MisfirePolicy::CatchUp(2)),
        job()
            .cron("@daily", "UTC")
            .misfire_after(HOUR)
            .notify(notify)
            .finish_within(HOUR)
            .report_on(ReportOn::Output),
        job().shards(2).parallel(1).tolerate(1),
        job().auto_shards(),
        job().broadcast(),
        job().on_demand(),
        job()
            .repeat(HOUR, None)
            .fixed_delay()
            .count_runs()
            .at_most_once()
            .close_failures(CloseFailures::OnSuccess),
        job().task_id("debounced").debounce(HOUR).debounce_at_most(2 * HOUR),
        job().gate("a").gate_key("acme").gate_limits(limits.total_rate("50/s").total_burst(7).hold_per_run()),
        job().gate("b").gate_limits(GateLimits::new().ordered().halt_on_failure()),
        steps().into_iter().fold(
            job()
                .secret_param("key", "example")
                .feedback_to("shop")
                .sticky_key("a")
                .on_failure(OnFailure::Stop),
            Submit::step,
        ),
    ]
}

fn steps() -> Vec<Step> {
    let step = |name: &str| Step::new(name, "k");
    let gated = step("items").gate("c").gate_key_from_item().gate_limits(GateLimits::new().concurrency(1));
    vec![
        step("first")
            .node_group("other")
            .content_type("text/plain")
            .payload("hi")
            .param("a", "b")
            .delay(HOUR),
        step("second")
            .after("first")
            .priority(5)
            .retry(Retry::times(1))
            .run_timeout(MINUTE)
            .start_deadline(HOUR),
        step("third").payload_from("first").label("gpu", "a100").sticky().may_spawn("resize").need_feedback(),
        Step::wait_for_approval("review").approvers(&["ann"]).after("first").when(When::Always),
        gated.items_from("first").parallel(2).tolerate(1),
        step("announce").after("first").only_if(!Condition::param("env", "test")).optional(),
        step("migrate").only_if(Condition::field("first", "changed", "true")).secrets(&["key"]),
        Step::wait_for_signal("packed", "packed").after("first"),
        step("pay").after("first").at_most_once(),
        step("shards").after("first").shards(2),
        step("auto").after("first").auto_shards(),
        step("everywhere").after("first").broadcast(),
        Step::nested("nested", [step("inner")]).after("first").on_failure(OnFailure::Stop),
    ]
}
