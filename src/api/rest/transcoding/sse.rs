//! Serves streaming calls as Server-Sent Events, which browsers reconnect automatically.
//!
//! An event's `id` is the position at which a broken stream resumes; see [`RESUME_FIELDS`]. The last event is
//! `end` if the stream completed and `failure` if it failed.

use std::convert::Infallible;
use std::time::Duration;

use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt as _, stream};
use prost_reflect::{DynamicMessage, Value};
use raftsman_protocol::json::{Json, write};
use tonic::{Status, Streaming};

use crate::common::http_errors::error_json;

/// The interval of keepalive comments. Proxies close connections that are idle for long.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// How long a browser waits before it reconnects.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// The response field that holds a stream's position, and the request field that resumes the stream from it.
#[derive(Debug)]
pub(super) struct ResumeFields {
    response_field: &'static str,
    pub(super) request_field: &'static str,
}

pub(super) const RESUME_FIELDS: [ResumeFields; 2] = [
    ResumeFields { response_field: "token", request_field: "token" },
    // The log export resumes at the entry after this index.
    ResumeFields { response_field: "index", request_field: "from_index" },
];

pub(super) fn response(replies: Streaming<DynamicMessage>) -> Response {
    let events = stream::unfold(Some(replies), async |replies| {
        let mut replies = replies?;
        let next = replies.message().await;
        let is_open = matches!(next, Ok(Some(_)));
        Some((event(next), is_open.then_some(replies)))
    });
    let retry = Event::default().retry(RECONNECT_DELAY);
    let events = stream::iter([retry]).chain(events).map(Ok::<_, Infallible>);
    let sse = Sse::new(events).keep_alive(KeepAlive::new().interval(KEEPALIVE_INTERVAL));
    // `x-accel-buffering: no` makes nginx pass events on without buffering.
    ([("x-accel-buffering", "no")], sse).into_response()
}

fn event(next: Result<Option<DynamicMessage>, Status>) -> Event {
    match next {
        Ok(Some(reply)) => {
            // `Event::id` panics on characters that the format cannot represent.
            let id = id(&reply).filter(|id| !id.contains(['\0', '\r', '\n']));
            let event = id.map_or_else(Event::default, |id| Event::default().id(id));
            event.data(Json::from(write(&reply)).to_string())
        }
        Ok(None) => Event::default().event("end").data("{}"),
        Err(status) => Event::default().event("failure").data(error_json(&status.into()).to_string()),
    }
}

fn id(reply: &DynamicMessage) -> Option<String> {
    RESUME_FIELDS.iter().find_map(|fields| {
        match reply.get_field_by_name(fields.response_field).as_deref()? {
            Value::String(token) => Some(token.clone()),
            Value::U64(index) => Some((index + 1).to_string()),
            _ => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rest::transcoding::routes::RULES;

    #[test]
    fn every_stream_is_resumable_or_listed_as_an_exception() {
        for rule in RULES.0.iter().filter(|rule| rule.call.is_server_streaming()) {
            let has = |fields: &ResumeFields| {
                let reply = rule.call.output().get_field_by_name(fields.response_field);
                reply.is_some() && rule.call.input().get_field_by_name(fields.request_field).is_some()
            };
            // A leadership subscription always starts with the current state, and a partial snapshot cannot
            // be continued.
            let restarts = ["Subscribe", "SaveSnapshot"].contains(&rule.call.name());
            assert_ne!(RESUME_FIELDS.iter().any(has), restarts, "{}", rule.call.full_name());
        }
    }
}
