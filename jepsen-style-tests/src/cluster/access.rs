//! How processes and the harness reach the JobTrackers: their addresses, certificates and tokens. The product's own
//! commands create the certificates and tokens, as in the manual.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use anyhow::Context as _;
use raftsman::net::tls::{Connector, Dialer, Files, Mode};
use tonic::codegen::Service;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Endpoint, Uri};

use crate::clients::feedback_listener::FEEDBACK_GROUP;
use crate::host::disk::text;
use crate::host::name_server::{DOMAIN, domain_name};
use crate::host::network::{Host, Network};
use crate::host::system_command::run;

pub(crate) const CLIENT_PORT: u16 = 5870;
pub(crate) const PEER_PORT: u16 = 5871;
/// The name that all JobTrackers' certificates share, by which they recognize each other.
const PEER_NAME: &str = "jobtrackers";
const CA_FILES: [&str; 2] = ["ca.pem", "ca-key.pem"];
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A gRPC channel that sends a token with each call.
pub(crate) type Channel = InterceptedService<tonic::transport::Channel, Token>;

/// The way in which the cluster is set up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Setup {
    /// TLS on both ports, scoped tokens and host names.
    #[default]
    Production,
    /// IP addresses, without TLS or tokens.
    Plain,
}

/// The holder of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Admin,
    /// It is limited to the node groups of the TaskTrackers and of the feedback listeners.
    Submitter,
    /// It is limited to the node groups of the TaskTrackers.
    Worker,
}

/// The addresses, certificates and tokens of one cluster.
#[derive(Debug)]
pub(crate) struct Access {
    pub(crate) setup: Setup,
    pub(crate) network: Arc<Network>,
    /// The directory of the certificates and tokens.
    dir: PathBuf,
    binary: PathBuf,
}

impl Access {
    /// Creates the certificate authority, if the setup has one.
    ///
    /// # Errors
    /// If the product's command fails.
    pub(crate) async fn create(
        setup: Setup,
        network: Arc<Network>,
        dir: &Path,
        binary: &Path,
    ) -> anyhow::Result<Access> {
        let dir = dir.join("secrets");
        if setup == Setup::Production {
            fs::create_dir_all(&dir)?;
            run(&[text(binary), "tls", "ca", "create", "--directory", text(&dir)]).await?;
        }
        Ok(Access { setup, network, dir, binary: binary.to_owned() })
    }

    /// Returns the `host:port` under which processes know a port of a host.
    pub(crate) fn address(&self, host: &str, port: u16) -> String {
        match self.setup {
            Setup::Production => format!("{}:{port}", domain_name(host)),
            Setup::Plain => format!("{}:{port}", self.network.host(host).ip),
        }
    }

    /// Returns the arguments of `raftsman jobtracker` for the addresses and the security of a node.
    pub(crate) fn jobtracker_arguments(&self, host: &Host) -> Vec<String> {
        let [client, peer] = [CLIENT_PORT, PEER_PORT].map(|port| self.address(&host.name, port));
        let [certificate, key] = certificate_files(&host.name).map(|file| self.dir.join(file));
        let settings = match self.setup {
            Setup::Plain => {
                vec![
                    "listen.insecure=true".into(),
                    format!("listen.client={client}"),
                    format!("listen.peer={peer}"),
                ]
            }
            Setup::Production => vec![
                format!("listen.client=0.0.0.0:{CLIENT_PORT}"),
                format!("listen.peer=0.0.0.0:{PEER_PORT}"),
                format!("node.advertise_client={client}"),
                format!("node.advertise={peer}"),
                "tls.client_mode=require".into(),
                "tls.peer_mode=require".into(),
                format!("tls.ca_file={}", text(&self.ca_file())),
                format!("tls.cert_file={}", text(&certificate)),
                format!("tls.key_file={}", text(&key)),
                format!("tls.peer_names={}", domain_name(PEER_NAME)),
                "auth.mode=token".into(),
            ],
        };
        settings.into_iter().flat_map(|setting| ["--set".to_owned(), setting]).collect()
    }

    /// Issues a certificate with a new key in an empty directory, and copies both over the node's files. It also
    /// lists the host's IP addresses, because the harness does not depend on the name server.
    ///
    /// # Errors
    /// If the product's command fails.
    pub(crate) async fn issue_certificate(&self, host: &Host, aliases: &[String]) -> anyhow::Result<()> {
        if self.setup == Setup::Plain {
            return Ok(());
        }
        let fresh = self.dir.join(&host.name);
        fs::create_dir(&fresh)?;
        for file in CA_FILES {
            fs::copy(self.dir.join(file), fresh.join(file))?;
        }
        let names =
            [domain_name(&host.name), domain_name(PEER_NAME), host.ip.to_string(), host.spare_ip.to_string()];
        let mut command = vec![text(&self.binary), "tls", "cert", "create", "--directory", text(&fresh)];
        let aliases: Vec<String> = aliases.iter().map(|alias| domain_name(alias)).collect();
        command.extend(names.iter().chain(&aliases).map(String::as_str));
        run(&command).await?;
        for file in certificate_files(&host.name) {
            fs::copy(fresh.join(&file), self.dir.join(&file))?;
        }
        Ok(fs::remove_dir_all(fresh)?)
    }

    /// Returns the CA file and a host's certificate and key, if the setup has them.
    pub(crate) fn tls_files(&self, host: &str) -> Option<[PathBuf; 3]> {
        let [certificate, key] = certificate_files(host).map(|file| self.dir.join(file));
        (self.setup == Setup::Production).then(|| [self.ca_file(), certificate, key])
    }

    /// Stores the admin token of a new cluster, and creates the other tokens for these node groups.
    ///
    /// # Errors
    /// If the product's command fails.
    pub(crate) async fn create_tokens(
        &self,
        admin: &str,
        addresses: &str,
        groups: &[&str],
    ) -> anyhow::Result<()> {
        if self.setup == Setup::Plain {
            return Ok(());
        }
        fs::write(self.token_file(Role::Admin), admin)?;
        let mut variables = vec![format!("RAFTSMAN_ADDR={addresses}")];
        variables.extend(self.env(Role::Admin).iter().map(|(name, value)| format!("{name}={value}")));
        for (role, more_groups) in [(Role::Submitter, &[FEEDBACK_GROUP][..]), (Role::Worker, &[])] {
            let mut command = vec!["env"];
            command.extend(variables.iter().map(String::as_str));
            command.extend([
                text(&self.binary),
                "auth",
                "create",
                role.name(),
                "--role",
                role.name(),
                "-o",
                "id",
            ]);
            command.extend(
                BTreeSet::from_iter(groups.iter().chain(more_groups))
                    .into_iter()
                    .flat_map(|group| ["-g", group]),
            );
            fs::write(self.token_file(role), run(&command).await?)?;
        }
        Ok(())
    }

    /// Returns the environment variables with which a process of any SDK connects in this role.
    pub(crate) fn env(&self, role: Role) -> Vec<(String, String)> {
        match self.setup {
            Setup::Plain => Vec::new(),
            Setup::Production => vec![
                ("RAFTSMAN_CA_FILE".into(), text(&self.ca_file()).into()),
                ("RAFTSMAN_TOKEN_FILE".into(), text(&self.token_file(role)).into()),
                ("no_proxy".into(), DOMAIN.into()),
            ],
        }
    }

    /// Returns the options with which the Rust SDK connects in this role from within the harness.
    pub(crate) fn for_sdk(&self, role: Role) -> raftsman::Access {
        match self.setup {
            Setup::Plain => raftsman::Access::new(),
            Setup::Production => {
                raftsman::Access::new().ca_file(self.ca_file()).token_file(self.token_file(role))
            }
        }
    }

    /// Returns the route to a JobTracker for calls in this role.
    ///
    /// # Errors
    /// If the cluster has not been initialized.
    pub(crate) fn route(&self, node: &str, role: Role) -> anyhow::Result<Route> {
        self.route_with(node, &self.token_file(role))
    }

    /// Returns the route to a JobTracker for calls with the token in this file.
    ///
    /// # Errors
    /// If the setup needs a token, and the file cannot be read.
    pub(crate) fn route_with(&self, node: &str, token_file: &Path) -> anyhow::Result<Route> {
        let token = match self.setup {
            Setup::Plain => None,
            Setup::Production => {
                let token =
                    fs::read_to_string(token_file).with_context(|| token_file.display().to_string())?;
                Some(format!("Bearer {}", token.trim()).parse()?)
            }
        };
        let (network, dialer) = (Arc::clone(&self.network), self.dialer()?);
        Ok(Route { node: node.to_owned(), network, dialer, token: Token(token) })
    }

    /// Connects to an address and verifies the certificate for its name.
    ///
    /// # Errors
    /// If the connection fails, or the certificate is not valid for the name.
    pub(crate) async fn handshake(&self, address: &str) -> anyhow::Result<()> {
        self.dialer()?.connect(address, CONNECT_TIMEOUT).await?;
        Ok(())
    }

    fn dialer(&self) -> anyhow::Result<Dialer> {
        let mode = if self.setup == Setup::Plain { Mode::Off } else { Mode::Require };
        Ok(Dialer::of(mode, &Files { ca: Some(self.ca_file()), ..Files::default() }, false)?)
    }

    fn ca_file(&self) -> PathBuf {
        self.dir.join(CA_FILES[0])
    }

    fn token_file(&self, role: Role) -> PathBuf {
        self.dir.join(format!("{}-token", role.name()))
    }
}

fn certificate_files(host: &str) -> [String; 2] {
    [".pem", "-key.pem"].map(|suffix| domain_name(host) + suffix)
}

impl Role {
    /// Returns the product's name of the role.
    fn name(self) -> &'static str {
        match self {
            Role::Admin => "admin",
            Role::Submitter => "submitter",
            Role::Worker => "tasktracker",
        }
    }
}

/// The harness's way to one JobTracker. It connects to the host's current IP address, so that the harness can
/// observe and call the cluster while DNS is down.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    pub(crate) node: String,
    network: Arc<Network>,
    dialer: Dialer,
    token: Token,
}

impl Route {
    /// Returns a new channel, which connects on first use and reconnects after a failure.
    pub(crate) fn channel(&self) -> Channel {
        let endpoint = endpoint(&format!("{}:{CLIENT_PORT}", domain_name(&self.node)));
        InterceptedService::new(endpoint.connect_with_connector_lazy(self.clone()), self.token.clone())
    }
}

impl Service<Uri> for Route {
    type Response = <Connector as Service<Uri>>::Response;
    type Error = <Connector as Service<Uri>>::Error;
    type Future = <Connector as Service<Uri>>::Future;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let ip = self.network.ip(&self.node).expect("the cluster created a host with this name");
        let address = format!("{ip}:{CLIENT_PORT}").into();
        Connector { dialer: self.dialer.clone(), address, within: CONNECT_TIMEOUT }.call(uri)
    }
}

/// The `authorization` header of a channel's calls, if the setup has tokens.
#[derive(Clone, Debug)]
pub(crate) struct Token(Option<AsciiMetadataValue>);

impl Interceptor for Token {
    fn call(&mut self, mut request: tonic::Request<()>) -> Result<tonic::Request<()>, tonic::Status> {
        if let Some(header) = &self.0 {
            request.metadata_mut().insert("authorization", header.clone());
        }
        Ok(request)
    }
}

/// Returns a channel without TLS or a token, for a node on the loopback interface.
pub(crate) fn plain_channel(address: &str) -> tonic::transport::Channel {
    endpoint(address).connect_lazy()
}

fn endpoint(address: &str) -> Endpoint {
    Endpoint::from_shared(format!("http://{address}"))
        .expect("a host and a port form a valid URI")
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(Duration::from_secs(1))
        .keep_alive_timeout(Duration::from_secs(2))
        .keep_alive_while_idle(true)
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(8 << 20)
}
