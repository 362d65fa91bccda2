//! Parses the job of LTS's `job_add_cmd` HTTP command: LTS's `Job` class as JSON, plus two fields that LTS
//! does not have, `kind` and `timeZone`.

use std::collections::BTreeSet;

use raftsman_domain::{FieldError, Timestamp};
use raftsman_protocol::{pb, timestamp};
use serde_json::Value;

use super::convert::{Options, convert};
use super::row::Row;
use super::table::Table;
use crate::{Record, SourceTable as _, snake_case};

/// The fields that affect the job.
const FIELDS: [&str; 15] = [
    "taskId",
    "taskTrackerNodeGroup",
    "submitNodeGroup",
    "needFeedback",
    "extParams",
    "priority",
    "maxRetryTimes",
    "triggerTime",
    "cronExpression",
    "repeatCount",
    "repeatInterval",
    "replaceOnExist",
    "relyOnPrevCycle",
    "kind",
    "timeZone",
];
/// Other fields that LTS clients and consoles send: values computed by the getters of `Job`, and the fields
/// of its stored form, `JobPo`.
const ACCEPTED_EXTRA_FIELDS: [&str; 15] = [
    "cron",
    "repeatable",
    "schedule",
    "jobId",
    "jobType",
    "realTaskId",
    "internalExtParams",
    "retryTimes",
    "repeatedCount",
    "isRunning",
    "running",
    "taskTrackerIdentity",
    "gmtCreated",
    "gmtModified",
    "lastGenerateTriggerTime",
];

/// Converts LTS's job JSON to a job, as of `now`.
///
/// # Errors
/// Describes the problem under the name of LTS's parameter, `job`.
pub fn parse_job_command(text: &str, options: &Options, now: Timestamp) -> Result<pb::Job, FieldError> {
    let invalid = |problem: String| FieldError::new("job", problem);
    let object = match serde_json::from_str(text) {
        Ok(Value::Object(object)) => object,
        Ok(_) => return Err(invalid("is JSON, but not an object".into())),
        Err(error) => {
            return Err(invalid(format!("is not JSON; send the LTS job as a JSON object: {error}")));
        }
    };
    let known: BTreeSet<String> =
        FIELDS.iter().chain(&ACCEPTED_EXTRA_FIELDS).map(|name| snake_case(name)).collect();
    let unknown: Vec<&str> =
        object.keys().filter(|name| !known.contains(&snake_case(name))).map(String::as_str).collect();
    if !unknown.is_empty() {
        // Without this check, a misspelled cronExpression would create a job that runs once, immediately.
        let problem =
            format!("has unknown fields: {}; valid fields are {}", unknown.join(", "), FIELDS.join(", "));
        return Err(invalid(problem));
    }
    let record = Record::from_json(object, Table::SCHEMA);
    let row = Row::read(&record).map_err(|note| invalid(note.message))?;
    if row.ignored_count.is_some() {
        return Err(invalid("repeat_interval is missing or 0".into()));
    }
    if row.need_feedback && row.submit_node_group.is_empty() {
        return Err(invalid(
            "submitNodeGroup is missing; needFeedback requires a group to deliver the result to".into(),
        ));
    }
    let options = Options {
        kind: record.get("kind").map_or_else(|| options.kind.clone(), str::to_owned),
        time_zone: record.get("time_zone").map(str::to_owned).or_else(|| options.time_zone.clone()),
        cron_is_new: true,
        ..options.clone()
    };
    let imported =
        convert(&row, false, now, &options, &mut Vec::new()).map_err(|note| invalid(note.message))?;
    let mut job = imported.job;
    // A new job starts at its trigger time, or now. Only imported jobs are aligned to an earlier first fire
    // time.
    if let Some(pb::job::Schedule::Repeat(repeat)) = &mut job.schedule {
        repeat.first_time = row.trigger_time.map(|at| timestamp(Timestamp::from_millis(at)));
    }
    let replace = matches!(record.get("replace_on_exist"), Some("1" | "true"));
    let on_conflict = if replace { pb::OnConflict::Replace } else { pb::OnConflict::Ignore };
    Ok(pb::Job { on_conflict: on_conflict.into(), ..job })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_800_000_000_000);

    fn job(text: &str) -> Result<pb::Job, String> {
        parse_job_command(text, &Options::default(), NOW).map_err(|invalid| invalid.to_string())
    }

    #[test]
    fn lts_field_names_are_accepted() {
        let text = r#"{"taskId":"t_1","taskTrackerNodeGroup":"trade","extParams":{"city":"北京"},"priority":7,
            "maxRetryTimes":3,"cronExpression":"0 0/1 * * * ?","replaceOnExist":true,"relyOnPrevCycle":false,
            "kind":"order","timeZone":"Asia/Shanghai","needFeedback":true,"submitNodeGroup":"web"}"#;
        let job = job(text).expect("the input is valid");
        assert_eq!((job.task_id.as_str(), job.node_group.as_str(), job.priority), ("t_1", "trade", Some(7)));
        assert_eq!(job.params.get("city").map(String::as_str), Some("北京"));
        assert_eq!((job.on_conflict(), job.rely_on_previous_cycle), (pb::OnConflict::Replace, Some(false)));
        assert_eq!(job.retry.map(|retry| retry.retries_max), Some(3));
        assert_eq!((job.need_feedback, job.submit_node_group.as_str()), (true, "web"));
        let Some(pb::job::Schedule::Cron(cron)) = job.schedule else { panic!("expected a cron job") };
        assert_eq!((job.kind.as_str(), cron.time_zone.as_str()), ("order", "Asia/Shanghai"));
    }

    #[test]
    fn repeat_job_starts_at_its_trigger_time_or_now() {
        let first = |extra: &str| {
            let text = format!(
                r#"{{"taskId":"t","taskTrackerNodeGroup":"g","repeatCount":3,"repeatInterval":50{extra}}}"#
            );
            let Some(pb::job::Schedule::Repeat(repeat)) = job(&text).expect("the input is valid").schedule
            else {
                panic!("expected a repeat job")
            };
            (repeat.count, repeat.first_time.map(|at| at.seconds))
        };
        assert_eq!(first(""), (Some(3), None));
        assert_eq!(first(r#","triggerTime":1900000000000"#), (Some(3), Some(1_900_000_000)));
    }

    #[test]
    fn unknown_fields_are_rejected_and_lts_client_fields_accepted() {
        let typo = r#"{"taskId":"t","taskTrackerNodeGroup":"g","cronExpresion":"0 0 2 * * ?","prio":null}"#;
        let message = job(typo).unwrap_err();
        assert!(
            message.starts_with("job: has unknown fields: cronExpresion, prio; valid fields are taskId, "),
            "{message}"
        );
        // LTS 1.7 serializes a Job together with the values that its getters compute.
        let whole = r#"{"cron":false,"extParams":{"a":"b"},"maxRetryTimes":0,"needFeedback":false,"priority":100,
            "relyOnPrevCycle":true,"repeatCount":0,"repeatable":false,"replaceOnExist":false,"taskId":"t",
            "taskTrackerNodeGroup":"g"}"#;
        let schedule = job(whole).expect("the input is valid").schedule;
        assert!(matches!(schedule, Some(pb::job::Schedule::RealTime(_))), "{schedule:?}");
        assert!(job(r#"{"task_id":"t","TASK_TRACKER_NODE_GROUP":"g","gmt_created":1}"#).is_ok());
    }

    #[test]
    fn errors_name_the_job_parameter() {
        assert_eq!(job("7"), Err("job: is JSON, but not an object".into()));
        assert!(job("{").unwrap_err().starts_with("job: is not JSON"));
        assert_eq!(job(r#"{"taskId":"t"}"#), Err("job: task_tracker_node_group is missing".into()));
        let feedback = r#"{"taskId":"t","taskTrackerNodeGroup":"g","needFeedback":true}"#;
        assert!(job(feedback).unwrap_err().starts_with("job: submitNodeGroup is missing"));
        let bad = r#"{"taskId":"t","taskTrackerNodeGroup":"g","cronExpression":"* * *"}"#;
        assert!(job(bad).unwrap_err().contains("has 3 fields"), "{bad}");
    }
}
