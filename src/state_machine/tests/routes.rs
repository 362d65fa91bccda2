//! Tests labels, sticky keys, shards and broadcasts. The fixture checks the invariants after every entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::http_request::{HTTP_KIND, V2_LABEL};
use raftsman_domain::workflow::{SHARD_INDEX_PARAM, SHARD_TOTAL_PARAM};
use raftsman_domain::{
    Action, Children, FanOut, Identity, JobPatch, JobSpec, Kind, Labels, Millis, Outcome, Route, RunId,
    RunOverrides, Schedule, TaskId,
};

use crate::fixture::Fixture;
use crate::schema::command::{
    Complete, Completion, DeleteGroup, Dispatch, Drain, OfflineReason, RequestKey, Submit, TrackerOffline,
    TrackerOnline, Trigger,
};
use crate::schema::level::{PLANS, URL_JOBS, V0_1_3};
use crate::schema::reply::{Push, SubmitReply};
use crate::schema::row::{FinalState, HistoryRow, Row};
use crate::tests::helpers::{group, operation};
use crate::{Command, Indexes, Key, ReadRows, Reply};

const MINUTE: Millis = Millis::from_secs(60);

impl Fixture {
    fn indexes(&self) -> &Indexes {
        self.machine.tables().indexes()
    }

    /// Starts a new process with this identity.
    fn start_tracker(&mut self, name: &str, labels: Labels) {
        self.start_tracker_for(name, labels, Vec::new());
    }

    fn start_tracker_for(&mut self, name: &str, labels: Labels, kinds: Vec<Kind>) {
        let online = TrackerOnline {
            node_group: group(),
            identity: identity(name),
            incarnation: self.machine.applied_index(),
            capacity: 256,
            kinds,
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        };
        let reply = self.run(if labels.is_empty() {
            Command::TrackerOnline(online)
        } else {
            Command::TrackerOnline(TrackerOnline { labels: Some(labels), ..online })
        });
        assert!(matches!(reply, Reply::Online(_)), "{reply:?}");
    }

    fn stop_tracker(&mut self, name: &str) {
        let session = self.names.sessions.remove(name).unwrap();
        self.run(Command::TrackerOffline(TrackerOffline { session, reason: OfflineReason::Silent }));
    }

    /// Returns the run of the first job.
    fn submit_batch(&mut self, specs: impl IntoIterator<Item = JobSpec>) -> RunId {
        let jobs = specs.into_iter().map(Arc::new).collect();
        let reply = self.run(Command::Submit(Submit::new(RequestKey::None, jobs)));
        let Reply::Submitted(results) = &reply else { panic!("{reply:?}") };
        let [SubmitReply::Accepted(job), ..] = results[..] else { panic!("{reply:?}") };
        RunId { job, number: 0 }
    }

    fn dispatch_to(&mut self, name: &str, runs_max: u32) -> Vec<Push> {
        let reply = self.run(Command::Dispatch(Dispatch {
            session: self.names.sessions[name],
            runs_max,
            only: None,
        }));
        let Reply::Dispatched(dispatched) = reply else { panic!("{reply:?}") };
        dispatched.pushes
    }

    fn succeed_all(&mut self, pushes: &[Push]) {
        let outcome = Outcome {
            action: Action::ExecuteSuccess,
            result: Bytes::new(),
            error: String::new(),
            retry_after: None,
        };
        let completion = |push: &Push| Completion {
            execution: push.execution,
            run: push.run,
            outcome: outcome.clone(),
            resent: false,
            extension: Default::default(),
        };
        self.run(Command::Complete(Complete { results: pushes.iter().map(completion).collect() }));
    }

    /// Executes everything that the TaskTracker may take.
    fn work(&mut self, name: &str) -> Vec<Push> {
        let pushes = self.dispatch_to(name, 256);
        self.succeed_all(&pushes);
        pushes
    }

    fn tick_after(&mut self, duration: Millis) {
        self.now = self.now + duration;
        self.run(Command::Tick);
    }

    fn history(&self, run: RunId) -> Option<Arc<HistoryRow>> {
        let row = self.machine.tables().get(&Key::History(run)).unwrap();
        if let Some(Row::History(history)) = row { Some(history) } else { None }
    }

    fn only_ready_run(&self) -> RunId {
        let runs: Vec<RunId> = self.indexes().ready_after(&group(), None).map(|(_, _, run)| run).collect();
        assert_eq!(runs.len(), 1, "{runs:?}");
        runs[0]
    }

    /// Executes one job for each of 60 sticky keys, and returns the TaskTracker that took each key.
    fn owners_of_keys(&mut self) -> BTreeMap<String, String> {
        let first = self.submit_batch((0..60).map(|n| routed(&format!("key{n}"), Some(format!("key{n}")))));
        let live = self.machine.tables().active_run(first).unwrap().unwrap();
        let predicted = self.indexes().sticky_owner(&live).unwrap().to_string();
        for (name, session) in &self.names.sessions {
            assert_eq!(self.indexes().may_execute(*session, &live), *name == predicted, "{name}");
        }
        let mut owners: BTreeMap<String, String> = BTreeMap::new();
        for name in self.names.sessions.clone().into_keys() {
            owners.extend(self.work(&name).iter().map(|push| (push.spec.task_id.to_string(), name.clone())));
        }
        assert_eq!((owners.len(), &owners["key0"]), (60, &predicted));
        owners
    }
}

fn identity(name: &str) -> Identity {
    Identity::new(name).unwrap()
}

fn gpu(model: &str) -> Labels {
    Labels::from([("gpu".to_owned(), model.to_owned())])
}

fn job(task: &str) -> JobSpec {
    JobSpec::new(group(), TaskId::new(task).unwrap(), Kind::new("k").unwrap())
}

/// A job that requires the label `gpu=a100`.
fn routed(task: &str, sticky_key: Option<String>) -> JobSpec {
    let mut spec = job(task);
    spec.extension.route = Route { labels: gpu("a100"), sticky_key, pin: None }.unless_empty();
    spec
}

fn fanned_out(fan_out: FanOut) -> JobSpec {
    let mut spec = job("all");
    spec.extension.sharding = Some(Box::new(fan_out));
    spec
}

fn tasks(pushes: &[Push]) -> Vec<&str> {
    pushes.iter().map(|push| push.spec.task_id.as_str()).collect()
}

#[test]
fn routed_and_plain_runs_share_one_order_and_labels_must_be_equal() {
    let mut it = Fixture::new();
    it.start_tracker("a100", gpu("a100"));
    it.start_tracker("h100", gpu("h100"));
    it.submit_batch([
        routed("first", None),
        job("second"),
        routed("third", Some("key".into())),
        job("fourth"),
        job("fifth"),
    ]);
    assert_eq!(tasks(&it.dispatch_to("a100", 2)), ["first", "second"]);
    assert_eq!(tasks(&it.dispatch_to("h100", 1)), ["fourth"]);
    assert_eq!(tasks(&it.dispatch_to("a100", 9)), ["third", "fifth"]);
}

/// Older replicas give a request to a TaskTracker that takes all kinds, so that must not change before the level does.
#[test]
fn requests_go_only_to_tasktrackers_that_name_their_kind_once_the_level_is_raised() {
    let http = Kind::new(HTTP_KIND).unwrap();
    let jobs = || {
        let broadcast = fanned_out(FanOut::of(Children::Broadcast));
        [job("plain"), routed("labelled", None), routed("sticky", Some("key".into())), broadcast]
            .map(|spec| JobSpec { kind: http.clone(), ..spec })
    };
    let mut it = Fixture::at_level(PLANS);
    it.start_tracker("all", gpu("a100"));
    it.submit_batch(jobs());
    assert_eq!(it.work("all").len(), 4);

    it.raise_level(URL_JOBS);
    it.start_tracker_for("calls", gpu("a100"), vec![http.clone()]);
    for is_restarted in [false, true] {
        it.submit_batch(jobs());
        if is_restarted {
            it.reopen();
        }
        assert_eq!((it.work("all").len(), it.work("calls").len()), (0, 4));
    }
}

const V1_REQUEST: &str = r#"{"url":"http://a.example"}"#;
const V2_REQUEST: &str = r#"{"url":"http://a.example","expect_body":"ok"}"#;

/// Starts the workers `old` and `new`, of which only the second knows version 2 of a request.
fn with_request_workers(level: u32) -> Fixture {
    let (mut it, kinds) = (Fixture::at_level(level), vec![Kind::new(HTTP_KIND).unwrap()]);
    let mut labels = gpu("a100");
    it.start_tracker_for("old", labels.clone(), kinds.clone());
    labels.insert(V2_LABEL.0.into(), V2_LABEL.1.into());
    it.start_tracker_for("new", labels, kinds);
    it
}

fn calling(spec: JobSpec, request: &'static str) -> JobSpec {
    JobSpec { kind: Kind::new(HTTP_KIND).unwrap(), payload: request.into(), ..spec }
}

#[test]
fn request_of_version_2_waits_for_a_worker_that_knows_it_once_the_level_is_raised() {
    let jobs = |request| {
        let shards = fanned_out(FanOut::of(Children::Shards(2)));
        [job("plain"), routed("labelled", None), shards].map(|spec| calling(spec, request))
    };
    let mut it = with_request_workers(URL_JOBS);
    it.submit_batch(jobs(V2_REQUEST));
    assert_eq!(it.work("old").len(), 4);

    it.raise_level(V0_1_3);
    it.submit_batch(jobs(V1_REQUEST));
    assert_eq!(it.work("old").len(), 4);
    it.submit_batch(jobs(V2_REQUEST));
    it.submit_batch([calling(routed("sticky", Some("key".into())), V2_REQUEST)]);
    it.reopen();
    assert_eq!((it.work("old").len(), it.work("new").len()), (0, 5));

    let interval = Millis::from_secs(1);
    let schedule =
        Schedule::Repeat(raftsman_domain::RepeatSchedule { interval, count: Some(1), first: None });
    it.submit_batch([calling(JobSpec { schedule, ..job("repeat") }, V2_REQUEST)]);
    it.tick_after(interval);
    assert_eq!((it.work("old").len(), it.work("new").len()), (0, 1));
}

#[test]
fn worker_of_a_run_follows_the_request_of_an_update_or_a_trigger() {
    for (stored, given, to_old) in [(V1_REQUEST, V2_REQUEST, 0), (V2_REQUEST, V1_REQUEST, 1)] {
        let mut it = with_request_workers(V0_1_3);
        let updated = it.submit_batch([calling(job("updated"), stored)]).job;
        it.update(updated, JobPatch { payload: Some(given.into()), ..JobPatch::default() });
        assert_eq!((it.work("old").len(), it.work("new").len()), (to_old, 1 - to_old));

        let on_demand = calling(job("on demand"), stored).into_on_demand();
        let later =
            JobSpec { schedule: Schedule::TriggerTime(it.now + MINUTE), ..calling(job("later"), stored) };
        for spec in [on_demand, later] {
            let operation = operation(it.submit_batch([spec]).job);
            let overrides = Arc::new(RunOverrides { payload: Some(given.into()), ..RunOverrides::default() });
            it.run(Command::Trigger(Trigger { operation, overrides: Some(overrides) }));
            assert_eq!((it.work("old").len(), it.work("new").len()), (to_old, 1 - to_old));
        }
    }
}

#[test]
fn labels_go_with_a_plain_hello_and_with_the_group() {
    let mut it = Fixture::new();
    let labels = |it: &Fixture| it.indexes().tracker_labels(&group(), &identity("w")).cloned();
    it.start_tracker("w", gpu("a100"));
    it.start_tracker("w", Labels::new());
    assert_eq!(labels(&it), None);
    it.start_tracker("w", gpu("h100"));
    it.stop_tracker("w");
    assert_eq!(labels(&it), Some(gpu("h100")));
    assert_eq!(it.run(Command::DeleteGroup(DeleteGroup { node_group: group() })), Reply::Done);
    assert_eq!(labels(&it), None);
}

#[test]
fn unfinished_shards_move_with_the_same_index_and_total() {
    let mut it = Fixture::new();
    it.start_tracker("dies", Labels::new());
    it.start_tracker("stays", Labels::new());
    let root = it.submit_batch([fanned_out(FanOut::of(Children::Shards(4)))]);
    let pushes = it.dispatch_to("dies", 3);
    assert_eq!(it.indexes().group(&group()).executing, 4, "three shards and their parent");
    it.succeed_all(&pushes[..1]);
    it.stop_tracker("dies");
    let shard = |push: &Push| {
        format!("{}/{}", push.spec.params[SHARD_INDEX_PARAM], push.spec.params[SHARD_TOTAL_PARAM])
    };
    assert_eq!(it.work("stays").iter().map(shard).collect::<Vec<_>>(), ["1/4", "2/4", "3/4"]);
    assert_eq!(it.history(root).unwrap().final_state, FinalState::Succeeded);
}

#[test]
fn broadcast_survives_a_restart_and_reports_the_tasktracker_that_disappeared() {
    let mut it = Fixture::new();
    for name in ["w1", "w2", "w3", "restarts", "disappears"] {
        it.start_tracker(name, Labels::new());
    }
    let root = it.submit_batch([fanned_out(FanOut::of(Children::Broadcast))]);
    for name in ["restarts", "disappears"] {
        assert_eq!(it.dispatch_to(name, 9).len(), 1);
        it.stop_tracker(name);
    }
    let deadline = it.now + MINUTE;
    it.tick_after(Millis::new(59_999));
    it.start_tracker("restarts", Labels::new());
    for name in ["w1", "w2", "w3", "restarts"] {
        assert_eq!(it.work(name).len(), 1, "{name}");
    }
    let lost = it.only_ready_run();
    assert_eq!(it.indexes().next_due(), Some(deadline));
    it.tick_after(Millis::new(1));
    let lost = it.history(lost).unwrap();
    assert_eq!(lost.final_state, FinalState::Dead);
    assert!(lost.error.contains("TaskTracker disappears, which has been offline"), "{}", lost.error);
    assert_ne!(it.history(root).unwrap().final_state, FinalState::Succeeded);
    assert_eq!(it.indexes().next_due(), None);
}

#[test]
fn broadcast_includes_a_crashed_tasktracker_with_a_fixed_identity_until_it_is_drained() {
    let mut it = Fixture::new();
    for (name, fixed_identity) in [("online", true), ("crashed", true), ("left", true), ("generated", false)]
    {
        let traits = raftsman_domain::TrackerTraits { fixed_identity, ..Default::default() };
        it.run(Command::TrackerOnline(TrackerOnline {
            node_group: group(),
            identity: identity(name),
            incarnation: 1,
            capacity: 9,
            kinds: Vec::new(),
            held_executions: Vec::new(),
            extension: crate::schema::extension::OnlineExtension { traits, ..Default::default() },
            labels: None,
        }));
    }
    it.stop_tracker("crashed");
    it.stop_tracker("generated");
    let session = it.names.sessions["left"];
    it.run(Command::TrackerOffline(TrackerOffline { session, reason: OfflineReason::Left }));

    let root = it.submit_batch([fanned_out(FanOut::of(Children::Broadcast))]);
    assert_eq!(it.work("online").len(), 1);
    let lost = it.only_ready_run();
    it.tick_after(MINUTE);
    assert!(it.history(lost).unwrap().error.contains("TaskTracker crashed, which has been offline"));
    assert_eq!(it.history(root).unwrap().final_state, FinalState::Dead);

    let (by, reason) = (String::new(), String::new());
    it.run(Command::Drain(Drain {
        node_group: group(),
        identity: identity("crashed"),
        by,
        reason,
        leave: false,
    }));
    let root = it.submit_batch([fanned_out(FanOut::of(Children::Broadcast))]);
    it.work("online");
    assert_eq!(it.history(root).unwrap().final_state, FinalState::Succeeded);
}

#[test]
fn rolling_broadcast_does_not_wait_again_for_a_tasktracker_that_was_drained_long_ago() {
    let mut it = Fixture::new();
    it.start_tracker("w1", Labels::new());
    it.start_tracker("w2", Labels::new());
    let root = it.submit_batch([fanned_out(FanOut { parallel: 1, ..FanOut::of(Children::Broadcast) })]);
    let (by, reason) = (String::new(), String::new());
    it.run(Command::Drain(Drain { node_group: group(), identity: identity("w2"), by, reason, leave: false }));
    it.tick_after(MINUTE);
    assert_eq!(it.work("w1").len(), 1);
    let second = it.only_ready_run();
    it.tick_after(Millis::ZERO);
    assert!(it.history(second).unwrap().error.contains("TaskTracker w2, which has been drained"));
    assert!(it.history(root).is_some());
}

#[test]
fn broadcast_ends_if_a_tasktracker_returns_without_its_labels() {
    let mut it = Fixture::new();
    it.start_tracker("w1", gpu("a100"));
    it.start_tracker("unlabelled", Labels::new());
    let mut spec = routed("all", None);
    spec.extension.sharding = Some(Box::new(FanOut::of(Children::Broadcast)));
    it.submit_batch([spec]);
    let child = it.only_ready_run();
    it.start_tracker("w1", Labels::new());
    assert_eq!(it.dispatch_to("w1", 9).len(), 0);
    it.tick_after(MINUTE);
    assert!(it.history(child).unwrap().error.contains("has not matched the run's kind and labels"));
}

#[test]
fn only_the_keys_of_a_leaving_tasktracker_move_and_only_to_matching_ones() {
    let mut it = Fixture::new();
    for name in ["w1", "w2", "w3"] {
        it.start_tracker(name, gpu("a100"));
    }
    it.start_tracker("other", gpu("h100"));
    let names = |owners: &BTreeMap<String, String>| owners.values().cloned().collect::<BTreeSet<_>>();
    let before = it.owners_of_keys();
    assert_eq!(Vec::from_iter(names(&before)), ["w1", "w2", "w3"]);
    it.stop_tracker("w2");
    let after = it.owners_of_keys();
    assert_eq!(Vec::from_iter(names(&after)), ["w1", "w3"]);
    assert!(before.iter().all(|(key, owner)| owner == "w2" || after[key] == *owner), "{before:?} {after:?}");
    it.start_tracker("w2", gpu("a100"));
    assert_eq!(it.owners_of_keys(), before, "the keys return after a restart");
}
