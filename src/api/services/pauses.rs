//! The ends of pauses, the pause of all node groups, and the list of everything that is paused.

use raftsman_domain::presentation::job_name;
use raftsman_domain::{FieldError, NodeGroup, Scope, Timestamp};
use raftsman_jobtracker::{CallerContext, Committed, JobTracker};
use raftsman_protocol::{pb, read_duration, read_timestamp, timestamp};
use raftsman_state_machine::schema::limits::SILENCE_MAX;
use raftsman_state_machine::schema::pause::{ClusterPause, PauseCluster, ResumeCluster};
use raftsman_state_machine::schema::row::Hold;
use raftsman_state_machine::{
    BaseError, Command, JobFilter, JobListRequest, JobState, JobView, ListSnapshot, ReadRows, Rows, RunState,
    StateMachine,
};
use tonic::Status;

use super::alarm::expect_done;
use super::dispatch_controls::{self, check_text_lengths, hold, propose_switch};
use crate::auth::author::author;
use crate::auth::middleware::denied;
use crate::common::backend::Backend;
use crate::common::handler_support::{commit_info, invalid_argument, read, read_after_entry, read_rows};
use crate::common::idempotency::{IdempotencyKey, StepKey};

const JOBS_DEFAULT: usize = 20;
const JOBS_MAX: usize = 1_000;
/// How many approvals and holds a list can pass over. Reading them takes about a millisecond.
const PASSED_OVER_MAX: usize = 200;

/// Returns the cluster time at which a pause is to end, if the request has an end.
pub(crate) fn parse_end(
    tracker: &dyn Backend,
    end: Option<pb::PauseEnd>,
) -> Result<Option<Timestamp>, Status> {
    let Some(end) = end else { return Ok(None) };
    let until = end_time(end, tracker.now());
    until.map(Some).map_err(|problem| invalid_argument(vec![FieldError::new("end", problem)]))
}

fn end_time(end: pb::PauseEnd, now: Timestamp) -> Result<Timestamp, String> {
    let until = match end.end {
        Some(pb::pause_end::End::Time(time)) => read_timestamp(time).ok(),
        Some(pb::pause_end::End::After(after)) => read_duration(after).ok().map(|after| now + after),
        None => return Err("is empty; give its `time` or `after`, or omit it".into()),
    };
    match until {
        Some(until) if until > now => Ok(until),
        Some(until) => Err(format!(
            "is {until}, which is not after the cluster time {now}; give a later time, such as +2h on the command line"
        )),
        None => Err("is out of range; give a time in the future or a positive duration".into()),
    }
}

pub(crate) async fn pause_all(
    tracker: &JobTracker,
    mut request: pb::PauseAllGroupsRequest,
) -> Result<pb::PauseAllGroupsResponse, Status> {
    let key = IdempotencyKey::of(request.idempotency.take(), "pause_all_groups", &request)?;
    let (by, reason) = check_text_lengths(author(request.by), request.reason)?;
    let until = parse_end(tracker, request.end)?;
    let pause = PauseCluster { scope: ClusterPause::Groups, by, reason, until };
    // The cluster cannot reject either command once both are valid, and a retry of the request completes the second.
    let mut silence = None;
    if request.silence_alarms {
        if until.is_none_or(|until| until > tracker.now() + SILENCE_MAX) {
            let problem = "must be at most 90 days away to silence the alarms";
            return Err(invalid_argument(vec![FieldError::new("end", problem)]));
        }
        silence = silence_all(tracker, key.step(1), pause.clone()).await?.hold.as_ref().map(hold);
    }
    let (done, changed) = propose_switch(tracker, &key, Command::PauseCluster(pause)).await?;
    let pause = read_after_entry(tracker, done.index, |machine| machine.tables().all_groups_pause()).await?;
    Ok(pb::PauseAllGroupsResponse {
        changed,
        hold: pause.as_ref().map(of_all_groups),
        silence,
        committed: commit_info(&done),
    })
}

/// The silence of all alarms after a request.
pub(crate) struct AllSilenced {
    pub(crate) hold: Option<Hold>,
    /// `None` if an earlier silence lasts longer.
    pub(crate) done: Option<Committed>,
}

/// Silences all alarms. Like a pause, that silence is only lengthened, so that one person's window does not cut another's short.
pub(crate) async fn silence_all(
    tracker: &JobTracker,
    key: StepKey,
    request: PauseCluster,
) -> Result<AllSilenced, Status> {
    let current = |machine: &StateMachine| machine.tables().all_alarms_silence(tracker.now());
    let (hold, _) = read(tracker, pb::Consistency::Linearizable.into(), current).await?;
    if hold.as_ref().is_some_and(|hold| hold.until() > request.until) {
        return Ok(AllSilenced { hold, done: None });
    }
    let silence = Command::PauseCluster(PauseCluster { scope: ClusterPause::Alarms, ..request });
    let done = expect_done(key.propose(tracker, silence).await?)?;
    Ok(AllSilenced { hold: read_after_entry(tracker, done.index, current).await?, done: Some(done) })
}

pub(crate) async fn resume_all(
    tracker: &JobTracker,
    mut request: pb::ResumeAllGroupsRequest,
) -> Result<pb::ResumeAllGroupsResponse, Status> {
    let key = IdempotencyKey::of(request.idempotency.take(), "resume_all_groups", &request)?;
    let (by, _) = check_text_lengths(author(request.by), String::new())?;
    let resume = |scope| Command::ResumeCluster(ResumeCluster { scope, by: by.clone() });
    let (done, changed) = propose_switch(tracker, &key, resume(ClusterPause::Groups)).await?;
    if request.unsilence_alarms {
        expect_done(key.step(1).propose(tracker, resume(ClusterPause::Alarms)).await?)?;
    }
    Ok(pb::ResumeAllGroupsResponse { changed, committed: commit_info(&done) })
}

pub(crate) async fn list(
    tracker: &JobTracker,
    request: pb::ListPausesRequest,
) -> Result<pb::ListPausesResponse, Status> {
    let (now, scope) = (tracker.now(), CallerContext::scope());
    let only = (!request.node_group.is_empty())
        .then(|| dispatch_controls::group(&request.node_group))
        .transpose()?;
    if let Some(group) = only.as_ref().filter(|group| !scope.has_group(group)) {
        let text = format!(
            "the token is not authorized for node group {group}; use a token whose scope includes it"
        );
        return Err(denied(tracker, text));
    }
    let is_wanted =
        |group: &NodeGroup| scope.has_group(group) && only.as_ref().is_none_or(|only| only == group);
    let jobs_max = if request.jobs_max == 0 { JOBS_DEFAULT } else { JOBS_MAX.min(request.jobs_max as usize) };
    let lists = job_lists(&scope, only.as_ref(), jobs_max);
    let note = |machine: &StateMachine| {
        let counts = machine.tables().indexes().pauses().suspended_schedules().iter();
        let schedules: u64 = counts.filter(|(group, _)| is_wanted(group)).map(|(_, count)| count).sum();
        (schedules, Vec::from_iter(lists.iter().map(|list| machine.tables().list_snapshot(list))))
    };
    let read = |rows: &Rows<'_>, (suspended_schedules, snapshots): (u64, Vec<ListSnapshot>)| {
        let all_groups = rows.all_groups_pause()?;
        let resumed = all_groups.iter().flat_map(|pause| &pause.extension.resumed_groups);
        let own = rows.own_pauses()?.into_iter().filter(|(group, _)| is_wanted(group));
        let (mut views, mut more_jobs) = (Vec::new(), false);
        for (list, snapshot) in lists.iter().zip(snapshots) {
            let page = rows.list(list, snapshot)?;
            more_jobs |= page.next.is_some();
            let listed = page.rows.into_iter().map(|entry| entry.view);
            views.extend(listed.filter(|view| is_deliberate(view) && scope.has_job(&view.row.spec)));
        }
        views.sort_by_key(|view| view.id);
        Ok(pb::ListPausesResponse {
            resumed_groups: resumed.filter(|group| is_wanted(group)).map(ToString::to_string).collect(),
            all_groups: all_groups.as_ref().map(of_all_groups),
            groups: own
                .map(|(group, pause)| pb::PausedGroup {
                    node_group: group.to_string(),
                    hold: Some(hold(&pause)),
                })
                .collect(),
            more_jobs: more_jobs || views.len() > jobs_max,
            jobs: views
                .iter()
                .take(jobs_max)
                .map(|view| suspended_job(rows, view))
                .collect::<Result<_, _>>()?,
            suspended_schedules,
            all_alarms: rows.all_alarms_silence(now)?.as_ref().map(hold),
            feature_level: rows.meta().feature_level,
            read: None,
        })
    };
    let (response, mark) = read_rows(tracker, request.consistency, note, read).await?;
    Ok(pb::ListPausesResponse { read: mark, ..response })
}

/// A scoped token gets a list for each of its node groups, so that the jobs of other groups cannot fill the page.
fn job_lists(scope: &Scope, only: Option<&NodeGroup>, jobs_max: usize) -> Vec<JobListRequest> {
    let list = |node_group: Option<&NodeGroup>| {
        let (node_group, kinds) = (node_group.cloned(), scope.kinds.to_vec());
        let filter =
            JobFilter { node_group, kinds, states: vec![JobState::Suspended], ..JobFilter::default() };
        JobListRequest { filter, limit: jobs_max + PASSED_OVER_MAX, ..JobListRequest::default() }
    };
    if only.is_some() || scope.groups.is_empty() {
        vec![list(only)]
    } else {
        scope.groups.iter().map(Some).map(list).collect()
    }
}

/// Whether the job is suspended for another reason than an approval or a restore.
fn is_deliberate(view: &JobView) -> bool {
    let state = view.run.as_ref().map(|run| &run.state);
    !view.row.is_held() && !matches!(state, Some(RunState::Active(run)) if run.awaits_approval())
}

fn suspended_job(rows: &Rows<'_>, view: &JobView) -> Result<pb::SuspendedJob, BaseError> {
    let spec = &view.row.spec;
    Ok(pb::SuspendedJob {
        job_id: view.id.to_string(),
        node_group: spec.node_group.to_string(),
        name: job_name(spec).to_owned(),
        job_type: pb::JobType::from(spec.job_type()).into(),
        suspension: suspension(rows, view)?,
    })
}

/// Returns the details of the job's suspension, if it is suspended.
pub(crate) fn suspension(rows: &Rows<'_>, view: &JobView) -> Result<Option<pb::Suspension>, BaseError> {
    let Some(since) = view.row.suspended_since() else { return Ok(None) };
    let details = rows.suspension(view.id)?.unwrap_or_else(|| Hold::new(since, "", "", None));
    let until_time = details.until().map(timestamp);
    Ok(Some(pb::Suspension {
        since_time: Some(timestamp(since)),
        by: details.by,
        reason: details.reason,
        until_time,
    }))
}

fn of_all_groups(pause: &Hold) -> pb::Hold {
    pb::Hold { all_groups: true, ..hold(pause) }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::Millis;
    use raftsman_protocol::duration;

    use super::*;

    #[test]
    fn end_must_be_in_the_future() {
        use pb::pause_end::End::{After, Time};
        let (now, second) = (Timestamp::from_millis(5_000), Millis::from_secs(1));
        let parse = |end| end_time(pb::PauseEnd { end }, now);
        assert_eq!(parse(Some(After(duration(second)))), Ok(now + second));
        assert_eq!(parse(Some(Time(timestamp(now + second)))), Ok(now + second));
        for past in [Time(timestamp(now)), After(duration(Millis::ZERO))] {
            assert!(parse(Some(past)).unwrap_err().contains("+2h"));
        }
        assert!(
            parse(Some(After(prost_types::Duration { seconds: -1, nanos: 0 }))).is_err()
                && parse(None).is_err()
        );
    }
}
