package io.github.raftsman;

import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.regex.Pattern;

/** Names a field that the cluster always returns for a call, which distinguishes its success from a proxy's page. */
final class ResponseFields {
    private static final String JOB = "/v1/(jobs/[0-9][^/]*|groups/[^/]+/tasks/[^/]+)(/runs/[^/]+)?";
    private static final String GATES = "/v1/groups/[^/]+/gates";

    /** POST routes without parameters. They include the frequent calls, which therefore need no pattern matching. */
    private static final Map<String, String> BY_POST_PATH = new HashMap<>();

    private static final Map<Pattern, String> BY_PATTERN = new LinkedHashMap<>();

    static {
        BY_POST_PATH.put("/v1/jobs", "outcome");
        BY_POST_PATH.put(Schedule.PUT_PATH, "revision");
        BY_POST_PATH.put("/v1/jobs/batch", "results");
        BY_POST_PATH.put(SharedWaits.PATH, "results");
        BY_POST_PATH.put("/v1/poll", "session_id");
        BY_POST_PATH.put(SharedPolls.PATH, "results");
        BY_POST_PATH.put("/v1/complete", "answers");
        BY_POST_PATH.put("/v1/report", "logs");
        BY_POST_PATH.put("/v1/emit", "items");
        BY_POST_PATH.put("/v1/inputs", "inputs");
        BY_POST_PATH.put(CheckpointStore.READ_PATH, "execution");
        BY_POST_PATH.put(CheckpointStore.WRITE_PATH, "execution");
        BY_POST_PATH.put("/v1/poll-feedback", "feedback");
        BY_POST_PATH.put("/v1/clients", "client_id");
        BY_POST_PATH.put(GroupSchedules.PREVIEW_PATH, "instants");

        add("GET " + JOB + "/result", "state");
        add("GET " + JOB + "/logs", "entries");
        add("GET " + JOB + "/runs", "runs");
        add("GET " + JOB + "/runs/[^/?]+", "run");
        add("GET " + JOB + "/steps", "steps");
        add("GET " + JOB + "/children", "children");
        add("GET " + JOB + "/explain", "causes");
        add("GET " + JOB + "/checkpoints", "checkpoints");
        add("GET " + JOB, "job");
        add("DELETE " + JOB, "outcome");
        add("POST " + JOB + "/(cancel|terminate|suspend|resume|trigger|retry|dismiss|update)", "outcome");
        add("POST " + JOB + "/backfill", "planned_times");
        add("POST " + JOB + "/signal", "run_id");
        add("GET /v1/jobs", "jobs");
        add("GET /v1/jobs/counts", "total");
        add("GET /v1/nodes", "nodes");
        add("GET /v1/groups", "node_groups");
        add("POST /v1/groups/[^/]+/(pause|resume)", "changed");
        add("POST /v1/groups/[^/]+/cancel-waiting", "cancelled");
        add("GET /v1/schedules", "schedules");
        add("DELETE /v1/groups/[^/]+/schedules/[^/?]+", "deleted");
        add("GET /v1/cluster", "nodes");
        add("GET " + GATES, "gates");
        add("GET " + GATES + "/[^/?]+", "gate");
        add("GET /v1/calendars", "calendars");
        add("GET /v1/calendars/[^/?]+", "calendar");
        add("POST (" + GATES + "|/v1/calendars)/.+", "changed");
        add("DELETE (" + GATES + "|/v1/calendars)/[^/?]+", "committed");
        add("POST /v1/job-sets/[^/?]+/declare", "renew_after");
    }

    private ResponseFields() {}

    private static void add(String route, String field) {
        BY_PATTERN.put(Pattern.compile(route + "(\\?.*)?"), field);
    }

    /** Returns the field, or null if the call has none or the SDK does not know the call. */
    static String required(String method, String path) {
        if (method.equals("POST") && BY_POST_PATH.containsKey(path)) {
            return BY_POST_PATH.get(path);
        }
        String route = method + ' ' + path;
        for (Map.Entry<Pattern, String> entry : BY_PATTERN.entrySet()) {
            if (entry.getKey().matcher(route).matches()) {
                return entry.getValue();
            }
        }
        return null;
    }
}
