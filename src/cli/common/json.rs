//! The JSON output of commands. Protocol messages are serialized by `protocol::json`, as in the HTTP API, so a
//! new field needs no change here.
//!
//! `cli_shape` contains every difference from the HTTP API: the names and values that scripts relied on before
//! that API existed.

mod cli_shape;

use std::collections::BTreeMap;

use prost::Message;
use prost_reflect::DynamicMessage;
use raftsman_domain::{Millis, Timestamp};
use raftsman_protocol::json::{Json, Object, PROTOCOL, write};
use raftsman_protocol::{pb, read_duration, read_timestamp};
use serde::Serialize;

use cli_shape::in_cli_shape;

/// A protocol message that commands print.
pub(crate) trait Record: Message {
    const NAME: &'static str;
}

macro_rules! records {
    ($($name:ident)*) => {
        $(impl Record for pb::$name {
            const NAME: &'static str = stringify!($name);
        })*

        #[cfg(test)]
        const RECORDS: &[&str] = &[$(stringify!($name)),*];
    };
}

records! {
    // Resources.
    Alarm AlarmTarget AuditRecord ClusterNode GetCallerResponse Token LoginSession Feedback FeedbackGroup GroupStats JobLogEntry JobTrackerAddress Limit Node NodeEvent NodeGroup NodeLogLevel
    ProcessInfo Run Series Silence SlowEntry StoredFeedback StoredJob
    // Responses to operations.
    CancelResponse CreateTokenResponse RevokeTokenResponse DeleteResponse DigestResponse DismissRunResponse DrainTaskTrackerResponse DropFeedbackResponse FinishUpgradeResponse InitResponse
    PauseAllGroupsResponse ResumeAllGroupsResponse RejectResponse
    PauseGroupResponse ResumeGroupResponse ResumeResponse RetryFeedbackResponse RetryResponse SetSlotsResponse
    SilenceAlarmResponse SuspendResponse TerminateResponse TestTargetResponse TriggerResponse
    UndrainTaskTrackerResponse UnsilenceAlarmResponse UpdateResponse WaitResponse
    DeleteTargetResponse SetTargetResponse
    // Job sets, revisions and schedules.
    ApplyJobsResponse ApplyResult FieldChange JobSetMember ListJobSetResponse ListRevisionsResponse ListSchedulesResponse
    Plan Problem PruneJobsResponse Revision RollbackJobResponse ScheduleStatus UpcomingRun
    // Workflows.
    Approval BackfillResponse Child ExplainResponse GetStepsResponse
    // Checkpoints.
    ListCheckpointsResponse SignalResponse
    // Gates.
    DeleteGateResponse Gate GetGateResponse ReleaseGateKeyResponse SetGateKeyResponse SetGateResponse
}

/// A JSON object with its members sorted by name.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(transparent)]
pub(crate) struct JsonObject(BTreeMap<String, Json>);

impl JsonObject {
    /// Adds or replaces a member.
    pub(crate) fn with(mut self, name: &str, value: impl Into<Json>) -> JsonObject {
        self.0.insert(name.into(), value.into());
        self
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = (&String, &Json)> {
        self.0.iter()
    }
}

impl From<JsonObject> for Json {
    fn from(to_json: JsonObject) -> Json {
        Object(to_json.0.into_iter().collect()).into()
    }
}

/// Converts a protocol message to the JSON object that commands print.
pub(crate) fn to_json<Printed: Record>(record: &Printed) -> JsonObject {
    let descriptor = PROTOCOL.get_message_by_name(&format!("raftsman.v1.{}", Printed::NAME));
    let descriptor = descriptor.expect("a test checks that every record has a descriptor");
    let message = DynamicMessage::decode(descriptor, record.encode_to_vec().as_slice());
    let message = message.expect("the message was just encoded");
    in_cli_shape(&message, write(&message))
}

/// A message that is converted by [`to_json`] only if it is printed as JSON. The first conversion loads the protocol's
/// descriptors, which takes longer than the rest of a short command.
#[derive(Debug)]
pub(crate) struct LazyJson<'a, Printed>(pub(crate) &'a Printed);

impl<Printed: Record> Serialize for LazyJson<'_, Printed> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        to_json(self.0).serialize(serializer)
    }
}

/// Formats a time as `2031-04-05T06:07:08.009Z`, or as an empty string if it is absent or out of range.
pub(crate) fn time(at: Option<prost_types::Timestamp>) -> String {
    timestamp(at).map(|at| at.to_string()).unwrap_or_default()
}

pub(crate) fn timestamp(at: Option<prost_types::Timestamp>) -> Option<Timestamp> {
    at.and_then(|at| read_timestamp(at).ok())
}

pub(crate) fn millis(duration: prost_types::Duration) -> Millis {
    read_duration(duration).unwrap_or_default()
}

/// Strips the prefix from a protobuf enum name: `JOB_STATE_SUCCEEDED` becomes `SUCCEEDED`. An unspecified
/// value becomes an empty string.
pub(crate) fn enum_name<'a>(name: &'a str, prefix: &str) -> &'a str {
    let enum_name = name.strip_prefix(prefix).unwrap_or(name);
    if enum_name == "UNSPECIFIED" { "" } else { enum_name }
}

pub(crate) fn job_state(state: pb::JobState) -> &'static str {
    enum_name(state.as_str_name(), "JOB_STATE_")
}

pub(crate) fn run_state(state: pb::RunState) -> &'static str {
    enum_name(state.as_str_name(), "RUN_STATE_")
}

/// Formats a job type in lower case, such as `real_time`, which is how LTS job types are written everywhere.
pub(crate) fn job_type(job_type: pb::JobType) -> String {
    enum_name(job_type.as_str_name(), "JOB_TYPE_").to_lowercase()
}

pub(crate) fn node_type(node_type: pb::NodeType) -> String {
    enum_name(node_type.as_str_name(), "NODE_TYPE_").to_lowercase()
}

#[cfg(test)]
mod tests {
    use prost_reflect::{FieldDescriptor, Kind, MapKey, MessageDescriptor, Value};

    use super::*;

    #[test]
    fn job_json_includes_its_run_and_omits_absent_fields() {
        let at = Some(raftsman_protocol::timestamp(Timestamp::from_millis(1_933_135_628_009)));
        let cron = pb::CronSchedule {
            expression: "0 * * * *".into(),
            time_zone: "UTC".into(),
            ..Default::default()
        };
        let stored = pb::StoredJob {
            job_id: "42.0".into(),
            spec: Some(pb::Job {
                task_id: "t1".into(),
                node_group: "trade".into(),
                kind: "sh".into(),
                payload: "{\"x\":1}".into(),
                schedule: Some(pb::job::Schedule::Cron(cron)),
                ..Default::default()
            }),
            revision: 1,
            job_type: pb::JobType::Cron.into(),
            state: pb::JobState::Dead.into(),
            create_time: at,
            run: Some(pb::Run {
                run_id: "42.0/0".into(),
                count: 1,
                state: pb::RunState::Dead.into(),
                result: vec![0xff, 0xfe].into(),
                attempts: vec![pb::Attempt {
                    execution: 44_040_192,
                    execution_id: "42.0".into(),
                    tasktracker: "w1".into(),
                    end: pb::AttemptEnd::Reclaimed.into(),
                    reclaim_reason: pb::ReclaimReason::Silence.into(),
                    ..Default::default()
                }],
                ..Default::default()
            }),
            ..Default::default()
        };
        expect_test::expect![[r#"
            {
              "cancel_requested": false,
              "counts": {
                "cancelled": 0,
                "dead": 0,
                "failed": 0,
                "skipped": 0,
                "succeeded": 0
              },
              "create_time": "2031-04-05T06:07:08.009Z",
              "job_id": "42.0",
              "job_type": "cron",
              "payload_bytes": 0,
              "problems": [],
              "revision": 1,
              "run": {
                "attempts": [
                  {
                    "end": "RECLAIMED",
                    "execution": "44040192",
                    "execution_id": "42.0",
                    "reclaim_reason": "SILENCE",
                    "tasktracker": "w1"
                  }
                ],
                "count": 1,
                "dismissed": false,
                "has_checkpoints": false,
                "has_steps": false,
                "manual": false,
                "out_of_contact": false,
                "outcome_unknown": false,
                "parks": 0,
                "reclaims": 0,
                "result": {
                  "binary_bytes": 2
                },
                "result_base64": "//4=",
                "retries": 0,
                "revision": 0,
                "run_id": "42.0/0",
                "state": "DEAD",
                "stop_requested": false,
                "succeeded_late": false
              },
              "secret_param_names": [],
              "spec": {
                "cron": {
                  "dst": "",
                  "expression": "0 * * * *",
                  "time_zone": "UTC"
                },
                "kind": "sh",
                "labels": {},
                "may_spawn": [],
                "need_feedback": false,
                "node_group": "trade",
                "params": {},
                "payload": {
                  "x": 1
                },
                "priority": 100,
                "rely_on_previous_cycle": true,
                "retries_max": 0,
                "steps": [],
                "tags": [],
                "task_id": "t1",
                "tolerate": 0
              },
              "state": "DEAD"
            }"#]]
        .assert_eq(&serde_json::to_string_pretty(&to_json(&stored)).unwrap());
    }

    /// Builds a message with every field set. In a oneof, the last field wins.
    fn filled(of: &MessageDescriptor) -> DynamicMessage {
        let mut message = DynamicMessage::new(of.clone());
        of.fields().for_each(|field| message.set_field(&field, sample_value(&field)));
        message
    }

    fn sample_value(field: &FieldDescriptor) -> Value {
        let one = match field.kind() {
            _ if field.is_map() => {
                return Value::Map([(MapKey::String("x".into()), Value::String("y".into()))].into());
            }
            // Use a value that differs from the one printed when the field is absent.
            Kind::Bool => Value::Bool(!field.supports_presence()),
            Kind::Double => Value::F64(0.5),
            Kind::Int32 => Value::I32(7),
            Kind::Int64 => Value::I64(7),
            Kind::Uint32 => Value::U32(7),
            Kind::Uint64 => Value::U64(7),
            Kind::String => Value::String("x".into()),
            Kind::Bytes => Value::Bytes("x".into()),
            Kind::Enum(enum_type) => {
                Value::EnumNumber(enum_type.values().map(|enum_name| enum_name.number()).max().unwrap_or(0))
            }
            // A step contains steps, so filling them would never end.
            Kind::Message(inner) if inner == *field.parent_message() => {
                Value::Message(DynamicMessage::new(inner))
            }
            Kind::Message(inner) => Value::Message(filled(&inner)),
            kind => panic!("{} is {kind:?}", field.full_name()),
        };
        if field.is_list() { Value::List(vec![one]) } else { one }
    }

    /// Returns two messages for each field, including nested fields, that differ only in that field.
    fn pairs(of: &MessageDescriptor) -> Vec<(String, DynamicMessage, DynamicMessage)> {
        let mut pairs = Vec::new();
        // Secrets are never printed.
        for field in of.fields().filter(|field| field.name() != "secret_params") {
            let with = |value: Value| {
                let mut message = filled(of);
                message.set_field(&field, value);
                message
            };
            let mut without = with(sample_value(&field));
            without.clear_field(&field);
            pairs.push((field.name().to_owned(), with(sample_value(&field)), without));
            let Kind::Message(inner) = field.kind() else { continue };
            if field.is_map() || inner == *of || inner.package_name() != of.package_name() {
                continue;
            }
            let whole = |inner| {
                if field.is_list() { Value::List(vec![Value::Message(inner)]) } else { Value::Message(inner) }
            };
            for (name, one, other) in self::pairs(&inner) {
                pairs.push((format!("{}.{name}", field.name()), with(whole(one)), with(whole(other))));
            }
        }
        pairs
    }

    #[test]
    fn every_field_of_every_record_is_printed() {
        let (mut tried, mut missing) = (0, Vec::new());
        for record in RECORDS {
            let descriptor = PROTOCOL.get_message_by_name(&format!("raftsman.v1.{record}")).expect(record);
            let printed = |message| Json::from(in_cli_shape(&message, write(&message))).to_string();
            for (field, with, without) in pairs(&descriptor) {
                tried += 1;
                if printed(with) == printed(without) {
                    missing.push(format!("{record}.{field}"));
                }
            }
        }
        assert!(tried > 500, "only {tried} fields were tried");
        assert_eq!(missing, [""; 0]);
    }
}
