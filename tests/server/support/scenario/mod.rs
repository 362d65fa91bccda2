//! The node group of one scenario: its client, its TaskTrackers, and the waits and assertions that scenarios share.

pub(crate) mod cluster;
pub(crate) mod runner;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use raftsman::client::Step;
use raftsman::protocol::pb;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use raftsman::{JobClient, TaskTracker};
use raftsman_test_kit::wait::{Condition, Wait};
use tokio_util::task::AbortOnDropHandle;

use self::cluster::SharedCluster;
use self::runner::{KINDS, Record, Runner, Start};

/// Many scenarios poll one cluster at the same time, so they pause longer than other tests.
const PAUSE_MAX: Duration = Duration::from_millis(250);
pub(crate) const SLOTS: u32 = 8;

/// The time limit of one scenario, which is far longer than it takes on a busy machine.
pub(crate) fn scenario_timeout() -> Duration {
    Duration::from_secs(300 + u64::from(fan_out_size()) / 50)
}

/// A running TaskTracker. Dropping it stops it like a crash: it neither drains nor reports anything.
pub(crate) type Tracker = AbortOnDropHandle<()>;

pub(crate) struct Scenario<'a> {
    pub(crate) cluster: &'a SharedCluster,
    pub(crate) group: &'static str,
    /// A client whose default node group is that of the scenario.
    pub(crate) client: JobClient,
    pub(crate) runner: Runner,
    /// The most recent wait of the scenario, for the message of a timeout.
    waiting_for: Cell<&'static str>,
    has_reached_partway: Cell<bool>,
}

impl<'a> Scenario<'a> {
    pub(crate) fn run(
        cluster: &'a SharedCluster,
        group: &'static str,
        body: impl AsyncFnOnce(&Scenario<'a>) + 'a,
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let client = JobClient::builder().addresses(&cluster.addresses).node_group(group);
            let scenario = Scenario {
                cluster,
                group,
                client: client
                    .request_timeout(scenario_timeout())
                    .connect()
                    .await
                    .expect("the client connects"),
                runner: Runner::default(),
                waiting_for: Cell::new("its first call"),
                has_reached_partway: Cell::new(false),
            };
            let finished =
                Wait::new(group).timeout(scenario_timeout()).within(Box::pin(body(&scenario))).await;
            assert!(
                finished.is_ok(),
                "the scenario {group} hangs; it last waited for {}",
                scenario.waiting_for.get()
            );
            assert!(scenario.has_reached_partway.get(), "the scenario {group} has no point for a fault");
        })
    }

    /// Marks the point at which the scenario must survive the loss of the leader.
    pub(crate) async fn partway(&self) {
        self.waiting_for.set("a new leader");
        self.cluster.inject_fault().await;
        self.has_reached_partway.set(true);
    }

    pub(crate) fn tracker(&self, identity: &str) -> Tracker {
        self.tracker_with(identity, SLOTS, &[])
    }

    pub(crate) fn tracker_with(&self, identity: &str, slots: u32, labels: &[(&str, &str)]) -> Tracker {
        let mut builder = TaskTracker::builder(self.group)
            .addresses(&self.cluster.addresses)
            .identity(identity)
            .concurrency(slots);
        for kind in KINDS {
            builder = builder.register_raw(kind, self.runner.clone());
        }
        for (name, value) in labels {
            builder = builder.label(*name, *value);
        }
        AbortOnDropHandle::new(tokio::spawn(async move {
            builder.run_until(std::future::pending()).await.expect("the TaskTracker keeps running");
        }))
    }

    /// Submits a workflow and returns its job id.
    pub(crate) async fn submit(&self, steps: impl IntoIterator<Item = Step>) -> String {
        self.client.submit_workflow(steps).await.expect("the workflow is accepted").id().to_owned()
    }

    /// Submits a job without steps and waits for its success.
    pub(crate) async fn run_plain_job(&self) {
        let job = self.client.submit_raw("work", "").await.expect("the job is accepted");
        self.ends_as(job.id(), pb::RunState::Succeeded).await;
    }

    /// Waits for the end of a job or run, and asserts its state.
    pub(crate) async fn ends_as(&self, id: &str, state: pb::RunState) -> pb::Run {
        self.waiting_for.set("the end of a run");
        let run = self.client.wait(id, None).await.expect("the run ends").run.expect("the job has a run");
        assert_eq!(run.state(), state, "{}: {run:?}", self.group);
        run
    }

    /// Waits for a condition under the scenario's time limit.
    pub(crate) async fn until<C: Condition>(
        &self,
        description: &'static str,
        poll: impl AsyncFnMut() -> C,
    ) -> C::Value {
        self.waiting_for.set(description);
        let result =
            Wait::new(description).timeout(scenario_timeout()).pause_max(PAUSE_MAX).until_async(poll).await;
        result.unwrap_or_else(|error| panic!("{}: {error}", self.group))
    }

    pub(crate) async fn until_recorded(
        &self,
        description: &'static str,
        condition: impl Fn(&Record) -> bool,
    ) {
        self.until(description, async || self.runner.read(&condition)).await;
    }

    pub(crate) async fn until_held(&self, executions: usize) {
        self.until_recorded("executions to reach their hold", |record| record.held >= executions).await;
    }

    pub(crate) async fn until_step(
        &self,
        id: &str,
        name: &'static str,
        condition: impl Fn(&pb::StepStatus) -> bool,
    ) -> pb::StepStatus {
        self.until(name, async || Some(self.step(id, name).await).filter(&condition)).await
    }

    /// Waits until exactly these TaskTrackers are online.
    pub(crate) async fn until_online(&self, identities: &[&str]) {
        let wanted: BTreeSet<String> = identities.iter().map(ToString::to_string).collect();
        self.until("TaskTrackers to go online or offline", async || {
            let request = pb::ListNodesRequest {
                r#type: pb::NodeType::Tasktracker.into(),
                node_group: self.group.into(),
                online_only: true,
                ..Default::default()
            };
            let list = async |via, request| NodeServiceClient::new(via).list_nodes(request).await;
            let nodes = self.client.read(request, list).await.expect("the nodes are listed").nodes;
            nodes.into_iter().map(|node| node.identity).collect::<BTreeSet<_>>() == wanted
        })
        .await;
    }

    pub(crate) async fn step(&self, id: &str, name: &str) -> pb::StepStatus {
        let steps = self.client.steps(id).await.expect("the steps are readable").steps;
        let found =
            steps.into_iter().find(|status| status.step.as_ref().is_some_and(|step| step.name == name));
        found.unwrap_or_else(|| panic!("{}: {id} has no step {name}", self.group))
    }

    /// Returns the executions of a step. The empty name selects the jobs that are not children.
    pub(crate) fn starts(&self, step: &str) -> Vec<Start> {
        self.runner
            .read(|record| record.starts.iter().filter(|start| start.parent.step == step).cloned().collect())
    }

    /// Returns the sorted indexes of the jobs that have executed a step. An execution may repeat after a fault, so
    /// each job counts once. A child that was created twice appears twice.
    pub(crate) fn executed(&self, step: &str) -> Vec<u32> {
        let jobs: BTreeSet<(u32, String)> =
            self.starts(step).into_iter().map(|start| (start.parent.index, start.job)).collect();
        jobs.into_iter().map(|(index, _)| index).collect()
    }

    /// Asserts that a step had this many children, and that each was created once.
    #[track_caller]
    pub(crate) fn assert_children(&self, step: &str, count: u32) {
        assert_eq!(self.executed(step), Vec::from_iter(0..count), "{}: the children of {step}", self.group);
    }

    /// Asserts that `join` read the successful results of these steps, which have these numbers of children.
    #[track_caller]
    pub(crate) fn assert_inputs(&self, steps: &[(&str, u32)]) {
        let inputs = self.runner.read(|record| record.inputs.clone()).expect("the join has run");
        let read: Vec<(&str, u32)> = inputs.iter().map(|input| (input.step.as_str(), input.index)).collect();
        let expected = steps.iter().flat_map(|&(step, count)| (0..count).map(move |index| (step, index)));
        assert_eq!(read, Vec::from_iter(expected), "{}", self.group);
        for input in &inputs {
            assert!(input.is_success(), "{input:?}");
            assert_eq!(input.result::<u32>().expect("the result is a number"), input.index);
        }
    }
}

pub(crate) fn work(name: &str) -> Step {
    Step::new(name, "work")
}

/// A step whose first child waits for the release.
pub(crate) fn held(name: &str) -> Step {
    work(name).param("hold", "0")
}

pub(crate) fn emit(name: &str, items: u32) -> Step {
    Step::new(name, "emit").param("count", items.to_string())
}

/// The step `join`, which records its inputs.
pub(crate) fn join_after(step: &str) -> Step {
    Step::new("join", "join").after(step)
}

/// The size of the large fan-out.
pub(crate) fn fan_out_size() -> u32 {
    size("RAFTSMAN_FAN_OUT", 2_000)
}

/// Returns the size that an environment variable selects.
pub(crate) fn size(variable: &str, default: u32) -> u32 {
    std::env::var(variable).map_or(default, |value| value.parse().expect("the size is a number"))
}
