//! Fuzz targets for the conversion of public protocol requests into domain values.

use prost::Message;
use raftsman_domain::{ExecutionId, JobId, JobSpec, Millis, RunId, SecretParams, SessionId, Timestamp};

use super::{parse_id, parse_job, parse_result, pb, result_to_wire};

/// Checks that a job is either rejected with violations, or is valid and survives a round trip.
#[doc(hidden)]
pub fn job(data: &[u8]) {
    let Ok(job) = pb::Job::decode(data) else { return };
    let now = Timestamp::from_millis(1_900_000_000_000);
    match parse_job(job, now) {
        Err(violations) => assert!(!violations.is_empty(), "the job was rejected without a violation"),
        Ok(spec) => {
            assert_eq!(spec.check(), Ok(()), "an accepted job must be valid");
            let spec = JobSpec { secret_params: SecretParams::default(), ..spec };
            assert_eq!(
                parse_job(pb::Job::with_payloads(spec.clone()), now),
                Ok(spec),
                "the job must survive a round trip"
            );
        }
    }
}

/// Checks that an execution result is either rejected with violations or survives a round trip.
#[doc(hidden)]
pub fn result(data: &[u8]) {
    let Ok(result) = pb::ExecutionResult::decode(data) else { return };
    match parse_result(result) {
        Err(violations) => assert!(!violations.is_empty(), "the result was rejected without a violation"),
        Ok((execution, outcome)) => {
            let reparsed = parse_result(result_to_wire(execution, outcome.clone()));
            assert_eq!(reparsed, Ok((execution, outcome)), "the result must survive a round trip");
        }
    }
}

/// Parses the input as each kind of id, as a timestamp and as a duration.
#[doc(hidden)]
pub fn ids_and_times(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    assert_round_trip::<JobId>(text);
    assert_round_trip::<RunId>(text);
    assert_round_trip::<ExecutionId>(text);
    assert_round_trip::<SessionId>(text);
    assert_round_trip::<Timestamp>(text);
    assert_round_trip::<Millis>(text);
    let _ = parse_id::<JobId>("job_id", text);
}

/// Checks that a parsed value prints as a text that parses to the same value.
fn assert_round_trip<T: std::str::FromStr<Err: std::fmt::Debug> + ToString + PartialEq + std::fmt::Debug>(
    text: &str,
) {
    let Ok(value) = text.parse::<T>() else { return };
    let printed = value.to_string();
    assert_eq!(
        printed.parse::<T>().expect("a printed value can be parsed"),
        value,
        "{text:?} printed {printed:?}"
    );
}
