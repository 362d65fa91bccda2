//! Tests that no request drops the occurrences which an outage has left unplanned.

use std::sync::Arc;

use raftsman_dispatch::cron_planner;
use raftsman_domain::{CronSchedule, DstRule, JobSpec, Millis, MisfirePolicy, OnConflict, Schedule};
use raftsman_state_machine::schema::command::{RequestKey, Submit};
use raftsman_state_machine::schema::job_set::{ApplyJobs, JobDefinition, PruneJobs};
use raftsman_state_machine::{Command, ReadRows};
use tokio::sync::oneshot;

use super::{AdmissionQueue, ProposalOutcome, Term, ToLeader, job};

fn cron(expression: &str) -> JobSpec {
    let cron = CronSchedule { expression: expression.into(), time_zone: "UTC".into(), dst: DstRule::Auto };
    JobSpec {
        schedule: Schedule::Cron(cron),
        misfire: MisfirePolicy::CatchUp(1000),
        rely_on_previous_cycle: false,
        ..job("tick")
    }
}

fn apply(spec: JobSpec) -> Command {
    let (set, jobs) = ("set".parse().unwrap(), vec![JobDefinition::new(Arc::new(spec), Vec::new())]);
    Command::ApplyJobs(ApplyJobs {
        request: RequestKey::None,
        set,
        take_over: false,
        reason: String::new(),
        jobs,
    })
}

fn plan(term: &mut Term) {
    let unplanned = term.state.take_unplanned(term.now).unwrap();
    term.send(ToLeader::Planned(unplanned.iter().filter_map(|it| cron_planner::plan(it, term.at)).collect()));
    term.commit();
}

#[test]
fn request_that_ends_a_schedule_waits_for_its_overdue_occurrences() {
    let JobSpec { node_group, task_id, .. } = job("tick");
    let tasks = vec![(node_group.clone(), task_id.clone())];
    let yearly = cron("0 0 0 1 6 ?");
    let replacement = Arc::new(JobSpec { on_conflict: OnConflict::Replace, ..yearly.clone() });
    for command in [
        Command::PruneJobs(PruneJobs {
            request: RequestKey::None,
            set: "set".parse().unwrap(),
            reason: String::new(),
            tasks,
        }),
        apply(yearly),
        Command::Submit(Submit::new(RequestKey::None, vec![replacement])),
    ] {
        let mut term = Term::begin();
        term.propose(apply(cron("* * * * * ?")));
        let id = term.machine.read().tables().find_job(&node_group, &task_id).unwrap().unwrap();
        plan(&mut term);
        term.at = term.at + Millis::from_secs(30);
        let mut term = term.next();
        let (reply, mut response) = oneshot::channel();
        let (queue, permit) =
            (AdmissionQueue::Request, term.admission.try_acquire(AdmissionQueue::Request, 1).unwrap());
        term.send(ToLeader::Propose { queue, envelope: command.clone().into(), permit, reply });
        term.commit();
        plan(&mut term);
        assert!(matches!(response.try_recv(), Ok(ProposalOutcome::Applied { .. })), "{command:?}");
        let machine = term.machine.read();
        let last = raftsman_domain::RunId { job: id, number: 29 };
        assert!(machine.tables().run(last).unwrap().is_some(), "{command:?}");
    }
}
