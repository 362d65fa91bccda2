//! Strategies for job specifications and the patches that update them.

use std::sync::Arc;

use proptest::collection::btree_map;
use proptest::option;
use proptest::prelude::*;
use raftsman_domain::{
    Backoff, ContentType, CronSchedule, DstRule, JobPatch, JobSpec, MisfirePolicy, OnConflict,
    RepeatSchedule, RetryPolicy, Schedule, SchedulePatch, SecretParams, TraceContext,
};

use super::{duration, group, kind, payload, task, text, timestamp};

fn schedule() -> BoxedStrategy<Schedule> {
    let dst = prop::sample::select(vec![
        DstRule::Auto,
        DstRule::SkipSecond,
        DstRule::SkipFirst,
        DstRule::ShiftFirst,
        DstRule::ShiftBoth,
    ]);
    let cron = (text(), text(), dst);
    let repeat = (duration(), option::of(any::<u64>()), option::of(timestamp()));
    prop_oneof![
        Just(Schedule::RealTime),
        timestamp().prop_map(Schedule::TriggerTime),
        cron.prop_map(|(expression, time_zone, dst)| {
            Schedule::Cron(CronSchedule { expression, time_zone, dst })
        }),
        repeat.prop_map(|(interval, count, first)| Schedule::Repeat(RepeatSchedule {
            interval,
            count,
            first
        })),
    ]
    .boxed()
}

pub(super) fn retry() -> BoxedStrategy<RetryPolicy> {
    let exponential = (duration(), duration(), any::<u8>());
    let backoff = prop_oneof![
        duration().prop_map(Backoff::Fixed),
        exponential.prop_map(|(initial, max, jitter_percent)| Backoff::Exponential {
            initial,
            max,
            jitter_percent
        }),
    ];
    (any::<u32>(), backoff).prop_map(|(retries_max, backoff)| RetryPolicy { retries_max, backoff }).boxed()
}

pub(super) fn spec() -> BoxedStrategy<Arc<JobSpec>> {
    let names = (group(), task(), kind(), payload(), btree_map(text(), text(), 0..3));
    let when = (schedule(), retry(), option::of(duration()), option::of(duration()), duration());
    let misfire = prop_oneof![
        Just(MisfirePolicy::RunOnceLate),
        Just(MisfirePolicy::Skip),
        any::<u32>().prop_map(MisfirePolicy::CatchUp)
    ];
    let conflict = prop::sample::select(vec![OnConflict::Ignore, OnConflict::Replace, OnConflict::Reject]);
    let trace = option::of((text(), text()));
    let feedback = (option::of(group()), any::<bool>());
    let rest = (any::<i32>(), any::<bool>(), misfire, conflict, trace, feedback);
    (names, when, rest)
        .prop_map(|(names, when, rest)| {
            let mut spec = JobSpec::new(names.0, names.1, names.2);
            spec.content_type = ContentType::new("text/plain").unwrap();
            (spec.payload, spec.params) = (names.3, names.4);
            (spec.schedule, spec.retry, spec.run_timeout, spec.start_deadline, spec.misfire_after) = when;
            (spec.priority, spec.rely_on_previous_cycle, spec.misfire, spec.on_conflict) =
                (rest.0, rest.1, rest.2, rest.3);
            (spec.submit_node_group, spec.need_feedback) = rest.5;
            spec.trace = rest.4.map(|(traceparent, tracestate)| TraceContext { traceparent, tracestate });
            if rest.0 % 4 == 0 {
                spec.secret_params = SecretParams::new(spec.params.clone());
                spec.submitted_by = "shop".into();
            }
            Arc::new(spec)
        })
        .boxed()
}

fn schedule_patch() -> BoxedStrategy<SchedulePatch> {
    let repeat =
        (option::of(duration()), option::of(option::of(any::<u64>())), option::of(option::of(timestamp())));
    prop_oneof![
        Just(SchedulePatch::RealTime),
        timestamp().prop_map(SchedulePatch::TriggerTime),
        (option::of(text()), option::of(text()), option::of(Just(DstRule::ShiftBoth)))
            .prop_map(|(expression, time_zone, dst)| SchedulePatch::Cron { expression, time_zone, dst }),
        repeat.prop_map(|(interval, count, first)| SchedulePatch::Repeat { interval, count, first }),
    ]
    .boxed()
}

pub(super) fn patch() -> BoxedStrategy<JobPatch> {
    let fields = (spec(), any::<[bool; 7]>(), option::of(schedule_patch()));
    let rest = (option::of(option::of(duration())), option::of(option::of(duration())), any::<[bool; 5]>());
    (fields, rest)
        .prop_map(|((spec, has, schedule), (run_timeout, start_deadline, more))| JobPatch {
            node_group: has[0].then(|| spec.node_group.clone()),
            kind: has[1].then(|| spec.kind.clone()),
            content_type: has[2].then(|| spec.content_type.clone()),
            payload: has[3].then(|| spec.payload.clone()),
            params: has[4].then(|| spec.params.clone()),
            priority: has[5].then_some(spec.priority),
            schedule,
            retries_max: has[6].then_some(spec.retry.retries_max),
            backoff: more[0].then_some(spec.retry.backoff),
            run_timeout,
            start_deadline,
            rely_on_previous_cycle: more[1].then_some(spec.rely_on_previous_cycle),
            misfire: more[2].then_some(spec.misfire),
            misfire_after: more[3].then_some(spec.misfire_after),
            need_feedback: more[4].then_some(spec.need_feedback),
            submit_node_group: more[4].then(|| spec.submit_node_group.clone()),
            secret_params: (!spec.secret_params.is_empty()).then(|| spec.secret_params.clone()),
            extension: Default::default(),
        })
        .boxed()
}
