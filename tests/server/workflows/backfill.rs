//! The scenario of a backfill that runs beside its job's schedule, is cancelled, and resumes.

use std::collections::{BTreeMap, BTreeSet};

use raftsman::client::{JobHandle, JobUpdate};
use raftsman::domain::Timestamp;
use raftsman::protocol::pb::RunState;
use raftsman::protocol::{pb, timestamp};

use crate::support::scenario::{Scenario, size, work};

const DAY_MS: u64 = 86_400_000;
/// 2023-01-01T02:00:00Z.
const FIRST_MS: u64 = 1_672_538_400_000;
/// The number of days that finish before the backfill is held and cancelled.
const FINISHED: u32 = 10;
const PARALLEL: u32 = 4;

pub(super) async fn backfill_runs_beside_the_schedule_and_resumes(scenario: &Scenario<'_>) {
    let days = size("RAFTSMAN_BACKFILL_DAYS", 30);
    let _tracker = scenario.tracker("w1");
    let close = work("close").param("hold_from", date(FINISHED).to_string());
    let submit = scenario.client.submit_workflow([close, work("report").after("close")]);
    // Otherwise the scheduled run would wait for the held days.
    let submit = submit.rely_on_previous_cycle(false);
    let nightly = submit.cron("0 0 2 * * ?", "UTC").await.expect("the workflow is accepted");
    let request = pb::BackfillRequest {
        target: Some(pb::backfill_request::Target::JobId(nightly.id().into())),
        from_time: Some(timestamp(Timestamp::from_millis(date(0)))),
        to_time: Some(timestamp(Timestamp::from_millis(date(days)))),
        parallel: Some(PARALLEL.cast_signed()),
        ..Default::default()
    };
    let backfill = scenario.client.backfill(request.clone()).await.expect("the backfill is accepted").job_id;
    let backfilled = |step: &str| {
        let mut jobs: BTreeMap<u64, BTreeSet<String>> = BTreeMap::new();
        for start in scenario.starts(step).into_iter().filter(|start| start.planned_ms < date(days)) {
            jobs.entry(start.planned_ms).or_default().insert(start.job);
        }
        jobs
    };
    scenario.until_step(&backfill, "backfill", |step| step.succeeded == FINISHED).await;
    scenario
        .until("four held days", async || backfilled("close").len() >= (FINISHED + PARALLEL) as usize)
        .await;
    scenario.partway().await;

    move_schedule_to_now(scenario, &nightly).await;
    let scheduled = || scenario.starts("close").into_iter().find(|start| start.planned_ms >= date(days));
    scenario.until("tonight's run", async || scheduled().is_some()).await;
    assert_eq!(scenario.step(&backfill, "backfill").await.active, PARALLEL);
    assert!(backfilled("close").into_keys().eq((0..FINISHED + PARALLEL).map(date)));

    scenario.client.cancel(backfill.as_str()).await.expect("the backfill is cancelled");
    let cancelled = scenario.ends_as(&backfill, RunState::Cancelled).await.run_id;
    scenario.runner.release();
    scenario
        .ends_as(&scheduled().expect("the scheduled run has started").parent.run_id, RunState::Succeeded)
        .await;
    let resumed = scenario.client.retry(&cancelled).await.expect("the backfill resumes").run_id;
    scenario.ends_as(&resumed, RunState::Succeeded).await;

    // Only the steps that the cancel interrupted have a second job.
    let interrupted = FINISHED..FINISHED + PARALLEL;
    let counts =
        |step: &str| Vec::from_iter(backfilled(step).into_iter().map(|(date, jobs)| (date, jobs.len())));
    let closes = (0..days).map(|day| (date(day), 1 + usize::from(interrupted.contains(&day))));
    assert_eq!(counts("close"), Vec::from_iter(closes));
    assert_eq!(counts("report"), Vec::from_iter((0..days).map(|day| (date(day), 1))));

    // The moved schedule has other times, so the original one is restored first.
    scenario
        .client
        .update(&nightly, JobUpdate::new().cron("0 0 2 * * ?"))
        .await
        .expect("the schedule is updated");
    let to_time = Some(timestamp(Timestamp::from_millis(date(days + 1))));
    let missing = pb::BackfillRequest { to_time, missing: true, dry_run: true, ..request };
    let missing = scenario.client.backfill(missing).await.expect("the dry run is accepted");
    assert_eq!((missing.already_succeeded, missing.planned_times.map(|times| times.count)), (days, Some(1)));
}

/// Returns the scheduled time of a day of the backfill, in milliseconds.
fn date(day: u32) -> u64 {
    FIRST_MS + u64::from(day) * DAY_MS
}

/// Moves the daily schedule to a few seconds from now. It tries again if that time passes during the update.
async fn move_schedule_to_now(scenario: &Scenario<'_>, job: &JobHandle) {
    let mut lead_secs = 3;
    scenario
        .until("an update before its own due time", async || {
            let due = jiff::Timestamp::now().as_second() + lead_secs;
            let expression = format!("{} {} {} * * ?", due % 60, due / 60 % 60, due / 3_600 % 24);
            scenario
                .client
                .update(job, JobUpdate::new().cron(expression))
                .await
                .expect("the schedule is updated");
            lead_secs *= 2;
            jiff::Timestamp::now().as_second() < due - 1
        })
        .await;
}
