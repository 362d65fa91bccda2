//! `ScheduleService.DeclareSchedules`: renews the leases of an application's schedules, and prunes those whose leases have
//! expired. Only the leader has the leases. A call that changes no membership writes nothing to the log.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use raftsman_domain::{FieldError, JobSet, Millis, NodeGroup, TaskId};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::pb::schedule_service_client::ScheduleServiceClient;
use raftsman_protocol::{duration, pb, read_duration};
use raftsman_state_machine::rules::schedule_set::Declared;
use raftsman_state_machine::schema::job_set::JOBS_PER_COMMAND_MAX;
use raftsman_state_machine::schema::schedule_set::{ChangeScheduleSet, Declarer, MembershipChange};
use raftsman_state_machine::{Command, Reply, Rows};
use tokio::time::Instant;
use tonic::{Request, Status};

use super::leases::{Changes, Leases, Process};
use super::prune_jobs::parse_tasks;
use super::{parse_set, task_key};
use crate::auth::middleware;
use crate::common::handler_support::{invalid_argument, propose_command, read_rows_for_job};
use crate::forwarding::leader_router::{LeaderRouter, Route};
use crate::forwarding::peer_calls;
use crate::services::job::service::reply_error;

const PRUNE_AFTER_DEFAULT: Millis = Millis::from_secs(600);
const PRUNE_AFTER_MIN: Millis = Millis::from_secs(1);
/// A leader change restarts the wait, so a longer one would rarely end.
const PRUNE_AFTER_MAX: Millis = Millis::from_secs(30 * 24 * 3600);
/// Each declared schedule costs the leader four reads in every call.
const TASKS_MAX: usize = 10_000;

pub(super) struct Declarations {
    tracker: JobTracker,
    router: LeaderRouter,
    leases: Mutex<Leases>,
}

impl Declarations {
    pub(super) fn new(tracker: &JobTracker) -> Declarations {
        Declarations { tracker: tracker.clone(), router: LeaderRouter::of(tracker), leases: Mutex::default() }
    }

    pub(super) async fn declare(
        &self,
        mut request: Request<pb::DeclareSchedulesRequest>,
    ) -> Result<pb::DeclareSchedulesResponse, Status> {
        let (declarer, tasks) = parse(request.get_ref())?;
        for (group, _) in &tasks {
            middleware::check_group(&self.tracker, &request, group.as_str())?;
        }
        match self.router.route(&request).await? {
            Route::Local(leader) => {
                self.declare_here(leader.term, &Process { declarer, scope: CallerContext::scope() }, &tasks)
                    .await
            }
            Route::Remote(leader) => {
                leader.announce(&mut request).await;
                let mut client = ScheduleServiceClient::new(leader.channel());
                let response =
                    leader.wait(client.declare_schedules(peer_calls::forwarded_request(request))).await?;
                Ok(response.into_inner())
            }
        }
    }

    async fn declare_here(
        &self,
        term: u64,
        process: &Process,
        tasks: &BTreeSet<(NodeGroup, TaskId)>,
    ) -> Result<pb::DeclareSchedulesResponse, Status> {
        let (set, scope) = (&process.declarer.set, &process.scope);
        let scans = self.leases.lock().begin_scan(process, Instant::now().into_std());
        let read = |rows: &Rows<'_>, ()| {
            let (mut declared, mut missing) = (Vec::new(), Vec::new());
            for (group, task) in tasks {
                match rows.declared(group, task, scope)? {
                    Declared::Active(schedule) => declared.push(schedule),
                    Declared::Pruned => missing.push(task_key(group, task)),
                    Declared::Ignored => {}
                }
            }
            Ok((declared, missing, if scans { rows.schedules_of_set(set, scope)? } else { Vec::new() }))
        };
        let (declared, missing, members) = read_rows_for_job(&self.tracker, |_| (), read).await?;
        // The time is taken after the read, so that a stalled leader sees an outage.
        let changes = {
            let mut leases = self.leases.lock();
            leases.enter_term(term);
            leases.declare(process, &declared, &members, Instant::now().into_std())
        };
        let pruned = self.propose(set, changes).await?;
        Ok(pb::DeclareSchedulesResponse {
            pruned,
            missing,
            renew_after: Some(duration(process.renew_after())),
        })
    }

    /// Returns the schedules that were pruned.
    async fn propose(&self, set: &JobSet, changes: Changes) -> Result<Vec<pb::TaskKey>, Status> {
        let mut pruned = Vec::new();
        for (change, jobs) in changes {
            for jobs in jobs.chunks(JOBS_PER_COMMAND_MAX) {
                let command =
                    ChangeScheduleSet { set: set.clone(), change: change.clone(), jobs: jobs.to_vec() };
                let done = propose_command(&self.tracker, Command::ChangeScheduleSet(command)).await?;
                let Reply::Pruned(changed) = &done.reply else { return Err(reply_error(&done)) };
                if matches!(change, MembershipChange::Prune { .. }) {
                    let ended = jobs.iter().zip(changed).filter(|(_, is_changed)| **is_changed);
                    pruned.extend(ended.map(|(job, _)| task_key(&job.node_group, &job.task_id)));
                }
            }
        }
        Ok(pruned)
    }
}

fn parse(request: &pb::DeclareSchedulesRequest) -> Result<(Declarer, BTreeSet<(NodeGroup, TaskId)>), Status> {
    let invalid =
        |field: &'static str, problem: String| invalid_argument(vec![FieldError::new(field, problem)]);
    let set = parse_set(&request.job_set)?;
    let prune_after = request.prune_after.map_or(Ok(PRUNE_AFTER_DEFAULT), read_duration);
    let prune_after =
        prune_after.map_err(|problem| invalid_argument(vec![FieldError::new("prune_after", problem)]))?;
    if !(PRUNE_AFTER_MIN..=PRUNE_AFTER_MAX).contains(&prune_after) {
        let problem =
            format!("is {prune_after}; give a duration from {PRUNE_AFTER_MIN} to {PRUNE_AFTER_MAX}");
        return Err(invalid("prune_after", problem));
    }
    let count = request.tasks.len();
    if count > TASKS_MAX {
        let problem =
            format!("has {count} entries; at most {TASKS_MAX} are allowed, so send several requests");
        return Err(invalid("tasks", problem));
    }
    let tasks = parse_tasks(&request.tasks).map_err(invalid_argument)?;
    Ok((Declarer { set, prune_after }, tasks.into_iter().collect()))
}
