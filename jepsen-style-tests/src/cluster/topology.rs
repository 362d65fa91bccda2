//! The cluster under test, on one host: three or five JobTrackers, the TaskTrackers and their network.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;
use tokio::sync::{Mutex, watch};
use tokio::time::sleep;

use crate::clients::submitter::Submitter;
use crate::cluster::access::{Access, Role, Route, Setup};
use crate::cluster::admin::AdminClient;
use crate::cluster::balancer::{self, Balancer};
use crate::cluster::jobtracker::{JobTracker, Options, Releases};
use crate::cluster::language::Language;
use crate::cluster::tasktracker::{Identity, Tracker, TrackerEnvironment};
use crate::history::format::{Deploy, FaultOutcome};
use crate::history::log_export::LogExports;
use crate::history::recorder::FaultRecorder;
use crate::host::name_server::{DnsBehavior, NameServer};
use crate::host::network::{Host, Network};
use crate::host::sandbox::Sandbox;

/// The names of the JobTrackers. Guests take the first unused ones.
const NODES: [&str; 7] = ["n1", "n2", "n3", "n4", "n5", "n6", "n7"];
pub(crate) const NODES_DEFAULT: usize = 3;
/// The number of JobTrackers that the membership nemesis adds temporarily.
const GUESTS: usize = 2;
pub(crate) const TRACKERS: [&str; 3] = ["w1", "w2", "w3"];
/// The host on which a second process with the identity of a TaskTracker runs.
const TWIN: &str = "twin";
pub(crate) const CLIENTS: [&str; 2] = ["c1", "c2"];
/// The languages that have their own client process, on the corresponding host of [`CLIENTS`].
const CLIENT_LANGUAGES: [Language; CLIENTS.len()] = [Language::Python, Language::Java];
/// How often the harness checks for TaskTrackers that a job has killed.
const REVIVE_EVERY: Duration = Duration::from_millis(500);
/// Allows for an election and a log replay on a busy host.
const AGREE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) network: Arc<Network>,
    /// The plain setup has no name server.
    pub(crate) name_server: Option<NameServer>,
    pub(crate) access: Arc<Access>,
    /// Present if the test run has the nemesis `balancer`.
    pub(crate) balancer: Option<Balancer>,
    pub(crate) nodes: Vec<Arc<JobTracker>>,
    /// The temporary members, if the test run changes the membership.
    pub(crate) guests: Vec<Arc<JobTracker>>,
    pub(crate) trackers: Vec<Arc<Tracker>>,
    /// The duplicate of each TaskTracker, such as `w1b` for `w1`. Only a nemesis starts them.
    pub(crate) twins: Vec<Tracker>,
    pub(crate) deploys: Mutex<Vec<Deploy>>,
    pub(crate) admin: AdminClient,
    pub(crate) faults: Arc<FaultRecorder>,
    /// The failpoints of the binary. Empty if it was built without them.
    pub(crate) failpoints: Vec<String>,
    /// The releases of an upgrade test.
    pub(crate) releases: Option<Releases>,
    /// JobClients with a FailStore, one on each host of [`CLIENTS`]; only some workloads start them.
    pub(crate) submitters: Vec<Submitter>,
    /// The Python and Java clients, if the test run has these languages.
    pub(crate) sdk_clients: Vec<Submitter>,
    /// Whether the clients of each of [`CLIENTS`] are dead.
    pub(crate) clients: [watch::Sender<bool>; CLIENTS.len()],
}

impl Cluster {
    /// Creates the network and disks, and starts the JobTrackers.
    ///
    /// # Errors
    /// If the host does not support this, or the cluster does not start.
    pub(crate) async fn boot(
        sandbox: &Sandbox,
        run_dir: &Path,
        options: &Options,
        effects: PathBuf,
    ) -> anyhow::Result<Arc<Cluster>> {
        let (members, unused) = NODES.split_at(options.nodes);
        let guests: &[&str] = if options.has_guests { &unused[..GUESTS] } else { &[] };
        let names = members.iter().copied().chain(TRACKERS).chain([TWIN]).chain(CLIENTS);
        let names: Vec<&str> = names
            .chain(guests.iter().copied())
            .chain(options.has_balancer.then_some(balancer::HOST))
            .collect();
        let network = Network::build(sandbox, &names).await?;
        let name_server = match options.setup {
            Setup::Production => Some(NameServer::start(Arc::clone(&network), sandbox.dir()).await?),
            Setup::Plain => None,
        };
        let access = Access::create(options.setup, Arc::clone(&network), sandbox.dir(), &options.binary);
        let access = Arc::new(access.await?);
        let faults = Arc::new(FaultRecorder::create(&run_dir.join("nemesis.jsonl"))?);
        let mut nodes = Vec::new();
        for name in members.iter().chain(guests) {
            let dir = run_dir.join("nodes").join(name);
            std::fs::create_dir_all(&dir)?;
            let log = dir.join("jobtracker.log");
            let host = network.host(name).clone();
            let node =
                JobTracker::make(host, sandbox.dir(), &log, options, &access, Arc::clone(&faults)).await?;
            nodes.push(Arc::new(node));
        }
        let guests = nodes.split_off(members.len());
        let environment = TrackerEnvironment {
            addresses: client_addresses(&nodes),
            access: &access,
            dir: sandbox.dir(),
            run_dir,
            effects,
            faults: Arc::clone(&faults),
            env: &options.tracker_env,
            programs: &options.programs,
            seed: options.seed,
        };
        let balancer = if options.has_balancer { Some(Balancer::start(&environment).await?) } else { None };
        let environment_of = |language| match &balancer {
            Some(balancer) if language != Language::Rust => {
                TrackerEnvironment { addresses: balancer.address.clone(), ..environment.clone() }
            }
            _ => environment.clone(),
        };
        let (mut trackers, mut twins) = (Vec::new(), Vec::new());
        for (index, (name, group)) in TRACKERS.into_iter().zip(options.groups).enumerate() {
            let identity = Identity { group, name, language: options.programs.language_of(index) };
            let environment = environment_of(identity.language);
            trackers.push(Arc::new(Tracker::make(network.host(name).clone(), identity, &environment).await?));
            let host = Host { name: format!("{name}b"), ..network.host(TWIN).clone() };
            twins.push(Tracker::make(host, identity, &environment).await?);
        }
        let mut sdk_clients = Vec::new();
        for (name, language) in CLIENTS.into_iter().zip(CLIENT_LANGUAGES) {
            if options.programs.languages().contains(&language) {
                sdk_clients.push(Submitter::in_language(
                    language,
                    network.host(name).clone(),
                    &environment_of(language),
                )?);
            }
        }
        let submitters = CLIENTS.iter().map(|name| Submitter::make(network.host(name).clone(), &environment));
        let submitters = submitters.collect::<anyhow::Result<Vec<_>>>()?;
        for node in &nodes {
            node.start().await?;
        }
        let admin = AdminClient::init(Arc::clone(&access), &nodes, &guests, &options.groups).await?;
        admin.await_common_leader(AGREE_TIMEOUT).await?;
        let clients = CLIENTS.map(|_| watch::Sender::new(false));
        let (failpoints, releases) = (options.failpoints.clone(), options.releases.clone());
        Ok(Arc::new(Cluster {
            network,
            name_server,
            access,
            balancer,
            nodes,
            guests,
            trackers,
            twins,
            deploys: Mutex::default(),
            admin,
            faults,
            failpoints,
            releases,
            submitters,
            sdk_clients,
            clients,
        }))
    }

    /// Returns the JobTrackers' client addresses as an SDK takes them.
    pub(crate) fn addresses(&self) -> String {
        client_addresses(&self.nodes)
    }

    /// Returns the route to each JobTracker for calls in this role.
    ///
    /// # Errors
    /// If the token cannot be read.
    pub(crate) fn routes(&self, role: Role) -> anyhow::Result<Vec<Route>> {
        self.nodes.iter().map(|node| self.access.route(&node.name, role)).collect()
    }

    /// Starts the TaskTrackers and keeps them alive. It first waits for the log exports, because these contain only
    /// the replies to later entries, and the checker needs the session ids.
    ///
    /// # Errors
    /// If the TaskTrackers do not come online.
    pub(crate) async fn start_trackers(self: &Arc<Cluster>, exports: &LogExports) -> anyhow::Result<()> {
        exports.reach(1, AGREE_TIMEOUT).await;
        for tracker in &self.trackers {
            tracker.start().await?;
        }
        self.admin.await_trackers(self.trackers.len(), AGREE_TIMEOUT).await?;
        self.keep_trackers_alive();
        Ok(())
    }

    /// Restarts TaskTrackers that a job has killed, until the runtime shuts down.
    fn keep_trackers_alive(self: &Arc<Cluster>) {
        let cluster = Arc::clone(self);
        tokio::spawn(async move {
            loop {
                sleep(REVIVE_EVERY).await;
                for tracker in &cluster.trackers {
                    if let Err(error) = tracker.restart_if_exited().await {
                        println!("  cannot restart {}: {error:#}", tracker.name);
                    }
                }
            }
        });
    }

    /// Returns the names of the TaskTrackers in this language.
    pub(crate) fn trackers_in(&self, language: Language) -> Vec<String> {
        let trackers = self.trackers.iter().filter(|tracker| tracker.language == language);
        trackers.map(|tracker| tracker.name.clone()).collect()
    }

    /// Returns the leader, or the first JobTracker if there is none.
    pub(crate) async fn leader(&self) -> Arc<JobTracker> {
        self.known_leader().await.unwrap_or_else(|| Arc::clone(&self.nodes[0]))
    }

    /// Returns the leader if there is one and it is running.
    pub(crate) async fn known_leader(&self) -> Option<Arc<JobTracker>> {
        let name = self.admin.leader().await?;
        let leader = self.nodes.iter().find(|node| node.name == name)?;
        leader.is_running().await.then(|| Arc::clone(leader))
    }

    /// Restores all networks, processes, clocks and disks. The nemeses have already healed their faults, so
    /// this only repairs anything that they missed.
    ///
    /// # Errors
    /// If something cannot be restored.
    pub(crate) async fn heal(&self) -> anyhow::Result<()> {
        self.network.heal().await?;
        if let Some(name_server) = &self.name_server {
            name_server.set(DnsBehavior::Healthy);
        }
        for clients in &self.clients {
            clients.send_replace(false);
        }
        for guest in &self.guests {
            guest.kill().await?;
        }
        for node in &self.nodes {
            node.signal(Signal::CONT).await;
            node.disk.free()?;
            if let Some(delay) = &node.sync_delay {
                delay.clear()?;
            }
            if node.clock.is_some() {
                crate::host::clock_skew::offset(node, 0)?;
            }
            if !node.is_running().await {
                let left = self.faults.open("restart", "was down at the end".into(), vec![node.name.clone()]);
                left.start(FaultOutcome::Installed);
                node.start().await?;
                left.stop(FaultOutcome::Installed, "");
            }
        }
        for tracker in &self.trackers {
            tracker.signal(Signal::CONT).await;
            tracker.start().await?;
        }
        for twin in &self.twins {
            twin.stop().await?;
        }
        Ok(())
    }

    /// Stops all processes, JobTrackers last.
    ///
    /// # Errors
    /// If a process does not exit in time.
    pub(crate) async fn stop(&self) -> anyhow::Result<()> {
        for tracker in &self.trackers {
            tracker.stop().await?;
        }
        for node in &self.nodes {
            node.stop().await?;
        }
        Ok(())
    }
}

fn client_addresses(nodes: &[Arc<JobTracker>]) -> String {
    nodes.iter().map(|node| node.client.as_str()).collect::<Vec<_>>().join(",")
}
