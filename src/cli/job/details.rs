//! Describes a job for people: whether it is failing, and the lines that `raftsman job get` prints below its table.

use raftsman_client::JobClient;
use raftsman_domain::http_request::request_of;
use raftsman_domain::shell_command::{EnvValue, ScriptForm, recover_script};
use raftsman_protocol::{display_message, pb};

use super::super::common::connect::schedules;
use super::super::common::json;
use super::super::common::output::{counted, labels_text, printable};
use super::super::common::pagination::page_size;
use super::failure_report::{error_line, has_failed, place};
use super::local_time::JobZone;
use super::problems::description;
use super::workflow_flags::TOLERATE_ALL;
use super::{run_status, shortened};
use crate::gate::text::limits_text;
use crate::job_files::in_largest_unit;

/// Returns whether an active periodic job has failed since its last success. Without a summary, which lists omit, the
/// last run decides.
pub(super) fn is_failing(job: &pb::StoredJob) -> bool {
    is_active_periodic(job)
        && match &job.summary {
            Some(summary) => summary.failures_in_a_row > 0,
            None => matches!(run_state(job), Some(pb::RunState::Failed | pb::RunState::Dead)),
        }
}

fn is_active_periodic(job: &pb::StoredJob) -> bool {
    use pb::JobState::{Executing, Ready, Suspended, Waiting};
    matches!(job.job_type(), pb::JobType::Cron | pb::JobType::Repeat)
        && matches!(job.state(), Waiting | Ready | Executing | Suspended)
}

fn run_state(job: &pb::StoredJob) -> Option<pb::RunState> {
    job.run.as_ref().map(pb::Run::state)
}

/// Adds summaries to listed jobs whose newest run hides the last result, because it is active or was skipped. One page
/// of schedules is read, in which failing jobs come first.
pub(super) async fn fill_in_summaries(client: &JobClient, jobs: &mut [pb::StoredJob], node_group: &str) {
    use pb::RunState::{Dead, Failed, Succeeded};
    let is_unclear = |job: &pb::StoredJob| {
        is_active_periodic(job) && !matches!(run_state(job), None | Some(Succeeded | Failed | Dead))
    };
    if !jobs.iter().any(is_unclear) {
        return;
    }
    let request = pb::ListSchedulesRequest {
        node_group: node_group.into(),
        page_size: page_size(0, 0),
        ..Default::default()
    };
    let page = client.read(request, async |via, request| schedules(via).list_schedules(request).await).await;
    // The list is still useful without the summaries.
    let Ok(page) = page else { return };
    for schedule in page.schedules.into_iter().filter_map(|status| status.job) {
        if let Some(job) = jobs.iter_mut().find(|job| job.job_id == schedule.job_id) {
            job.summary = schedule.summary;
        }
    }
}

/// Reads a job without its payload, for a detail of the output that may be left out.
pub(super) async fn find_job(client: &JobClient, job_id: &str) -> Option<pb::StoredJob> {
    let target = Some(pb::get_job_request::Target::JobId(job_id.to_owned()));
    let request = pb::GetJobRequest { target, payload_bytes_max: Some(0), ..Default::default() };
    client.get_job(request).await.ok()?.job
}

/// Formats labels and values as two columns after an empty line. The further lines of a value stay in its column.
pub(super) fn aligned(lines: &[(&str, String)]) -> String {
    let width = lines.iter().map(|(label, _)| label.len()).max().unwrap_or(0);
    let mut text = String::from(if lines.is_empty() { "" } else { "\n" });
    for (label, value) in lines {
        for (number, line) in value.lines().enumerate() {
            let label = if number == 0 { *label } else { "" };
            text.push_str(format!("{label:width$}  {}", printable(line)).trim_end());
            text.push('\n');
        }
    }
    text
}

/// Returns the labels and values that the job's table row lacks. Empty values are omitted.
pub(super) fn lines(job: &pb::StoredJob) -> Vec<(&'static str, String)> {
    let spec = job.spec.clone().unwrap_or_default();
    let summary = job.summary.clone().unwrap_or_default();
    let zone = JobZone::of(&spec);
    let failure = summary.last_failure.map(|run| {
        let in_a_row = match summary.failures_in_a_row {
            0 | 1 => String::new(),
            count => format!(" ({count} in a row)"),
        };
        format!("run {} at {}{in_a_row}", run.run_id, zone.both(run.end_time))
    });
    let error = match &job.run {
        Some(run) if has_failed(run) || summary.last_error.is_empty() => run.latest_error(),
        Some(_) | None => summary.last_error.as_str(),
    };
    let origin = job.run.as_ref().filter(|run| has_failed(run)).and_then(|run| run.error_origin.as_ref());
    let origin = origin.or_else(|| {
        let mut of_error = job.problems.iter().filter(|problem| problem.error == error);
        of_error.find_map(|problem| problem.error_origin.as_ref())
    });
    let [request, command, shell, directory, environment, payload] = input_lines(&spec);
    // The time of a parked one-shot job is the end of its wait, and not a further run.
    let is_parked = job.run.as_ref().is_some_and(|run| run.parked.is_some());
    let next_time = job.next_time.filter(|_| !is_parked || is_active_periodic(job));
    let lines = [
        ("Description:", spec.description.clone()),
        ("Owner:", spec.owner.clone()),
        ("Tags:", spec.tags.join(", ")),
        ("Job set:", job.job_set.clone()),
        ("Schedule set:", job.schedule_set.clone()),
        ("Parent:", job.parent.as_ref().map(parent_text).unwrap_or_default()),
        ("Steps:", steps_text(job, &spec)),
        ("Sharding:", sharding_text(&spec)),
        ("Labels:", labels_text(&spec.labels)),
        ("Sticky key:", spec.sticky_key.clone()),
        ("May spawn:", spec.may_spawn.iter().map(spawn_target_text).collect::<Vec<_>>().join(", ")),
        ("Gate:", spec.gate.as_ref().map(gate_text).unwrap_or_default()),
        ("Key:", spec.gate.as_ref().map(|gate| gate.key.clone()).unwrap_or_default()),
        ("Debounce:", spec.debounce.map(debounce_text).unwrap_or_default()),
        ("At most once:", if spec.at_most_once() { "yes" } else { "" }.to_owned()),
        ("Reclaims max:", spec.reclaims_max.map(|count| count.to_string()).unwrap_or_default()),
        ("Failure handler:", spec.failure_handler().to_owned()),
        ("Handles:", job.failure.as_ref().map(failure_text).unwrap_or_default()),
        ("Close failures:", if spec.closes_failures_on_success() { "on success" } else { "" }.to_owned()),
        ("Schedule:", schedule_text(&spec)),
        ("Calendar:", calendar_text(&spec)),
        ("Window:", window_text(&spec)),
        ("Spread:", spread_text(&spec)),
        ("Next run:", zone.both(next_time)),
        ("Notifies:", spec.notify.map(notify_text).unwrap_or_default()),
        request,
        command,
        shell,
        directory,
        environment,
        payload,
        ("Params:", params_text(&spec)),
        ("Progress:", job.run.as_ref().and_then(progress_text).unwrap_or_default()),
        ("Result:", job.run.as_ref().map(|run| preview(&run.result, "result")).unwrap_or_default()),
        ("Last success:", zone.both(summary.last_success_time)),
        ("Last failure:", failure.unwrap_or_default()),
        ("Last error:", error_line(error)),
        ("At:", origin.map(place).unwrap_or_default()),
        ("Waiting:", display_message(&job.why_waiting)),
    ];
    let repeated = format!(": {}", error_line(error));
    let problems = job.problems.iter().flat_map(|problem| {
        let text = description(problem);
        let text = text.strip_suffix(&repeated).map_or(&*text, |rest| rest.trim_end_matches("; last error"));
        [("Problem:", text.to_owned()), ("Fix:", problem.remedy.clone())]
    });
    let of_run = job.run.iter().flat_map(run_status::lines);
    lines.into_iter().chain(of_run).chain(problems).filter(|(_, value)| !value.is_empty()).collect()
}

/// Returns the command as it was written if the payload was compiled from one, and otherwise the payload.
fn input_lines(spec: &pb::Job) -> [(&'static str, String); 6] {
    let request = request_of(&spec.kind, &spec.payload).map(|request| request.summary());
    let written = recover_script(&spec.payload).filter(|found| found.form != ScriptForm::Plain);
    let payload = match written {
        _ if spec.secret_payload() => "(secret)".to_owned(),
        Some(_) => String::new(),
        None => preview(&spec.payload, "payload"),
    };
    let (source, shell) = written.map(|found| (found.source, found.shell)).unwrap_or_default();
    let variable = |(name, value): (&String, &EnvValue)| match value {
        EnvValue::Text(text) => format!("{name}={text}"),
        EnvValue::Secret(param) => format!("{name} from the secret param {param}"),
    };
    let environment = source.env.iter().map(variable).collect::<Vec<_>>().join("\n");
    [
        ("Request:", request.unwrap_or_default()),
        ("Command:", source.command),
        ("Shell:", shell.map(|shell| shell.name().to_owned()).unwrap_or_default()),
        ("Directory:", source.dir.unwrap_or_default()),
        ("Environment:", environment),
        ("Payload:", payload),
    ]
}

fn progress_text(run: &pb::Run) -> Option<String> {
    let pb::RunProgress { done, total } = run.progress?;
    let units = if total == 0 { done.to_string() } else { format!("{done}/{total}") };
    Some(format!("{units} {}", run.progress_message))
}

fn params_text(spec: &pb::Job) -> String {
    let param = |(name, value): (&String, &String)| format!("{name}={}", shortened(value.as_bytes()));
    spec.params.iter().map(param).collect::<Vec<_>>().join("\n")
}

/// Returns the start of a payload or result. `field` is the value of `--raw` that prints all of it.
fn preview(bytes: &[u8], field: &str) -> String {
    let size = counted(bytes.len(), "byte", "bytes");
    match std::str::from_utf8(bytes) {
        Ok(text) if shortened(bytes) == text.trim_end() => text.trim_end().to_owned(),
        Ok(_) => format!("{} ({size}; see --raw {field})", shortened(bytes)),
        Err(_) => format!("{size} of binary data; see --raw {field}"),
    }
}

fn failure_text(failure: &pb::RunFailure) -> String {
    format!("the failure of run {} ({}): {}", failure.run_id, failure.task_id, error_line(&failure.error))
}

fn parent_text(parent: &pb::Parent) -> String {
    let pb::Parent { root_run_id, run_id, step, index } = parent;
    let root = if root_run_id == run_id { String::new() } else { format!(", within run {root_run_id}") };
    format!("run {run_id}, step {step}, index {index}{root}")
}

/// Lists the top-level steps. Steps that an execution returned are not part of the job's specification.
fn steps_text(job: &pb::StoredJob, spec: &pb::Job) -> String {
    let names: Vec<&str> = spec.steps.iter().map(|step| step.name.as_str()).collect();
    let see = format!("see `raftsman job steps {}`", job.job_id);
    match names.is_empty() {
        false => format!("{}; {see}", names.join(", ")),
        true if job.run.as_ref().is_some_and(|run| run.has_steps) => see,
        true => String::new(),
    }
}

fn sharding_text(spec: &pb::Job) -> String {
    use pb::job::Sharding::{AutoShards, Broadcast, Shards};
    let children = match spec.sharding {
        Some(Shards(1)) => "1 shard".to_owned(),
        Some(Shards(count)) => format!("{count} shards"),
        Some(AutoShards(true)) => "as many shards as eligible TaskTrackers".to_owned(),
        Some(Broadcast(true)) => "one child on each eligible TaskTracker".to_owned(),
        Some(AutoShards(false) | Broadcast(false)) | None => return String::new(),
    };
    let parallel = spec.parallel.map(|count| format!(", at most {count} at a time")).unwrap_or_default();
    let tolerated = match spec.tolerate {
        0 => String::new(),
        TOLERATE_ALL => ", all may fail".to_owned(),
        count => format!(", {count} may fail"),
    };
    format!("{children}{parallel}{tolerated}")
}

fn spawn_target_text(target: &pb::SpawnTarget) -> String {
    let pb::SpawnTarget { kind, node_group } = target;
    if node_group.is_empty() { kind.clone() } else { format!("{kind}@{node_group}") }
}

/// Names the job's type in a table. The protocol reports an on-demand job as a repeat job.
pub(super) fn type_text(job: &pb::StoredJob) -> String {
    if job.spec.as_ref().is_some_and(pb::Job::on_demand) {
        "on_demand".to_owned()
    } else {
        json::job_type(job.job_type())
    }
}

/// Describes a job's schedule. A real-time job has none.
pub(super) fn schedule_text(spec: &pb::Job) -> String {
    use pb::job::Schedule::{Cron, RealTime, Repeat, TriggerDelay, TriggerTime};
    match &spec.schedule {
        _ if spec.on_demand() => "on demand".to_owned(),
        Some(Cron(cron)) => format!("{} ({})", cron.expression, cron.time_zone),
        Some(Repeat(repeat)) => {
            let interval = duration_text(repeat.interval.unwrap_or_default());
            let period = if repeat.fixed_delay() {
                format!("{interval} after each run")
            } else {
                format!("every {interval}")
            };
            match repeat.count {
                Some(count) if count > 0 && repeat.count_runs != Some(false) => {
                    format!("{period}, {count} runs in total")
                }
                Some(count) if count > 0 => format!("{period}, {count} in total"),
                _ => period,
            }
        }
        Some(TriggerTime(at)) => format!("once at {}", json::time(Some(*at))),
        Some(RealTime(_) | TriggerDelay(_)) | None => String::new(),
    }
}

fn gate_text(gate: &pb::JobGate) -> String {
    let declared = gate.limits.as_ref().map(|limits| format!(" (declares {})", limits_text(limits)));
    format!("{}{}", gate.name, declared.unwrap_or_default())
}

fn debounce_text(debounce: pb::Debounce) -> String {
    let max_wait = debounce.max_wait.map(|wait| format!(", at most {} after the first", duration_text(wait)));
    let delay = duration_text(debounce.delay.unwrap_or_default());
    format!("{delay} after the latest submit{}", max_wait.unwrap_or_default())
}

/// Names the calendar of a cron job, with its shift.
pub(super) fn calendar_text(spec: &pb::Job) -> String {
    let Some(pb::job::Schedule::Cron(cron)) = &spec.schedule else { return String::new() };
    match cron.shift.unwrap_or_default() {
        0 => cron.calendar.clone(),
        shift => format!("{}, shift {shift:+}", cron.calendar),
    }
}

pub(super) fn window_text(spec: &pb::Job) -> String {
    let bound = |word: &str, time: Option<_>| time.map(|at| format!("{word} {}", json::time(Some(at))));
    let bounds = [bound("from", spec.start_time), bound("until", spec.end_time)];
    bounds.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

pub(super) fn spread_text(spec: &pb::Job) -> String {
    spec.spread.map(duration_text).unwrap_or_default()
}

pub(crate) fn duration_text(duration: prost_types::Duration) -> String {
    in_largest_unit(json::millis(duration).to_string())
}

fn notify_text(notify: pb::NotifyPolicy) -> String {
    let failure = match notify.failures_in_a_row {
        None | Some(1) => "on failure".to_owned(),
        Some(count) => format!("after {count} failures in a row"),
    };
    let conditions = [
        notify.on_failure.unwrap_or(true).then_some(failure),
        notify.running_longer_than.map(|limit| format!("after running for {}", duration_text(limit))),
        notify.no_success_for.map(|limit| format!("after {} without a success", duration_text(limit))),
        notify.finish_within.map(|limit| format!("unless finished within {}", duration_text(limit))),
    ];
    let mut conditions: Vec<String> = conditions.into_iter().flatten().collect();
    if !conditions.is_empty() && notify.on_recovery.unwrap_or(true) {
        conditions.push("on recovery".into());
    }
    match notify.report_on() {
        pb::ReportOn::Success => conditions.push("reports each success".into()),
        pb::ReportOn::Output => conditions.push("reports any output".into()),
        pb::ReportOn::Unspecified | pb::ReportOn::Never => {}
    }
    if conditions.is_empty() { "never".into() } else { conditions.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cron_job(newest_run: pb::RunState, failures_in_a_row: Option<u32>) -> pb::StoredJob {
        pb::StoredJob {
            job_type: pb::JobType::Cron.into(),
            state: pb::JobState::Waiting.into(),
            run: Some(pb::Run { state: newest_run.into(), ..Default::default() }),
            summary: failures_in_a_row
                .map(|failures_in_a_row| pb::RunSummary { failures_in_a_row, ..Default::default() }),
            ..Default::default()
        }
    }

    #[test]
    fn job_is_failing_until_a_run_succeeds() {
        assert!(is_failing(&cron_job(pb::RunState::Dead, None)));
        assert!(is_failing(&cron_job(pb::RunState::Skipped, Some(2))));
        assert!(!is_failing(&cron_job(pb::RunState::Succeeded, None)));
        assert!(!is_failing(&cron_job(pb::RunState::Executing, Some(0))));
        let cancelled = pb::JobState::Cancelled.into();
        assert!(!is_failing(&pb::StoredJob { state: cancelled, ..cron_job(pb::RunState::Dead, Some(1)) }));
    }

    #[test]
    fn long_or_binary_data_is_not_printed_in_full() {
        assert_eq!(preview(b"done\n", "result"), "done");
        assert!(preview(&[b'x'; 500], "payload").ends_with("x… (500 bytes; see --raw payload)"));
        assert_eq!(preview(&[0xff, 0], "result"), "2 bytes of binary data; see --raw result");
    }

    #[test]
    fn error_is_shown_once_with_its_place() {
        let error = "KeyError: 7\nTraceback".to_owned();
        let (file, function) = ("app.py".into(), "send".into());
        let error_origin = Some(pb::ErrorOrigin { r#type: "KeyError".into(), file, function, line: 7 });
        let description = format!("run 4.0/0 failed: {error}");
        let problems = vec![pb::Problem { description, error: error.clone(), ..Default::default() }];
        let run =
            Some(pb::Run { state: pb::RunState::Dead.into(), error, error_origin, ..Default::default() });
        let shown = lines(&pb::StoredJob { run, problems, ..Default::default() });
        for (label, text) in
            [("Last error:", "KeyError: 7"), ("At:", "app.py:7 in send"), ("Problem:", "run 4.0/0 failed")]
        {
            assert!(shown.contains(&(label, text.to_owned())), "{shown:?}");
        }
    }

    #[test]
    fn job_that_waits_for_a_retry_shows_the_error_of_its_last_attempt() {
        let attempts =
            ["first", "second"].map(|error| pb::Attempt { error: error.into(), ..Default::default() });
        let run = Some(pb::Run { attempts: attempts.into(), ..Default::default() });
        assert_eq!(
            lines(&pb::StoredJob { run, ..Default::default() }),
            [("Last error:", "second".to_owned())]
        );
    }
}
