//! A connection that follows the leader.
//!
//! It subscribes to available and unavailable at every JobTracker it knows, keeps one HTTP/2 connection to each, and
//! always says which of them to use now. A broken connection is noticed at once and the others are used in the same
//! millisecond; one that goes into a black hole within three seconds of the first answer that it owes. Not here: what is
//! sent, and whether it may be sent again (`client`, `tasktracker`).

mod access;
mod backoff;
mod channel;
mod cluster_check;
mod fail_store;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod roster;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Code, Status, Streaming};

pub(crate) use access::Token;
pub use access::{Access, Bearer, mode};
pub use backoff::Backoff;
pub use channel::{Line, MESSAGE_BYTES_MAX};
pub use fail_store::{FailStore, FailStoreError, identity};
pub use roster::{Address, Leader};

use crate::domain::FieldError;
use crate::tls::{Dialer, NotAsItMustBe};
use crate::wire::{Fault, Reason, pb};
use access::TokenProblem;
use cluster_check::{ClusterCheck, Configured};
use pb::leadership_service_client::LeadershipServiceClient;
use roster::Roster;

/// Where a JobTracker listens when nothing else is said.
const ADDRESS_DEFAULT: &str = "127.0.0.1:5870";
/// How long a JobTracker may take to answer a subscription.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(1);
/// When one JobTracker has refused, the others may take so long to do otherwise.
const OTHERS_WITHIN: Duration = Duration::from_millis(300);
/// Whoever waits for a JobTracker hears something within this, or the connection is in doubt.
const SILENCE: Duration = Duration::from_secs(2);

/// Whom to ask first, and how.
#[derive(Clone, Debug)]
pub(crate) struct Way {
    pub(crate) addresses: Vec<Address>,
    pub(crate) dialer: Dialer,
    pub(crate) token: Token,
}

/// The list that was given, else RAFTSMAN_ADDR, else this host.
///
/// # Errors
/// If an address is wrong, there is none, or there is no TLS as it is wanted.
pub(crate) fn way(given: Option<&str>, access: Access) -> Result<Way, FieldError> {
    let from_environment = std::env::var("RAFTSMAN_ADDR").ok().filter(|list| !list.is_empty());
    let list = given.map(str::to_owned).or(from_environment).unwrap_or_else(|| ADDRESS_DEFAULT.into());
    let addresses = Address::parse_list(&list).map_err(|problem| FieldError::new("addresses", problem))?;
    let https = list.split(',').any(|address| address.trim().starts_with("https://"));
    let (dialer, token) = access.ready(https)?;
    // Later it is read with each connection; who begins without it has named the wrong file.
    token.bearer().map_err(|problem| FieldError::new("token", problem.to_string()))?;
    Ok(Way { addresses, dialer, token })
}

/// Whom to talk to now.
#[derive(Clone)]
pub struct Target {
    pub address: Address,
    pub channel: Line,
    /// Whether it is the leader; others forward to it.
    pub leads: bool,
    connection: Arc<Connection>,
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.address, if self.leads { " (leader)" } else { "" })
    }
}

impl Target {
    /// Whether both mean the same connection to the same JobTracker.
    pub fn is_same(&self, other: &Target) -> bool {
        self.address == other.address && self.connection.number == other.connection.number
    }

    /// Waits for what comes on this connection. When it takes long, the JobTracker is asked whether it still answers,
    /// and if it does not, this ends. So black holes are noticed by those who wait, and pings can be rare.
    ///
    /// # Errors
    /// If the connection is not used any more.
    pub(crate) async fn hear<T>(&self, coming: impl Future<Output = T>) -> Result<T, Status> {
        let doubt = async {
            loop {
                tokio::time::sleep(SILENCE).await;
                self.connection.doubted.notify_one();
            }
        };
        tokio::select! {
            biased;
            came = coming => Ok(came),
            () = self.connection.gone.cancelled() => {
                let why = format!("the connection to {} is of no use any more", self.address);
                Err(Status::from_error(Box::new(io::Error::new(io::ErrorKind::ConnectionAborted, why))))
            }
            () = doubt => unreachable!("it goes on for ever"),
        }
    }
}

/// What a link knows at one moment.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// Whom to talk to; `None` while no connection is up.
    pub target: Option<Target>,
    /// The leader of the highest term heard of, whether or not it can be reached.
    pub leader: Option<Leader>,
}

/// A handle on the connections; they end with the last clone.
#[derive(Clone, Debug)]
pub struct Link {
    shared: Arc<Shared>,
    _open: Arc<DropGuard>,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    view: watch::Sender<View>,
    /// Why the last one who did not want to talk did not.
    refusal: watch::Sender<Option<Fault>>,
    closed: CancellationToken,
    way: Way,
    /// Spreads those who cannot reach the leader over the other JobTrackers, and seeds the back-off.
    seed: u64,
}

#[derive(Debug)]
struct State {
    roster: Roster,
    clusters: ClusterCheck,
    /// Advertised addresses that lead to another cluster; each is logged once.
    foreign: BTreeSet<Address>,
    connections: BTreeMap<Address, (Line, Arc<Connection>)>,
    followed: BTreeSet<Address>,
    connections_made: u64,
}

#[derive(Debug)]
struct Connection {
    /// Tells one connection to an address from the next one.
    number: u64,
    /// Somebody has waited on it for long.
    doubted: Notify,
    /// It is not used any more.
    gone: CancellationToken,
}

impl Link {
    /// Starts to follow the JobTrackers of `way`, which tell of the others. Needs a tokio runtime.
    pub(crate) fn open(way: Way, seed: u64) -> Link {
        let closed = CancellationToken::new();
        let state = State {
            roster: Roster::new(way.addresses.clone()),
            clusters: ClusterCheck::new(&way.addresses),
            foreign: BTreeSet::new(),
            connections: BTreeMap::new(),
            followed: BTreeSet::new(),
            connections_made: 0,
        };
        let view = watch::Sender::new(View::default());
        let shared = Arc::new(Shared {
            state: Mutex::new(state),
            view,
            refusal: watch::Sender::default(),
            closed: closed.clone(),
            way,
            seed,
        });
        shared.follow_all();
        Link { shared, _open: Arc::new(closed.drop_guard()) }
    }

    /// What its connections show.
    pub(crate) fn token(&self) -> &Token {
        &self.shared.way.token
    }

    /// What is known now, and every change of it.
    pub fn watch(&self) -> watch::Receiver<View> {
        self.shared.view.subscribe()
    }

    /// Whom to talk to; waits while no connection is up.
    pub async fn target(&self) -> Target {
        let mut view = self.watch();
        loop {
            if let Some(target) = view.borrow_and_update().target.clone() {
                return target;
            }
            view.changed().await.expect("the sender lives in self");
        }
    }

    /// Whoever was given first and answers, leader or not: for what he has himself. Waits while no connection is up.
    pub async fn asked(&self) -> Target {
        let target = self.target().await;
        let state = self.shared.state.lock();
        let asked = state.roster.asked().and_then(|address| state.target(address));
        asked.unwrap_or(target)
    }

    /// Why nobody wants to talk to this program, once a JobTracker has said so and no other one does.
    pub async fn refused(&self) -> Fault {
        let mut refusal = self.shared.refusal.subscribe();
        let said = refusal.wait_for(Option::is_some).await.expect("the sender lives in self").clone();
        tokio::time::sleep(OTHERS_WITHIN).await;
        said.expect("it was waited for")
    }

    /// All addresses that are followed, for messages to people.
    pub fn addresses(&self) -> Vec<Address> {
        self.shared.state.lock().roster.addresses().cloned().collect()
    }

    /// A call on this connection failed below gRPC: it is not used again until it is made anew.
    pub fn broken(&self, target: &Target) {
        self.shared.change(|state| {
            let open = state.connections.get(&target.address);
            if open.is_some_and(|(_, connection)| connection.number == target.connection.number) {
                state.close(&target.address);
            }
        });
    }
}

impl State {
    fn target(&self, address: &Address) -> Option<Target> {
        let (channel, connection) = self.connections.get(address)?.clone();
        let leads = self.roster.leader().is_some_and(|leader| leader.address == *address);
        Some(Target { leads, address: address.clone(), channel, connection })
    }

    /// Tells all who wait on the connection that it is not used any more.
    fn close(&mut self, address: &Address) {
        if let Some((_, connection)) = self.connections.remove(address) {
            connection.gone.cancel();
        }
        self.roster.down(address);
    }
}

impl Shared {
    /// Changes what is known and tells it when the choice is another.
    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        change(&mut state);
        let view = self.look(&state);
        self.view.send_if_modified(|old| {
            let same_target = match (&old.target, &view.target) {
                (Some(old), Some(new)) => old.is_same(new) && old.leads == new.leads,
                (None, None) => true,
                (Some(_), None) | (None, Some(_)) => false,
            };
            let modified = !same_target || old.leader != view.leader;
            *old = view;
            modified
        });
    }

    fn look(&self, state: &State) -> View {
        let leader = state.roster.leader().cloned();
        let salt = usize::try_from(self.seed % 1024).expect("less than 1024");
        let target = state.roster.choose(salt).and_then(|address| state.target(&address));
        View { target, leader }
    }

    /// One task for each address that has none.
    fn follow_all(self: &Arc<Shared>) {
        let mut state = self.state.lock();
        let known: Vec<Address> = state.roster.addresses().cloned().collect();
        for address in known {
            if state.followed.insert(address.clone()) {
                tokio::spawn(Arc::clone(self).follow(address));
            }
        }
    }

    async fn follow(self: Arc<Shared>, address: Address) {
        let seed =
            address.as_str().bytes().fold(self.seed, |seed, byte| seed.rotate_left(5) ^ u64::from(byte));
        let mut backoff = Backoff::seeded(seed);
        let closed = self.closed.clone();
        let forever = async {
            loop {
                let why = self.follow_once(&address, &mut backoff).await;
                tracing::debug!(%address, %why, "the connection to a jobtracker ended");
                self.change(|state| state.close(&address));
                tokio::time::sleep(backoff.next_delay()).await;
            }
        };
        closed.run_until_cancelled(forever).await;
    }

    /// Connects, subscribes and listens until that ends; returns why.
    async fn follow_once(self: &Arc<Shared>, address: &Address, backoff: &mut Backoff) -> String {
        let channel = match channel::connect(&self.way, address).await {
            Ok(channel) => channel,
            Err(error) => {
                let why = deepest(error.as_ref());
                if !is_usual(error.as_ref()) {
                    self.refused(Fault::not_applied(Reason::NoJobTracker, why.clone()));
                }
                return format!("cannot connect: {why}");
            }
        };
        let mut client = LeadershipServiceClient::new(channel.clone());
        let mut stream = match subscribe(&mut client).await {
            Ok(stream) => stream,
            Err(status) => {
                let why = deepest(&status);
                // What comes without details is HTTP/2's own word for a connection that is not safe enough.
                let is_plain = status.code() == Code::PermissionDenied && status.details().is_empty();
                if is_plain {
                    let text = format!("{address} speaks TLS only; use https://{address}");
                    self.refused(Fault::not_applied(Reason::NoJobTracker, text));
                } else if [Code::Unauthenticated, Code::PermissionDenied].contains(&status.code()) {
                    self.refused(status.into());
                }
                return format!("cannot subscribe: {why}");
            }
        };
        let connection = self.connection();
        let mut new = Some((channel, Arc::clone(&connection)));
        loop {
            let told = tokio::select! {
                told = stream.message() => told,
                () = connection.gone.cancelled() => return "a call on it failed".into(),
                () = connection.doubted.notified() => match subscribe(&mut client).await {
                    Ok(_) => continue,
                    Err(status) => return format!("it was silent: {status}"),
                },
            };
            match told {
                Ok(Some(told)) if self.is_own_cluster(address, &told) => {
                    self.heard(address, told, new.take())
                }
                Ok(Some(_)) => return "it belongs to another cluster".into(),
                Ok(None) => return "the jobtracker ended the subscription".into(),
                Err(status) => return format!("the subscription broke: {status}"),
            }
            backoff.reset();
            self.follow_all();
        }
    }

    /// Told once, until it is another one.
    fn refused(&self, fault: Fault) {
        self.refusal.send_if_modified(|last| {
            let is_new = last.as_ref().is_none_or(|last| last.message != fault.message);
            if is_new {
                tracing::warn!(%fault, "a jobtracker does not talk to this program");
                *last = Some(fault);
            }
            is_new
        });
    }

    fn connection(&self) -> Arc<Connection> {
        let mut state = self.state.lock();
        state.connections_made += 1;
        let number = state.connections_made;
        Arc::new(Connection { number, doubted: Notify::new(), gone: CancellationToken::new() })
    }

    /// Whether the sender of this message belongs to the cluster of a configured address.
    fn is_own_cluster(&self, from: &Address, message: &pb::SubscribeResponse) -> bool {
        let mut state = self.state.lock();
        let configured = if state.roster.asked().is_some() { Configured::Up } else { Configured::Down };
        let is_own = state.clusters.accept(from, message, configured);
        if is_own {
            state.foreign.remove(from);
        } else if state.foreign.insert(from.clone()) {
            tracing::warn!(
                address = %from,
                "ignoring an advertised address that does not lead to the configured cluster; check node.advertise_client"
            );
        }
        is_own
    }

    /// The first message shows that the JobTracker is up.
    fn heard(&self, from: &Address, told: pb::SubscribeResponse, new: Option<(Line, Arc<Connection>)>) {
        self.change(|state| {
            if let Some(new) = new {
                state.connections.insert(from.clone(), new);
                state.roster.up(from);
                self.refusal.send_replace(None);
            }
            if self.way.addresses.contains(from) {
                for outdated in state.clusters.take_outdated() {
                    state.close(&outdated);
                }
            }
            state.roster.heard(from, told);
        });
    }
}

/// The cause that says most.
fn deepest(error: &(dyn std::error::Error + 'static)) -> String {
    let mut error = error;
    while let Some(cause) = error.source() {
        error = cause;
    }
    error.to_string()
}

/// Whether it is what happens to everybody whose JobTracker is away.
fn is_usual(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut chain = std::iter::successors(Some(error), |error| error.source());
    !chain.any(|error| match error.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().is_some_and(|inner| inner.is::<NotAsItMustBe>()),
        None => error.is::<TokenProblem>(),
    })
}

/// Asks a JobTracker for its news; it answers at once if it answers at all.
async fn subscribe(
    client: &mut LeadershipServiceClient<Line>,
) -> Result<Streaming<pb::SubscribeResponse>, Status> {
    match tokio::time::timeout(SUBSCRIBE_TIMEOUT, client.subscribe(pb::SubscribeRequest {})).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(status),
        Err(_) => Err(Status::deadline_exceeded(format!("no answer within {SUBSCRIBE_TIMEOUT:?}"))),
    }
}

#[cfg(test)]
pub(crate) mod tests;
