//! Request bodies that time out when they stall.
//!
//! The timeout is a minimum data rate, as in Apache's `mod_reqtimeout`: a slow upload that keeps moving succeeds, and one that
//! sends a byte now and then does not. Time counts only from the moment that a handler starts to read.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody as _};
use axum::extract::Request;
use axum::response::Response;
use futures_util::{Stream, StreamExt as _};
use tokio::time::{Instant, Sleep};

use super::drain::DrainingBody;

/// The minimum upload rate.
const BYTES_PER_SECOND_MIN: u32 = 1024;

/// The body fell further behind the minimum rate than the timeout allows.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "the request body stalled, or was slower than {BYTES_PER_SECOND_MIN} bytes/s, for {0:?}; send it again"
)]
pub struct BodyTimeout(Duration);

/// Runs a request with a timeout on its body. While the handler waits for data, `on_wait` receives the time
/// since which the body has been behind the minimum rate. The callback is dropped when the body ends.
/// What the handler leaves unread is drained.
///
/// # Errors
/// Fails if the body timed out. The handler's own response is then discarded.
pub async fn run_with_body_timeout<F: Future<Output = Response>>(
    request: Request,
    next: impl FnOnce(Request) -> F,
    timeout: Duration,
    on_wait: impl FnMut(Instant) + Send + 'static,
) -> Result<Response, BodyTimeout> {
    if request.body().is_end_stream() {
        return Ok(next(request).await);
    }
    let timed_out = Arc::new(AtomicBool::new(false));
    let request = DrainingBody::wrap(request, timeout).map(|chunks| {
        Body::from_stream(TimedBody {
            chunks: Some(chunks),
            timeout,
            behind_since: None,
            timer: None,
            on_wait: Some(Box::new(on_wait)),
            timed_out: Arc::clone(&timed_out),
        })
    });
    let response = next(request).await;
    if timed_out.load(Ordering::Relaxed) { Err(BodyTimeout(timeout)) } else { Ok(response) }
}

struct TimedBody {
    /// `None` once the body has ended, failed or timed out.
    chunks: Option<DrainingBody>,
    timeout: Duration,
    /// The time since which the body has been behind the minimum rate. Each received byte moves it forward,
    /// but never past the present. `None` before the first read.
    behind_since: Option<Instant>,
    /// Created on the first wait, which most requests never reach.
    timer: Option<Pin<Box<Sleep>>>,
    on_wait: Option<Box<dyn FnMut(Instant) + Send>>,
    timed_out: Arc<AtomicBool>,
}

impl Stream for TimedBody {
    type Item = Result<Bytes, axum::Error>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let body = self.get_mut();
        let Some(chunks) = &mut body.chunks else { return Poll::Ready(None) };
        let now = Instant::now();
        let behind_since = *body.behind_since.get_or_insert(now);
        let last = match chunks.poll_next_unpin(context) {
            Poll::Ready(Some(Ok(chunk))) => {
                let earned = Duration::from_secs(chunk.len() as u64) / BYTES_PER_SECOND_MIN;
                body.behind_since = Some(now.min(behind_since + earned));
                return Poll::Ready(Some(Ok(chunk)));
            }
            Poll::Ready(last) => last,
            Poll::Pending => {
                if let Some(on_wait) = &mut body.on_wait {
                    on_wait(behind_since);
                }
                let deadline = behind_since + body.timeout;
                let timer = body.timer.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(deadline)));
                if timer.deadline() != deadline {
                    timer.as_mut().reset(deadline);
                }
                ready!(timer.as_mut().poll(context));
                chunks.abandon();
                body.timed_out.store(true, Ordering::Relaxed);
                Some(Err(axum::Error::new(io::Error::from(io::ErrorKind::TimedOut))))
            }
        };
        (body.chunks, body.on_wait) = (None, None);
        Poll::Ready(last)
    }
}
