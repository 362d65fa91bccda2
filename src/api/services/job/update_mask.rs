//! Converts the field mask and the new values of an update into a patch, and validates the resulting job.

pub(super) mod partial_work;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use prost::Message as _;
use prost_reflect::{DynamicMessage, MessageDescriptor, ReflectMessage as _, Value};
use raftsman_domain::extension::PatchExtension;
use raftsman_domain::{
    FieldError, JobPatch, JobSpec, JobType, PatchError, Schedule, SchedulePatch, Timestamp,
};
use raftsman_protocol::json::PROTOCOL;
use raftsman_protocol::{parse_job, pb};
use tonic::Status;

use super::service::{check_cron, normalize_cron};
use crate::common::handler_support::invalid_argument;

/// The fields that cannot change. A mask may name them with their current value, so that a job can be read and sent back.
const FIXED_FIELDS: [&str; 7] =
    ["task_id", "on_conflict", "real_time", "trace", "debounce", "on_demand", "payload_withheld"];
/// The messages whose fields a mask may name one by one.
const NESTED_FIELDS: [&str; 7] = ["cron", "repeat", "retry", "notify", "gate", "trace", "debounce"];
/// The extension fields that paths with other names change.
const RENAMED_FIELDS: [(&str, &[&str]); 5] = [
    ("workflow", &["steps", "on_failure"]),
    ("sharding", &["shards", "auto_shards", "broadcast", "parallel", "tolerate"]),
    ("start", &["start_time"]),
    ("end", &["end_time"]),
    ("counts_skipped", &["repeat.count_runs"]),
];

static JOB: LazyLock<MessageDescriptor> =
    LazyLock::new(|| PROTOCOL.get_message_by_name("raftsman.v1.Job").expect("the protocol defines Job"));

/// The paths that a mask may name.
static PATHS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let mut paths = Vec::new();
    for field in JOB.fields() {
        paths.push(field.name().to_owned());
        if NESTED_FIELDS.contains(&field.name())
            && let Some(message) = field.kind().as_message()
        {
            paths.extend(message.fields().map(|part| format!("{}.{}", field.name(), part.name())));
        }
    }
    paths
});

pub(super) const TYPE_ADVICE: &str = "to change a job's type, submit it again with on_conflict REPLACE";

pub(super) fn paths(named: Vec<String>) -> Result<BTreeSet<String>, Status> {
    let updatable = || {
        Vec::from_iter(
            PATHS.iter().map(String::as_str).filter(|path| !FIXED_FIELDS.contains(&outermost(path))),
        )
        .join(", ")
    };
    let unknown = |path: &String| {
        let problem = format!("is not an updatable field; the updatable fields are {}", updatable());
        FieldError::new(format!("update_mask.{path:.64}"), problem)
    };
    let is_unknown =
        |path: &&String| secret_name(path).is_none() && !partial_work::is_part(path) && !PATHS.contains(path);
    // Each violation lists all paths, so their number is bounded.
    let wrong_paths: Vec<FieldError> =
        named.iter().filter(is_unknown).take(PATHS.len()).map(unknown).collect();
    if !wrong_paths.is_empty() {
        return Err(invalid_argument(wrong_paths));
    }
    if named.is_empty() {
        let problem = format!("is empty; name at least one of {}", updatable());
        return Err(invalid_argument(vec![FieldError::new("update_mask", problem)]));
    }
    Ok(named.into_iter().collect())
}

/// Returns the name in a path such as `secret_params.token`, which sets or removes one secret param.
pub(super) fn secret_name(path: &str) -> Option<&str> {
    path.strip_prefix("secret_params.")
}

/// Validates the updated job and returns the patch for the named fields.
pub(super) fn patch(
    current: &JobSpec,
    mut values: pb::Job,
    paths: &BTreeSet<String>,
    now: Timestamp,
) -> Result<JobPatch, Vec<FieldError>> {
    let paths = &with_compiled_work(current, &mut values, paths).map_err(|error| vec![error])?;
    let mut merged = pb::Job::with_payloads(current.clone());
    if !paths.contains("secret_params") && paths.iter().any(|path| secret_name(path).is_some()) {
        merged.secret_params.clone_from(current.secret_params.reveal());
    }
    if current.extension.secret_payload || values.payload_withheld() {
        keep_secret_payloads((current, &merged), &mut values, paths).map_err(|error| vec![error])?;
    }
    // A job that is sent back is complete.
    if paths.contains("steps") && !paths.contains("task_id") {
        partial_work::check_step_settings(&merged.steps, &values.steps).map_err(|error| vec![error])?;
    }
    if !paths.contains("steps") && !paths.contains("on_failure") {
        // The steps of a backfill cannot be parsed again, so unchanged steps are checked in their stored form below.
        (merged.steps, merged.on_failure) = (Vec::new(), 0);
    }
    let (mut merged, mut found) = overlay(merged, &values, paths, current);
    let touches_cron = paths.iter().any(|path| path.starts_with("cron"));
    if found.is_empty()
        && let (Some(pb::job::Schedule::Cron(cron)), Schedule::Cron(has)) =
            (&mut merged.schedule, &current.schedule)
        && touches_cron
        && !cron.expression.trim().is_empty()
    {
        let checked = normalize_cron(cron, Some(has)).and_then(|()| check_cron(cron.clone(), now));
        found.extend(checked.err().into_iter().flatten());
    }
    let mut patch = match parse_job(merged, now) {
        Ok(spec) if found.is_empty() => patch_of_paths(&spec, paths),
        parsed => return Err(found.into_iter().chain(parsed.err().into_iter().flatten()).collect()),
    };
    patch.extension.drop_unchanged_defaults(&current.extension);
    // The patch may hold stored payloads, which must stay secret even if another update lifts the flag first.
    if current.extension.secret_payload && (patch.payload.is_some() || patch.extension.workflow.is_some()) {
        patch.extension.secret_payload.get_or_insert(true);
    }
    let Some(workflow) = &current.extension.workflow else { return Ok(patch) };
    if workflow.steps.is_empty() {
        // The child of a step that only waits shows no steps. Sending that back must not make it executable.
        patch.extension.workflow.take_if(|new| new.is_none());
    }
    match patch.applied_to(current) {
        Err(PatchError::Wrong(violations)) => Err(violations),
        Ok(_) | Err(PatchError::TypeDiffers) => Ok(patch),
    }
}

/// Replaces the paths to a command or a request with those of the fields that they were compiled to.
fn with_compiled_work(
    current: &JobSpec,
    values: &mut pb::Job,
    paths: &BTreeSet<String>,
) -> Result<BTreeSet<String>, FieldError> {
    let (parts, mut paths): (BTreeSet<String>, BTreeSet<String>) =
        paths.iter().cloned().partition(|path| partial_work::is_part(path));
    if parts.is_empty() {
        if paths.contains("payload") && !paths.contains("kind") {
            values.payload = partial_work::complete_payload(current, &values.payload)?;
        }
        return Ok(paths);
    }
    let is_request = parts.iter().any(|path| outermost(path) == "http");
    if values.kind.is_empty() {
        return Err(FieldError::new(
            "update_mask",
            "names a command or a request, but the job has neither; give `command` or `http`",
        ));
    }
    // A job that is sent back is complete.
    if !paths.contains("payload") && !parts.contains("http") && !parts.contains("command") {
        values.payload = if is_request {
            let named = Vec::from_iter(parts.iter().filter_map(|path| path.strip_prefix("http.")));
            partial_work::complete_request(current, &values.payload, &named)?
        } else {
            partial_work::complete_script(current, &values.payload, |name, _| {
                parts.contains(&format!("command.{name}"))
            })?
        };
    }
    paths.extend(
        ["kind", "payload"].into_iter().chain(is_request.then_some("content_type")).map(str::to_owned),
    );
    Ok(paths)
}

/// Completes the values of a job that was read and sent back, and checks that the update reveals no stored payload.
fn keep_secret_payloads(
    (current, stored): (&JobSpec, &pb::Job),
    values: &mut pb::Job,
    paths: &BTreeSet<String>,
) -> Result<(), FieldError> {
    let mut keeps_payloads = false;
    if !paths.contains("payload") {
        values.payload = stored.payload.clone();
        keeps_payloads |= !stored.payload.is_empty();
    }
    if !paths.contains("steps") {
        values.steps.clone_from(&stored.steps);
        keeps_payloads |= current.has_step_payloads();
    }
    keeps_payloads |= values.keep_stored_payloads(Some(current))?;
    let lifts_flag =
        current.extension.secret_payload && paths.contains("secret_payload") && !values.secret_payload();
    if lifts_flag && keeps_payloads { Err(JobPatch::revealed_payload_error()) } else { Ok(()) }
}

/// Copies the named fields of `values` into the job, and describes those that it cannot copy.
fn overlay(
    mut job: pb::Job,
    values: &pb::Job,
    paths: &BTreeSet<String>,
    current: &JobSpec,
) -> (pb::Job, Vec<FieldError>) {
    for name in paths.iter().filter_map(|path| secret_name(path)) {
        job.secret_params.remove(name);
        job.secret_params
            .extend(values.secret_params.get(name).map(|value| (name.to_owned(), value.clone())));
    }
    let [mut merged, given] = [&job, values].map(|job| {
        DynamicMessage::decode(JOB.clone(), job.encode_to_vec().as_slice())
            .expect("the descriptor matches the type")
    });
    let mut errors = Vec::new();
    for path in paths.iter().filter(|path| secret_name(path).is_none()) {
        if FIXED_FIELDS.contains(&outermost(path)) {
            errors.extend(check_unchanged(&job, values, path).err());
        } else if let Err(error) = check_schedule(current, values.schedule != job.schedule, &given, path) {
            errors.push(error);
        } else {
            copy_field(&mut merged, &given, path);
        }
    }
    (merged.transcode_to().expect("the descriptor matches the type"), errors)
}

fn outermost(path: &str) -> &str {
    path.split('.').next().unwrap_or_default()
}

/// Naming one member of a oneof replaces the whole oneof.
fn copy_field(message: &mut DynamicMessage, values: &DynamicMessage, path: &str) {
    let field = message.descriptor().get_field_by_name(outermost(path)).expect("the path is known");
    if let Some((_, rest)) = path.split_once('.') {
        if let (Value::Message(inner), Value::Message(given)) =
            (message.get_field_mut(&field), &*values.get_field(&field))
        {
            copy_field(inner, given, rest);
        }
        return;
    }
    for member in
        field.containing_oneof().map_or_else(|| vec![field.clone()], |oneof| oneof.fields().collect())
    {
        if values.has_field(&member) {
            message.set_field(&member, values.get_field(&member).into_owned());
        } else {
            message.clear_field(&member);
        }
    }
}

/// Checks that a path to a schedule fits the job's type and has a value.
fn check_schedule(
    current: &JobSpec,
    is_changed: bool,
    values: &DynamicMessage,
    path: &str,
) -> Result<(), FieldError> {
    let wanted = match outermost(path) {
        "trigger_time" | "trigger_delay" => JobType::TriggerTime,
        "cron" => JobType::Cron,
        "repeat" => JobType::Repeat,
        _ => return Ok(()),
    };
    // The placeholder schedule of an on-demand job may be sent back unchanged.
    if wanted != current.job_type() || current.is_on_demand() && is_changed {
        let problem =
            format!("applies to {wanted} jobs, but this is {}; {TYPE_ADVICE}", current.type_phrase());
        return Err(FieldError::new(format!("update_mask.{path}"), problem));
    }
    if !values.has_field_by_name(outermost(path)) {
        let problem = "is named in update_mask but missing; set it or remove it from the mask";
        return Err(FieldError::new(format!("job.{path}"), problem));
    }
    Ok(())
}

fn check_unchanged(job: &pb::Job, values: &pb::Job, path: &str) -> Result<(), FieldError> {
    let submit_only = "applies only to the submit and cannot be changed later; remove it from the mask";
    let is_real_time = matches!(job.schedule, Some(pb::job::Schedule::RealTime(_)));
    let (is_unchanged, problem) = match outermost(path) {
        "task_id" => (
            values.task_id == job.task_id,
            "identifies the job and cannot be changed; submit a new job instead".into(),
        ),
        "real_time" => (is_real_time, format!("would change the type of the job; {TYPE_ADVICE}")),
        "on_demand" => (
            values.on_demand() == job.on_demand(),
            format!("would change the type of the job; {TYPE_ADVICE}"),
        ),
        "on_conflict" => (values.on_conflict == job.on_conflict, submit_only.into()),
        "debounce" => (
            values.debounce == job.debounce,
            "cannot be updated; submit the job again with the new value".into(),
        ),
        "trace" => (values.trace == job.trace, submit_only.into()),
        _ => return Ok(()),
    };
    if is_unchanged { Ok(()) } else { Err(FieldError::new(format!("update_mask.{path}"), problem)) }
}

/// Builds a patch from the named fields of a valid job.
fn patch_of_paths(spec: &JobSpec, paths: &BTreeSet<String>) -> JobPatch {
    let has = |path: &str| paths.contains(path);
    let part = |whole: &str, part: &str| has(whole) || paths.contains(&format!("{whole}.{part}"));
    let touches = |whole: &str| paths.iter().any(|path| outermost(path) == whole);
    let schedule = match &spec.schedule {
        Schedule::TriggerTime(at) if has("trigger_time") || has("trigger_delay") => {
            Some(SchedulePatch::TriggerTime(*at))
        }
        Schedule::Cron(cron) if touches("cron") => Some(SchedulePatch::Cron {
            expression: part("cron", "expression").then(|| cron.expression.clone()),
            time_zone: part("cron", "time_zone").then(|| cron.time_zone.clone()),
            dst: part("cron", "dst").then_some(cron.dst),
        }),
        Schedule::Repeat(repeat) if touches("repeat") => Some(SchedulePatch::Repeat {
            interval: part("repeat", "interval").then_some(repeat.interval),
            count: part("repeat", "count").then_some(repeat.count),
            first: part("repeat", "first_time").then_some(repeat.first),
        }),
        Schedule::RealTime | Schedule::TriggerTime(_) | Schedule::Cron(_) | Schedule::Repeat(_) => None,
    };
    // A whole message covers its fields. An extension field has the name of the first or the last part of its path.
    let covered =
        Vec::from_iter(PATHS.iter().map(String::as_str).filter(|path| has(path) || has(outermost(path))));
    let is_named = |field: &str| match RENAMED_FIELDS.iter().find(|(name, _)| *name == field) {
        Some((_, paths)) => paths.iter().any(|path| covered.contains(path)),
        None => covered.iter().any(|path| path.split('.').any(|part| part == field)),
    };
    JobPatch {
        node_group: has("node_group").then(|| spec.node_group.clone()),
        kind: has("kind").then(|| spec.kind.clone()),
        content_type: has("content_type").then(|| spec.content_type.clone()),
        payload: has("payload").then(|| spec.payload.clone()),
        params: has("params").then(|| spec.params.clone()),
        secret_params: touches("secret_params").then(|| spec.secret_params.clone()),
        priority: has("priority").then_some(spec.priority),
        schedule,
        retries_max: part("retry", "retries_max").then_some(spec.retry.retries_max),
        backoff: (has("retry") || has("retry.fixed") || has("retry.exponential"))
            .then_some(spec.retry.backoff),
        run_timeout: has("run_timeout").then_some(spec.run_timeout),
        start_deadline: has("start_deadline").then_some(spec.start_deadline),
        rely_on_previous_cycle: has("rely_on_previous_cycle").then_some(spec.rely_on_previous_cycle),
        misfire: has("misfire").then_some(spec.misfire),
        misfire_after: has("misfire_after").then_some(spec.misfire_after),
        need_feedback: has("need_feedback").then_some(spec.need_feedback),
        submit_node_group: has("submit_node_group").then(|| spec.submit_node_group.clone()),
        extension: PatchExtension::of_named(&spec.extension, is_named),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use raftsman_domain::{
        Children, CronSchedule, DstRule, FanOut, Kind, Millis, NodeGroup, NotifyPolicy, Owner, Step,
        StepName, TaskId, Workflow,
    };

    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_900_000_000_000);

    fn cron() -> JobSpec {
        let name = "any";
        let mut job =
            JobSpec::new(NodeGroup::new(name).unwrap(), TaskId::new(name).unwrap(), Kind::new(name).unwrap());
        let (expression, time_zone) = ("0 0 2 * * ?".into(), "Asia/Shanghai".into());
        job.schedule = Schedule::Cron(CronSchedule { expression, time_zone, dst: DstRule::SkipFirst });
        job.params = [("a".to_owned(), "b".to_owned())].into();
        job
    }

    fn set(named: &[&str]) -> BTreeSet<String> {
        named.iter().map(|path| (*path).to_owned()).collect()
    }

    fn with_cron(expression: &str) -> pb::Job {
        let expression = expression.to_owned();
        let cron = pb::CronSchedule { expression, ..pb::CronSchedule::default() };
        pb::Job { schedule: Some(pb::job::Schedule::Cron(cron)), ..pb::Job::default() }
    }

    fn problems(values: pb::Job, named: &[&str]) -> String {
        let violations = patch(&cron(), values, &set(named), NOW).expect_err("the update is invalid");
        violations.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn no_path_changes_another_field() {
        let mut job = cron();
        let step = Step { kind: Some(Kind::new("pay").unwrap()), ..Step::new(StepName::new("pay").unwrap()) };
        job.extension.workflow = Some(Arc::new(Workflow { steps: vec![step], ..Workflow::default() }));
        (job.extension.description, job.extension.spread) = ("Pays".into(), Some(Millis::from_secs(1)));
        let mut applied = 0;
        for path in PATHS.iter() {
            // The paths of other types of schedule are rejected.
            let Ok(patch) = patch(&job, job.clone().into(), &set(&[path]), NOW) else { continue };
            assert_eq!(patch.applied_to(&job).as_ref(), Ok(&job), "{path}");
            applied += 1;
        }
        assert!(applied > 50, "only {applied} paths were applied");
    }

    #[test]
    fn partial_schedule_update_keeps_other_fields_and_params_can_be_cleared() {
        let actual = patch(&cron(), with_cron("0 0 * * * ?"), &set(&["cron.expression", "params"]), NOW);
        let expression = Some("0 0 * * * ?".to_owned());
        let schedule = Some(SchedulePatch::Cron { expression, time_zone: None, dst: None });
        let params = Some(std::collections::BTreeMap::new());
        assert_eq!(actual, Ok(JobPatch { schedule, params, ..JobPatch::default() }));
    }

    #[test]
    fn fixed_delay_and_at_most_once_need_their_level_only_if_they_are_used() {
        let repeat =
            raftsman_domain::RepeatSchedule { interval: Millis::from_secs(60), count: None, first: None };
        let plain = JobSpec { schedule: Schedule::Repeat(repeat), ..cron() };
        let mut both = plain.clone();
        (both.extension.fixed_delay, both.extension.at_most_once) = (true, true);
        for (old, new, level) in [(&plain, &plain, 0), (&plain, &both, 16), (&both, &plain, 16)] {
            for path in ["repeat", "repeat.fixed_delay"] {
                let patch = patch(old, new.clone().into(), &set(&[path, "at_most_once"]), NOW).unwrap();
                assert_eq!((patch.applied_to(old).as_ref(), patch.level()), (Ok(new), level));
            }
        }
        assert_eq!(
            patch(&both, plain.into(), &set(&["repeat.interval"]), NOW).unwrap().extension.fixed_delay,
            None
        );
    }

    #[test]
    fn new_expression_is_normalized_and_existing_one_is_unchanged() {
        let expression = |current: &JobSpec, text: &str, named: &[&str]| {
            let patch = patch(current, with_cron(text), &set(named), NOW);
            patch.map(|patch| match patch.schedule {
                Some(SchedulePatch::Cron { expression, .. }) => expression,
                _ => None,
            })
        };
        let normalized = expression(&cron(), "0 0 9 ？ * MONDAY", &["cron.expression"]);
        assert_eq!(normalized, Ok(Some("0 0 9 ? * MON".into())));
        assert!(expression(&cron(), "0 0 9 * * 1-5", &["cron.expression"]).is_err());
        let mut old = cron();
        let Schedule::Cron(has) = &mut old.schedule else { panic!("a cron job") };
        has.expression = "0 0 9 * * 1-5".into();
        assert_eq!(expression(&old, "", &["cron.time_zone"]), Ok(None), "only the zone is new");
        let again = expression(&old, "0 0 9 * * 1-5", &["cron.expression"]);
        assert_eq!(again, Ok(Some("0 0 9 * * 1-5".into())));
    }

    #[test]
    fn named_but_absent_field_is_cleared_or_reset() {
        let named = set(&["run_timeout", "priority", "misfire_after"]);
        let actual = patch(&cron(), pb::Job::default(), &named, NOW);
        let wanted = JobPatch {
            run_timeout: Some(None),
            priority: Some(100),
            misfire_after: Some(Millis::from_secs(60)),
            ..JobPatch::default()
        };
        assert_eq!(actual, Ok(wanted));
    }

    #[test]
    fn partial_notify_update_keeps_other_conditions_and_owner_can_be_cleared() {
        let mut current = cron();
        current.extension.owner = Some(Owner::new("billing").unwrap());
        current.extension.notify.failures_in_a_row = 3;
        let notify = Some(pb::NotifyPolicy { on_recovery: Some(false), ..Default::default() });
        let values = pb::Job { notify, description: "not in the mask".into(), ..pb::Job::default() };
        let actual = patch(&current, values, &set(&["notify.on_recovery", "owner"]), NOW);
        let notify =
            Some(NotifyPolicy { failures_in_a_row: 3, on_recovery: false, ..NotifyPolicy::default() });
        let extension = PatchExtension { owner: Some(None), notify, ..PatchExtension::default() };
        assert_eq!(actual, Ok(JobPatch { extension, ..JobPatch::default() }));
    }

    #[test]
    fn invalid_update_is_rejected_by_field() {
        let later = pb::Job { kind: String::new(), ..with_cron("0 0 0 31 2 ?") };
        let messages = [
            problems(later.clone(), &["cron.expression"]),
            problems(later, &["kind", "cron.time_zone"]),
            problems(pb::Job::default(), &["cron"]),
            problems(pb::Job::default(), &["repeat.interval"]),
            problems(pb::Job { need_feedback: true, ..pb::Job::default() }, &["need_feedback"]),
        ]
        .join("\n");
        expect_test::expect![[r#"
            cron.expression: "0 0 0 31 2 ?" never fires after 2030-03-17T17:46:40.000Z; use a date that exists and is in the future
            kind: is empty; give 1 to 64 printable characters
            job.cron: is named in update_mask but missing; set it or remove it from the mask
            update_mask.repeat.interval: applies to repeat jobs, but this is a cron job; to change a job's type, submit it again with on_conflict REPLACE
            submit_node_group: is required with need_feedback; name the JobClient group that receives the feedback"#]].assert_eq(&messages);
    }

    #[test]
    fn fields_that_cannot_change_are_rejected_if_they_differ() {
        let values = pb::Job { trace: Some(pb::TraceContext::default()), ..pb::Job::default() };
        expect_test::expect![[r#"
            update_mask.task_id: identifies the job and cannot be changed; submit a new job instead
            update_mask.trace: applies only to the submit and cannot be changed later; remove it from the mask"#]]
        .assert_eq(&problems(values, &["task_id", "trace"]));
    }

    #[test]
    fn unknown_paths_are_rejected_by_name() {
        let messages = ["nonsense", ""].map(|path| {
            paths(vec![path.to_owned()]).expect_err("the path is not updatable").message().to_owned()
        });
        expect_test::expect![[r#"
            update_mask.nonsense: is not an updatable field; the updatable fields are node_group, kind, content_type, payload, params, priority, trigger_time, trigger_delay, cron, cron.expression, cron.time_zone, cron.dst, cron.calendar, cron.shift, repeat, repeat.interval, repeat.count, repeat.first_time, repeat.fixed_delay, repeat.count_runs, retry, retry.retries_max, retry.fixed, retry.exponential, run_timeout, start_deadline, rely_on_previous_cycle, misfire, misfire_after, need_feedback, submit_node_group, secret_params, description, owner, tags, notify, notify.on_failure, notify.failures_in_a_row, notify.on_recovery, notify.running_longer_than, notify.no_success_for, notify.finish_within, notify.report_on, steps, on_failure, shards, auto_shards, broadcast, parallel, tolerate, labels, sticky_key, may_spawn, gate, gate.name, gate.key, gate.limits, gate.key_from_item, start_time, end_time, spread, at_most_once, secret_payload, close_failures, failure_handler, reclaims_max
            update_mask.: is not an updatable field; the updatable fields are node_group, kind, content_type, payload, params, priority, trigger_time, trigger_delay, cron, cron.expression, cron.time_zone, cron.dst, cron.calendar, cron.shift, repeat, repeat.interval, repeat.count, repeat.first_time, repeat.fixed_delay, repeat.count_runs, retry, retry.retries_max, retry.fixed, retry.exponential, run_timeout, start_deadline, rely_on_previous_cycle, misfire, misfire_after, need_feedback, submit_node_group, secret_params, description, owner, tags, notify, notify.on_failure, notify.failures_in_a_row, notify.on_recovery, notify.running_longer_than, notify.no_success_for, notify.finish_within, notify.report_on, steps, on_failure, shards, auto_shards, broadcast, parallel, tolerate, labels, sticky_key, may_spawn, gate, gate.name, gate.key, gate.limits, gate.key_from_item, start_time, end_time, spread, at_most_once, secret_payload, close_failures, failure_handler, reclaims_max"#]].assert_eq(&messages.join("\n"));
    }

    #[test]
    fn partial_sharding_update_keeps_the_number_of_shards() {
        let mut current = cron();
        current.extension.sharding = Some(Box::new(FanOut::of(Children::Shards(4))));
        let values = pb::Job { parallel: Some(2), ..pb::Job::default() };
        let actual = patch(&current, values, &set(&["parallel"]), NOW).unwrap();
        let expected = FanOut { parallel: 2, ..FanOut::of(Children::Shards(4)) };
        assert_eq!(actual.extension.sharding, Some(Some(Box::new(expected))));
    }

    #[test]
    fn backfill_can_be_updated_and_its_steps_are_still_checked() {
        let fan_out = FanOut::of(Children::PlannedTimes(Arc::new(vec![NOW])));
        let steps = vec![Step { fan_out, ..Step::new(StepName::new("runs").unwrap()) }];
        let mut current = cron();
        current.extension.workflow = Some(Arc::new(Workflow { steps, ..Workflow::default() }));
        let retry = Some(pb::RetryPolicy { retries_max: 1, backoff: None });
        let values = pb::Job { priority: Some(1), retry, ..pb::Job::default() };
        let actual = patch(&current, values.clone(), &set(&["priority"]), NOW);
        assert_eq!(actual, Ok(JobPatch { priority: Some(1), ..JobPatch::default() }));
        assert_eq!(patch(&current, values, &set(&["retry"]), NOW).unwrap_err()[0].field, "retry");
    }

    #[test]
    fn child_that_only_waits_stays_a_workflow() {
        let mut current = cron();
        current.extension.workflow = Some(Arc::default());
        assert_eq!(patch(&current, pb::Job::default(), &set(&["steps"]), NOW), Ok(JobPatch::default()));
    }
}
