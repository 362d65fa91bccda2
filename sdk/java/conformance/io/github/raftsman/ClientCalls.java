package io.github.raftsman;

import java.time.Instant;
import java.time.ZoneId;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Function;
import java.util.stream.Collectors;

/** Answers the driver's {@code call} commands: groups, schedules, job calls, breakers and the recording client. */
final class ClientCalls {
    private ClientCalls() {}

    static Map<String, Object> respond(JobClient client, Map<String, Object> line) {
        String group = Json.text(line, "node_group", "default");
        String reason = Json.text(line, "reason", null);
        JobHandle job = client.job(Json.text(line, "job_id", ""));
        switch (Json.text(line, "name", "")) {
            case "groups":
                return object("groups", map(client.groups(), status -> object(
                        "name", status.name(), "paused", status.isPaused(), "workers", status.workers(), "ready", status.counts().ready())));
            case "group.counts":
                JobCounts counts = client.group(group).counts();
                return object(
                        "waiting", counts.waiting(), "ready", counts.ready(), "executing", counts.executing(), "suspended", counts.suspended(),
                        "succeeded", counts.succeeded(), "failed", counts.failed(), "dead", counts.dead(), "cancelled", counts.cancelled());
            case "group.workers":
                return object("workers", map(client.group(group).workers(), worker -> object(
                        "identity", worker.identity(), "slots", worker.slots(), "executing", worker.executing())));
            case "group.pause":
                return object("changed", client.group(group).pause(reason));
            case "group.resume":
                return object("changed", client.group(group).resume());
            case "group.cancel_waiting":
                return object("cancelled", client.group(group).cancelWaiting(reason));
            case "schedules.put":
                Job schedule = Driver.job(Json.object(line, "job"));
                SubmittedJob stored = client.schedules(schedule.nodeGroup()).put(schedule);
                return object("job_id", stored.jobId(), "created", stored.isCreated());
            case "schedules.list":
                return object("schedules", map(client.schedules(group).list(), ClientCalls::describe));
            case "schedules.delete":
                return object("deleted", client.schedules(group).delete(Json.text(line, "task_id", "")));
            case "schedules.preview":
                CronPreview preview = client.schedules().preview(
                        Json.text(line, "cron", ""),
                        ZoneId.of(Json.text(line, "time_zone", "UTC")),
                        (int) Json.number(line, "count", 10),
                        line.containsKey("after_ms") ? Instant.ofEpochMilli(Json.number(line, "after_ms", 0)) : null);
                return object("times_ms", map(preview.times(), Instant::toEpochMilli), "description", preview.description());
            case "job.info":
                return describe(job.status());
            case "job.logs":
                LogPage page = job.logs(Json.text(line, "after", ""));
                return object("lines", map(page.lines(), JobLogLine::text), "cursor", page.cursor(), "ended", page.hasEnded());
            case "job.retry":
                boolean includesFailed = Boolean.TRUE.equals(line.get("include_failed"));
                return object("outcome", includesFailed ? job.retry(RetryOptions.create().includeFailed(), reason) : job.retry(reason));
            case "job.dismiss":
                return object("outcome", job.dismiss(reason));
            case "job.delete":
                return object("outcome", job.delete());
            case "gate.reset":
                return object("changed", client.gates(group).resetBreaker(Json.text(line, "gate", ""), Json.text(line, "key", "")));
            case "record":
                return record(Json.objects(line, "jobs"));
            default:
                throw new IllegalArgumentException("unknown call: " + line);
        }
    }

    private static Map<String, Object> describe(ScheduleStatus schedule) {
        return object(
                "task_id", schedule.taskId(),
                "kind", schedule.kind(),
                "cron", Objects.toString(schedule.cron(), ""),
                "every_ms", schedule.interval() == null ? 0 : schedule.interval().toMillis(),
                "time_zone", Objects.toString(schedule.timeZone(), ""),
                "suspended", schedule.isSuspended(),
                "next_time_ms", schedule.nextTime() == null ? 0 : schedule.nextTime().toEpochMilli());
    }

    private static Map<String, Object> describe(JobStatus status) {
        Progress progress = status.progress();
        return object(
                "state", status.state(),
                "secret_payload", status.job().hasSecretPayload(),
                "progress", progress == null ? null : object("done", progress.done(), "total", progress.total(), "message", progress.message()));
    }

    private static Map<String, Object> record(List<Map<String, Object>> jobs) {
        RecordingTransport transport = new RecordingTransport();
        int rejected = 0;
        try (JobClient client = JobClient.builder().transport(transport).build()) {
            for (Map<String, Object> job : jobs) {
                try {
                    client.submit(Driver.job(job));
                } catch (RaftsmanException e) {
                    rejected++;
                }
            }
        }
        return object("rejected", rejected, "recorded", map(transport.jobs(), job -> object(
                "task_id", job.taskId(), "node_group", job.nodeGroup(), "kind", job.kind(), "payload_base64", Json.base64(job.payload()))));
    }

    private static <T> List<Object> map(List<T> values, Function<T, Object> function) {
        return values.stream().map(function).collect(Collectors.toList());
    }

    private static Map<String, Object> object(Object... namesAndValues) {
        Map<String, Object> object = new LinkedHashMap<>();
        for (int i = 0; i < namesAndValues.length; i += 2) {
            object.put((String) namesAndValues[i], namesAndValues[i + 1]);
        }
        return object;
    }
}
