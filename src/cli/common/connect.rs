//! The global connection flags, and the clients and gRPC channels that commands build from them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::select_ok;
use raftsman_client::{CallChannel, ClientError, FailStoreOptions, JobClient, JobClientBuilder};
use raftsman_connection::{Access, Address, ConnectConfig, GrpcChannel};
use raftsman_domain::{FieldError, Millis};
use raftsman_net::tls::{Connector, Dialer, Mode};
use raftsman_protocol::pb::access_service_client::AccessServiceClient;
use raftsman_protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman_protocol::pb::gate_service_client::GateServiceClient;
use raftsman_protocol::pb::job_client_service_client::JobClientServiceClient;
use raftsman_protocol::pb::job_service_client::JobServiceClient;
use raftsman_protocol::pb::monitor_service_client::MonitorServiceClient;
use raftsman_protocol::pb::node_service_client::NodeServiceClient;
use raftsman_protocol::pb::schedule_service_client::ScheduleServiceClient;
use raftsman_protocol::pb::selection_service_client::SelectionServiceClient;
use raftsman_protocol::pb::workflow_service_client::WorkflowServiceClient;
use raftsman_protocol::{Reason, RpcError, pb};
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};

use super::failure::Failure;
use super::node_choice::{self, Fitness};
use super::output::warn;

/// The maximum response size, which is enough for a page of 1,000 jobs.
pub(crate) const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// The address used when neither `--addr` nor `RAFTSMAN_ADDR` is set.
const ADDRESS_DEFAULT: &str = "127.0.0.1:5870";
/// Keepalive pings detect a dead JobTracker within seconds, even during a long poll.
const KEEPALIVE: Duration = Duration::from_secs(1);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ConnectOptions {
    /// Comma-separated JobTracker addresses (host:port); any one member of the cluster is enough
    #[arg(
        long,
        global = true,
        env = "RAFTSMAN_ADDR",
        hide_env_values = true,
        default_value = ADDRESS_DEFAULT,
        value_name = "ADDRESSES"
    )]
    pub(crate) addr: String,
    /// TLS mode: off, prefer or require. Default: require if an address starts with https:// or a CA file is
    /// given
    #[arg(long, global = true, env = "RAFTSMAN_TLS", hide_env_values = true, value_parser = raftsman_connection::parse_tls_mode, value_name = "MODE")]
    pub(crate) tls: Option<Mode>,
    /// PEM file of trusted CAs. Default: the system CAs. The http runner trusts both for its URL
    #[arg(long, global = true, env = "RAFTSMAN_CA_FILE", hide_env_values = true, value_name = "FILE")]
    pub(crate) ca_file: Option<PathBuf>,
    /// File that contains your API token. Alternatively, set RAFTSMAN_TOKEN to the token itself
    #[arg(long, global = true, env = "RAFTSMAN_TOKEN_FILE", hide_env_values = true, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Time limit for each request, including retries
    #[arg(long = "request-timeout", global = true, default_value = "10s", value_name = "DURATION")]
    pub(crate) request_timeout: Millis,
}

impl ConnectOptions {
    /// Returns the `--addr` flag for a suggested follow-up command, or an empty string if that command would
    /// use the same address by default.
    pub(crate) fn addr_flag(&self) -> String {
        let found = std::env::var("RAFTSMAN_ADDR").unwrap_or_else(|_| ADDRESS_DEFAULT.into());
        if self.addr == found { String::new() } else { format!(" --addr {}", self.addr) }
    }

    /// Connects a client that follows the leader.
    ///
    /// # Errors
    /// Fails if no JobTracker responds in time.
    pub(crate) async fn client(&self) -> Result<JobClient, Failure> {
        self.client_with(self.access()).await
    }

    /// Like `client`, with other credentials or TLS settings.
    ///
    /// # Errors
    /// Fails if no JobTracker responds in time.
    pub(crate) async fn client_with(&self, access: Access) -> Result<JobClient, Failure> {
        Ok(self.new_idempotency().access(access).connect().await?)
    }

    /// Opens a client that saves jobs to the FailStore in `directory` if it cannot submit them within the
    /// request timeout.
    ///
    /// # Errors
    /// Fails if the directory is unusable or another process is using it.
    pub(crate) fn client_with_fail_store(&self, directory: &Path) -> Result<JobClient, Failure> {
        let options = FailStoreOptions::at(directory).save_after(self.request_timeout.into());
        Ok(self.new_idempotency().fail_store(options).open()?)
    }

    fn new_idempotency(&self) -> JobClientBuilder {
        let timeout: Duration = self.request_timeout.into();
        let name = hostname::get().ok().and_then(|name| name.into_string().ok()).unwrap_or_default();
        let name: String = name.chars().filter(|c| !c.is_control()).take(50).collect();
        let builder = JobClient::builder().addresses(&self.addr).access(self.access());
        builder.identity(format!("cli@{name}")).request_timeout(timeout)
    }

    /// Returns the TLS settings and credentials for connecting to JobTrackers.
    pub(crate) fn access(&self) -> Access {
        let access = self.tls.map_or_else(Access::new, |mode| Access::new().tls(mode));
        let access = match &self.ca_file {
            Some(path) => access.ca_file(path),
            None => access,
        };
        match &self.token_file {
            Some(path) => access.token_file(path),
            None => access,
        }
    }
}

impl ConnectOptions {
    /// Connects to the first address at which a member responds, without following the leader, for requests
    /// about that JobTracker itself.
    ///
    /// # Errors
    /// Fails if no address responds in time.
    pub(crate) async fn direct_channel(&self) -> Result<GrpcChannel, Failure> {
        self.direct_channel_with(self.access()).await
    }

    /// Like `direct_channel`, with other credentials or TLS settings.
    ///
    /// # Errors
    /// Fails if no address responds in time.
    pub(crate) async fn direct_channel_with(&self, access: Access) -> Result<GrpcChannel, Failure> {
        self.channel(access, Some(Fitness::Member)).await
    }

    /// Like `direct_channel`, but prefers a member that is caught up with a leader.
    ///
    /// # Errors
    /// Fails if no address responds in time.
    #[cfg(feature = "server")]
    pub(crate) async fn ready_channel(&self) -> Result<GrpcChannel, Failure> {
        self.channel(self.access(), Some(Fitness::Ready)).await
    }

    /// Connects to the first address that accepts a connection, whatever the state of its JobTracker.
    ///
    /// # Errors
    /// Fails if no address accepts a connection in time.
    pub(crate) async fn first_channel(&self) -> Result<GrpcChannel, Failure> {
        self.channel(self.access(), None).await
    }

    async fn channel(&self, access: Access, wanted: Option<Fitness>) -> Result<GrpcChannel, Failure> {
        let mut problem = String::from("no JobTracker address was given");
        let ConnectConfig { addresses, dialer, token } =
            raftsman_connection::connect_config(Some(&self.addr), access).map_err(ClientError::Wrong)?;
        let bearer = token
            .bearer()
            .map_err(|problem| ClientError::Wrong(FieldError::new("token", problem.to_string())))?;
        let addresses: Vec<&str> = addresses.iter().map(Address::as_str).collect();
        let open = async |address: &str| match connect(&dialer, address, self.request_timeout.into()).await {
            Ok(channel) => Ok(InterceptedService::new(channel, bearer.clone())),
            Err(error) => Err(format!("cannot connect to a JobTracker at {address}: {error}")),
        };
        if let Some(wanted) = wanted.filter(|_| addresses.len() > 1)
            && let Some(channel) = node_choice::choose(&addresses, wanted, &open).await
        {
            return Ok(channel);
        }
        for (position, address) in addresses.iter().enumerate() {
            match open(address).await {
                Ok(channel) => {
                    if position > 0 {
                        warn(format_args!(
                            "using {address} instead of {} (cannot connect)",
                            addresses[..position].join(", ")
                        ));
                    }
                    return Ok(channel);
                }
                Err(error) => problem = error,
            }
        }
        Err(ClientError::NotDone(RpcError::not_applied(Reason::NoJobTracker, problem)).into())
    }
}

impl ConnectOptions {
    /// Connects to one member at its advertised address, and returns that member's view of the cluster.
    ///
    /// # Errors
    /// If it does not respond, or the address leads to another JobTracker from here, as it can behind a tunnel.
    pub(crate) async fn member(
        &self,
        node: &pb::ClusterNode,
    ) -> Result<(GrpcChannel, pb::StatusResponse), Failure> {
        let address = &node.client_address;
        let (channel, status) = self.status_at(address).await?;
        if status.node_id != node.node_id {
            let (name, cluster) = (&node.name, &status.cluster_id);
            let problem = format!(
                "from here, {address} leads to a JobTracker of cluster {cluster:?} that is not {name}"
            );
            return Err(anyhow::anyhow!(problem).into());
        }
        Ok((channel, status))
    }

    /// Replaces a view without a leader by that of a configured JobTracker which knows one. A new client uses the first
    /// node that responds, and that node may be cut off or removed.
    pub(crate) async fn prefer_view_with_leader(&self, view: pb::StatusResponse) -> pb::StatusResponse {
        if !view.leader_id.is_empty() || !self.addr.contains(',') {
            return view;
        }
        let ask = async |address| {
            let other = self.status_at(address).await.ok().map(|(_, other)| other);
            other.filter(|other| !other.leader_id.is_empty()).ok_or(())
        };
        let asking = select_ok(self.addr.split(',').map(|address| Box::pin(ask(address))));
        let found = tokio::time::timeout(node_choice::PROBE_TIMEOUT, asking).await;
        found.ok().and_then(Result::ok).map_or(view, |(other, _)| other)
    }

    /// Connects to one address, and returns that JobTracker's view of the cluster.
    ///
    /// # Errors
    /// If it does not respond in time.
    pub(crate) async fn status_at(
        &self,
        address: &str,
    ) -> Result<(GrpcChannel, pb::StatusResponse), Failure> {
        let address = Address::parse(address).map_err(anyhow::Error::msg)?;
        // The scheme of the configured addresses applies to advertised ones as well.
        let scheme = if self.addr.contains("https://") { "https://" } else { "" };
        let channel =
            ConnectOptions { addr: format!("{scheme}{address}"), ..self.clone() }.first_channel().await?;
        let mut client = ClusterServiceClient::new(channel.clone());
        let status =
            tokio::time::timeout(self.request_timeout.into(), client.status(pb::StatusRequest {})).await;
        let status = status
            .map_err(|_| anyhow::anyhow!("{address} did not respond within {}", self.request_timeout))?;
        Ok((channel, status.map_err(|status| ClientError::Refused(status.into()))?.into_inner()))
    }
}

async fn connect(
    dialer: &Dialer,
    address: &str,
    timeout: Duration,
) -> Result<Channel, tonic::transport::Error> {
    let connector = Connector { dialer: dialer.clone(), address: address.into(), within: timeout };
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
    endpoint
        .connect_timeout(timeout)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .connect_with_connector(connector)
        .await
}

/// Returns a random request id. Requests without a client session use one as their idempotency key, so that a
/// retry receives the original response.
pub(crate) fn random_request_id() -> String {
    format!("cli-{:016x}", fastrand::u64(..))
}

pub(crate) fn new_idempotency() -> Option<pb::Idempotency> {
    Some(pb::Idempotency { request_id: random_request_id(), ..pb::Idempotency::default() })
}

pub(crate) fn jobs(via: CallChannel) -> JobServiceClient<CallChannel> {
    JobServiceClient::new(via).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

pub(crate) fn access_service(via: CallChannel) -> AccessServiceClient<CallChannel> {
    AccessServiceClient::new(via).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

pub(crate) fn schedules(via: CallChannel) -> ScheduleServiceClient<CallChannel> {
    ScheduleServiceClient::new(via).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

pub(crate) fn workflows(via: CallChannel) -> WorkflowServiceClient<CallChannel> {
    WorkflowServiceClient::new(via).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

pub(crate) fn gates(via: CallChannel) -> GateServiceClient<CallChannel> {
    GateServiceClient::new(via).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

pub(crate) fn clients(via: CallChannel) -> JobClientServiceClient<CallChannel> {
    JobClientServiceClient::new(via).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

pub(crate) fn nodes(via: CallChannel) -> NodeServiceClient<CallChannel> {
    NodeServiceClient::new(via).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

pub(crate) fn selections(via: CallChannel) -> SelectionServiceClient<CallChannel> {
    SelectionServiceClient::new(via).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

pub(crate) fn monitor(via: CallChannel) -> MonitorServiceClient<CallChannel> {
    MonitorServiceClient::new(via).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

pub(crate) fn cluster(via: CallChannel) -> ClusterServiceClient<CallChannel> {
    ClusterServiceClient::new(via)
}
