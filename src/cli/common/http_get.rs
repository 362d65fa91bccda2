//! Sends plain HTTP requests, such as `GET /metrics`, over a JobTracker's gRPC channel.

use std::future::poll_fn;
use std::pin::pin;

use anyhow::anyhow;
use raftsman_connection::GrpcChannel;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::codegen::Body as _;
use tonic::codegen::http::Request;

/// The maximum response size. No expected response is larger.
const BYTES_MAX: usize = 64 << 20;

/// Returns the response body of `GET path`, regardless of the status code.
pub(crate) async fn get(channel: &mut GrpcChannel, path: &str) -> anyhow::Result<Vec<u8>> {
    poll_fn(|context| channel.poll_ready(context)).await?;
    let response = channel.call(Request::get(path).body(Body::empty())?).await?;
    let (mut body, mut bytes) = (pin!(response.into_body()), Vec::new());
    while let Some(frame) = poll_fn(|context| body.as_mut().poll_frame(context)).await {
        if let Ok(data) = frame.map_err(|error| anyhow!("{error}"))?.into_data() {
            bytes.extend_from_slice(&data);
        }
        if bytes.len() > BYTES_MAX {
            return Err(anyhow!("the response to {path} is larger than {BYTES_MAX} bytes"));
        }
    }
    Ok(bytes)
}
