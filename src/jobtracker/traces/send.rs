//! Sends spans in batches, over OTLP/HTTP with protobuf.
//!
//! As the OTLP specification requires, only connection errors and the statuses 429, 502, 503 and 504 are retried, with
//! exponential backoff and jitter, and not before the time in `Retry-After`.

use std::io::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message as _;
use raftsman_domain::{Clock as _, SystemClock};
use raftsman_net::http_client::{self, ProxyPolicy, client};
use reqwest::header::{CONTENT_ENCODING, CONTENT_TYPE, RETRY_AFTER};
use reqwest::{Client, Response};
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, timeout_at};

use super::otlp::{self, Resource, ResourceSpans, ScopeSpans, Span, Traces, attribute};
use super::settings::ExporterSettings;

const RETRYABLE_STATUSES: [u16; 4] = [429, 502, 503, 504];
const BACKOFF_FIRST: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(8);
/// A response holds at most a count and a message.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
#[error("the receiver rejected {rejected} spans: {message}")]
struct PartialSuccess {
    rejected: u64,
    message: String,
}

/// Runs until the channel is closed and empty. Closing it sends the last batch at once.
pub(super) async fn send(settings: &ExporterSettings, mut waiting: Receiver<Span>, dropped: &AtomicU64) {
    let mut failed = 0_u64;
    while let Some(first) = waiting.recv().await {
        let until = Instant::now() + settings.batch_delay;
        let mut spans = vec![first];
        while spans.len() < settings.batch_max
            && let Ok(Some(span)) = timeout_at(until, waiting.recv()).await
        {
            spans.push(span);
        }
        let count = spans.len();
        match export(settings, body(settings, spans)).await {
            Ok(()) => failed = 0,
            Err(error) => {
                failed += 1;
                let lost =
                    error.downcast_ref::<PartialSuccess>().map_or(count as u64, |partial| partial.rejected);
                dropped.fetch_add(lost, Ordering::Relaxed);
                // Log with exponentially decreasing frequency.
                if failed.is_power_of_two() {
                    raftsman_log::warn!(
                        error = format!("{error:#}"),
                        spans = count,
                        "trace export failed; dropping spans"
                    );
                }
            }
        }
    }
}

fn body(settings: &ExporterSettings, spans: Vec<Span>) -> Bytes {
    let attributes = settings.resource.iter().map(|(key, value)| attribute(key, value.as_str())).collect();
    let scope_spans = vec![ScopeSpans { spans }];
    let resource_spans = vec![ResourceSpans { resource: Some(Resource { attributes }), scope_spans }];
    let encoded = Traces { resource_spans }.encode_to_vec();
    if !settings.gzip {
        return encoded.into();
    }
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(&encoded).and_then(|()| gzip.finish()).expect("writing to memory cannot fail").into()
}

async fn export(settings: &ExporterSettings, body: Bytes) -> anyhow::Result<()> {
    let client = client(&settings.url, &settings.trust, ProxyPolicy::Never)?
        .timeout(settings.request_timeout.min(settings.export_timeout))
        .build()?;
    let deadline = Instant::now() + settings.export_timeout;
    let mut backoff = BACKOFF_FIRST;
    loop {
        let (error, wait_min) = match post(&client, settings, body.clone()).await {
            Ok(response) if response.status().is_success() => return check_accepted(response).await,
            Ok(response) => {
                let error = anyhow!("the receiver returned {}", response.status());
                if !RETRYABLE_STATUSES.contains(&response.status().as_u16()) {
                    return Err(error);
                }
                (error, retry_after(&response).unwrap_or_default())
            }
            // The URL may hold credentials.
            Err(error) => (error.without_url().into(), Duration::ZERO),
        };
        let wait = wait_min.max(backoff.mul_f64(0.5 + fastrand::f64()));
        if wait > deadline.saturating_duration_since(Instant::now()) {
            return Err(error).context("no time is left for another retry");
        }
        tokio::time::sleep(wait).await;
        backoff = BACKOFF_MAX.min(2 * backoff);
    }
}

async fn post(client: &Client, settings: &ExporterSettings, body: Bytes) -> reqwest::Result<Response> {
    let request = client.post(settings.url.clone()).header(CONTENT_TYPE, "application/x-protobuf");
    let request = if settings.gzip { request.header(CONTENT_ENCODING, "gzip") } else { request };
    request.headers(settings.headers.clone()).body(body).send().await
}

/// A partial success is reported and never retried.
async fn check_accepted(mut response: Response) -> anyhow::Result<()> {
    let body = http_client::read_limited(&mut response, RESPONSE_BYTES_MAX).await.unwrap_or_default();
    match otlp::Response::decode(body.as_slice()).ok().and_then(|response| response.partial_success) {
        Some(partial) if partial.rejected_spans > 0 => Err(PartialSuccess {
            rejected: partial.rejected_spans.unsigned_abs(),
            message: partial.error_message,
        }
        .into()),
        _ => Ok(()),
    }
}

/// `Retry-After` holds seconds or an HTTP date.
fn retry_after(response: &Response) -> Option<Duration> {
    let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?;
    text.parse().map(Duration::from_secs).ok().or_else(|| {
        let date = jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(text).ok()?;
        let millis = u64::try_from(date.as_millisecond()).ok()?;
        Some(Duration::from_millis(millis.saturating_sub(SystemClock.wall().as_millis())))
    })
}
