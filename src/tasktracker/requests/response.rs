//! Reads the response of a call within fixed limits, masks its secrets, and maps its status to an outcome.

use std::pin::Pin;
use std::time::Duration;

use anyhow::anyhow;
use bytes::Bytes;
use raftsman_domain::{Clock as _, SystemClock, limits};
use raftsman_protocol::truncate_utf8;
use reqwest::header::LOCATION;
use reqwest::{Response, Url};

use super::clients::Delivery;
use super::{Call, root_cause, without_query};
use crate::excerpt::Excerpt;
use crate::http::response::retry_after;
use crate::{JobError, JobResult};

/// The most that is read of a successful response. Only its two ends are kept in memory.
pub(super) const BODY_BYTES_MAX: usize = 16 << 20;
/// The length of the start of a body that an error quotes.
const QUOTED_BYTES_MAX: usize = 2 << 10;
/// More is read than quoted, so that a secret that begins in the quoted part is recognised.
const ERROR_BODY_BYTES_MAX: usize = 16 << 10;
/// The longest delay that a server can ask for. A wrong value, such as a Unix time, must not postpone a run for years.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(24 * 3600);

/// Returns the result or the error of a call. `interruption` ends the reading of the body.
pub(super) async fn result(
    call: &Call<'_>,
    mut response: Response,
    interruption: Pin<&mut impl Future<Output = String>>,
) -> JobResult<Bytes> {
    let status = response.status();
    if !call.request.is_success(status.as_u16()) {
        let mut body = Vec::new();
        // The status determines the outcome. The body only adds detail, so it may be incomplete.
        tokio::select! {
            () = read_start(&mut response, &mut body) => {}
            _ = interruption => {}
        }
        return Err(failure(call, &response, &body));
    }
    let why = tokio::select! {
        biased;
        read = read_result(call, response) => match read {
            Ok(result) => return Ok(result),
            Err(error) => format!("broke off after {}: {}", call.elapsed(), root_cause(error)),
        },
        why = interruption => why,
    };
    Err(anyhow!("{} returned {status}, but reading the body {why}", call.describe()))
}

/// Returns where a response redirects to.
pub(super) fn redirect_target(url: &Url, response: &Response) -> Option<Url> {
    if !matches!(response.status().as_u16(), 301 | 302 | 303 | 307 | 308) {
        return None;
    }
    url.join(std::str::from_utf8(response.headers().get(LOCATION)?.as_bytes()).ok()?).ok()
}

async fn read_result(call: &Call<'_>, mut response: Response) -> reqwest::Result<Bytes> {
    let (mut body, mut length) = (Excerpt::with_limit(2 * limits::RESULT_BYTES_MAX), 0);
    while let Some(chunk) = response.chunk().await? {
        body.add(&chunk);
        length += chunk.len();
        if length > BODY_BYTES_MAX {
            let limit = BODY_BYTES_MAX >> 20;
            call.context
                .biz_logger()
                .warn(format_args!("the response is longer than {limit} MiB; the rest was not read"));
            break;
        }
    }
    let mask = if length == 0 { None } else { call.message.result_mask() };
    let overwrite = |part: Vec<u8>| match &mask {
        Some(mask) => mask.overwritten(&part),
        None => part,
    };
    Ok(body.narrowed(limits::RESULT_BYTES_MAX, overwrite).into_bytes().into())
}

async fn read_start(response: &mut Response, body: &mut Vec<u8>) {
    while body.len() < ERROR_BODY_BYTES_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend_from_slice(&chunk[..chunk.len().min(ERROR_BODY_BYTES_MAX - body.len())]);
    }
}

fn failure(call: &Call<'_>, response: &Response, body: &[u8]) -> anyhow::Error {
    let status = response.status();
    // The body of a redirect repeats its target with the query.
    let detail = match redirect_target(&call.message.url, response) {
        Some(target) => format!("the redirect to {} needs `follow_redirects` (-L)", without_query(&target)),
        None => String::from_utf8_lossy(body).trim().to_owned(),
    };
    let detail = truncate_utf8(call.message.masked(detail), QUOTED_BYTES_MAX);
    let separator = if detail.is_empty() { "" } else { ": " };
    let why = format!("{} returned {status} after {}{separator}{detail}", call.describe(), call.elapsed());
    let now = i64::try_from(SystemClock.wall().as_millis())
        .ok()
        .and_then(|now| jiff::Timestamp::from_millisecond(now).ok());
    let after = retry_after(response.headers(), now).map(|after| after.min(RETRY_AFTER_MAX));
    match status.as_u16() {
        408 | 409 | 425 | 429 | 503 => JobError::Later { after, why }.into(),
        400..=499 => JobError::fail(why),
        // An at-most-once run has no retries, and only an exception records that its outcome is unknown.
        _ if after.is_some() && call.delivery() == Delivery::AtLeastOnce => {
            JobError::Later { after, why }.into()
        }
        _ => anyhow!(why),
    }
}
