package io.github.raftsman.lts;

import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.domain.JobType;
import io.github.raftsman.DstRule;
import io.github.raftsman.OnConflict;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TimeZone;

/**
 * Converts between LTS jobs and Raftsman jobs.
 *
 * <p>An LTS runner sees the whole job. Fields that Raftsman does not send to a TaskTracker therefore travel as
 * parameters with the prefix {@code __LTS_}, which LTS also hides from runners.
 */
public final class JobFields {
    static final String KIND = "lts";
    static final String TYPE = "__LTS_jobType";
    /** Marks the placeholder that replaces a cancelled job until its last run finishes; see {@link Cancellation}. */
    static final String PLACEHOLDER = "__LTS_nothing";

    private static final String HIDDEN_PREFIX = "__LTS_";
    /**
     * The number of missed runs to catch up on if a job's runs may overlap. LTS ran all of them; this is the cluster's
     * maximum.
     */
    private static final int CATCH_UP_MAX = 1_000;
    /** Stands for any later time, which the API may not be able to express. */
    private static final long TIME_MAX = Instant.parse("9999-01-01T00:00:00Z").toEpochMilli();

    private JobFields() {}

    /**
     * Converts an LTS job for submission. {@link Submission} adds the handling of a task id that is in use.
     *
     * @param submitTime when the application submitted the job; retries pass the same time so that the request is
     *     identical
     */
    static io.github.raftsman.Job toRaftsmanJob(Job job, long submitTime, NodeSettings settings) {
        String feedbackGroup = job.getSubmitNodeGroup() == null || job.getSubmitNodeGroup().isEmpty() ? settings.nodeGroup : job.getSubmitNodeGroup();
        io.github.raftsman.Job submitted = io.github.raftsman.Job.of(KIND)
                .taskId(job.getTaskId())
                .nodeGroup(job.getTaskTrackerNodeGroup())
                .params(params(job, feedbackGroup))
                .submitNodeGroup(feedbackGroup)
                .retries(Math.min(job.getMaxRetryTimes(), settings.retriesMax()))
                .onConflict(OnConflict.IGNORE);
        if (job.isNeedFeedback()) {
            submitted = submitted.feedbackTo(feedbackGroup);
        }
        if (job.getPriority() != null) {
            submitted = submitted.priority(job.getPriority());
        }
        if (settings.retryDelay() != null) {
            submitted = submitted.retryDelay(settings.retryDelay());
        }
        return withSchedule(job, submitTime, submitted);
    }

    private static io.github.raftsman.Job withSchedule(Job job, long submitTime, io.github.raftsman.Job submitted) {
        switch (type(job)) {
            case CRON:
                return withOverlapPolicy(job, submitted.cron(LtsCronNormalizer.normalize(job.getCronExpression()), zone(), DstRule.SKIP_SECOND));
            case REPEAT:
                Duration interval = Duration.ofMillis(job.getRepeatInterval());
                boolean isLater = job.getTriggerTime() != null && job.getTriggerTime() > submitTime;
                return withOverlapPolicy(job, isLater
                        ? submitted.repeat(interval, job.getRepeatCount(), triggerTime(job))
                        : submitted.repeat(interval, job.getRepeatCount()));
            case TRIGGER_TIME:
                return submitted.triggerTime(triggerTime(job));
            default:
                return submitted;
        }
    }

    /** LTS accepts any number: a negative one means now, and {@code Long.MAX_VALUE} means never. */
    private static Instant triggerTime(Job job) {
        return Instant.ofEpochMilli(Math.max(0, Math.min(job.getTriggerTime(), TIME_MAX)));
    }

    private static io.github.raftsman.Job withOverlapPolicy(Job job, io.github.raftsman.Job submitted) {
        return job.isRelyOnPrevCycle() ? submitted : submitted.relyOnPrevCycle(false).misfire(CATCH_UP_MAX);
    }

    static boolean isSchedule(Job job) {
        return job.isCron() || job.isRepeatable();
    }

    /** Returns what the copies of a job have in common. A one-time job is never a copy of a schedule. */
    static List<Object> key(Job job) {
        return Arrays.asList(job.getTaskTrackerNodeGroup(), job.getTaskId(), isSchedule(job));
    }

    static JobType type(Job job) {
        if (job.isCron()) {
            return JobType.CRON;
        }
        return job.isRepeatable() ? JobType.REPEAT : job.getTriggerTime() != null ? JobType.TRIGGER_TIME : JobType.REAL_TIME;
    }

    /** Returns the JVM's time zone, in which LTS evaluates cron expressions. */
    private static ZoneId zone() {
        ZoneId zone = TimeZone.getDefault().toZoneId();
        return zone.getId().equals("Z") ? ZoneId.of("UTC") : zone;
    }

    private static Map<String, String> params(Job job, String feedbackGroup) {
        Map<String, String> params = new HashMap<>();
        extParams(job).forEach((name, value) -> {
            if (!name.startsWith(HIDDEN_PREFIX)) {
                params.put(name, value);
            }
        });
        params.put(TYPE, type(job).name());
        putHidden(params, "submitNodeGroup", feedbackGroup, null);
        putHidden(params, "needFeedback", job.isNeedFeedback(), false);
        putHidden(params, "priority", job.getPriority(), 100);
        putHidden(params, "maxRetryTimes", job.getMaxRetryTimes(), 0);
        putHidden(params, "cronExpression", job.getCronExpression(), null);
        putHidden(params, "repeatCount", job.getRepeatCount(), 0);
        putHidden(params, "repeatInterval", job.getRepeatInterval(), null);
        putHidden(params, "relyOnPrevCycle", job.isRelyOnPrevCycle(), true);
        return params;
    }

    /** A raw map can hold other values than strings. They are converted to their JSON text. */
    private static Map<String, String> extParams(Job job) {
        Map<String, String> params = new LinkedHashMap<>();
        if (job.getExtParams() != null) {
            for (Map.Entry<String, ?> param : job.getExtParams().entrySet()) {
                Object value = param.getValue();
                if (value != null) {
                    params.put(param.getKey(), value instanceof String ? (String) value : unquoted(BeanText.of(value)));
                }
            }
        }
        return params;
    }

    private static String unquoted(String json) {
        return json.startsWith("\"") ? JsonFields.text(JsonFields.read("{\"text\":" + json + "}"), "text") : json;
    }

    private static void putHidden(Map<String, String> params, String field, Object value, Object defaultValue) {
        if (value != null && !value.equals(defaultValue)) {
            params.put(HIDDEN_PREFIX + field, value.toString());
        }
    }

    /** Rebuilds the LTS job that runners and feedback handlers receive. */
    static Job toLtsJob(String taskId, String nodeGroup, Map<String, String> params, Instant planned) {
        Job job = new Job();
        job.setTaskId(taskId);
        job.setTaskTrackerNodeGroup(nodeGroup);
        job.setTriggerTime(planned == null ? null : planned.toEpochMilli());
        for (Map.Entry<String, String> param : params.entrySet()) {
            if (param.getKey().startsWith(HIDDEN_PREFIX)) {
                setField(job, param.getKey().substring(HIDDEN_PREFIX.length()), param.getValue());
            } else {
                job.setParam(param.getKey(), param.getValue());
            }
        }
        return job;
    }

    /** Returns the fields from which {@link #fromSaved} restores a job with the same params. */
    static Map<String, Object> toSaved(Job job) {
        Map<String, Object> fields = BeanText.getters(job);
        fields.put("extParams", extParams(job));
        return fields;
    }

    /** Restores a job that {@link BeanText} serialized. */
    static Job fromSaved(Map<String, Object> fields) {
        Job job = new Job();
        for (String field : fields.keySet()) {
            String value = JsonFields.text(fields, field);
            if (value != null) {
                setField(job, field, value);
            }
        }
        for (Map.Entry<String, Object> param : JsonFields.object(fields, "extParams").entrySet()) {
            job.setParam(param.getKey(), String.valueOf(param.getValue()));
        }
        return job;
    }

    private static void setField(Job job, String field, String value) {
        switch (field) {
            case "taskId":
                job.setTaskId(value);
                break;
            case "taskTrackerNodeGroup":
                job.setTaskTrackerNodeGroup(value);
                break;
            case "triggerTime":
                job.setTriggerTime(Long.valueOf(value));
                break;
            case "replaceOnExist":
                job.setReplaceOnExist(Boolean.parseBoolean(value));
                break;
            case "submitNodeGroup":
                job.setSubmitNodeGroup(value);
                break;
            case "needFeedback":
                job.setNeedFeedback(Boolean.parseBoolean(value));
                break;
            case "priority":
                job.setPriority(Integer.valueOf(value));
                break;
            case "maxRetryTimes":
                job.setMaxRetryTimes(Integer.parseInt(value));
                break;
            case "cronExpression":
                job.setCronExpression(value);
                break;
            case "repeatCount":
                job.setRepeatCount(Integer.parseInt(value));
                break;
            case "repeatInterval":
                job.setRepeatInterval(Long.valueOf(value));
                break;
            case "relyOnPrevCycle":
                job.setRelyOnPrevCycle(Boolean.parseBoolean(value));
                break;
            default:
                break; // Ignore derived fields and fields that a newer version added.
        }
    }

    /**
     * Derives the hidden parameters from a job's status, for jobs created by other means such as
     * {@code raftsman import lts}.
     */
    static Map<String, String> hiddenParams(Map<String, Object> job) {
        Map<String, Object> spec = JsonFields.object(job, "spec");
        Map<String, Object> repeat = JsonFields.object(spec, "repeat");
        Map<String, String> params = new HashMap<>();
        putHidden(params, "jobType", JsonFields.text(job, "job_type"), null);
        putHidden(params, "submitNodeGroup", JsonFields.text(spec, "submit_node_group"), null);
        putHidden(params, "needFeedback", JsonFields.text(spec, "need_feedback"), null);
        putHidden(params, "priority", JsonFields.text(spec, "priority"), null);
        putHidden(params, "maxRetryTimes", JsonFields.text(JsonFields.object(spec, "retry"), "retries_max"), null);
        putHidden(params, "cronExpression", JsonFields.text(JsonFields.object(spec, "cron"), "expression"), null);
        putHidden(params, "repeatCount", JsonFields.text(repeat, "count"), null);
        putHidden(params, "repeatInterval", JsonFields.millis(repeat, "interval"), null);
        putHidden(params, "relyOnPrevCycle", JsonFields.text(spec, "rely_on_previous_cycle"), null);
        return params;
    }
}
