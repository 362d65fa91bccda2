//! A node group that floods the cluster leaves the entries small while another group is active.

use raftsman_domain::Route;

use super::*;

const FLOOD_JOBS: usize = 1_000;

fn job_of(group: &str, task: impl ToString) -> JobSpec {
    JobSpec { node_group: NodeGroup::new(group).unwrap(), ..job(&task.to_string()) }
}

/// Queues a submission without committing it.
fn enqueue(term: &mut Term, jobs: impl IntoIterator<Item = JobSpec>) {
    let jobs = jobs.into_iter().map(Arc::new).collect();
    let command = Command::Submit(Submit::new(RequestKey::None, jobs));
    let permit =
        term.admission.try_acquire(AdmissionQueue::Request, queues::weight(&command.clone().into())).unwrap();
    let reply = oneshot::channel().0;
    term.send(ToLeader::Propose { queue: AdmissionQueue::Request, envelope: command.into(), permit, reply });
}

/// Returns the number of jobs that the commands submit, and the number that they may start.
fn jobs_in(commands: &[Command]) -> (usize, u32) {
    let runs =
        |command: &Command| if let Command::Dispatch(dispatch) = command { dispatch.runs_max } else { 0 };
    (commands.iter().flat_map(queues::jobs_of).count(), commands.iter().map(runs).sum())
}

/// Lets a TaskTracker with enough slots start a backlog, some time after another group's job. Returns the runs of each entry.
fn start_backlog(route: Option<Route>, after: Duration) -> Vec<u32> {
    let mut term = Term::begin();
    let backlog = (0..FLOOD_JOBS).map(|task| {
        let mut job = job_of("flood", task);
        job.extension.route = route.clone().and_then(Route::unless_empty);
        job
    });
    term.submit_jobs(backlog.collect());
    term.submit("small");
    term.now += after;
    let labels = route.map(|route| route.labels).unwrap_or_default();
    let (stream, mut inbox) = term.hello_with(("w1", "flood", 7), &[], labels);
    term.commit();
    term.receive(stream, FromTracker::Resize(4_000));
    let entries: Vec<u32> =
        std::iter::from_fn(|| term.commit_entry()).map(|commands| jobs_in(&commands).1).collect();
    assert_eq!(pushed(&mut inbox).len(), FLOOD_JOBS);
    entries
}

#[test]
fn backlog_starts_in_small_entries_only_while_another_group_is_active() {
    let labelled = Route { labels: [("os".to_owned(), "linux".to_owned())].into(), ..Route::default() };
    for route in [None, Some(labelled)] {
        let largest = |seconds| start_backlog(route.clone(), Duration::from_secs(seconds)).into_iter().max();
        assert_eq!((largest(9), largest(10)), (Some(64), Some(998)), "{route:?}");
    }
}

#[test]
fn flood_of_submissions_leaves_the_second_entry_to_other_groups() {
    let mut term = Term::begin();
    term.submit_jobs(vec![job_of("flood", "first")]);
    term.submit("first");
    (0..10).for_each(|batch| enqueue(&mut term, (0..100).map(|task| job_of("flood", 100 * batch + task))));
    let (entry, in_flight) = term.state.build_entry(term.now, term.at).unwrap();
    assert_eq!(jobs_in(&Vec::from_iter(entry.commands.iter().map(|it| it.command.clone()))), (100, 0));
    assert!(term.state.build_entry(term.now, term.at).is_none(), "the flood waits for its entry in flight");
    enqueue(&mut term, [job("second")]);
    assert_eq!(term.commit_entry().map(|commands| jobs_in(&commands)), Some((1, 0)));
    term.state.handle_entry_result(term.now, in_flight, Err(ProposalOutcome::Unknown)).unwrap();
    assert_eq!(jobs_in(&term.commit()), (900, 0), "the rest of the flood is not stranded");
}

#[test]
fn entries_with_only_a_tick_do_not_starve_a_throttled_submission() {
    let mut term = Term::begin();
    let timer = |ms| JobSpec {
        schedule: Schedule::TriggerTime(Timestamp::from_millis(ms)),
        ..job(&format!("timer {ms}"))
    };
    term.submit_jobs((2_000..2_010).map(timer).collect());
    term.submit_jobs((0..100).map(|task| job_of("flood", task)).collect());
    term.submit_jobs((100..200).map(|task| job_of("flood", task)).collect());
    enqueue(&mut term, [job_of("flood", "next")]);
    let submitted = (2_000..2_010).map(|ms| {
        term.at = Timestamp::from_millis(ms);
        jobs_in(&term.commit_entry().unwrap()).0
    });
    assert_eq!(submitted.sum::<usize>(), 1);
}
