//! Reads the W3C trace context of a call from its gRPC metadata or HTTP headers. A job's own trace context
//! takes precedence.

use raftsman_jobtracker::traces::TraceParent;
use raftsman_protocol::pb;
use tonic::metadata::MetadataMap;

const PARENT: &str = "traceparent";
const STATE: &str = "tracestate";
/// The minimum size that W3C requires to be propagated. A longer `tracestate` may be dropped, and is dropped
/// here.
const STATE_BYTES_MAX: usize = 512;

/// Returns the submitter's trace context. An invalid header is ignored, because W3C requires that it does not
/// fail the call.
pub(crate) fn from_metadata(metadata: &MetadataMap) -> Option<pb::TraceContext> {
    let text = |name| metadata.get(name).and_then(|value| value.to_str().ok());
    let traceparent = text(PARENT).filter(|parent| TraceParent::parse(parent).is_some())?;
    let tracestate = text(STATE).filter(|state| state.len() <= STATE_BYTES_MAX).unwrap_or_default();
    Some(pb::TraceContext { traceparent: traceparent.into(), tracestate: tracestate.into() })
}
