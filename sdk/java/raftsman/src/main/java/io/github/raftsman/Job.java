package io.github.raftsman;

import io.github.raftsman.internal.OrderedIds;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * A job specification: its kind and payload, its schedule and its retry policy.
 *
 * <p>Jobs are immutable. Each setter returns a modified copy, so one job can serve as a template:
 *
 * <pre>{@code
 * Job ship = Job.of("order.ship").nodeGroup("trade").retries(5);
 * client.submit(ship.taskId("ship-1").param("order", "1"));
 * }</pre>
 *
 * <p>The cluster validates the fields on submission. An {@link InvalidRequestException} lists all invalid ones.
 */
public final class Job {
    /** The node group of jobs and TaskTrackers that do not specify one. */
    static final String DEFAULT_GROUP = "default";

    private static final byte[] EMPTY = {};

    /** The fields that were set, under their HTTP API names. */
    private final Map<String, Object> spec;

    private Job(Map<String, Object> spec) {
        this.spec = Collections.unmodifiableMap(spec);
    }

    /** Wraps a job specification that the cluster returned. */
    static Job ofJson(Map<String, Object> json) {
        return new Job(new LinkedHashMap<>(json));
    }

    /**
     * Restores a job that was stored with {@link #toJson}.
     *
     * @param json a job in the format of the HTTP API
     * @return the job
     * @throws IllegalArgumentException if the text is not a JSON object
     */
    public static Job fromJson(String json) {
        return ofJson(Json.read(json));
    }

    /**
     * Creates a job of the given kind.
     *
     * @param kind the name under which the job's {@link JobRunner} is registered; 1 to 64 printable characters
     * @return a job that runs once, as soon as a TaskTracker has a free slot
     */
    public static Job of(String kind) {
        return new Job(Collections.<String, Object>emptyMap()).with("kind", Objects.requireNonNull(kind, "kind"));
    }

    /**
     * Creates a workflow, whose runs execute steps as child jobs.
     *
     * @param steps 1 to 256 steps
     * @return a job of the kind {@code workflow}
     */
    public static Job workflow(Step... steps) {
        return of("workflow").steps(Arrays.asList(steps));
    }

    /**
     * Creates an empty set of changes for {@link JobHandle#update}. Only the fields that you set on it are updated.
     *
     * @return a job with no fields set
     */
    public static Job changes() {
        return new Job(Collections.<String, Object>emptyMap());
    }

    Job with(String field, Object value) {
        Map<String, Object> copy = new LinkedHashMap<>(spec);
        copy.put(field, value);
        return new Job(copy);
    }

    Job without(String... fields) {
        Map<String, Object> copy = new LinkedHashMap<>(spec);
        for (String field : fields) {
            copy.remove(field);
        }
        return new Job(copy);
    }

    /** A job that was read lacks its secret payload, until it gets a new one. Those of its steps stay withheld. */
    private Job withoutPayload(String field) {
        return Json.objects(spec, "steps").isEmpty() ? without(field, "payload_withheld") : without(field);
    }

    /** Returns a copy with one nested field set. */
    Job withNested(String outer, String inner, Object value) {
        Map<String, Object> copy = new LinkedHashMap<>(Json.object(spec, outer));
        copy.put(inner, value);
        return with(outer, copy);
    }

    /**
     * Sets the task id, your own name for the job. It is unique among the active jobs of a node group; see
     * {@link #onConflict}. Default: a generated, time-ordered UUID.
     *
     * <p>Other libraries call this {@code jobId}, {@code job_id} or a unique key. Here, the cluster assigns the job id.
     *
     * @param taskId 1 to 256 printable characters, or null for the default
     * @return a modified copy
     */
    public Job taskId(String taskId) {
        return taskId == null ? without("task_id") : with("task_id", taskId);
    }

    /**
     * Sets the node group whose TaskTrackers may execute the job. Default: {@code "default"}.
     *
     * <p>Other libraries call this {@code queue} or {@code queueName}.
     *
     * @param nodeGroup 1 to 64 printable characters
     * @return a modified copy
     */
    public Job nodeGroup(String nodeGroup) {
        return with("node_group", Objects.requireNonNull(nodeGroup, "nodeGroup"));
    }

    /**
     * Sets the job's kind.
     *
     * @param kind the name under which the job's runner is registered
     * @return a modified copy
     */
    public Job kind(String kind) {
        return with("kind", Objects.requireNonNull(kind, "kind"));
    }

    /**
     * Sets a text payload for the runner, replacing any earlier payload.
     *
     * <p>Other libraries call this {@code data}, {@code args} or {@code kwargs}.
     *
     * @param text at most 1 MiB in UTF-8
     * @return a modified copy
     */
    public Job payload(String text) {
        return withoutPayload("payload_base64").with("payload", text);
    }

    /**
     * Sets a binary payload for the runner, replacing any earlier payload.
     *
     * @param bytes at most 1 MiB
     * @return a modified copy
     */
    public Job payload(byte[] bytes) {
        return withoutPayload("payload").with("payload_base64", Json.base64(bytes));
    }

    /**
     * Sets whether only the executing TaskTracker receives the payload. The cluster then never returns it, and
     * {@link #toString} hides it. Results, errors and logs stay visible. Default: false.
     *
     * @param isSecret true to hide the payload; steps, shards, retries and backfills inherit this
     * @return a modified copy
     */
    public Job secretPayload(boolean isSecret) {
        return with("secret_payload", isSecret);
    }

    /**
     * Sets the media type of the payload. Default: none.
     *
     * @param mediaType a type such as {@code application/json}
     * @return a modified copy
     */
    public Job contentType(String mediaType) {
        return with("content_type", mediaType);
    }

    /**
     * Adds or replaces one parameter.
     *
     * @param name the parameter's name
     * @param value the parameter's value; null becomes an empty string
     * @return a modified copy
     */
    public Job param(String name, String value) {
        return withNested("params", Objects.requireNonNull(name, "name"), value == null ? "" : value);
    }

    /**
     * Replaces all parameters.
     *
     * @param params at most 128 parameters, with at most 64 KiB of names and values in total
     * @return a modified copy
     */
    public Job params(Map<String, String> params) {
        Job changed = with("params", Collections.emptyMap());
        for (Map.Entry<String, String> param : params.entrySet()) {
            changed = changed.param(param.getKey(), param.getValue());
        }
        return changed;
    }

    /**
     * Adds or replaces a parameter that only the executing TaskTracker receives, as one of {@link JobContext#params}.
     * The cluster never returns it, and {@link #toString} hides it.
     *
     * @param name the parameter's name
     * @param value the parameter's value
     * @return a modified copy
     */
    public Job secretParam(String name, String value) {
        return withNested(
                "secret_params", Objects.requireNonNull(name, "name"), Objects.requireNonNull(value, "value"));
    }

    /**
     * Sets the job's priority. Default: 100.
     *
     * @param priority the priority; jobs with lower values run first
     * @return a modified copy
     */
    public Job priority(int priority) {
        return with("priority", priority);
    }

    private Job unscheduled() {
        return without("real_time", "trigger_time", "trigger_delay", "cron", "repeat", "on_demand");
    }

    /**
     * Stores the job without a schedule. Each {@link JobHandle#startRun} starts a run, and runs may overlap.
     *
     * @return a modified copy
     */
    public Job onDemand() {
        return unscheduled().with("on_demand", true);
    }

    /**
     * Schedules the job to run once, as soon as a TaskTracker has a free slot. This is the default. Replaces any earlier
     * schedule.
     *
     * @return a modified copy
     */
    public Job realTime() {
        return unscheduled().with("real_time", Collections.emptyMap());
    }

    /**
     * Schedules the job to run once, no earlier than the given time. Replaces any earlier schedule.
     *
     * <p>Other libraries call this {@code runAt}, {@code scheduledAt}, {@code eta} or {@code enqueue_at}.
     *
     * @param at the scheduled time; a time in the past means immediately
     * @return a modified copy
     */
    public Job triggerTime(Instant at) {
        return unscheduled().with("trigger_time", Json.time(at));
    }

    /**
     * Schedules the job to run once after a delay. Replaces any earlier schedule.
     *
     * <p>Other libraries call this {@code delay}, {@code countdown} or {@code enqueue_in}.
     *
     * @param delay the delay, measured on the cluster's clock from when it receives the job
     * @return a modified copy
     */
    public Job triggerDelay(Duration delay) {
        return unscheduled().with("trigger_delay", Json.duration(delay));
    }

    /**
     * Schedules the job with a cron expression in UTC. Replaces any earlier schedule.
     *
     * @param expression a Quartz expression with 6 or 7 fields, or a Unix expression with 5
     * @return a modified copy
     */
    public Job cron(String expression) {
        // The calendar and the shift have their own setters, so the order of the calls must not matter.
        Map<String, Object> kept = new LinkedHashMap<>(Json.object(spec, "cron"));
        kept.keySet().retainAll(Arrays.asList("calendar", "shift"));
        return unscheduled()
                .with("cron", kept)
                .withNested("cron", "expression", Objects.requireNonNull(expression, "expression"));
    }

    /**
     * Schedules the job with a cron expression in a time zone. Replaces any earlier schedule.
     *
     * <p>Other libraries call the expression {@code pattern}, and the zone {@code tz} or {@code timezone}.
     *
     * @param expression a Quartz expression with 6 or 7 fields, or a Unix expression with 5
     * @param zone the time zone in which the expression is evaluated
     * @return a modified copy
     */
    public Job cron(String expression, ZoneId zone) {
        // The id of this offset is "Z", which the cluster rejects.
        return cron(expression).withNested("cron", "time_zone", zone.equals(ZoneOffset.UTC) ? "UTC" : zone.getId());
    }

    /**
     * Schedules the job with a cron expression, a time zone and a daylight saving time rule. Replaces any earlier
     * schedule.
     *
     * @param expression a Quartz expression with 6 or 7 fields, or a Unix expression with 5
     * @param zone the time zone in which the expression is evaluated
     * @param rule how to treat skipped and repeated local times; the other overloads use {@link DstRule#AUTO}
     * @return a modified copy
     */
    public Job cron(String expression, ZoneId zone, DstRule rule) {
        return cron(expression, zone).withNested("cron", "dst", rule.name());
    }

    /**
     * Schedules the job to repeat indefinitely. Replaces any earlier schedule.
     *
     * <p>Other libraries call this {@code every}, {@code interval} or {@code fixedRate}.
     *
     * @param interval the time between occurrences; at least 1 ms
     * @return a modified copy
     */
    public Job repeat(Duration interval) {
        // These options have their own setters, so the order of the calls must not matter.
        Map<String, Object> kept = new LinkedHashMap<>(Json.object(spec, "repeat"));
        kept.keySet().retainAll(Arrays.asList("fixed_delay", "count_runs"));
        return unscheduled().with("repeat", kept).withNested("repeat", "interval", Json.duration(interval));
    }

    /**
     * Schedules the job to repeat a number of times. Replaces any earlier schedule.
     *
     * @param interval the time between occurrences; at least 1 ms
     * @param count the total number of runs, or -1 for no limit; see {@link #countRuns}
     * @return a modified copy
     */
    public Job repeat(Duration interval, long count) {
        return repeat(interval).withNested("repeat", "count", count);
    }

    /**
     * Schedules the job to repeat a number of times from a start time. Replaces any earlier schedule.
     *
     * @param interval the time between occurrences; at least 1 ms
     * @param count the total number of runs, or -1 for no limit; see {@link #countRuns}
     * @param first the time of the first occurrence
     * @return a modified copy
     */
    public Job repeat(Duration interval, long count, Instant first) {
        return repeat(interval, count).withNested("repeat", "first_time", Json.time(first));
    }

    /**
     * Sets whether the interval of a repeat schedule counts from the end of the previous run. Default: false.
     *
     * @param isFixedDelay true for a fixed delay, or false for a fixed rate
     * @return a modified copy
     */
    public Job fixedDelay(boolean isFixedDelay) {
        return withNested("repeat", "fixed_delay", isFixedDelay);
    }

    /**
     * Sets whether the count of a repeat schedule leaves out the occurrences that get no run, as it does by default.
     *
     * @param countsRuns false if overlaps, misfires and suspensions use up the count too, or true to also tell each run
     *     how many came before it
     * @return a modified copy
     */
    public Job countRuns(boolean countsRuns) {
        return withNested("repeat", "count_runs", countsRuns);
    }

    /**
     * Sets whether each run gets at most one execution. If that is lost or interrupted, the run becomes DEAD with an
     * unknown outcome. Such a job can neither have retries nor wait. Default: false.
     *
     * @param isAtMostOnce true if a run must never start twice; steps and shards inherit this
     * @return a modified copy
     */
    public Job atMostOnce(boolean isAtMostOnce) {
        return with("at_most_once", isAtMostOnce);
    }

    /**
     * Names the job that the cluster creates when a run fails for good; see {@link FailureHandler}. Default: none.
     *
     * @param kind the handler's kind, or null for none; steps and shards get no handler
     * @return a modified copy
     */
    public Job failureHandler(String kind) {
        return with("failure_handler", kind);
    }

    /**
     * Sets how often a run may lose its TaskTracker and start again. It can only lower the cluster's limit.
     *
     * @param reclaims 0 to 1,000; steps and shards inherit this
     * @return a modified copy
     */
    public Job reclaimsMax(int reclaims) {
        return with("reclaims_max", reclaims);
    }

    /**
     * Sets how many times a run is retried after {@link Action#EXECUTE_LATER} or {@link Action#EXECUTE_EXCEPTION}.
     * Default: 0.
     *
     * <p>Other libraries call this {@code maxRetries} or {@code max_retries}. Their {@code attempts} and
     * {@code MaxAttempts} also count the first execution, so subtract one.
     *
     * @param retries 0 to 10,000
     * @return a modified copy
     */
    public Job retries(int retries) {
        return withNested("retry", "retries_max", retries);
    }

    /**
     * Sets a fixed delay before each retry, replacing any backoff. Default: 30 s.
     *
     * @param delay at most 30 days
     * @return a modified copy
     */
    public Job retryDelay(Duration delay) {
        return retryPolicy("fixed", Json.duration(delay));
    }

    /**
     * Sets exponential backoff, which doubles the delay for each retry. Replaces any fixed delay.
     *
     * <p>Other libraries call this {@code backoff}, or {@code min_backoff} and {@code max_backoff}.
     *
     * @param first the delay before the first retry
     * @param max the longest delay; at most 30 days
     * @return a modified copy
     */
    public Job retryBackoff(Duration first, Duration max) {
        Map<String, Object> exponential = new LinkedHashMap<>();
        exponential.put("initial", Json.duration(first));
        exponential.put("max", Json.duration(max));
        return retryPolicy("exponential", exponential);
    }

    /**
     * Sets exponential backoff with jitter, so that jobs that failed together do not retry together.
     *
     * @param first the delay before the first retry
     * @param max the longest delay; at most 30 days
     * @param jitterPercent the largest random reduction of each delay, from 0 to 100
     * @return a modified copy
     */
    public Job retryBackoff(Duration first, Duration max, int jitterPercent) {
        Map<String, Object> retry = Json.object(retryBackoff(first, max).spec, "retry");
        Map<String, Object> exponential = new LinkedHashMap<>(Json.object(retry, "exponential"));
        exponential.put("jitter_percent", jitterPercent);
        return retryPolicy("exponential", exponential);
    }

    private Job retryPolicy(String name, Object value) {
        Map<String, Object> retry = new LinkedHashMap<>(Json.object(spec, "retry"));
        retry.remove("fixed");
        retry.remove("exponential");
        retry.put(name, value);
        return with("retry", retry);
    }

    /**
     * Sets the run timeout. An execution that exceeds it is stopped and counts as {@link Action#EXECUTE_EXCEPTION}.
     * Default: no timeout.
     *
     * <p>Other libraries call this {@code runTimeout}, {@code job_timeout} or {@code time_limit}.
     *
     * @param timeout at most 10 years
     * @return a modified copy
     */
    public Job timeout(Duration timeout) {
        return with("run_timeout", Json.duration(timeout));
    }

    /**
     * Sets the start deadline. A run that has not started this long after its scheduled time is skipped. Default: no
     * deadline.
     *
     * <p>Other libraries call this {@code ttl}, {@code expires} or {@code max_age}.
     *
     * @param deadline at most 10 years
     * @return a modified copy
     */
    public Job startDeadline(Duration deadline) {
        return with("start_deadline", Json.duration(deadline));
    }

    /**
     * Sets whether the job's runs are prevented from overlapping. Default: true.
     *
     * @param rely true to skip an occurrence while an earlier run is unfinished; false to allow concurrent runs
     * @return a modified copy
     */
    public Job relyOnPrevCycle(boolean rely) {
        return with("rely_on_previous_cycle", rely);
    }

    /**
     * Sets the misfire policy: how many missed occurrences still run, for example after a cluster outage. Default: 1.
     *
     * @param runs the number of most recent missed occurrences to run, up to 1,000; 0 skips all of them
     * @return a modified copy
     */
    public Job misfire(int runs) {
        Map<String, Object> policy = new LinkedHashMap<>();
        if (runs == 0 || runs == 1) {
            policy.put(runs == 0 ? "skip" : "run_once_late", Collections.emptyMap());
        } else {
            policy.put("catch_up", runs);
        }
        return with("misfire", policy);
    }

    /**
     * Sets how late an occurrence can be before it counts as a misfire. Default: 60 s.
     *
     * @param late the tolerated delay
     * @return a modified copy
     */
    public Job misfireAfter(Duration late) {
        return with("misfire_after", Json.duration(late));
    }

    /**
     * Sets what closes the failures of a cron or repeat job. Default: {@link CloseFailures#MANUALLY}.
     *
     * @param policy whether the success of a scheduled run closes the failures of earlier ones
     * @return a modified copy
     */
    public Job closeFailures(CloseFailures policy) {
        return with("close_failures", policy.name());
    }

    /**
     * Sets the behavior when the node group already has an active job with the same task id. Default:
     * {@link OnConflict#IGNORE}.
     *
     * @param rule the conflict policy
     * @return a modified copy
     */
    public Job onConflict(OnConflict rule) {
        return with("on_conflict", rule.name());
    }

    /**
     * Requests feedback. The final state of each run is delivered to one client that calls {@link JobClient#listen} for
     * the group. Default: no feedback.
     *
     * @param group the node group of the JobClients that receive the feedback
     * @return a modified copy
     */
    public Job feedbackTo(String group) {
        return submitNodeGroup(group).with("need_feedback", true);
    }

    /**
     * Turns feedback off.
     *
     * @return a modified copy
     */
    public Job noFeedback() {
        return with("need_feedback", false);
    }

    /**
     * Sets the node group of JobClients that is recorded as the job's submitter. Default: the node group of the
     * {@link JobClient}.
     *
     * @param group the group's name
     * @return a modified copy
     */
    public Job submitNodeGroup(String group) {
        return with("submit_node_group", Objects.requireNonNull(group, "group"));
    }

    /**
     * Describes what the job is for. Default: no description.
     *
     * @param description at most 1,024 bytes in UTF-8; an empty string removes the description
     * @return a modified copy
     */
    public Job description(String description) {
        return with("description", Objects.requireNonNull(description, "description"));
    }

    /**
     * Sets the person or team that is responsible for the job. Default: no owner.
     *
     * @param owner at most 64 printable characters; an empty string removes the owner
     * @return a modified copy
     */
    public Job owner(String owner) {
        return with("owner", Objects.requireNonNull(owner, "owner"));
    }

    /**
     * Replaces the labels for searching and for routing notifications. Default: no tags.
     *
     * @param tags at most 16 tags, each of 1 to 64 printable characters
     * @return a modified copy
     */
    public Job tags(List<String> tags) {
        return with("tags", new ArrayList<>(tags));
    }

    /**
     * Sets whether a run that ends as failed or dead notifies. Default: true.
     *
     * @param notifies false to raise no alarm for failed runs
     * @return a modified copy
     */
    public Job notifyOnFailure(boolean notifies) {
        return withNested("notify", "on_failure", notifies);
    }

    /**
     * Sets how many runs of a periodic job must fail in a row before it notifies. Default: 1.
     *
     * @param failures 1 to 10,000
     * @return a modified copy
     */
    public Job notifyFailuresInARow(int failures) {
        return withNested("notify", "failures_in_a_row", failures);
    }

    /**
     * Sets whether the end of the job's alarms notifies. Default: true.
     *
     * @param notifies false to send no notification about a recovery
     * @return a modified copy
     */
    public Job notifyOnRecovery(boolean notifies) {
        return withNested("notify", "on_recovery", notifies);
    }

    /**
     * Notifies when an execution runs for too long, without stopping it. Default: no limit.
     *
     * @param limit the longest expected duration, or null for no limit
     * @return a modified copy
     */
    public Job notifyRunningLongerThan(Duration limit) {
        return withNested("notify", "running_longer_than", limit == null ? null : Json.duration(limit));
    }

    /**
     * Notifies when a periodic job has not succeeded for too long. Default: no limit.
     *
     * @param limit the longest expected time between successes, or null for no limit
     * @return a modified copy
     */
    public Job notifyNoSuccessFor(Duration limit) {
        return withNested("notify", "no_success_for", limit == null ? null : Json.duration(limit));
    }

    /**
     * Notifies when a run has not finished in time, without stopping it. Default: no limit.
     *
     * @param limit how long after its scheduled time each run must have finished, or null for no limit
     * @return a modified copy
     */
    public Job notifyFinishWithin(Duration limit) {
        return withNested("notify", "finish_within", limit == null ? null : Json.duration(limit));
    }

    /**
     * Sends reports to the notification targets that ask for them. Default: {@link ReportOn#NEVER}.
     *
     * @param runs the runs that send a report
     * @return a modified copy
     */
    public Job notifyReportOn(ReportOn runs) {
        return withNested("notify", "report_on", runs.name());
    }

    /**
     * Makes the job a workflow, replacing any earlier steps. The timeout then limits the whole run, and retries belong
     * on the steps. A step whose definition has a {@link #secretPayload} makes the whole workflow's payloads secret.
     *
     * @param steps 1 to 256 steps
     * @return a modified copy
     * @throws InvalidRequestException if the list is empty
     */
    public Job steps(List<Step> steps) {
        if (steps.isEmpty()) {
            // The cluster would take a job with an empty list for a plain job.
            throw new InvalidRequestException(
                    "INVALID_ARGUMENT",
                    "the workflow has no steps; add at least one",
                    Collections.singletonMap("steps", "is empty"));
        }
        List<Map<String, Object>> list = new ArrayList<>();
        Job workflow = this;
        for (Step step : steps) {
            Job fields = ofJson(step.json());
            workflow = fields.hasSecretPayload() ? workflow.secretPayload(true) : workflow;
            list.add(fields.without("secret_payload").spec);
        }
        return workflow.with("steps", list);
    }

    /**
     * Sets what happens to the other steps when one fails. Default: {@link OnFailure#CONTINUE}.
     *
     * @param rule the failure policy
     * @return a modified copy
     */
    public Job onFailure(OnFailure rule) {
        return with("on_failure", rule.name());
    }

    /**
     * Splits each run into child jobs; see {@link JobContext#shardIndex}. Retries and the timeout apply to each child.
     *
     * @param count 1 to 1,000,000
     * @return a modified copy
     */
    public Job shards(int count) {
        return fanOut("shards", count);
    }

    /**
     * Splits each run into as many child jobs as there are eligible TaskTrackers.
     *
     * @return a modified copy
     */
    public Job autoShards() {
        return fanOut("auto_shards", true);
    }

    /**
     * Executes one child job of each run on each eligible TaskTracker.
     *
     * @return a modified copy
     */
    public Job broadcast() {
        return fanOut("broadcast", true);
    }

    /** Sets the source of the children, replacing any earlier one. */
    Job fanOut(String field, Object value) {
        return without("shards", "auto_shards", "broadcast", "items_from", "each_item")
                .with(field, value);
    }

    /**
     * Sets the maximum number of active children of a sharded or broadcast job. Default: 1,024.
     *
     * @param children 1 to 4,096
     * @return a modified copy
     */
    public Job parallel(int children) {
        return with("parallel", children);
    }

    /**
     * Sets how many children of a sharded or broadcast job may end without success. Default: 0.
     *
     * @param children 0 or more, or -1 for all
     * @return a modified copy
     */
    public Job tolerate(int children) {
        return with("tolerate", children);
    }

    /**
     * Requires a label of the TaskTracker that executes the job. A job can require up to 8.
     *
     * @param name the label's name
     * @param value the label's value
     * @return a modified copy
     */
    public Job label(String name, String value) {
        return withNested("labels", Objects.requireNonNull(name, "name"), Objects.requireNonNull(value, "value"));
    }

    /**
     * Runs all jobs with the same key and labels on the same TaskTracker while it is online.
     *
     * @param key at most 256 bytes in UTF-8
     * @return a modified copy
     */
    public Job stickyKey(String key) {
        return with("sticky_key", Objects.requireNonNull(key, "key"));
    }

    /**
     * Allows the job to return steps of a kind in its own node group. By default, it cannot return steps.
     *
     * @param kind the kind of the returned steps
     * @return a modified copy
     */
    public Job maySpawn(String kind) {
        return maySpawn(kind, null);
    }

    /**
     * Allows the job to return steps of a kind in a node group.
     *
     * @param kind the kind of the returned steps
     * @param nodeGroup the node group of the returned steps, or null for the job's own
     * @return a modified copy
     */
    public Job maySpawn(String kind, String nodeGroup) {
        Job target = nodeGroup == null ? of(kind) : of(kind).nodeGroup(nodeGroup);
        List<Map<String, Object>> targets = Json.objects(spec, "may_spawn");
        targets.add(target.spec);
        return with("may_spawn", targets);
    }

    /**
     * Declares and uses a gate. It is created if it does not exist, and otherwise takes these limits unless an operator
     * has set its limits.
     *
     * @param gate the name and limits
     * @return a modified copy
     */
    public Job gate(Gate gate) {
        return withNested("gate", "name", gate.name()).withNested("gate", "limits", gate.json());
    }

    /**
     * Uses an existing gate of the node group, with the limits that it has.
     *
     * @param name the gate's name
     * @return a modified copy
     */
    public Job gate(String name) {
        // Without the explicit null, an update would declare this gate with the limits of the previous one.
        return withNested("gate", "name", Objects.requireNonNull(name, "name")).withNested("gate", "limits", null);
    }

    /**
     * Sets the value to which the gate's limits per key apply, such as a customer id. Default: the empty key.
     *
     * @param key at most 256 bytes of printable text
     * @return a modified copy
     */
    public Job gateKey(String key) {
        return withNested("gate", "key", Objects.requireNonNull(key, "key"));
    }

    /**
     * Removes the gate and the key.
     *
     * @return a modified copy
     */
    public Job noGate() {
        return with("gate", null);
    }

    /**
     * Merges submits with the same {@linkplain #taskId(String) task id}, which must be set, into one run that has the
     * newest payload. Only for jobs without a schedule.
     *
     * @param delay the run is due this long after the latest submit, and at most ten times as long after the first
     * @return a modified copy
     */
    public Job debounce(Duration delay) {
        return without("debounce").withNested("debounce", "delay", Json.duration(delay));
    }

    /**
     * Merges submits like {@link #debounce(Duration)}, with an explicit bound.
     *
     * @param delay the run is due this long after the latest submit
     * @param maxWait the run is due at most this long after the first submit
     * @return a modified copy
     */
    public Job debounce(Duration delay, Duration maxWait) {
        return debounce(delay).withNested("debounce", "max_wait", Json.duration(maxWait));
    }

    /**
     * Leaves out the occurrences of a cron job that fall on non-working days.
     *
     * @param name the name of a business calendar, or null to remove the calendar and the shift
     * @return a modified copy
     */
    public Job calendar(String name) {
        Job changed = withNested("cron", "calendar", name);
        return name == null ? changed.withNested("cron", "shift", null) : changed;
    }

    /**
     * Moves each occurrence to a working day of the job's calendar instead of leaving it out.
     *
     * @param days N for the Nth working day on or after the date, -N for on or before it, or 0 for no shift; at most 31
     * @return a modified copy
     */
    public Job shift(int days) {
        return withNested("cron", "shift", days);
    }

    /**
     * Sets the time before which a cron or repeat job has no occurrence.
     *
     * @param start the time, or null for none
     * @return a modified copy
     */
    public Job startTime(Instant start) {
        return with("start_time", start == null ? null : Json.time(start));
    }

    /**
     * Sets the time from which a cron or repeat job has no occurrence.
     *
     * @param end the time, or null for none
     * @return a modified copy
     */
    public Job endTime(Instant end) {
        return with("end_time", end == null ? null : Json.time(end));
    }

    /**
     * Delays every occurrence of a cron or repeat job by a fixed offset that is derived from the job id.
     *
     * @param bound the offset is below this duration; at most 24 hours, or null for no offset
     * @return a modified copy
     */
    public Job spread(Duration bound) {
        return with("spread", bound == null ? null : Json.duration(bound));
    }

    /**
     * Attaches a W3C trace context, which is passed to the runner.
     *
     * @param traceparent the value of the {@code traceparent} header
     * @param tracestate the value of the {@code tracestate} header, or null
     * @return a modified copy
     */
    public Job trace(String traceparent, String tracestate) {
        Job traced = without("trace").withNested("trace", "traceparent", traceparent);
        return tracestate == null ? traced : traced.withNested("trace", "tracestate", tracestate);
    }

    /**
     * Returns the task id, which is the submitter's name for the job.
     *
     * @return the task id, or null if none was set
     */
    public String taskId() {
        return Json.text(spec, "task_id", null);
    }

    /**
     * Returns the node group whose TaskTrackers may execute the job.
     *
     * @return the group's name, or {@code "default"} if none was set
     */
    public String nodeGroup() {
        return Json.text(spec, "node_group", DEFAULT_GROUP);
    }

    /**
     * Returns the job's kind, which selects its runner.
     *
     * @return the kind, or null for {@link #changes} that do not set it
     */
    public String kind() {
        return Json.text(spec, "kind", null);
    }

    /**
     * Returns the payload.
     *
     * @return the payload bytes, or an empty array if there is none or the cluster has withheld a secret one
     */
    public byte[] payload() {
        byte[] bytes = Json.bytes(spec, "payload");
        return bytes == null ? EMPTY : bytes;
    }

    /**
     * Returns the payload, decoded as UTF-8.
     *
     * @return the payload text, or an empty string if there is no payload
     */
    public String payloadText() {
        return new String(payload(), StandardCharsets.UTF_8);
    }

    /**
     * Returns whether the payload is secret.
     *
     * @return true if the cluster returns the job without its payload
     */
    public boolean hasSecretPayload() {
        return Boolean.TRUE.equals(spec.get("secret_payload"));
    }

    /**
     * Returns the media type of the payload.
     *
     * @return the media type, or an empty string if none was set
     */
    public String contentType() {
        return Json.text(spec, "content_type", "");
    }

    /**
     * Returns the job's parameters.
     *
     * @return an unmodifiable map
     */
    public Map<String, String> params() {
        return Json.stringMap(spec, "params");
    }

    /**
     * Returns what the job is for.
     *
     * @return the description, or an empty string if none was set
     */
    public String description() {
        return Json.text(spec, "description", "");
    }

    /**
     * Returns the person or team that is responsible for the job.
     *
     * @return the owner, or an empty string if none was set
     */
    public String owner() {
        return Json.text(spec, "owner", "");
    }

    /**
     * Returns the job's tags.
     *
     * @return an unmodifiable list
     */
    public List<String> tags() {
        return Json.strings(spec, "tags");
    }

    /**
     * Returns the name of the job's gate.
     *
     * @return the name, or null if the job has no gate
     */
    public String gateName() {
        return Json.text(Json.object(spec, "gate"), "name", null);
    }

    /**
     * Returns the job's key at its gate.
     *
     * @return the key, or an empty string if none was set
     */
    public String gateKey() {
        return Json.text(Json.object(spec, "gate"), "key", "");
    }

    /**
     * Returns the gate that the job declares.
     *
     * @return the gate, or null if the job has none or only refers to one
     */
    public Gate declaredGate() {
        Map<String, Object> gate = Json.object(spec, "gate");
        return gate.get("limits") == null ? null : Gate.ofJson(gate);
    }

    /**
     * Returns the debounce delay.
     *
     * @return the delay, or null if none was set
     */
    public Duration debounce() {
        return Json.duration(Json.object(spec, "debounce"), "delay");
    }

    /**
     * Returns how long submits can postpone a debounced run.
     *
     * @return the bound, or null if none was set
     */
    public Duration debounceMaxWait() {
        return Json.duration(Json.object(spec, "debounce"), "max_wait");
    }

    /**
     * Returns the business calendar of the cron schedule.
     *
     * @return its name, or null if none was set
     */
    public String calendar() {
        String name = Json.text(Json.object(spec, "cron"), "calendar", "");
        return name.isEmpty() ? null : name;
    }

    /**
     * Returns the working day to which occurrences move.
     *
     * @return the shift, or 0 if none was set
     */
    public int shift() {
        return (int) Json.number(Json.object(spec, "cron"), "shift", 0);
    }

    /**
     * Returns the inclusive start of the schedule.
     *
     * @return the time, or null for none
     */
    public Instant startTime() {
        return Json.instant(spec, "start_time");
    }

    /**
     * Returns the exclusive end of the schedule.
     *
     * @return the time, or null for none
     */
    public Instant endTime() {
        return Json.instant(spec, "end_time");
    }

    /**
     * Returns the bound of the job's fixed offset.
     *
     * @return the bound, or null if none was set
     */
    public Duration spread() {
        return Json.duration(spec, "spread");
    }

    /**
     * Returns whether the job runs on demand. The cluster reports such a job with a repeat schedule that is never due.
     *
     * @return true if only triggers start its runs
     */
    public boolean isOnDemand() {
        return Boolean.TRUE.equals(spec.get("on_demand"));
    }

    /**
     * Returns whether each run gets at most one execution.
     *
     * @return true if a run never starts twice
     */
    public boolean isAtMostOnce() {
        return Boolean.TRUE.equals(spec.get("at_most_once"));
    }

    /**
     * Returns whether the job repeats with a fixed delay.
     *
     * @return true if its interval counts from the end of the previous run
     */
    public boolean isFixedDelay() {
        return Boolean.TRUE.equals(Json.object(spec, "repeat").get("fixed_delay"));
    }

    /**
     * Returns whether the job runs repeatedly.
     *
     * @return true if it has a cron or repeat schedule
     */
    public boolean isPeriodic() {
        return spec.get("cron") != null || spec.get("repeat") != null;
    }

    /**
     * Returns the W3C {@code traceparent} that is attached to the job.
     *
     * @return the header value, or null if none was set
     */
    public String traceparent() {
        return Json.text(Json.object(spec, "trace"), "traceparent", null);
    }

    /**
     * Returns the job in the format of the HTTP API, including its secret params and its secret payload.
     *
     * @return a JSON object
     */
    public String toJson() {
        return Json.write(spec);
    }

    /** Returns the fields that were set, under their HTTP API names. */
    Map<String, Object> json() {
        return spec;
    }

    /** Returns a copy with defaults for the task id, node group and submit node group where they are unset. */
    Job withDefaults(String submitNodeGroup) {
        Job filled = spec.containsKey("task_id") ? this : taskId(OrderedIds.next());
        if (!spec.containsKey("node_group")) {
            filled = filled.nodeGroup(DEFAULT_GROUP);
        }
        return submitNodeGroup == null || spec.containsKey("submit_node_group")
                ? filled
                : filled.submitNodeGroup(submitNodeGroup);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Job && spec.equals(((Job) other).spec);
    }

    @Override
    public int hashCode() {
        return spec.hashCode();
    }

    @Override
    public String toString() {
        Job shown = hasSecretPayload() ? withHiddenPayloads() : this;
        for (String name : Json.object(spec, "secret_params").keySet()) {
            shown = shown.secretParam(name, "***");
        }
        return shown.toJson();
    }

    private Job withHiddenPayloads() {
        Job shown = spec.containsKey("payload") || spec.containsKey("payload_base64") ? payload("***") : this;
        List<Map<String, Object>> steps = Json.objects(spec, "steps");
        steps.replaceAll(step -> ofJson(step).withHiddenPayloads().spec);
        return steps.isEmpty() ? shown : shown.with("steps", steps);
    }
}
