//! Tests how a quarantine holds back the other node groups of its process.

use raftsman_domain::{
    ExecutionId, GateLimits, JobGate, JobId, JobSpec, Labels, Millis, NodeGroup, Route, RunId,
};
use raftsman_state_machine::schema::command::{RequestKey, SetLimits, Submit};
use raftsman_state_machine::schema::level::{NEWEST, URL_JOBS};
use raftsman_state_machine::{Command, ReadRows, Tables};
use tokio::sync::mpsc::Receiver;
use tokio::sync::oneshot;

use super::{Term, job, pushed, success};
use crate::health::wait_reasons::{WaitDetail, WaitExplainer};
use crate::leader::{AdmissionQueue, ToLeader};
use crate::session_messages::{FromTracker, ToTracker};

/// The TaskTracker `w1` of one node group, with two slots.
struct Worker {
    stream: u64,
    inbox: Receiver<ToTracker>,
}

impl Worker {
    fn pushed(&mut self) -> Vec<ExecutionId> {
        pushed(&mut self.inbox)
    }
}

impl Term {
    /// Connects a TaskTracker of the process `self.process`. `start` differs after each restart.
    fn connect(&mut self, group: &str, start: u64, running: &[ExecutionId]) -> Worker {
        self.state.on_process_resumed(self.now);
        let (stream, inbox) = self.hello_of(group, start, running);
        self.wait(2);
        Worker { stream, inbox }
    }

    /// Lets cluster time pass too, without any TaskTracker becoming silent.
    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.commit();
            self.at = self.at + Millis::from_secs(1);
            self.state.on_process_resumed(self.now);
            self.wait(1);
        }
    }

    /// Submits two jobs to each group and crashes them twice. The process that connects next has the number 3.
    fn make_suspects(&mut self, groups: &[&str]) {
        self.submit_jobs(
            groups.iter().flat_map(|group| [job_of(group, "s1"), job_of(group, "s2")]).collect(),
        );
        for start in 1..=2 {
            self.process = start;
            self.crash(groups, start);
        }
        self.process = 3;
    }

    /// Connects the TaskTrackers of a process that then crashes.
    fn crash(&mut self, groups: &[&str], start: u64) {
        let workers: Vec<Worker> = groups.iter().map(|group| self.connect(group, start, &[])).collect();
        workers.iter().for_each(|worker| self.send(ToLeader::Detached { stream: worker.stream }));
    }

    /// Queues a submit without committing it.
    fn queue(&mut self, spec: JobSpec) {
        let command = Command::Submit(Submit::new(RequestKey::None, vec![spec.into()]));
        let queue = AdmissionQueue::Request;
        let (permit, (reply, _)) = (self.admission.try_acquire(queue, 1).unwrap(), oneshot::channel());
        self.send(ToLeader::Propose { queue, envelope: command.into(), permit, reply });
    }

    fn set_limits(&mut self, reclaims_max: u32, stall_max_seconds: u64) {
        let mut limits = self.machine.read().tables().meta().limits;
        limits.reclaims_max = reclaims_max;
        limits.extension.quarantine_stall_max = Millis::from_secs(stall_max_seconds);
        self.propose(Command::SetLimits(SetLimits { limits, expected: None }));
    }

    fn run_of(&self, execution: ExecutionId) -> RunId {
        self.machine.read().tables().indexes().execution(execution).expect("it is executing").0
    }

    fn ready_jobs(&self, group: &str) -> Vec<JobId> {
        let machine = self.machine.read();
        let ready =
            machine.tables().indexes().ready(&NodeGroup::new(group).unwrap()).expect("runs are ready");
        ready.ranks(None).flat_map(|(_, ranks)| ranks).map(|(_, _, run)| run.job).collect()
    }
}

fn job_of(group: &str, task: &str) -> JobSpec {
    JobSpec { node_group: NodeGroup::new(group).unwrap(), ..job(task) }
}

/// Returns a term in which `media` executes a suspect, with the idle `mail` of the same process.
fn quarantined() -> (Term, ExecutionId, Worker, Worker) {
    let mut term = Term::begin();
    term.make_suspects(&["media"]);
    let mut media = term.connect("media", 3, &[]);
    let [suspect] = media.pushed()[..] else { panic!("one suspect runs") };
    let mail = term.connect("mail", 3, &[]);
    (term, suspect, media, mail)
}

#[test]
fn quarantine_holds_back_the_other_groups_of_its_process_until_the_suspects_end() {
    let (mut sticky, mut gated) = (job_of("mail", "t"), job_of("mail", "t"));
    sticky.extension.route =
        Route { labels: Labels::new(), sticky_key: Some("k".into()), pin: None }.unless_empty();
    let limits = Some(GateLimits { concurrency: Some(1), ..GateLimits::default() });
    gated.extension.gate = Some(
        JobGate { name: "gate".parse().unwrap(), key: Default::default(), limits, key_from_item: false }
            .into(),
    );
    for spec in [job_of("mail", "t"), sticky, gated] {
        let (mut term, first, mut media, mut mail) = quarantined();
        term.queue(spec);
        let commands: Vec<Command> = std::iter::from_fn(|| term.commit_entry()).take(5).flatten().collect();
        assert!(matches!(commands[..], [Command::Submit(_)]), "no dispatch is proposed: {commands:?}");

        term.receive(media.stream, success(first));
        term.commit();
        let [second] = media.pushed()[..] else { panic!("the next suspect runs") };
        term.receive(media.stream, success(second));
        term.commit();
        assert_eq!(mail.pushed().len(), 1);
    }
}

#[test]
fn quarantine_spares_other_processes_older_workers_and_its_own_group() {
    for (group, process, pushes) in [("mail", 3, 0), ("mail", 4, 1), ("mail", 0, 1), ("media", 3, 1)] {
        let (mut term, _, _media, _mail) = quarantined();
        term.process = process;
        let (_, mut inbox) = term.hello_as("w2", group, 1, &[]);
        term.submit_jobs(vec![job_of(group, "ordinary")]);
        assert_eq!(pushed(&mut inbox).len(), pushes, "{group} in process {process}");
    }
}

#[test]
fn suspect_that_waits_for_a_suspect_of_another_group_holds_it_back_for_at_most_a_minute() {
    for (stall_max, hold) in [(0, 60), (600, 60), (20, 20)] {
        let mut term = Term::begin();
        term.set_limits(5, stall_max);
        term.make_suspects(&["mail", "media"]);
        let (_, mut media) = term.hello_of("media", 3, &[]);
        term.wait(2);
        let (began, waiter) = (term.at, pushed(&mut media));
        assert_eq!(waiter.len(), 1);

        // The next leader knows the hold although its TaskTracker has not reconnected, and does not start the time again.
        term.pass(5);
        let mut term = term.next();
        (term.process, term.next_stream) = (3, 100);
        let mut mail = term.connect("mail", 3, &[]);
        term.pass(hold - 6);
        assert_eq!((term.at.since(began), mail.pushed().len()), (Millis::from_secs(hold - 1), 0));
        term.pass(1);
        assert_eq!(mail.pushed().len(), 1, "a limit of {stall_max} s");
    }
}

#[test]
fn series_of_suspects_shares_one_hold() {
    let (mut term, first, mut media, mut mail) = quarantined();
    term.pass(40);
    term.receive(media.stream, success(first));
    term.commit();
    assert_eq!(media.pushed().len(), 1);
    term.submit_jobs(vec![job_of("mail", "t")]);
    assert_eq!(mail.pushed(), []);
    term.pass(20);
    assert_eq!(mail.pushed().len(), 1);
}

#[test]
fn dispatches_in_flight_with_a_suspect_start_nothing_in_its_process() {
    for is_same_entry in [true, false] {
        let mut term = Term::begin();
        term.make_suspects(&["mail", "media"]);
        term.wait(2);
        let mut workers = ["mail", "media", "default"].map(|group| term.hello_of(group, 3, &[]));
        term.commit_entry();
        // Both groups can now dispatch a suspect, and a submit brings its own dispatch.
        let first =
            (!is_same_entry).then(|| term.state.build_entry(term.now, term.at).expect("suspects are ready"));
        term.queue(job_of("default", "t"));
        let second = term.state.build_entry(term.now, term.at).expect("a submit is queued");
        assert!(second.0.commands.iter().any(|it| matches!(it.command, Command::Dispatch(_))));
        for (entry, proposed) in first.into_iter().chain([second]) {
            let index = term.machine.read().applied_index() + 1;
            let applied = term.machine.write().apply(index, &entry).unwrap();
            term.state.handle_entry_result(term.now, proposed, Ok(applied)).unwrap();
        }
        assert!(std::iter::from_fn(|| term.commit_entry()).nth(5).is_none(), "the leader keeps proposing");
        assert_eq!(workers.each_mut().map(|(_, inbox)| pushed(inbox).len()), [1, 0, 0]);
    }
}

#[test]
fn resize_keeps_the_process_and_its_hold() {
    let (mut term, _, media, mut mail) = quarantined();
    [media.stream, mail.stream].into_iter().for_each(|stream| term.receive(stream, FromTracker::Resize(8)));
    term.submit_jobs(vec![job_of("mail", "t")]);
    assert_eq!(mail.pushed(), []);
}

#[test]
fn held_run_is_explained_without_naming_the_other_group() {
    let (mut term, suspect, _media, _mail) = quarantined();
    term.submit_jobs(vec![job_of("mail", "t")]);
    let (suspect, held) = (term.run_of(suspect), term.ready_jobs("mail")[0]);
    let machine = term.machine.read();
    let (tables, load) = (machine.tables(), machine.tables().load_snapshot());
    let indexes = |read: &mut dyn FnMut(&Tables)| read(tables);
    let view = tables.job_view(held).unwrap().unwrap();
    let why = WaitExplainer::new(tables, &load, &indexes).explain(&view).unwrap().unwrap();
    assert!(matches!(why.detail, Some(WaitDetail::ProcessQuarantine(run)) if run == suspect), "{why:?}");
    assert!(why.details.until_time.is_some() && !why.sentence.contains("media"), "{why:?}");
}

#[test]
fn error_of_a_run_that_is_reclaimed_too_often_says_whether_it_was_alone() {
    let (alone, not_alone) = ("it was running alone in its process", "it was not running alone");
    let cases = [
        (NEWEST, 1, &["media"][..], alone),
        (NEWEST, 0, &["media"], "it was running alone on its TaskTracker"),
        // The neighbour is reclaimed first, last, or in the same command.
        (NEWEST, 1, &["mail", "media"], not_alone),
        (NEWEST, 1, &["media", "mail"], not_alone),
        (NEWEST, 1, &["media", "media"], not_alone),
        (URL_JOBS, 1, &["media"], ""),
    ];
    for (level, process, groups, expected) in cases {
        let mut term = Term::begin_at(level);
        term.set_limits(0, 60);
        term.submit_jobs(groups.iter().zip(["a", "b"]).map(|(group, task)| job_of(group, task)).collect());
        let job = term.ready_jobs("media")[0];
        let order = if groups[0] == "mail" { ["mail", "media"] } else { ["media", "mail"] };
        term.process = process;
        term.crash(&order, 1);
        term.process = 2 * process;
        term.crash(&order, 2);
        let run = term.machine.read().tables().history_row(RunId { job, number: 0 }).unwrap().unwrap();
        let rest =
            run.error.strip_prefix("reclaimed more than 0 times").expect("the released text comes first");
        assert!(rest.contains(expected) && rest.is_empty() == expected.is_empty(), "{groups:?}: {rest}");
    }
}
