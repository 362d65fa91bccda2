//! Prometheus metrics for the calls on the client port: counts by method, protocol and status code, and
//! latency histograms.
//!
//! gRPC and HTTP calls go through the same services, so both are counted there, with gRPC's method names and
//! codes. The set of series is fixed by the protocol and does not depend on the callers. Pages, probes and
//! unknown paths are not counted.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::Response;
use raftsman_jobtracker::metrics::METRICS;
use raftsman_protocol::json::PROTOCOL;
use tokio::time::Instant;
use tonic::Code;

const CALLS: &str = "raftsman_calls_total";
const SECONDS: &str = "raftsman_call_seconds";

/// The names of the gRPC status codes, indexed by number.
const CODES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// The histogram's upper bounds, as `le` labels and in microseconds. The range covers submits, which wait for
/// a disk, and long polls.
const BUCKETS: [(&str, u64); 10] = [
    ("0.001", 1_000),
    ("0.0025", 2_500),
    ("0.005", 5_000),
    ("0.01", 10_000),
    ("0.025", 25_000),
    ("0.1", 100_000),
    ("0.25", 250_000),
    ("1", 1_000_000),
    ("5", 5_000_000),
    ("30", 30_000_000),
];

/// The protocol over which a call arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Transport {
    Grpc,
    Http,
}

impl Transport {
    const ALL: [(Transport, &str); 2] = [(Transport::Grpc, "grpc"), (Transport::Http, "http")];
}

/// The counters of all calls since the port was opened, by path and protocol.
#[derive(Debug)]
pub(crate) struct CallMetrics(BTreeMap<String, [Counts; 2]>);

#[derive(Debug, Default)]
struct Counts {
    codes: [AtomicU64; CODES.len()],
    /// Non-cumulative bucket counts. A call slower than the last bound is counted only in `codes`.
    buckets: [AtomicU64; BUCKETS.len()],
    micros: AtomicU64,
}

impl Counts {
    fn add(&self, code: Code, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.codes[code as usize].fetch_add(1, Relaxed);
        self.micros.fetch_add(micros, Relaxed);
        if let Some(bucket) = BUCKETS.iter().position(|(_, upper_bound)| micros <= *upper_bound) {
            self.buckets[bucket].fetch_add(1, Relaxed);
        }
    }
}

impl CallMetrics {
    pub(crate) fn new() -> Arc<CallMetrics> {
        let calls = PROTOCOL.services().flat_map(|service| service.methods().collect::<Vec<_>>());
        let path = |call: prost_reflect::MethodDescriptor| {
            format!("/{}/{}", call.parent_service().full_name(), call.name())
        };
        Arc::new(CallMetrics(calls.map(|call| (path(call), Default::default())).collect()))
    }

    /// Runs a call and counts it under the given protocol.
    pub(crate) async fn count<F: Future<Output = Response>>(
        &self,
        transport: Transport,
        request: Request,
        next: impl FnOnce(Request) -> F,
    ) -> Response {
        let Some(counts) = self.0.get(request.uri().path()) else { return next(request).await };
        let mut call = InFlightCall {
            counts: &counts[transport as usize],
            began: Instant::now(),
            code: Code::Cancelled,
        };
        let response = next(request).await;
        call.code = code(&response);
        response
    }

    /// Renders the metrics in the Prometheus text format.
    pub(crate) fn render(&self) -> String {
        let mut text = String::new();
        let all = || {
            let calls = self.0.iter().flat_map(|(path, counts)| {
                let name = path.rsplit('.').next().unwrap_or(path);
                Transport::ALL.map(|(transport, label)| {
                    (format!("method=\"{name}\",over=\"{label}\""), &counts[transport as usize])
                })
            });
            calls.filter(|(_, counts)| counts.codes.iter().any(|code| code.load(Relaxed) > 0))
        };
        write_header(&mut text, CALLS);
        for (labels, counts) in all() {
            let codes = CODES.iter().zip(&counts.codes).map(|(name, count)| (name, count.load(Relaxed)));
            for (code, count) in codes.filter(|(_, count)| *count > 0) {
                write_line(&mut text, format_args!("{CALLS}{{{labels},code=\"{code}\"}} {count}"));
            }
        }
        write_header(&mut text, SECONDS);
        for (labels, counts) in all() {
            let mut so_far = 0;
            for ((upper_bound, _), bucket) in BUCKETS.iter().zip(&counts.buckets) {
                so_far += bucket.load(Relaxed);
                write_line(
                    &mut text,
                    format_args!("{SECONDS}_bucket{{{labels},le=\"{upper_bound}\"}} {so_far}"),
                );
            }
            // The count is read after the buckets, so it is never less than their sum.
            let count: u64 = counts.codes.iter().map(|code| code.load(Relaxed)).sum();
            write_line(&mut text, format_args!("{SECONDS}_bucket{{{labels},le=\"+Inf\"}} {count}"));
            let seconds = Duration::from_micros(counts.micros.load(Relaxed)).as_secs_f64();
            write_line(&mut text, format_args!("{SECONDS}_sum{{{labels}}} {seconds}"));
            write_line(&mut text, format_args!("{SECONDS}_count{{{labels}}} {count}"));
        }
        text
    }
}

fn write_header(text: &mut String, name: &str) {
    let metric = METRICS.iter().find(|metric| metric.name == name).expect("the metric is listed in METRICS");
    write_line(text, format_args!("# HELP {name} {}", metric.meaning));
    write_line(text, format_args!("# TYPE {name} {}", metric.kind));
}

fn write_line(text: &mut String, line: std::fmt::Arguments<'_>) {
    writeln!(text, "{line}").expect("writing to a String cannot fail");
}

/// Records a call when it is dropped. A call that is dropped before its response counts as cancelled by the
/// caller.
struct InFlightCall<'a> {
    counts: &'a Counts,
    began: Instant,
    code: Code,
}

impl Drop for InFlightCall<'_> {
    fn drop(&mut self) {
        self.counts.add(self.code, self.began.elapsed());
    }
}

/// Reads the status code from the response headers, which carry it for a rejected call. A stream is counted
/// by how it started.
fn code(response: &Response) -> Code {
    match response.headers().get("grpc-status") {
        Some(code) => Code::from_bytes(code.as_bytes()),
        None if response.status() == StatusCode::OK => Code::Ok,
        None => Code::InvalidArgument,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_code_has_its_number() {
        for (number, name) in CODES.iter().enumerate() {
            let code = Code::from_bytes(number.to_string().as_bytes());
            assert_eq!(code as usize, number);
            let debug_name = format!("{code:?}").to_uppercase();
            assert_eq!(debug_name, name.replace('_', ""));
        }
    }

    #[test]
    fn buckets_are_cumulative_and_unused_methods_are_omitted() {
        let metrics = CallMetrics::new();
        let counts = &metrics.0["/raftsman.v1.JobService/Submit"][Transport::Http as usize];
        counts.add(Code::Ok, Duration::from_micros(900));
        counts.add(Code::Ok, Duration::from_micros(2_500));
        counts.add(Code::Unavailable, Duration::from_secs(60));
        let rendered = metrics.render();
        let submit = "method=\"JobService/Submit\",over=\"http\"";
        for line in [
            format!("raftsman_calls_total{{{submit},code=\"OK\"}} 2"),
            format!("raftsman_calls_total{{{submit},code=\"UNAVAILABLE\"}} 1"),
            format!("raftsman_call_seconds_bucket{{{submit},le=\"0.001\"}} 1"),
            format!("raftsman_call_seconds_bucket{{{submit},le=\"0.0025\"}} 2"),
            format!("raftsman_call_seconds_bucket{{{submit},le=\"30\"}} 2"),
            format!("raftsman_call_seconds_bucket{{{submit},le=\"+Inf\"}} 3"),
            format!("raftsman_call_seconds_count{{{submit}}} 3"),
            format!("raftsman_call_seconds_sum{{{submit}}} 60.0034"),
        ] {
            assert!(rendered.lines().any(|rendered| rendered == line), "{line} is not in\n{rendered}");
        }
        assert!(!rendered.contains("over=\"grpc\"") && !rendered.contains("ListJobs"), "{rendered}");
    }
}
