//! The bodies through which an HTTP service reads its inputs, emits items and returns steps.

use anyhow::Context as _;
use bytes::Bytes;
use raftsman_domain::Item;
use raftsman_net::http_client::next_chunk;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Response, StatusCode};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::workflow::return_step_text;
use crate::{JobContext, JobError, JobResult, StepParser};

/// The media type of a request body with inputs.
pub(super) const INPUTS_TYPE: &str = "application/x-ndjson";
/// The media type of a response with a result, items and steps.
const OUTPUT_TYPE: &str = "application/vnd.raftsman+json";
/// The maximum size of either body. Each is held in memory, once for each running execution.
const BODY_BYTES_MAX: usize = 64 << 20;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Output<'a> {
    #[serde(borrow)]
    result: Option<&'a RawValue>,
    #[serde(borrow)]
    items: Option<Vec<&'a RawValue>>,
    #[serde(borrow)]
    steps: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyedItem<'a> {
    #[serde(borrow)]
    payload: &'a RawValue,
    key: Option<String>,
}

/// Returns the inputs of a step as JSON lines.
pub(super) async fn inputs_body(context: &JobContext) -> JobResult<Bytes> {
    let (mut body, mut inputs) = (String::new(), context.inputs());
    while let Some(input) = inputs.next().await? {
        body.push_str(&input.json_line().map_err(|masked| JobError::fail(masked.to_string()))?);
        if body.len() > BODY_BYTES_MAX {
            return Err(JobError::fail(format!(
                "the inputs exceed {BODY_BYTES_MAX} bytes; make the predecessors return smaller results"
            )));
        }
    }
    Ok(body.into())
}

/// Returns whether the response is a success that may have items and steps.
pub(super) fn has_output(response: &Response) -> bool {
    let header = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let media_type = header.and_then(|value| value.split(';').next()).unwrap_or_default();
    let has_body = response.status().is_success() && response.status() != StatusCode::NO_CONTENT;
    has_body && media_type.trim().eq_ignore_ascii_case(OUTPUT_TYPE)
}

/// Reads the whole body of a response for which [`has_output`] is true.
pub(super) async fn read_output(mut response: Response) -> JobResult<Bytes> {
    let mut body = Vec::new();
    while let Some(chunk) = next_chunk(&mut response).await.context("cannot read the response body")? {
        if body.len() + chunk.len() > BODY_BYTES_MAX {
            return Err(JobError::fail(format!(
                "the response exceeds {BODY_BYTES_MAX} bytes; return fewer or smaller items"
            )));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body.into())
}

/// Passes the steps and items in `body` to the context, and returns the result.
pub(super) async fn send_output(body: &[u8], context: &JobContext, parser: StepParser) -> JobResult<Bytes> {
    let output = parse_output(body)
        .map_err(|error| JobError::fail(format!("the response is not valid {OUTPUT_TYPE}: {error}")))?;
    if let Some(steps) = output.steps {
        return_step_text(context, parser, "the response", steps.get().as_bytes()).await?;
    }
    for (index, item) in output.items.unwrap_or_default().into_iter().enumerate() {
        let place = || format!("items[{index}] of the response");
        let item = parse_item(item).with_context(place)?;
        context.emit_raw(item).await.with_context(place)?;
    }
    Ok(output.result.map(value_bytes).unwrap_or_default())
}

fn parse_output(body: &[u8]) -> Result<Output<'_>, String> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    // Serde would also read an array as the fields in order, and so take a list of items for a result.
    if !body.trim_ascii_start().starts_with(b"{") {
        return Err("it must be a JSON object, which may have `result`, `items` and `steps`".to_owned());
    }
    serde_json::from_slice(body).map_err(|error| error.to_string())
}

fn parse_item(item: &RawValue) -> JobResult<Item> {
    if !item.get().starts_with('{') {
        return Ok(Item { payload: value_bytes(item), key: String::new() });
    }
    let item: KeyedItem<'_> = serde_json::from_str(item.get()).map_err(|error| {
        JobError::fail(format!("an item that is an object must have `payload` and may have `key`: {error}"))
    })?;
    Ok(Item { payload: value_bytes(item.payload), key: item.key.unwrap_or_default() })
}

/// Returns the content of a JSON string, and the JSON text of any other value.
fn value_bytes(value: &RawValue) -> Bytes {
    serde_json::from_str::<String>(value.get()).unwrap_or_else(|_| value.get().to_owned()).into()
}
