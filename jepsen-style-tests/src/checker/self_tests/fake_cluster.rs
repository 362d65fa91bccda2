//! A small, seeded fake cluster that behaves correctly. Its evidence must be valid, and every mutation of it
//! must not be. It uses the model in place of the state machine, so it tests the rules; the scenarios test
//! the model.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::reply_json::reply_json;
use crate::checker::command::{Command, JobType};
use crate::checker::evidence::Evidence;
use crate::checker::model::{Model, SettledRange, State};
use crate::checker::reply::{CancelResult, Push, Reply, SubmitResult};
use crate::checker::values::{Id, RunRef, WallTime};
use crate::cluster::language::Language;
use crate::history::format::{
    Answer, AnswerOutcome, AppliedCommand, AppliedEntry, Deploy, Effect, Event, EventKind, Exec, ExecEvent,
    Fault, FaultEdge, FaultOutcome, Flood, PERMANENT, ReceivedFeedback, RunInfo, Save, SaveEvent, Usage,
};

/// The monotonic time at which the fake cluster starts.
const START_NS: u64 = 5_000_000_000;
/// The wall clock at that moment, milliseconds since 1970.
const EPOCH_MS: i64 = 1_800_000_000_000;
pub(super) const NODES: [&str; 3] = ["n1", "n2", "n3"];
const TRACKERS: [&str; 2] = ["w1", "w2"];
/// The TaskTracker of the flooding node group. It is slow and has one slot.
const FLOOD_TRACKER: &str = "w3";

/// A correct cluster that produces evidence from a seed.
pub(super) struct FakeCluster {
    rng: u64,
    /// Milliseconds since the start.
    ms: i64,
    index: u64,
    term: u64,
    model: Model,
    entries: Vec<AppliedEntry>,
    history: Vec<Event>,
    execs: Vec<Exec>,
    effects: Vec<Effect>,
    feedback: Vec<ReceivedFeedback>,
    faults: Vec<Fault>,
    process: u64,
    names: u64,
    jobs: Vec<(String, Id)>,
    sessions: BTreeMap<&'static str, Id>,
    running: BTreeMap<Id, Running>,
    /// The highest token that the fenced store has accepted for each run.
    fences: BTreeMap<RunRef, u64>,
    crons: Vec<Cron>,
    paused: Option<&'static str>,
    /// The cluster time of the last submit.
    submitted_at: i64,
}

#[derive(Clone)]
struct Running {
    tracker: &'static str,
    push: Push,
    until: i64,
    fails: bool,
}

struct Cron {
    id: Id,
    after: i64,
}

/// Returns the evidence of a short test run on a correct cluster.
pub(super) fn valid_evidence(seed: u64) -> Evidence {
    let cluster = FakeCluster {
        rng: seed,
        ms: 0,
        index: 0,
        term: 1,
        model: Model::default(),
        entries: Vec::new(),
        history: Vec::new(),
        execs: Vec::new(),
        effects: Vec::new(),
        feedback: Vec::new(),
        faults: Vec::new(),
        process: 0,
        names: 0,
        jobs: Vec::new(),
        sessions: BTreeMap::new(),
        running: BTreeMap::new(),
        fences: BTreeMap::new(),
        crons: Vec::new(),
        paused: None,
        submitted_at: 0,
    };
    cluster.run()
}

/// Treats every second single submit as a submission through a FailStore, and every fourth as saved locally.
fn saves(history: &[Event]) -> Vec<Save> {
    let submitted = |event: &&Event| {
        event.kind == EventKind::Ok && event.f == "submit" && event.v["answer"].get("accepted").is_some()
    };
    let mut saves = Vec::new();
    for (n, result) in history.iter().filter(submitted).enumerate().filter(|(n, _)| n % 2 == 0) {
        let arguments =
            history.iter().find(|event| event.req == result.req).expect("every completion has an invocation");
        let line = |t, ev| Save {
            t,
            client: "c1".into(),
            task: result.job.clone().unwrap_or_default(),
            ev,
            spec: Value::Null,
            err: None,
        };
        let ev = if n % 4 == 0 { SaveEvent::Saved } else { SaveEvent::Committed };
        saves.extend([line(arguments.t, SaveEvent::Invoke), line(result.t, ev)]);
    }
    saves
}

/// Treats every result as one that passed the balancer.
fn answers(entries: &[AppliedEntry], t: u64) -> Vec<Answer> {
    let mut answers = Vec::new();
    for AppliedCommand { command, reply } in entries.iter().flat_map(|entry| &entry.commands) {
        for (i, result) in command["complete"]["results"].as_array().into_iter().flatten().enumerate() {
            let Id(execution) = serde_json::from_value(result["execution"].clone()).unwrap();
            let is_stale = reply.as_ref().is_some_and(|reply| reply["completed"][i] == "stale");
            let outcome = if is_stale { AnswerOutcome::Stale } else { AnswerOutcome::Accepted };
            answers.push(Answer {
                t,
                tracker: TRACKERS[0].into(),
                node: NODES[0].into(),
                execution,
                outcome,
            });
        }
    }
    answers
}

impl FakeCluster {
    fn run(mut self) -> Evidence {
        TRACKERS.iter().for_each(|tracker| self.online(tracker, 1));
        let cron = json!({"job_type": "cron", "expression": "* * * * * ?", "zone": "UTC", "rely_on_prev_cycle": false});
        let cron = self.submit(&cron);
        self.crons.push(Cron { id: cron, after: self.submitted_at });
        self.submit(
            &json!({"job_type": "repeat", "interval_ms": 400, "count": 3, "rely_on_prev_cycle": false}),
        );
        (0..60).for_each(|_| self.step());
        let quiet = self.ms;
        self.leader_dies();
        self.fault(3, FaultEdge::Start, PERMANENT, "n1");
        (0..40).for_each(|_| self.step());
        self.fault(3, FaultEdge::Stop, PERMANENT, "n1");
        self.zombie();
        (0..40).for_each(|_| self.step());
        let healed = self.ms;
        self.submit(&json!({"job_type": "real_time"}));
        // Let the cluster recover for long enough that late starts count as violations again.
        for _ in 0..70 {
            self.ms += 300;
            self.run_background_work();
        }
        // An occurrence becomes due, and the cancel shares its entry with the tick that would have created
        // its run.
        self.ms = (self.ms / 1000 + 1) * 1000 + 5;
        self.cancel(cron, "t1");
        (0..40).for_each(|_| self.step());
        self.cancel_running_job();
        self.drain();
        self.suspend_and_resume();
        self.drain();
        self.replaced_and_cancelled();
        self.drain();
        let flood = self.flooded();
        self.drain();
        self.cancel_before_delivery();
        let deploy = self.deploy();
        self.list_real_time();
        let (task, id) = self.any_job();
        for _ in 0..2 {
            let arguments = json!({"job_id": id.to_string(), "consistency": "stale"});
            self.operate("get", &task, NODES[2], arguments, None);
        }
        for node in NODES {
            self.submit_through(&json!({"job_type": "real_time"}), node);
            self.drain();
            let jobs = self.jobs.clone();
            jobs.iter().for_each(|(task, id)| self.get(task, *id, node));
        }
        self.listen();
        let drained = self.ms;
        self.advance_time(1, 5);
        let periodic: Vec<(String, Id)> = self.jobs[..2].to_vec();
        periodic.iter().for_each(|(task, id)| self.read_run_history(task, *id));
        let mut evidence = self.evidence(quiet, healed, drained);
        evidence.info.flood = Some(flood);
        evidence.info.deploys.push(deploy);
        evidence
    }

    fn evidence(self, quiet: i64, healed: i64, drained: i64) -> Evidence {
        let ns = |ms: i64| START_NS + u64::try_from(ms).unwrap() * 1_000_000;
        let info = RunInfo {
            workload: "golden".into(),
            nemeses: vec!["kill".into(), "pause".into()],
            seed: 1,
            time_s: 10,
            version: "0".into(),
            config_hash: "0".into(),
            default_config_hash: "0".into(),
            settings: Vec::new(),
            stalled_ms: 0,
            filesystem: "ext4".into(),
            started_at: WallTime(EPOCH_MS).to_string(),
            started_ns: START_NS,
            faults_from_ns: ns(quiet),
            healed_ns: ns(healed),
            drained_ns: ns(drained),
            undrained: Vec::new(),
            nodes: NODES.map(str::to_owned).to_vec(),
            guests: Vec::new(),
            flood: None,
            languages: [(Language::Rust, TRACKERS.map(str::to_owned).to_vec())].into(),
            deploys: Vec::new(),
            rerun: "none".into(),
        };
        let saves = saves(&self.history);
        Evidence {
            info,
            saves,
            answers: answers(&self.entries, ns(drained)),
            history: self.history,
            execs: self.execs,
            effects: self.effects,
            feedback: self.feedback,
            faults: self.faults,
            logs: NODES.map(|node| (node.to_owned(), self.entries.clone())).into(),
            digests: Vec::new(),
            crashes: Vec::new(),
            unreadable: Vec::new(),
        }
    }

    fn random_below(&mut self, below: u64) -> u64 {
        self.rng = self.rng.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut x = self.rng;
        x = (x ^ (x >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (x ^ (x >> 31)) % below
    }

    fn advance_time(&mut self, from: i64, to: i64) {
        self.ms += from + i64::try_from(self.random_below(u64::try_from(to - from).unwrap())).unwrap();
    }

    fn wall(&self) -> i64 {
        EPOCH_MS + self.ms
    }

    fn t(&self) -> u64 {
        START_NS + u64::try_from(self.ms).unwrap() * 1_000_000
    }

    fn commit(&mut self, commands: Vec<Value>) -> Vec<Reply> {
        self.index += 1;
        self.model.enter(self.index, self.wall());
        let mut replies = Vec::new();
        let mut applied = Vec::new();
        for command in commands {
            let read: Command =
                serde_json::from_value(command.clone()).expect("the fake cluster writes valid commands");
            let reply = self.model.apply(&read, None).expect("the model supports the command");
            applied.push(AppliedCommand { command, reply: Some(reply_json(&reply)) });
            replies.push(reply);
        }
        let digest = Some(format!("{:016x}", self.index * 7919));
        let at = WallTime(self.wall()).to_string();
        self.entries.push(AppliedEntry { index: self.index, term: self.term, at, digest, commands: applied });
        replies
    }

    /// Performs a client operation, and records its invocation and completion.
    fn operate(
        &mut self,
        f: &str,
        job: &str,
        node: &str,
        arguments: Value,
        command: Option<Value>,
    ) -> Option<Reply> {
        self.process += 1;
        let mut event = Event {
            t: self.t(),
            p: self.process % 8,
            kind: EventKind::Invoke,
            f: f.into(),
            req: format!("r{}", self.process),
            job: Some(job.into()),
            node: Some(node.into()),
            v: arguments,
            pos: None,
            rdx: None,
            err: None,
        };
        self.history.push(event.clone());
        self.advance_time(1, 5);
        let reply = command.map(|mut command| {
            let body = command.as_object_mut().and_then(|command| command.values_mut().next());
            body.expect("a command has a body")["request"] = json!({"id": event.req});
            let with_tick = [command.clone(), json!({"tick": {}})];
            let commands = if f == "cancel" { &with_tick[..] } else { &with_tick[..1] };
            let reply = self.commit(commands.to_vec()).remove(0);
            self.submitted_at = self.wall();
            event.pos = Some(self.index);
            if self.random_below(8) == 0 {
                self.commit(vec![command]);
            }
            reply
        });
        event.v = match &reply {
            Some(reply) => result_json(reply),
            None => {
                event.rdx = Some(self.index);
                self.shown(event.v.get("job_id").and_then(Value::as_str).expect("reads are by id"))
            }
        };
        self.advance_time(1, 5);
        event.t = self.t();
        event.kind = EventKind::Ok;
        self.history.push(event);
        reply
    }

    fn shown(&self, id: &str) -> Value {
        let id: Id = id.parse().unwrap();
        match self.model.shown_state(id) {
            Some(state) => {
                json!({"job": {"job_id": id.to_string(), "state": state.to_uppercase()}, "runs": []})
            }
            None => json!({"job": {"job_id": id.to_string()}, "runs": []}),
        }
    }

    fn submit(&mut self, overrides: &Value) -> Id {
        let node = NODES[usize::try_from(self.random_below(3)).unwrap()];
        self.submit_through(overrides, node)
    }

    fn submit_through(&mut self, overrides: &Value, node: &str) -> Id {
        self.names += 1;
        let task = format!("t{}", self.names);
        let mut spec = json!({"task_id": task, "node_group": "g", "kind": "k", "backoff": {"fixed_ms": 50}});
        if self.names.is_multiple_of(2) {
            (spec["submit_node_group"], spec["need_feedback"]) = (json!("listeners"), json!(true));
        }
        for (name, value) in overrides.as_object().expect("an object") {
            spec[name] = value.clone();
        }
        let command = json!({"submit": {"request": null, "jobs": [spec]}});
        let reply = self.operate("submit", &task, node, json!({"spec": spec}), Some(command));
        let Some(Reply::Submitted(results)) = reply else { panic!("{reply:?}") };
        let SubmitResult::Accepted(id) = results[0] else { panic!("{results:?}") };
        self.jobs.push((task, id));
        id
    }

    fn cancel(&mut self, id: Id, task: &str) {
        let command = json!({"cancel": {"request": null, "job": {"id": id.to_string()}}});
        let arguments = json!({"job_id": id.to_string()});
        let reply = self.operate("cancel", task, NODES[0], arguments, Some(command));
        if let Some(Reply::Cancelled(CancelResult::CancelRequested(_))) = reply {
            let stopped: Vec<Id> =
                self.running.iter().filter(|(_, run)| run.push.run.job == id).map(|(id, _)| *id).collect();
            for execution in stopped {
                let running = self.running[&execution].clone();
                if self.paused != Some(running.tracker) {
                    self.observe(&running, ExecEvent::Interrupted);
                }
            }
        }
    }

    fn get(&mut self, task: &str, id: Id, node: &str) {
        self.operate("get", task, node, json!({"job_id": id.to_string()}), None);
    }

    /// Reads a job's entire run history in one page.
    fn read_run_history(&mut self, task: &str, id: Id) {
        let arguments = json!({"job_id": id.to_string(), "page_token": ""});
        let row = |settled: &SettledRange| {
            let until = WallTime(settled.last()).to_string();
            json!({"planned": WallTime(settled.first()).to_string(), "until": until, "state": "succeeded"})
        };
        let rows: Vec<Value> = self.model.settled(id).iter().map(row).collect();
        self.read("runs", Some(task), arguments, json!({"runs": rows, "next_page_token": ""}));
    }

    /// Lists all real-time jobs in one page.
    fn list_real_time(&mut self) {
        let arguments = json!({"node_group": "g", "states": [], "job_type": "real_time", "page_token": ""});
        let of_group = self.model.jobs.iter().filter(|(_, job)| job.spec.node_group == "g");
        let real_time = of_group.filter(|(_, job)| job.spec.job_type == JobType::RealTime);
        let shown: Vec<Value> = real_time.map(|(id, _)| self.shown(&id.to_string())["job"].clone()).collect();
        self.read("list", None, arguments, json!({"jobs": shown, "next_page_token": ""}));
    }

    fn read(&mut self, f: &str, job: Option<&str>, arguments: Value, shown: Value) {
        self.process += 1;
        let mut event = Event {
            t: self.t(),
            p: self.process % 8,
            kind: EventKind::Invoke,
            f: f.into(),
            req: format!("r{}", self.process),
            job: job.map(str::to_owned),
            node: Some(NODES[0].into()),
            v: arguments,
            pos: None,
            rdx: None,
            err: None,
        };
        self.history.push(event.clone());
        self.advance_time(1, 5);
        (event.t, event.kind, event.rdx) = (self.t(), EventKind::Ok, Some(self.index));
        event.v = shown;
        self.history.push(event);
    }

    fn online(&mut self, tracker: &'static str, start: u64) {
        let (group, capacity) = if tracker == FLOOD_TRACKER { ("loud", 1) } else { ("g", 6) };
        let command = json!({"tracker_online": {
            "node_group": group, "identity": tracker, "start": start, "capacity": capacity, "kinds": [],
            "holds": [],
        }});
        let Reply::Online(session) = self.commit(vec![command]).remove(0) else { panic!("a session") };
        self.sessions.insert(tracker, session);
    }

    fn step(&mut self) {
        self.advance_time(5, 40);
        match self.random_below(10) {
            0..3 => drop(self.submit(&json!({"job_type": "real_time", "max_retries": 1}))),
            3 => {
                let due =
                    WallTime(self.wall() + 80 + i64::try_from(self.random_below(200)).unwrap()).to_string();
                self.submit(&json!({"job_type": "trigger_time", "due": due}));
            }
            4..6 => {
                let (task, id) = self.any_job();
                // The first two jobs are recurring, and must stay active to produce occurrences.
                if !self.jobs[..2].iter().any(|(_, periodic)| *periodic == id) {
                    self.cancel(id, &task);
                }
            }
            6..8 => {
                let (task, id) = self.any_job();
                self.get(&task, id, NODES[1]);
            }
            _ => {}
        }
        self.run_background_work();
    }

    fn any_job(&mut self) -> (String, Id) {
        let i = self.random_below(self.jobs.len() as u64);
        self.jobs[usize::try_from(i).unwrap()].clone()
    }

    /// Performs the background work: the leader plans, ticks and dispatches, and the TaskTrackers execute.
    fn run_background_work(&mut self) {
        self.finish_due_executions();
        let wall = self.wall();
        for i in 0..self.crons.len() {
            let Cron { id, after } = self.crons[i];
            if after < wall + 3000 && self.model.jobs[&id].is_active {
                let occurrences: Vec<i64> = (1..=5).map(|n| (after.div_euclid(1000) + n) * 1000).collect();
                let items: Vec<String> = occurrences.iter().map(|at| WallTime(*at).to_string()).collect();
                self.commit(vec![json!({"plan": {
                    "job": id.to_string(), "revision": 1, "after": WallTime(after).to_string(), "instants": items,
                }})]);
                self.crons[i].after = occurrences[4];
            }
        }
        let trackers = self.sessions.iter().filter(|(tracker, _)| self.paused != Some(**tracker));
        let dispatches =
            trackers.map(|(_, session)| json!({"dispatch": {"session": session.to_string(), "want": 4}}));
        let commands: Vec<Value> = [json!({"tick": {}})].into_iter().chain(dispatches).collect();
        for reply in self.commit(commands) {
            let Reply::Dispatched { session, pushes } = reply else { continue };
            let tracker = *self.sessions.iter().find(|(_, of)| **of == session).expect("a session").0;
            pushes.into_iter().for_each(|push| self.begin(tracker, push));
        }
    }

    fn begin(&mut self, tracker: &'static str, push: Push) {
        let takes = 10 + i64::try_from(self.random_below(150)).unwrap();
        let until = self.ms + if tracker == FLOOD_TRACKER { 700 } else { takes };
        let running = Running { tracker, push, until, fails: self.random_below(6) == 0 };
        self.observe(&running, ExecEvent::Begin);
        self.write(&running);
        self.running.insert(running.push.execution, running);
    }

    fn observe(&mut self, running: &Running, ev: ExecEvent) {
        self.execs.push(Exec {
            t: self.t() + 100_000,
            tracker: running.tracker.into(),
            pid: 7,
            job: running.push.task_id.clone(),
            run: running.push.run.to_string(),
            due: running.push.due.to_string(),
            due_ns: running.push.due.0 * 1_000_000,
            wall_ns: self.wall() * 1_000_000,
            attempt: u32::try_from(running.push.attempt).unwrap(),
            execution: running.push.execution.0,
            ev,
        });
    }

    fn write(&mut self, running: &Running) {
        let token = running.push.execution.0;
        let fence = self.fences.entry(running.push.run).or_default();
        let (accepted, max_seen) = (token >= *fence, *fence);
        *fence = token.max(*fence);
        self.effects.push(Effect {
            t: self.t() + 200_000,
            job: running.push.task_id.clone(),
            run: running.push.run.to_string(),
            execution: token,
            accepted,
            max_seen,
        });
    }

    fn finish_due_executions(&mut self) {
        let over =
            self.running.values().filter(|run| run.until <= self.ms && self.paused != Some(run.tracker));
        let over: Vec<Running> = over.cloned().collect();
        for running in over {
            self.finish(&running);
        }
    }

    fn finish(&mut self, running: &Running) {
        self.running.remove(&running.push.execution);
        self.observe(running, ExecEvent::End);
        let action = if running.fails { "exception" } else { "success" };
        let result = json!({"execution": running.push.execution.to_string(), "action": action});
        self.commit(vec![json!({"complete": {"results": [result]}})]);
    }

    fn fault(&mut self, id: u64, f: FaultEdge, kind: &str, target: &str) {
        self.faults.push(Fault {
            t: self.t(),
            id,
            f,
            kind: kind.into(),
            detail: String::new(),
            targets: vec![target.into()],
            outcome: FaultOutcome::Installed,
        });
    }

    fn leader_dies(&mut self) {
        self.fault(1, FaultEdge::Start, "kill", "n1");
        self.step();
        self.term += 1;
        (0..5).for_each(|_| self.step());
        self.fault(1, FaultEdge::Stop, "kill", "n1");
    }

    /// Pauses a TaskTracker until it loses its execution. It then resumes and reports a stale result.
    fn zombie(&mut self) {
        self.drain();
        self.submit(&json!({"job_type": "real_time"}));
        let (_, id) = self.jobs.last().cloned().unwrap();
        self.run_background_work();
        let held: Vec<Running> =
            self.running.values().filter(|run| run.push.run.job == id).cloned().collect();
        let tracker = held[0].tracker;
        self.fault(2, FaultEdge::Start, "pause", tracker);
        self.paused = Some(tracker);
        self.advance_time(400, 600);
        let session = self.sessions.remove(tracker).unwrap();
        let lost: Vec<Running> =
            self.running.values().filter(|run| run.tracker == tracker).cloned().collect();
        self.commit(vec![json!({"tracker_offline": {"session": session.to_string(), "reason": "silent"}})]);
        lost.iter().for_each(|run| drop(self.running.remove(&run.push.execution)));
        (0..6).for_each(|_| self.step());
        self.fault(2, FaultEdge::Stop, "pause", tracker);
        self.paused = None;
        for zombie in &lost {
            self.advance_time(1, 3);
            self.write(zombie);
            self.finish(zombie);
        }
        self.online(tracker, 1);
    }

    /// Drains a TaskTracker that runs two jobs. One finishes, and the other is returned at the timeout of SIGTERM.
    fn deploy(&mut self) -> Deploy {
        let (tracker, session) = (TRACKERS[0], self.sessions[TRACKERS[0]]);
        for _ in 0..2 {
            self.submit(&json!({"job_type": "real_time"}));
        }
        self.run_background_work();
        let [short, long]: [Running; 2] =
            std::mem::take(&mut self.running).into_values().collect::<Vec<_>>().try_into().ok().unwrap();
        self.ms += 10;
        let requested_ns = self.t();
        self.commit(vec![json!({"drain": {"node_group": "g", "identity": tracker, "leave": true}})]);
        self.finish(&short);
        self.ms += 100;
        self.observe(&long, ExecEvent::Interrupted);
        self.commit(vec![
            json!({"return": {"executions": [long.push.execution.to_string()], "began": true}}),
        ]);
        self.commit(vec![json!({"tracker_offline": {"session": session.to_string(), "reason": "left"}})]);
        self.sessions.remove(tracker);
        let (drained_ns, signalled_ns, ended_ns) = (Some(requested_ns), Some(requested_ns), self.t());
        self.ms += 10;
        self.drain();
        let (tracker, drain_timeout_ns) = (tracker.into(), 100_000_000);
        Deploy {
            tracker,
            pid: 7,
            drain_timeout_ns,
            requested_ns,
            drained_ns,
            signalled_ns,
            ended_ns,
            failure: None,
        }
    }

    /// Cancels a long execution, so that its TaskTracker receives an interrupt.
    fn cancel_running_job(&mut self) {
        self.drain();
        let id = self.submit(&json!({"job_type": "real_time"}));
        let (task, _) = self.jobs.last().cloned().unwrap();
        self.run_background_work();
        for running in self.running.values_mut().filter(|run| run.push.run.job == id) {
            running.until = self.ms + 5000;
        }
        self.cancel(id, &task);
        self.ms += 6000;
    }

    /// Cancels an execution whose push is still missing when its session moves to another stream.
    fn cancel_before_delivery(&mut self) {
        let id = self.submit(&json!({"job_type": "real_time"}));
        let (task, _) = self.jobs.last().cloned().unwrap();
        let dispatch = json!({"dispatch": {"session": self.sessions[TRACKERS[0]].to_string(), "want": 1}});
        let Some(Reply::Dispatched { pushes, .. }) = self.commit(vec![dispatch]).pop() else {
            panic!("the job is ready")
        };
        self.cancel(id, &task);
        let executions = [pushes[0].execution.to_string()];
        self.commit(vec![json!({"reclaim": {"executions": executions, "reason": "unknown"}})]);
    }

    /// Suspends, triggers and resumes a repeat job. Then suspends a one-shot job beyond its due time, and
    /// later deletes it.
    fn suspend_and_resume(&mut self) {
        let repeat = json!({"job_type": "repeat", "interval_ms": 300, "rely_on_prev_cycle": false});
        let id = self.submit(&repeat);
        let (task, _) = self.jobs.last().cloned().unwrap();
        self.wait(650);
        self.act("suspend", id, &task);
        let request = format!("r{}", self.process);
        self.wait(1000);
        self.act("trigger", id, &task);
        self.wait(300);
        self.act("resume", id, &task);
        // The suspend was sent twice, and the duplicate was delayed until now.
        let job = json!({"id": id.to_string()});
        self.commit(vec![
            json!({"suspend": {"request": {"id": request}, "job": job, "expected_revision": 0}}),
        ]);
        self.wait(650);
        self.cancel(id, &task);
        let due = WallTime(self.wall() + 500).to_string();
        let id = self.submit(&json!({"job_type": "trigger_time", "due": due}));
        let (task, _) = self.jobs.last().cloned().unwrap();
        self.act("suspend", id, &task);
        self.wait(600);
        self.act("resume", id, &task);
        self.drain();
        self.act("delete", id, &task);
        self.jobs.retain(|(_, job)| *job != id);
    }

    fn wait(&mut self, ms: i64) {
        self.advance_time(ms, ms + 20);
        self.run_background_work();
    }

    fn act(&mut self, f: &str, id: Id, task: &str) {
        let command = json!({f: {"request": null, "job": {"id": id.to_string()}, "expected_revision": 0}});
        let reply = self.operate(f, task, NODES[1], json!({"job_id": id.to_string()}), Some(command));
        assert!(matches!(reply, Some(Reply::Acted(_))), "{reply:?}");
    }

    /// Replaces a job whose execution failed, and cancels the new revision before it is due.
    fn replaced_and_cancelled(&mut self) {
        let first = json!({"job_type": "real_time", "max_retries": 3, "backoff": {"fixed_ms": 60_000}});
        let id = self.submit(&first);
        let (task, _) = self.jobs.last().cloned().unwrap();
        self.run_background_work();
        for running in self.running.values_mut().filter(|run| run.push.run.job == id) {
            running.fails = true;
        }
        self.advance_time(200, 300);
        self.run_background_work();
        let due = WallTime(self.wall() + 20_000).to_string();
        let next = json!({
            "task_id": task, "node_group": "g", "kind": "k", "backoff": {"fixed_ms": 50},
            "job_type": "trigger_time", "due": due, "on_conflict": "replace",
        });
        let command = json!({"submit": {"request": null, "jobs": [next]}});
        let reply = self.operate("submit", &task, NODES[0], json!({"spec": next}), Some(command));
        assert!(
            matches!(&reply, Some(Reply::Submitted(results)) if matches!(results[0], SubmitResult::Replaced { .. }))
        );
        self.cancel(id, &task);
    }

    /// Overloads one node group, which gets rejections, while the other group continues normally.
    fn flooded(&mut self) -> Flood {
        self.online(FLOOD_TRACKER, 1);
        let from_ns = self.t();
        for _ in 0..10 {
            self.submit(&json!({"job_type": "real_time", "node_group": "loud"}));
            self.rejected_submit();
        }
        for turn in 0..50 {
            if turn % 5 == 0 {
                self.submit(&json!({"job_type": "real_time"}));
            }
            self.run_background_work();
            self.advance_time(180, 220);
        }
        let usage = |node: &str| Usage {
            node: node.into(),
            memory_bytes: 50 << 20,
            open_files: 60,
            submit_us: 4_000,
            changes: 100,
        };
        let usages = NODES.map(usage).to_vec();
        let groups = vec!["loud".to_owned()];
        Flood { groups, from_ns, to_ns: self.t(), before: usages.clone(), after: usages }
    }

    fn rejected_submit(&mut self) {
        self.process += 1;
        let task = format!("refused{}", self.process);
        let mut event = Event {
            t: self.t(),
            p: self.process % 8,
            kind: EventKind::Invoke,
            f: "submit".into(),
            req: format!("r{}", self.process),
            job: Some(task.clone()),
            node: Some(NODES[0].into()),
            v: json!({"spec": {"task_id": task, "node_group": "loud", "kind": "k", "job_type": "real_time"}}),
            pos: None,
            rdx: None,
            err: None,
        };
        self.history.push(event.clone());
        self.advance_time(1, 5);
        (event.t, event.kind) = (self.t(), EventKind::Fail);
        event.v = json!({"reason": "BUSY", "retry_after_ms": 1000});
        self.history.push(event);
    }

    /// Delivers the feedback of all finished runs. Some is redelivered after a handler failure or a lost
    /// acknowledgement.
    fn listen(&mut self) {
        let jobs = self.model.jobs.iter();
        let items = jobs.flat_map(|(job, it)| {
            let items = it.runs.iter().filter(|(_, run)| run.needs_feedback());
            items.map(|(number, run)| (RunRef { job: *job, number: *number }, run.state))
        });
        let items: Vec<(RunRef, State)> = items.collect();
        for (position, (run, state)) in items.into_iter().enumerate() {
            let State::Ended(final_state) = state else { continue };
            let state = format!("RUN_STATE_{}", format!("{final_state:?}").to_uppercase());
            let times: &[bool] = match position % 5 {
                0 => &[false, true],
                1 => &[true, true],
                _ => &[true],
            };
            for ok in times {
                self.advance_time(1, 5);
                let (t, run, state) = (self.t(), run.to_string(), state.clone());
                self.feedback.push(ReceivedFeedback {
                    t,
                    client: "c1".into(),
                    run,
                    job: "t".into(),
                    state,
                    attempt: 1,
                    ok: *ok,
                });
            }
            self.commit(vec![
                json!({"feedback_heard": {"client_group": "listeners", "runs": [run.to_string()]}}),
            ]);
        }
    }

    fn drain(&mut self) {
        for _ in 0..200 {
            let live = self.jobs.iter().any(|(_, id)| {
                let runs = self.model.jobs[id].runs.values();
                runs.clone().any(|run| !matches!(run.state, State::Ended(_)))
            });
            if self.running.is_empty() && !live {
                return;
            }
            self.advance_time(20, 40);
            self.run_background_work();
        }
    }
}

fn result_json(reply: &Reply) -> Value {
    match reply {
        Reply::Submitted(_) => json!({"answer": reply_json(reply)["submitted"][0]}),
        Reply::Cancelled(_) => json!({"answer": reply_json(reply)["cancelled"]}),
        Reply::Acted(_) => json!({"answer": reply_json(reply)["acted"]}),
        _ => panic!("{reply:?} is not a reply to a client request"),
    }
}
