//! How a command reaches the cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};

use super::failure::Failure;
use crate::client::{ClientError, FailStoreOptions, JobClient, JobClientBuilder, Via};
use crate::domain::{FieldError, Millis};
use crate::link::{self, Access, Line, Way};
use crate::tls::{Connector, Dialer, Mode};
use crate::wire::pb::cluster_service_client::ClusterServiceClient;
use crate::wire::pb::job_client_service_client::JobClientServiceClient;
use crate::wire::pb::job_service_client::JobServiceClient;
use crate::wire::pb::monitor_service_client::MonitorServiceClient;
use crate::wire::pb::node_service_client::NodeServiceClient;
use crate::wire::pb::selection_service_client::SelectionServiceClient;
use crate::wire::{Fault, Reason, pb};

/// The largest answer that is read: a page of 1,000 jobs.
pub(super) const ANSWER_BYTES_MAX: usize = 64 << 20;
/// Where a command looks that was told nothing.
const ADDRESS_DEFAULT: &str = "127.0.0.1:5870";
/// A JobTracker that is gone is noticed within seconds, also by a call that waits for long.
const KEEPALIVE: Duration = Duration::from_secs(1);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, clap::Args)]
pub(super) struct Connect {
    /// JobTrackers to ask, `host:port` with commas between; any one of the cluster will do
    #[arg(
        long,
        global = true,
        env = "RAFTSMAN_ADDR",
        hide_env_values = true,
        default_value = ADDRESS_DEFAULT,
        value_name = "ADDRESSES"
    )]
    pub(super) addr: String,
    /// Whether to speak TLS: off, prefer or require; required if an address begins with https:// or a file is given
    #[arg(long, global = true, env = "RAFTSMAN_TLS", hide_env_values = true, value_parser = link::mode, value_name = "MODE")]
    pub(super) tls: Option<Mode>,
    /// Trusted CAs, in PEM. Default: the system's. The http runner trusts both for its URL
    #[arg(long, global = true, env = "RAFTSMAN_CA_FILE", hide_env_values = true, value_name = "FILE")]
    pub(super) ca_file: Option<PathBuf>,
    /// The file with your token, if the cluster asks who calls; or RAFTSMAN_TOKEN has the token itself
    #[arg(long, global = true, env = "RAFTSMAN_TOKEN_FILE", hide_env_values = true, value_name = "FILE")]
    pub(super) token_file: Option<PathBuf>,
    /// How long a call may take with all its repetitions, such as 10s
    #[arg(long, global = true, default_value = "10s", value_name = "SPAN")]
    pub(super) patience: Millis,
}

impl Connect {
    /// The address as the next command needs it: nothing where that finds it by itself.
    pub(super) fn as_flag(&self) -> String {
        let found = std::env::var("RAFTSMAN_ADDR").unwrap_or_else(|_| ADDRESS_DEFAULT.into());
        if self.addr == found { String::new() } else { format!(" --addr {}", self.addr) }
    }

    /// # Errors
    /// If no JobTracker answers in time.
    pub(super) async fn client(&self) -> Result<JobClient, Failure> {
        self.client_with(self.access()).await
    }

    /// The same with another token, or as somebody else.
    ///
    /// # Errors
    /// If no JobTracker answers in time.
    pub(super) async fn client_with(&self, access: Access) -> Result<JobClient, Failure> {
        Ok(self.named().access(access).connect().await?)
    }

    /// One that saves in `directory` what it cannot submit within the patience.
    ///
    /// # Errors
    /// If the directory cannot be used or another process uses it.
    pub(super) fn saving_client(&self, directory: &Path) -> Result<JobClient, Failure> {
        let options = FailStoreOptions::at(directory).save_after(self.patience.into());
        Ok(self.named().fail_store(options).open()?)
    }

    fn named(&self) -> JobClientBuilder {
        let patience: Duration = self.patience.into();
        let name = hostname::get().ok().and_then(|name| name.into_string().ok()).unwrap_or_default();
        let name: String = name.chars().filter(|c| !c.is_control()).take(50).collect();
        let builder = JobClient::builder().addresses(&self.addr).access(self.access());
        builder.identity(format!("cli@{name}")).patience(patience)
    }

    /// How the JobTrackers are spoken to.
    pub(super) fn access(&self) -> Access {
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

impl Connect {
    /// A connection to the first of the addresses that answers, leader or not: for what a JobTracker says of itself.
    ///
    /// # Errors
    /// If none of them answers in time.
    pub(super) async fn straight(&self) -> Result<Line, Failure> {
        self.straight_as(self.access()).await
    }

    /// The same as somebody else.
    ///
    /// # Errors
    /// If none of them answers in time.
    pub(super) async fn straight_as(&self, access: Access) -> Result<Line, Failure> {
        let mut problem = String::from("no address is given");
        let Way { addresses, dialer, token } =
            link::way(Some(&self.addr), access).map_err(ClientError::Wrong)?;
        let bearer = token
            .bearer()
            .map_err(|problem| ClientError::Wrong(FieldError::new("token", problem.to_string())))?;
        for address in addresses {
            match connect(&dialer, address.as_str(), self.patience.into()).await {
                Ok(channel) => return Ok(InterceptedService::new(channel, bearer)),
                Err(error) => problem = format!("no jobtracker answers at {address}: {error}"),
            }
        }
        Err(ClientError::NotDone(Fault::not_applied(Reason::NoJobTracker, problem)).into())
    }
}

impl Connect {
    /// A connection to one member at its advertised address, and the cluster as that member sees it.
    ///
    /// # Errors
    /// If it does not respond, or the address leads to another JobTracker from here, as it can behind a tunnel.
    pub(super) async fn member(&self, node: &pb::ClusterNode) -> Result<(Line, pb::StatusResponse), Failure> {
        let address = &node.client_address;
        // The scheme of the configured addresses applies to advertised ones as well.
        let scheme = if self.addr.contains("https://") { "https://" } else { "" };
        let line = Connect { addr: format!("{scheme}{address}"), ..self.clone() }.straight().await?;
        let mut client = ClusterServiceClient::new(line.clone());
        let status = tokio::time::timeout(self.patience.into(), client.status(pb::StatusRequest {})).await;
        let status =
            status.map_err(|_| anyhow::anyhow!("{address} did not respond within {}", self.patience))?;
        let status = status.map_err(|status| ClientError::Refused(status.into()))?.into_inner();
        if status.node_id != node.node_id {
            let (name, cluster) = (&node.name, &status.cluster_id);
            let problem = format!(
                "from here, {address} leads to a JobTracker of cluster {cluster:?} that is not {name}"
            );
            return Err(anyhow::anyhow!(problem).into());
        }
        Ok((line, status))
    }
}

async fn connect(
    dialer: &Dialer,
    address: &str,
    patience: Duration,
) -> Result<Channel, tonic::transport::Error> {
    let connector = Connector { dialer: dialer.clone(), address: address.into(), within: patience };
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
    endpoint
        .connect_timeout(patience)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .connect_with_connector(connector)
        .await
}

/// A mutating call without a client session is named, so that a repetition gets the first answer.
pub(super) fn fresh_name() -> String {
    format!("cli-{:016x}", fastrand::u64(..))
}

pub(super) fn named() -> Option<pb::Idempotency> {
    Some(pb::Idempotency { request_id: fresh_name(), ..pb::Idempotency::default() })
}

pub(super) fn jobs(via: Via) -> JobServiceClient<Via> {
    JobServiceClient::new(via).max_decoding_message_size(ANSWER_BYTES_MAX)
}

pub(super) fn clients(via: Via) -> JobClientServiceClient<Via> {
    JobClientServiceClient::new(via).max_decoding_message_size(ANSWER_BYTES_MAX)
}

pub(super) fn nodes(via: Via) -> NodeServiceClient<Via> {
    NodeServiceClient::new(via).max_decoding_message_size(ANSWER_BYTES_MAX)
}

pub(super) fn selections(via: Via) -> SelectionServiceClient<Via> {
    SelectionServiceClient::new(via).max_decoding_message_size(ANSWER_BYTES_MAX)
}

pub(super) fn monitor(via: Via) -> MonitorServiceClient<Via> {
    MonitorServiceClient::new(via).max_decoding_message_size(ANSWER_BYTES_MAX)
}

pub(super) fn cluster(via: Via) -> ClusterServiceClient<Via> {
    ClusterServiceClient::new(via)
}
