package io.github.raftsman;

import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.function.BinaryOperator;

/** During an upgrade, a JobTracker may forward a request to an older leader, which would ignore newer fields. */
final class FeatureLevels {
    /** The feature level that introduced gates, debouncing, calendars, start and end times, and spread. */
    static final int GATES = 10;
    /** The feature level that introduced on-demand jobs, step options and stopping with cleanup. */
    static final int COMPOSITION = 13;
    /** The feature level that introduced named approvers and {@link Job#notifyFinishWithin}. */
    static final int HEALTH = 15;
    /** The feature level that introduced checkpoints, signals, at-most-once jobs and fixed delays. */
    static final int CHECKPOINTS = 16;
    /** The feature level that introduced dry runs. */
    static final int PLANS = 17;
    /** The feature level that introduced concurrent waits. */
    static final int CONCURRENT_WAITS = 17;
    /** The feature level that introduced jobs that call URLs, {@link Job#countRuns} and {@link Job#notifyReportOn}. */
    static final int URL_JOBS = 18;
    /** The feature level that introduced secret payloads, breakers, log cursors and {@link NodeGroup#cancelWaiting}. */
    static final int V0_1_3 = 19;

    static final String UPGRADE_ADVICE = "upgrade all JobTrackers, then run `raftsman cluster finish-upgrade`";

    private static final List<String> GATE_FIELDS =
            Arrays.asList("gate", "debounce", "start_time", "end_time", "spread");

    private static final List<String> OLD_CLUSTER_REASONS = Arrays.asList("PATH_UNKNOWN", "UNSUPPORTED", "NODE_BEHIND");

    private FeatureLevels() {}

    /** Returns whether a job or step, or a step nested in it, requires {@link #V0_1_3}. */
    static boolean usesLevel19Fields(Map<String, Object> job) {
        return Boolean.TRUE.equals(job.get("secret_payload"))
                || job.containsKey("close_failures")
                || Json.object(Json.object(job, "gate"), "limits").get("breaker") != null
                || Json.objects(job, "steps").stream().anyMatch(FeatureLevels::usesLevel19Fields);
    }

    /** Returns whether a job has a field that requires {@link #URL_JOBS}. */
    static boolean usesLevel18Fields(Map<String, Object> job) {
        Object reportOn = Json.object(job, "notify").get("report_on");
        return (reportOn != null && !ReportOn.NEVER.name().equals(reportOn))
                || Boolean.TRUE.equals(Json.object(job, "repeat").get("count_runs"))
                || callsUrl(job);
    }

    /** Returns whether a job or step, or a step nested in it, calls a URL. An older leader gives it to any worker. */
    static boolean callsUrl(Map<String, Object> job) {
        return "raftsman.http".equals(job.get("kind"))
                || Json.objects(job, "steps").stream().anyMatch(FeatureLevels::callsUrl);
    }

    /** Returns whether a job or step, or a step nested in it, requires {@link #CHECKPOINTS}. */
    static boolean usesCheckpointFields(Map<String, Object> job) {
        return Boolean.TRUE.equals(job.get("at_most_once"))
                || Boolean.TRUE.equals(Json.object(job, "repeat").get("fixed_delay"))
                || job.get("signal") != null
                || Json.objects(job, "steps").stream().anyMatch(FeatureLevels::usesCheckpointFields);
    }

    /** Returns whether a job or step, or a step nested in it, requires {@link #HEALTH}. */
    static boolean usesHealthFields(Map<String, Object> job) {
        return job.get("approvers") != null
                || Json.object(job, "notify").get("finish_within") != null
                || Json.objects(job, "steps").stream().anyMatch(FeatureLevels::usesHealthFields);
    }

    /** Returns whether a job or step, or a step nested in it, requires {@link #COMPOSITION}. */
    static boolean usesCompositionFields(Map<String, Object> job) {
        return job.get("on_demand") != null
                || job.get("only_if") != null
                || job.get("optional") != null
                || job.get("secrets") != null
                || Json.objects(job, "steps").stream().anyMatch(FeatureLevels::usesCompositionFields);
    }

    /** Returns whether a job or step, or a step nested in it, requires {@link #GATES}. */
    static boolean usesGateFields(Map<String, Object> job) {
        for (String field : GATE_FIELDS) {
            if (job.get(field) != null) {
                return true;
            }
        }
        Map<String, Object> cron = Json.object(job, "cron");
        return !Json.text(cron, "calendar", "").isEmpty()
                || Json.number(cron, "shift", 0) != 0
                || Json.objects(job, "steps").stream().anyMatch(FeatureLevels::usesGateFields);
    }

    /**
     * Reads the cluster's feature level. {@code request} takes a path and a body, which is null for a GET request.
     *
     * @throws AccessException if the token can neither read the cluster nor submit jobs
     */
    static long read(BinaryOperator<String> request) {
        String response;
        try {
            response = request.apply("/v1/cluster", null);
        } catch (AccessException scopedToken) {
            // A scoped token may not read the cluster, but it learns the level when it opens a client session.
            response = request.apply("/v1/clients", "{\"identity\":\"java-sdk\"}");
        }
        return Json.number(Json.read(response), "feature_level", 0);
    }

    /** Returns an error that asks for an upgrade if the cluster lacks the call, and otherwise the failure itself. */
    static RaftsmanException explainOldCluster(RaftsmanException failure, String feature) {
        return OLD_CLUSTER_REASONS.contains(failure.reason()) ? tooLowFor(feature) : failure;
    }

    /** An older leader with access control reserves every call that it does not know for administrators. */
    static boolean lacksWorkerCall(RaftsmanException failure) {
        return OLD_CLUSTER_REASONS.contains(failure.reason()) || (failure.status() == 403 && needsAdmin(failure));
    }

    /** A JobTracker before 0.1.3 names the role only in its message. */
    private static boolean needsAdmin(RaftsmanException denial) {
        List<String> roles = denial.response.requiredRoles;
        return roles.isEmpty()
                ? denial.getMessage().contains("a token that has the role admin")
                : roles.equals(Collections.singletonList("admin"));
    }

    static ConflictException tooLowFor(String feature) {
        String text = "the cluster's feature level is too low for " + feature + "; " + UPGRADE_ADVICE;
        return new ConflictException("NODE_BEHIND", text, false, false, null);
    }
}
