//! The driver's command `call`: node groups, schedules, the state of a job, and the recording client.

use raftsman::domain::Timestamp;
use raftsman::{ClientError, JobClient};
use serde_json::{Value, json};

use crate::line::{self, base64, text};

pub(crate) async fn call(client: &JobClient, line: &Value) -> Result<Value, ClientError> {
    let (node_group, job_id, reason) = (text(line, "node_group"), text(line, "job_id"), text(line, "reason"));
    let (group, schedules) = (client.group(node_group), client.schedules().in_group(node_group));
    Ok(match text(line, "name") {
        "groups" => {
            let groups = client.groups().await?.into_iter().map(|it| {
                let ready = it.counts.unwrap_or_default().ready;
                json!({ "name": it.name, "paused": it.paused.is_some(), "workers": it.tasktrackers_online, "ready": ready })
            });
            json!({ "groups": Vec::from_iter(groups) })
        }
        "group.counts" => {
            let it = group.counts().await?;
            json!({
                "waiting": it.waiting, "ready": it.ready, "executing": it.executing, "suspended": it.suspended,
                "succeeded": it.succeeded, "failed": it.failed, "dead": it.dead, "cancelled": it.cancelled,
            })
        }
        "group.workers" => {
            let workers = group.workers().await?.into_iter();
            let workers = workers.map(
                |it| json!({ "identity": it.identity, "slots": it.capacity, "executing": it.executing }),
            );
            json!({ "workers": Vec::from_iter(workers) })
        }
        "group.pause" => json!({ "changed": group.pause(reason).await? }),
        "group.resume" => json!({ "changed": group.resume().await? }),
        "group.cancel_waiting" => json!({ "cancelled": group.cancel_waiting(reason).await? }),
        "schedules.put" => {
            let put = client.schedules().put(line::submit(client, &line["job"])).await?;
            json!({ "job_id": put.job.id(), "created": put.created })
        }
        "schedules.list" => {
            let listed = schedules.list().await?.into_iter().map(|it| {
                json!({
                    "task_id": it.task_id, "kind": it.kind, "cron": it.cron.unwrap_or_default(),
                    "every_ms": it.every.unwrap_or_default().as_millis(), "time_zone": it.time_zone.unwrap_or_default(),
                    "suspended": it.suspended, "next_time_ms": it.next_time.map(Timestamp::as_millis),
                })
            });
            json!({ "schedules": Vec::from_iter(listed) })
        }
        "schedules.delete" => json!({ "deleted": schedules.delete(text(line, "task_id")).await? }),
        "schedules.preview" => {
            let count = line["count"].as_u64().and_then(|count| count.try_into().ok()).unwrap_or_default();
            let after = line["after_ms"].as_u64().map(Timestamp::from_millis);
            let preview =
                schedules.preview(text(line, "cron"), text(line, "time_zone"), count, after).await?;
            let times = Vec::from_iter(preview.times.into_iter().map(Timestamp::as_millis));
            json!({ "times_ms": times, "description": preview.description })
        }
        "job.info" => {
            let info = client.info(job_id).await?;
            json!({
                "state": info.state.as_str_name().trim_start_matches("JOB_STATE_"),
                "secret_payload": info.job.spec.is_some_and(|spec| spec.secret_payload()),
                "progress": info.progress.map(|it| json!({ "done": it.done, "total": it.total, "message": it.message })),
            })
        }
        "job.logs" => {
            let page = client.logs_after(job_id, text(line, "after")).await?;
            let lines = Vec::from_iter(page.lines.into_iter().map(|it| it.text));
            json!({ "lines": lines, "cursor": page.cursor, "ended": page.ended })
        }
        "job.retry" => {
            let response = match line["include_failed"] == true {
                true => client.retry_last_failed(job_id).await?,
                false => client.retry_last_dead(job_id).await?,
            };
            outcome(response.outcome().as_str_name())
        }
        "job.dismiss" => outcome(client.dismiss(job_id, reason).await?.outcome().as_str_name()),
        "job.delete" => outcome(client.delete(job_id).await?.outcome().as_str_name()),
        "gate.reset" => {
            json!({ "changed": client.reset_gate_breaker(node_group, text(line, "gate"), text(line, "key")).await? })
        }
        "record" => record(line).await?,
        unknown => panic!("the suite sent the unknown call {unknown:?}"),
    })
}

async fn record(line: &Value) -> Result<Value, ClientError> {
    let (client, recording) = JobClient::builder().record()?;
    let mut rejected = 0;
    for job in line["jobs"].as_array().into_iter().flatten() {
        rejected += u32::from(line::submit(&client, job).await.is_err());
    }
    let recorded = recording.jobs().into_iter().map(|it| it.job).map(|job| {
        let payload = base64(&job.payload);
        json!({ "task_id": job.task_id, "node_group": job.node_group, "kind": job.kind, "payload_base64": payload })
    });
    Ok(json!({ "recorded": Vec::from_iter(recorded), "rejected": rejected }))
}

/// Removes the prefix from a name such as `DELETE_OUTCOME_DELETED`.
fn outcome(name: &str) -> Value {
    json!({ "outcome": name.split_once("_OUTCOME_").map(|(_, outcome)| outcome) })
}
