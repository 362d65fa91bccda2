//! One run of the damage campaign.
//!
//! Jobs are acknowledged by two nodes while the third is down. Both are killed, and one file of one of them is damaged. The
//! damaged node and the lagging one start first: if they elect a leader without those jobs, the jobs are lost. Then the other node
//! returns. In the end every node must have every job and the same digest, and the damaged node must count in a quorum again.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use raftsman::protocol::pb;
use tokio::time::timeout;

use super::files::{self, Area};
use super::node::{Node, call, until};

/// Short timers keep a run short. Flushing the state early creates files to damage.
const SETTINGS: [&str; 6] = [
    "raft.heartbeat=80ms",
    "raft.election_timeout_min=250ms",
    "raft.election_timeout_max=500ms",
    "storage.write_buffer_age=50ms",
    "limits.disk_free_min_percent=0",
    "telemetry.log_filter=info,openraft=off",
];
/// How long the damaged and the lagging node are alone: enough for an election, if they can hold one.
const ALONE_FOR: Duration = Duration::from_millis(1_500);
const NODE_GROUP: &str = "damage";

/// The damaged node's reaction, according to its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reaction {
    RepairedByLeader,
    RepairedLocally,
    /// The damage hit bytes that nothing depends on.
    Harmless,
}

#[derive(Debug)]
struct Scenario {
    nodes: Vec<Node>,
    rng: fastrand::Rng,
    /// The task ids of the acknowledged jobs.
    acknowledged: BTreeSet<String>,
}

/// Returns each damage and the reaction to it.
///
/// # Errors
/// If a guarantee was broken.
pub(super) async fn run(binary: &Path, dir: &Path, seed: u64) -> anyhow::Result<Vec<(String, Reaction)>> {
    let (mut rng, area) = (fastrand::Rng::with_seed(seed), Area::of_seed(seed));
    let mut settings = Vec::from(SETTINGS.map(String::from));
    if area == Area::Snapshot || rng.bool() {
        settings.push("raft.snapshot_entries=10".into());
    }
    let nodes = (1..=3).map(|number| Node::new(format!("n{number}"), dir, binary, &settings));
    let mut scenario =
        Scenario { nodes: nodes.collect::<Result<_, _>>()?, rng, acknowledged: BTreeSet::new() };
    let victim = scenario.form_cluster().await?;
    let mut rounds = Vec::new();
    // A repair leaves a purged log, so that the node depends on its state or its snapshot in the second round.
    if scenario.rng.u8(..4) == 0 {
        rounds.push(scenario.round(victim, Area::LogTail).await?);
    }
    rounds.push(scenario.round(victim, area).await?);
    scenario.check_quorum_with(victim).await?;
    for node in &mut scenario.nodes {
        node.kill().await?;
        anyhow::ensure!(node.count_in_log("panicked") == 0, "{} panicked", node.name);
    }
    Ok(rounds)
}

impl Scenario {
    /// Returns the node to damage, which is the leader in a third of the runs.
    async fn form_cluster(&mut self) -> anyhow::Result<usize> {
        let [first, second, third] = &mut self.nodes[..] else { anyhow::bail!("a cluster has three nodes") };
        tokio::try_join!(first.start(), second.start(), third.start())?;
        let addresses: Vec<String> = self.nodes.iter().map(|node| node.peer.clone()).collect();
        let request = pb::InitRequest { addresses, ..Default::default() };
        until("the cluster", || async { call(self.nodes[0].cluster().init(request.clone())).await }).await?;
        self.submit(0).await?;
        let victim = self.rng.usize(..3);
        // A restart moves the entries and the vote from the write-ahead file into table and blob files.
        if self.rng.bool() {
            self.nodes[victim].kill().await?;
            self.nodes[victim].start().await?;
        }
        Ok(victim)
    }

    async fn round(&mut self, victim: usize, area: Area) -> anyhow::Result<(String, Reaction)> {
        let leader = self.leader().await?;
        let intact = if leader == victim { (victim + 1) % 3 } else { leader };
        let lagging = 3 - victim - intact;
        self.nodes[lagging].kill().await?;
        self.submit(intact).await?;
        self.nodes[intact].kill().await?;
        self.nodes[victim].kill().await?;
        let damage = files::damage(&self.nodes[victim].data, area, &mut self.rng)?;
        let reaction = self.restart(victim, lagging, intact).await;
        Ok((damage.clone(), reaction.context(format!("{} had {damage}", self.nodes[victim].name))?))
    }

    async fn restart(&mut self, victim: usize, lagging: usize, intact: usize) -> anyhow::Result<Reaction> {
        let counts = |node: &Node| {
            ["waiting for a leader to repair", "found damaged files"].map(|it| node.count_in_log(it))
        };
        let before = counts(&self.nodes[victim]);
        self.nodes[lagging].start().await?;
        self.nodes[victim].start().await?;
        let after = counts(&self.nodes[victim]);
        let reaction = match () {
            () if after[0] > before[0] => Reaction::RepairedByLeader,
            () if after[1] > before[1] => Reaction::RepairedLocally,
            () => Reaction::Harmless,
        };
        let has_leader = timeout(ALONE_FOR, self.leader()).await.is_ok();
        let needs_leader = reaction == Reaction::RepairedByLeader;
        anyhow::ensure!(
            !(has_leader && needs_leader),
            "a leader was elected with the vote of the damaged node"
        );
        self.nodes[intact].start().await?;
        self.check_jobs().await?;
        self.check_digests().await?;
        let aside = self.nodes[victim].data.join("damaged");
        anyhow::ensure!(!aside.exists(), "{} still exists after the repair", aside.display());
        Ok(reaction)
    }

    /// Submits some jobs, one log entry each. Payloads from 256 bytes on end up in blob files.
    async fn submit(&mut self, via: usize) -> anyhow::Result<()> {
        for _ in 0..self.rng.usize(12..30) {
            let payload: Vec<u8> = vec![self.rng.u8(..); self.rng.usize(..2_000)];
            self.submit_one(via, payload).await?;
        }
        Ok(())
    }

    async fn submit_one(&mut self, via: usize, payload: Vec<u8>) -> anyhow::Result<()> {
        let job = pb::Job {
            task_id: format!("job-{:04}", self.acknowledged.len()),
            node_group: NODE_GROUP.into(),
            kind: "echo".into(),
            payload: payload.into(),
            ..Default::default()
        };
        let request = pb::SubmitRequest { jobs: vec![job.clone()], ..Default::default() };
        let submit = || async {
            let response = call(self.nodes[via].jobs().submit(request.clone())).await?;
            response.results.into_iter().find(|result| !result.job_id.is_empty())
        };
        until("a submit", submit).await?;
        self.acknowledged.insert(job.task_id);
        Ok(())
    }

    /// The running node that claims to lead.
    async fn leader(&self) -> anyhow::Result<usize> {
        let poll = || async {
            for (number, node) in self.nodes.iter().enumerate().filter(|(_, node)| node.is_running()) {
                if node.status().await.is_some_and(|status| status.leader_id == status.node_id) {
                    return Some(number);
                }
            }
            None
        };
        until("a leader", poll).await
    }

    /// A linearizable read uses the tables of the node that serves it, so this checks each replica.
    async fn check_jobs(&self) -> anyhow::Result<()> {
        let request =
            pb::ListJobsRequest { node_group: NODE_GROUP.into(), page_size: 200, ..Default::default() };
        for node in &self.nodes {
            let list = || async { call(node.jobs().list_jobs(request.clone())).await };
            let listed = until(&format!("a read on {}", node.name), list).await?;
            let found: BTreeSet<String> =
                listed.jobs.into_iter().filter_map(|it| Some(it.spec?.task_id)).collect();
            let (lost, all) = (self.acknowledged.difference(&found).count(), self.acknowledged.len());
            anyhow::ensure!(lost == 0, "{} has lost {lost} of {all} acknowledged jobs", node.name);
        }
        Ok(())
    }

    async fn check_digests(&self) -> anyhow::Result<()> {
        let at_same_index = || async {
            let mut digests = Vec::new();
            for node in &self.nodes {
                digests.push(call(node.cluster().digest(pb::DigestRequest::default())).await?);
            }
            digests.iter().all(|digest| digest.index == digests[0].index).then_some(digests)
        };
        let digests = until("all nodes at the same index", at_same_index).await?;
        anyhow::ensure!(
            digests.iter().all(|it| it.digest == digests[0].digest),
            "the digests differ: {digests:?}"
        );
        Ok(())
    }

    /// Without one of the other nodes, a commit needs `victim`.
    async fn check_quorum_with(&mut self, victim: usize) -> anyhow::Result<()> {
        let leader = self.leader().await?;
        let spare =
            (0..3).find(|node| ![leader, victim].contains(node)).context("a cluster has three nodes")?;
        self.nodes[spare].kill().await?;
        self.submit_one(victim, Vec::new())
            .await
            .context("the damaged node does not count towards a quorum after its repair")
    }
}
