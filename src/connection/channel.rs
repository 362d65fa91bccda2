//! Opens a gRPC channel to one JobTracker.

use std::sync::Arc;
use std::time::Duration;

use raftsman_net::tls::{Connector, Counted};
use raftsman_protocol::FRAME_BYTES;
use tonic::codegen::StdError;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};

use super::security::Bearer;
use super::{Address, ConnectConfig, Traffic};

/// How long a connect may take, after the DNS lookup.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The same with TLS. An overloaded load balancer takes longer for its handshakes, and abandoned ones add to its load.
const TLS_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The idle time before an HTTP/2 ping. Pings matter only for idle connections, because [`super::Target`]
/// checks the ones in use. Every TaskTracker has a connection to each JobTracker, and pinging each once a
/// second would cost more than all sessions together.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// The connection is closed if a ping is not acknowledged within this time.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// The HTTP/2 stream window. It lets several of the largest payloads be in flight on one stream.
const WINDOW_BYTES: u32 = 4 << 20;
/// The largest message that is received: a page of results.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// A gRPC channel that adds the caller's token to each call.
pub type GrpcChannel = InterceptedService<Channel, Bearer>;

/// Connects to the JobTracker at `address`, and also returns the token that the channel sends.
///
/// # Errors
/// If the JobTracker does not accept the connection in time, or the token cannot be loaded.
pub(super) async fn connect(
    config: &ConnectConfig,
    address: &Address,
    traffic: &Traffic,
) -> Result<(GrpcChannel, Bearer), StdError> {
    let bearer = config.token.bearer()?;
    let connector = Connector {
        dialer: config.dialer.clone(),
        address: address.as_str().into(),
        within: if config.dialer.uses_tls() { TLS_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT },
    };
    let connector = Counted { inner: connector, received_bytes: Arc::clone(&traffic.received_bytes) };
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(2 * WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES);
    Ok((InterceptedService::new(endpoint.connect_with_connector(connector).await?, bearer.clone()), bearer))
}
