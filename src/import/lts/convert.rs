//! Converts an LTS row to a Raftsman job.
//!
//! The conversion preserves names, priority, parameters, the schedule, remaining retries, `relyOnPrevCycle`,
//! the time zone and LTS's DST rule. A row whose meaning would change is rejected with a reason.

use std::collections::BTreeMap;

use bytes::Bytes;
use raftsman_calendar::normalize_zone;
use raftsman_domain::{
    Backoff, CronSchedule, DstRule, FieldError, Kind, Millis, MisfirePolicy, RepeatSchedule, RetryPolicy,
    Schedule, Timestamp, limits,
};
use raftsman_protocol::{JSON, pb};

use super::row::{LtsSchedule, Repeat, Row};
use crate::{CronZone, ImportedJob, Note, Reason, RepeatGrid, check_field_count, cron, quartz};

/// The longest task id that LTS accepts.
const TASK_ID_CHARS_MAX: usize = 64;

/// The import settings that LTS rows do not contain.
#[derive(Clone, Debug)]
pub struct Options {
    /// The default job kind. `kind_param` and `kinds_by_group` take precedence, in that order.
    pub kind: String,
    /// The job kind for each node group.
    pub kinds_by_group: BTreeMap<String, String>,
    /// The parameter whose value is the kind. LTS applications typically dispatch on such a parameter.
    pub kind_param: Option<String>,
    /// Whether to also pass the parameters as the payload, as a JSON object.
    pub params_as_payload: bool,
    /// The time zone of the old JobTrackers' JVMs. Cron jobs require it.
    pub time_zone: Option<String>,
    pub dst: DstRule,
    /// LTS's `job.max.retry.times`.
    pub retries_max: u32,
    /// LTS's `jobtracker.job.retry.interval.millis`.
    pub retry_delay: Millis,
    /// Whether cron expressions are new and should be read as written. Otherwise they are imported as LTS
    /// interpreted them.
    pub cron_is_new: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            kind: "lts".into(),
            kinds_by_group: BTreeMap::new(),
            kind_param: None,
            params_as_payload: false,
            time_zone: None,
            dst: DstRule::SkipSecond,
            retries_max: 10,
            retry_delay: Millis::from_secs(30),
            cron_is_new: false,
        }
    }
}

impl Options {
    /// Validates the options.
    ///
    /// # Errors
    /// Returns one error for each invalid option, named after its command-line flag.
    pub fn check(&self) -> Result<(), Vec<FieldError>> {
        let mut errors = Vec::new();
        let kinds = self.kinds_by_group.values().chain([&self.kind]);
        errors.extend(
            kinds.filter_map(|kind| Kind::new(kind).err()).map(|e| FieldError::new("--kind", e.problem)),
        );
        if let Some(zone) = &self.time_zone {
            let named = |e: FieldError| FieldError::new("--time-zone", e.problem);
            errors.extend(normalize_zone(zone).err().map(named));
        }
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }

    fn kind_of(&self, row: &Row) -> String {
        let from_param = self.kind_param.as_ref().and_then(|name| row.params.texts.get(name));
        from_param.or_else(|| self.kinds_by_group.get(&row.node_group)).unwrap_or(&self.kind).clone()
    }
}

/// Converts a row and adds a note for each difference in behavior. `is_executing` means that one of the job's
/// cycles was running during the export.
pub(super) fn convert(
    row: &Row,
    is_executing: bool,
    now: Timestamp,
    options: &Options,
    notes: &mut Vec<Note>,
) -> Result<ImportedJob, Note> {
    let mut grid = None;
    let schedule = match &row.schedule {
        LtsSchedule::Once(None) => Schedule::RealTime,
        LtsSchedule::Once(Some(at)) => once(Timestamp::from_millis(*at), now, notes),
        LtsSchedule::Cron(expression) => Schedule::Cron(cron_schedule(expression, now, options, notes)?),
        LtsSchedule::Repeat(repeat) => {
            let (schedule, repeat_grid) = self::repeat(*repeat, is_executing, now, notes)?;
            grid = Some(repeat_grid);
            Schedule::Repeat(schedule)
        }
    };
    if !row.rely_on_previous_cycle && row.is_periodic() {
        notes.push(Note::new(Reason::CatchUpBounded, "relyOnPrevCycle is false"));
    }
    if !row.params.converted.is_empty() {
        notes.push(Note::new(Reason::ParamsConverted, row.params.converted.join(", ")));
    }
    let need_feedback = row.need_feedback && !row.submit_node_group.is_empty();
    if row.need_feedback && !need_feedback {
        notes.push(Note::new(Reason::FeedbackNotCarried, "submit_node_group is missing"));
    }
    if let Some(count) = row.ignored_count {
        notes.push(Note::new(
            Reason::RunsOnce,
            format!("repeat_count is {count}, repeat_interval is missing or 0"),
        ));
    }
    if row.is_running {
        notes.push(Note::new(Reason::Locked, "is_running is 1"));
    }
    let misfire = match row.rely_on_previous_cycle {
        true => MisfirePolicy::RunOnceLate,
        false => MisfirePolicy::CatchUp(limits::CATCH_UP_MAX),
    };
    let chars = row.real_task_id.chars().count();
    if chars > TASK_ID_CHARS_MAX {
        let problem = format!("task_id: has {chars} characters; at most {TASK_ID_CHARS_MAX} are allowed");
        return Err(Note::new(Reason::FieldInvalid, problem));
    }
    let (payload, content_type) = payload(row, options);
    let job = pb::Job {
        task_id: row.real_task_id.clone(),
        node_group: row.node_group.clone(),
        kind: options.kind_of(row),
        content_type,
        payload,
        params: row.params.texts.clone(),
        priority: Some(row.priority),
        schedule: Some(schedule.into()),
        retry: Some(retries(row, options, notes).into()),
        rely_on_previous_cycle: Some(row.rely_on_previous_cycle),
        misfire: Some(misfire.into()),
        need_feedback,
        submit_node_group: row.submit_node_group.clone(),
        ..pb::Job::default()
    };
    Ok(ImportedJob { grid, ..ImportedJob::validated(job, "lts", &row.fingerprint(), now)? })
}

fn once(at: Timestamp, now: Timestamp, notes: &mut Vec<Note>) -> Schedule {
    if at < now {
        notes.push(Note::new(Reason::OverdueRunsNow, format!("was due at {at}")));
    }
    Schedule::TriggerTime(at)
}

fn cron_schedule(
    written: &str,
    now: Timestamp,
    options: &Options,
    notes: &mut Vec<Note>,
) -> Result<CronSchedule, Note> {
    let zone = CronZone { name: options.time_zone.clone(), dst: options.dst };
    if !options.cron_is_new {
        return quartz(written, &zone, now, Reason::CronAsLtsRan, notes);
    }
    check_field_count(written)?;
    cron(written.to_owned(), &zone, now)
}

/// Converts a repeat schedule. The remaining count continues at intervals from the first fire time. LTS
/// counts only cycles that ran.
fn repeat(
    repeat: Repeat,
    is_executing: bool,
    now: Timestamp,
    notes: &mut Vec<Note>,
) -> Result<(RepeatSchedule, RepeatGrid), Note> {
    let finished = repeat.repeated.saturating_add(is_executing.into());
    let remaining = match u64::try_from(repeat.count) {
        Err(_) => None,
        Ok(count) if finished >= count => {
            let message = format!("{} of {count} cycles have finished", repeat.repeated);
            return Err(Note::new(Reason::RepeatFinished, message));
        }
        Ok(count) => Some(count - finished),
    };
    if let (Some(remaining), true) = (remaining, finished > 0) {
        notes.push(Note::new(
            Reason::CountContinues,
            format!("{remaining} of {} cycles remain", repeat.count),
        ));
    }
    if repeat.first_fire.is_none() {
        notes.push(Note::new(Reason::GridGuessed, "__LTS_Repeat_Job_First_Fire_Time is not set"));
    }
    let origin = repeat.first_fire.or(repeat.trigger_time).map_or(now, Timestamp::from_millis);
    let grid = RepeatGrid { origin, interval: Millis::new(repeat.interval) };
    let first = Some(grid.next_after(now));
    Ok((RepeatSchedule { interval: grid.interval, count: remaining, first }, grid))
}

fn retries(row: &Row, options: &Options, notes: &mut Vec<Note>) -> RetryPolicy {
    let wanted = row.max_retry_times;
    let allowed = wanted.min(options.retries_max);
    if allowed < wanted {
        notes.push(Note::new(Reason::RetriesCapped, format!("{wanted} requested, limited to {allowed}")));
    }
    // A periodic job starts each cycle with all of its retries.
    let used = if row.is_periodic() { 0 } else { row.retry_times.min(allowed) };
    if used > 0 {
        notes.push(Note::new(Reason::RetriesUsed, format!("{used} of {allowed}")));
    }
    RetryPolicy { retries_max: allowed - used, backoff: Backoff::Fixed(options.retry_delay) }
}

fn payload(row: &Row, options: &Options) -> (Bytes, String) {
    if !options.params_as_payload {
        return (Bytes::new(), String::new());
    }
    let json = serde_json::to_vec(&row.params.texts).expect("a map of strings is serializable");
    (json.into(), JSON.into())
}

#[cfg(test)]
mod tests {
    use raftsman_calendar::PreparedCron;
    use raftsman_protocol::parse_job;

    use super::*;
    use crate::Record;

    const NOW: Timestamp = Timestamp::from_millis(1_800_000_000_000);

    fn row(columns: &[(&str, &str)]) -> Row {
        let fixed = [("task_id", "t1"), ("task_tracker_node_group", "trade"), ("job_id", "j1")];
        let record = Record::from_pairs(fixed.into_iter().chain(columns.iter().copied()));
        Row::read(&record).unwrap_or_else(|note| panic!("{note:?}"))
    }

    fn import_row(columns: &[(&str, &str)], options: &Options) -> (ImportedJob, Vec<&'static str>) {
        let mut notes = Vec::new();
        let converted = convert(&row(columns), false, NOW, options, &mut notes);
        (
            converted.unwrap_or_else(|note| panic!("{note:?}")),
            notes.iter().map(|n| n.reason.as_str()).collect(),
        )
    }

    fn skip_reason(columns: &[(&str, &str)], options: &Options) -> &'static str {
        convert(&row(columns), false, NOW, options, &mut Vec::new())
            .expect_err("the row is skipped")
            .reason
            .as_str()
    }

    fn in_zone(zone: &str) -> Options {
        Options { time_zone: Some(zone.into()), ..Options::default() }
    }

    fn repeat_of(converted: &ImportedJob, now: Timestamp) -> (Option<i64>, u64) {
        let Some(pb::job::Schedule::Repeat(repeat)) = converted.job_at(now).schedule else {
            panic!("expected a repeat job")
        };
        let first = raftsman_protocol::read_timestamp(repeat.first_time.expect("the job has a first time"))
            .expect("the time is valid");
        (repeat.count, first.as_millis())
    }

    #[test]
    fn minimal_row_uses_lts_defaults() {
        let (converted, notes) = import_row(&[], &Options::default());
        let spec = parse_job(converted.job, NOW).expect("the input is valid");
        assert_eq!((spec.priority, spec.retry.retries_max, spec.kind.as_str()), (100, 0, "lts"));
        assert_eq!((spec.schedule, spec.rely_on_previous_cycle), (Schedule::RealTime, true));
        assert_eq!(spec.retry.backoff, Backoff::Fixed(Millis::from_secs(30)));
        assert!(notes.is_empty() && spec.payload.is_empty() && spec.params.is_empty());
    }

    #[test]
    fn rely_on_prev_cycle_is_true_where_the_column_is_null_and_false_catches_up() {
        let cron = [("cron_expression", "0 0 2 * * ?")];
        let (rely, notes) = import_row(&cron, &in_zone("UTC"));
        assert_eq!((rely.job.rely_on_previous_cycle, notes.len()), (Some(true), 0));
        let (free, notes) = import_row(&[cron[0], ("rely_on_prev_cycle", "0")], &in_zone("UTC"));
        assert_eq!((free.job.rely_on_previous_cycle, notes), (Some(false), vec!["CATCH_UP_BOUNDED"]));
        assert_eq!(free.job.misfire, Some(MisfirePolicy::CatchUp(1000).into()));
    }

    /// This is the measured behavior of LTS: it skips times in a DST gap, and runs on the second pass of a
    /// repeated hour.
    #[test]
    fn cron_uses_the_jvm_time_zone_and_the_lts_dst_rule() {
        let fires = |expression: &str, after: &str, count| {
            let (converted, _) = import_row(&[("cron_expression", expression)], &in_zone("America/New_York"));
            let Schedule::Cron(cron) = parse_job(converted.job, NOW).expect("the input is valid").schedule
            else {
                panic!("expected a cron job")
            };
            assert_eq!(cron.dst, DstRule::SkipSecond);
            let after = after.parse().expect("a time");
            let times = PreparedCron::new(&cron).expect("the input is valid").next_after(after, count);
            times.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        let spring = fires("0 30 2 * * ?", "2024-03-09T08:00:00Z", 1);
        assert_eq!(spring, ["2024-03-11T06:30:00.000Z"], "10 March has no 02:30");
        let autumn = fires("0 30 1 * * ?", "2024-11-03T00:00:00Z", 2);
        assert_eq!(autumn, ["2024-11-03T06:30:00.000Z", "2024-11-04T06:30:00.000Z"], "01:30 EST, not EDT");
    }

    #[test]
    fn cron_is_imported_as_lts_interpreted_it() {
        let expression = |converted: ImportedJob| match converted.job.schedule {
            Some(pb::job::Schedule::Cron(cron)) => (cron.expression, cron.time_zone),
            _ => panic!("expected a cron job"),
        };
        let written = [("cron_expression", "0 0 9 ? * MON-FRI/2")];
        let (ran, notes) = import_row(&written, &in_zone("GMT+8"));
        assert_eq!(expression(ran), ("0 0 9 ? * MON-FRI".into(), "Etc/GMT-8".into()));
        assert_eq!(notes, ["CRON_AS_LTS_RAN"]);
        let (new, notes) = import_row(&written, &Options { cron_is_new: true, ..in_zone("UTC") });
        assert_eq!((expression(new).0.as_str(), notes.len()), ("0 0 9 ? * MON-FRI/2", 0));
    }

    #[test]
    fn a_repeat_count_without_an_interval_runs_once() {
        let (once, notes) =
            import_row(&[("repeat_count", "3"), ("trigger_time", "1900000000000")], &Options::default());
        let schedule = parse_job(once.job, NOW).expect("the input is valid").schedule;
        assert_eq!(schedule, Schedule::TriggerTime(Timestamp::from_millis(1_900_000_000_000)));
        assert_eq!(notes, ["RUNS_ONCE"]);
    }

    #[test]
    fn invalid_or_expired_cron_is_skipped() {
        let cron =
            |expression: &'static str| skip_reason(&[("cron_expression", expression)], &in_zone("UTC"));
        assert_eq!(cron("*/5 * * * *"), "CRON_NOT_QUARTZ");
        assert_eq!(cron("@daily"), "CRON_NOT_QUARTZ");
        assert_eq!(cron("0 61 2 * * ?"), "CRON_INVALID");
        assert_eq!(cron("0 0 9 1 * MON"), "CRON_INVALID");
        assert_eq!(cron("0 0 9 * * 2-6"), "CRON_INVALID");
        assert_eq!(cron("0 0 0 31 2 ?"), "CRON_NO_FUTURE");
        assert_eq!(cron("0 0 0 1 1 ? 2020"), "CRON_NO_FUTURE");
        for quartz in ["0 15 10 L * ?", "0 0 9 LW * ?", "0 15 10 ? * 6#3", "0 0 0 15W * ?", "0 0 22-2 * * ?"]
        {
            import_row(&[("cron_expression", quartz)], &in_zone("Asia/Shanghai"));
        }
    }

    #[test]
    fn remaining_count_continues_aligned_to_the_first_fire_time() {
        let first = NOW.as_millis() - 10 * 60_000 - 7;
        let internal = format!("{{\"__LTS_Repeat_Job_First_Fire_Time\":\"{first}\"}}");
        let columns = [
            ("repeat_count", "10"),
            ("repeated_count", "3"),
            ("repeat_interval", "60000"),
            ("internal_ext_params", internal.as_str()),
        ];
        let (converted, notes) = import_row(&columns, &Options::default());
        assert_eq!(notes, ["COUNT_CONTINUES"]);
        assert_eq!(repeat_of(&converted, NOW), (Some(7), first + 11 * 60_000));
        // Submitted an hour later, the job keeps its alignment, and its first run is never before the
        // submission completes.
        let later = NOW + Millis::from_secs(3600);
        assert_eq!(repeat_of(&converted, later), (Some(7), first + 71 * 60_000));
        let close = Timestamp::from_millis(first + 71 * 60_000 - 1);
        assert_eq!(repeat_of(&converted, close), (Some(7), first + 72 * 60_000));
        let mut notes = Vec::new();
        let executing =
            convert(&row(&columns), true, NOW, &Options::default(), &mut notes).expect("cycles remain");
        assert_eq!(repeat_of(&executing, NOW).0, Some(6), "the executing cycle counts as run");
    }

    #[test]
    fn endless_repeat_stays_endless_and_finished_repeat_is_skipped() {
        let endless = [("repeat_count", "-1"), ("repeated_count", "900"), ("repeat_interval", "5000")];
        let (converted, notes) = import_row(&endless, &Options::default());
        assert_eq!((repeat_of(&converted, NOW).0, notes), (None, vec!["GRID_GUESSED"]));
        let finished = [("repeat_count", "5"), ("repeated_count", "5"), ("repeat_interval", "5000")];
        assert_eq!(skip_reason(&finished, &Options::default()), "REPEAT_FINISHED");
    }

    #[test]
    fn one_time_job_keeps_its_unused_retries_up_to_the_cap() {
        let columns = [("max_retry_times", "50"), ("retry_times", "4"), ("trigger_time", "1700000000000")];
        let (converted, notes) = import_row(&columns, &Options::default());
        assert_eq!(converted.job.retry.map(|retry| retry.retries_max), Some(6));
        assert_eq!(notes, ["OVERDUE_RUNS_NOW", "RETRIES_CAPPED", "RETRIES_USED"]);
    }

    #[test]
    fn feedback_is_imported_only_with_a_submit_node_group() {
        let asks = [("need_feedback", "1"), ("submit_node_group", "web")];
        let (message, notes) = import_row(&asks, &Options::default());
        assert_eq!(
            (message.job.need_feedback, message.job.submit_node_group.as_str(), notes.len()),
            (true, "web", 0)
        );
        let (without_group, notes) = import_row(&asks[..1], &Options::default());
        assert_eq!((without_group.job.need_feedback, notes), (false, vec!["FEEDBACK_NOT_CARRIED"]));
    }

    #[test]
    fn the_kind_comes_from_a_parameter_or_the_group_or_the_default() {
        let options = Options {
            kind_param: Some("shardValue".into()),
            kinds_by_group: BTreeMap::from([("trade".into(), "order".into())]),
            params_as_payload: true,
            ..Options::default()
        };
        let (by_param, _) = import_row(&[("ext_params", r#"{"shardValue":"sync"}"#)], &options);
        assert_eq!(by_param.job.kind, "sync");
        assert_eq!(by_param.job.payload, r#"{"shardValue":"sync"}"#);
        assert_eq!(by_param.job.content_type, "application/json");
        assert_eq!(import_row(&[], &options).0.job.kind, "order");
    }

    #[test]
    fn request_id_ignores_runtime_state() {
        let id = |columns: &[(&str, &str)]| import_row(columns, &Options::default()).0.request_id;
        let cycle = [("repeat_count", "9"), ("repeat_interval", "5")];
        let later = [cycle[0], cycle[1], ("repeated_count", "4"), ("gmt_modified", "7"), ("is_running", "1")];
        assert_eq!(id(&cycle), id(&later));
        assert_ne!(id(&[("trigger_time", "1")]), id(&[("trigger_time", "2")]));
        assert_ne!(id(&[]), id(&[("ext_params", r#"{"a":"b"}"#)]));
        assert!(raftsman_domain::RequestId::new(id(&[])).is_ok());
    }

    #[test]
    fn overlong_name_is_reported_by_field() {
        let long = "x".repeat(65);
        let mut long_row = row(&[]);
        long_row.node_group = long;
        let note = convert(&long_row, false, NOW, &Options::default(), &mut Vec::new())
            .expect_err("the row is skipped");
        assert_eq!(note.reason, Reason::FieldInvalid);
        assert!(note.message.starts_with("node_group: has 65 characters"), "{}", note.message);
    }

    #[test]
    fn invalid_options_are_named_after_their_flags() {
        let options = Options { kind: String::new(), ..in_zone("Mars/Olympus") };
        let errors: Vec<String> =
            options.check().expect_err("both options are invalid").iter().map(ToString::to_string).collect();
        assert!(
            errors[0].starts_with("--kind: is empty") && errors[1].starts_with("--time-zone: "),
            "{errors:?}"
        );
    }
}
