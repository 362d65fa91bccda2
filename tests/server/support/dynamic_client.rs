//! A test client that calls any gRPC method by name with JSON messages, so that tests can cover the whole
//! protocol.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use prost::Message as _;
use prost_reflect::{DynamicMessage, MessageDescriptor, MethodDescriptor};
use raftsman::jobtracker::NodeOptions;
use raftsman::protocol::json::{self, PROTOCOL};
use raftsman::protocol::{Reason, RpcError};
use raftsman_test_kit::wait;
use serde_json::{Value, json};
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};

use crate::support::cluster::Cluster;

/// Makes polls and silent sessions last longer than a test.
pub(crate) fn long_sessions(options: &mut NodeOptions) {
    options.sessions.heartbeat = Duration::from_secs(300);
    options.sessions.stop_working_after = Duration::from_secs(2100);
    options.sessions.reclaim_after = Duration::from_secs(3000);
}

/// Every call of the public protocol. Their names are unique.
pub(crate) fn all_calls() -> Vec<MethodDescriptor> {
    let services = PROTOCOL.services().filter(|service| service.full_name().starts_with("raftsman.v1."));
    services.flat_map(|service| service.methods().collect::<Vec<_>>()).collect()
}

/// A connection to one node, with a token.
#[derive(Clone)]
pub(crate) struct DynamicClient {
    channel: Channel,
    pub(crate) address: String,
    pub(crate) token: String,
}

impl DynamicClient {
    /// Connects with a small receive window, so that a stream that is not read stalls early.
    pub(crate) fn new(cluster: &Cluster, node: usize, token: &str) -> DynamicClient {
        let address = format!("http://{}", cluster.nodes[node].client_addr());
        let endpoint = Channel::from_shared(address.clone()).expect("the address is valid");
        DynamicClient {
            channel: endpoint.initial_stream_window_size(65_535).connect_lazy(),
            address,
            token: token.into(),
        }
    }

    /// Creates a token and waits until this node knows it.
    pub(crate) async fn with_new_token(&self, request: Value) -> DynamicClient {
        let created = self.ok("CreateToken", request).await;
        self.ok("ListTokens", json!({})).await;
        DynamicClient { token: text(&created["secret"]), ..self.clone() }
    }

    pub(crate) fn token_id(&self) -> &str {
        self.token.split('_').nth(1).expect("a token has an id")
    }

    pub(crate) async fn is_rejected(&self) -> bool {
        self.call("GetCaller", json!({})).await.is_err_and(|error| error.reason == Reason::Unauthenticated)
    }

    /// Sends one message. The request side of a bidirectional call stays open.
    pub(crate) async fn open(&self, name: &str, request: Value) -> Result<Responses, RpcError> {
        let call = all_calls().into_iter().find(|call| call.name() == name).expect("the call exists");
        let mut message = DynamicMessage::new(call.input());
        let raw = serde_json::value::to_raw_value(&request).expect("the JSON is valid");
        json::read(&mut message, &raw).unwrap_or_else(|error| panic!("{name} {request}: {error:?}"));
        let rest = stream::pending().take(usize::from(call.is_client_streaming()));
        let mut request = Request::new(stream::iter([message]).chain(rest));
        let bearer = format!("Bearer {}", self.token).parse().expect("the header is ASCII");
        request.metadata_mut().insert("authorization", bearer);
        let path =
            format!("/{}/{name}", call.parent_service().full_name()).parse().expect("the path is valid");
        let mut grpc = tonic::client::Grpc::new(self.channel.clone());
        grpc.ready().await.expect("the node listens");
        Ok(Responses(grpc.streaming(request, path, DynamicCodec(call.output())).await?.into_inner()))
    }

    /// Makes a call and returns its first response.
    pub(crate) async fn call(&self, name: &str, request: Value) -> Result<Value, RpcError> {
        let first = async { self.open(name, request).await?.next().await };
        let first = wait::within(&format!("the response to {name}"), first).await;
        Ok(first?.expect("a call has a response"))
    }

    pub(crate) async fn ok(&self, name: &str, request: Value) -> Value {
        self.call(name, request.clone()).await.unwrap_or_else(|error| panic!("{name} {request}: {error}"))
    }

    /// Returns the job's id.
    pub(crate) async fn submit(&self, job: Value) -> String {
        text(&self.ok("SubmitJob", json!({ "job": job })).await["job_id"])
    }
}

pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string")).to_owned()
}

pub(crate) struct Responses(Streaming<DynamicMessage>);

impl Responses {
    pub(crate) async fn next(&mut self) -> Result<Option<Value>, RpcError> {
        let message = wait::within("the next message of a stream", self.0.message()).await?;
        Ok(message.map(|message| serde_json::to_value(json::write(&message)).expect("the JSON is valid")))
    }
}

/// The codec for an RPC whose responses have this descriptor.
#[derive(Clone)]
struct DynamicCodec(MessageDescriptor);

impl Codec for DynamicCodec {
    type Encode = DynamicMessage;
    type Decode = DynamicMessage;
    type Encoder = DynamicCodec;
    type Decoder = DynamicCodec;

    fn encoder(&mut self) -> DynamicCodec {
        self.clone()
    }

    fn decoder(&mut self) -> DynamicCodec {
        self.clone()
    }
}

impl Encoder for DynamicCodec {
    type Item = DynamicMessage;
    type Error = Status;

    fn encode(&mut self, message: DynamicMessage, into: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.encode(into).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for DynamicCodec {
    type Item = DynamicMessage;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<DynamicMessage>, Status> {
        DynamicMessage::decode(self.0.clone(), from)
            .map(Some)
            .map_err(|error| Status::internal(error.to_string()))
    }
}
