//! Serves streaming calls as Server-Sent Events, which browsers reconnect automatically.
//!
//! An event's `id` is the position at which a broken stream resumes; see [`RESUME_FIELDS`]. The last event is
//! `end` if the stream completed and `failure` if it failed.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt as _, stream};
use prost_reflect::{DynamicMessage, Value};
use tonic::{Status, Streaming};

use super::answers::told;
use crate::wire::json::{Json, write};

/// The interval of keepalive comments. Proxies close connections that are idle for long.
const SIGN_OF_LIFE_EVERY: Duration = Duration::from_secs(15);
/// Sets the browser's reconnection delay, in milliseconds.
const RETRY: &str = "retry: 1000\n\n";

/// The response field that holds a stream's position, and the request field that resumes the stream from it.
#[derive(Debug)]
pub(super) struct Place {
    of_answer: &'static str,
    pub(super) of_request: &'static str,
}

pub(super) const PLACES: [Place; 2] = [
    Place { of_answer: "token", of_request: "token" },
    // The log export resumes at the entry after this index.
    Place { of_answer: "index", of_request: "from_index" },
];

pub(super) fn response(answers: Streaming<DynamicMessage>) -> Response {
    let events = stream::unfold(Some(answers), async |answers| {
        let mut answers = answers?;
        let Ok(next) = tokio::time::timeout(SIGN_OF_LIFE_EVERY, answers.message()).await else {
            return Some((":\n\n".to_owned(), Some(answers)));
        };
        let goes_on = matches!(next, Ok(Some(_)));
        Some((event(next), goes_on.then_some(answers)))
    });
    let events = stream::iter([RETRY.to_owned()]).chain(events).map(Ok::<_, Infallible>);
    // `x-accel-buffering: no` makes nginx pass events on without buffering.
    let headers = [(CONTENT_TYPE.as_str(), "text/event-stream"), ("x-accel-buffering", "no")];
    (headers, Body::from_stream(events)).into_response()
}

fn event(next: Result<Option<DynamicMessage>, Status>) -> String {
    match next {
        Ok(Some(answer)) => {
            let id = id(&answer).map(|id| format!("id: {id}\n")).unwrap_or_default();
            format!("{id}data: {}\n\n", Json::from(write(&answer)))
        }
        Ok(None) => "event: end\ndata: {}\n\n".into(),
        Err(status) => format!("event: failure\ndata: {}\n\n", told(&status.into())),
    }
}

fn id(answer: &DynamicMessage) -> Option<String> {
    PLACES.iter().find_map(|place| match answer.get_field_by_name(place.of_answer).as_deref()? {
        Value::String(token) => Some(token.clone()),
        Value::U64(index) => Some((index + 1).to_string()),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::rules::RULES;

    #[test]
    fn every_stream_goes_on_where_it_broke_or_has_no_need_to() {
        for rule in RULES.0.iter().filter(|rule| rule.call.is_server_streaming()) {
            let has = |place: &Place| {
                let answer = rule.call.output().get_field_by_name(place.of_answer);
                answer.is_some() && rule.call.input().get_field_by_name(place.of_request).is_some()
            };
            // A leadership subscription always starts with the current state, and a partial snapshot cannot
            // be continued.
            let is_of_now = ["Subscribe", "SaveSnapshot"].contains(&rule.call.name());
            assert_ne!(PLACES.iter().any(has), is_of_now, "{}", rule.call.full_name());
        }
    }
}
