package io.github.raftsman;

import java.util.Collections;
import java.util.List;
import java.util.Map;

/** A reference to a node group, which other libraries call a queue; see {@link JobClient#group}. */
public final class NodeGroup {
    /** The cluster's limit for the name of the person who pauses a group. */
    private static final int BY_BYTES_MAX = 128;

    private final JobClient client;
    private final String name;
    private final String encodedName;

    NodeGroup(JobClient client, String name) {
        this.client = client;
        this.name = name;
        this.encodedName = Ids.encodePathSegment(name);
    }

    /**
     * Fetches the numbers of runs.
     *
     * @return the counts, which are all 0 for a group that has had no jobs
     */
    public JobCounts counts() {
        return new JobCounts(Json.object(client.api().get("/v1/jobs/counts?node_group=" + encodedName), "total"));
    }

    /**
     * Lists the TaskTrackers that are online, fetching all pages.
     *
     * @return the TaskTrackers, ordered by identity
     */
    public List<WorkerStatus> workers() {
        String path = "/v1/nodes?type=TASKTRACKER&online_only=true&node_group=" + encodedName;
        return Pages.all(client.api(), path, "nodes", WorkerStatus::new);
    }

    /**
     * Pauses the group. Running executions finish, submits are accepted, and no run starts until it is resumed.
     *
     * @param reason a note for operators, or null
     * @return false if the group was already paused
     */
    public boolean pause(String reason) {
        Map<String, Object> body = JobHandle.reasonBody(reason);
        body.put("by", Excerpt.start(client.identity(), BY_BYTES_MAX));
        return Boolean.TRUE.equals(post("pause", body).get("changed"));
    }

    /**
     * Ends the group's pause.
     *
     * @return false if the group was not paused
     */
    public boolean resume() {
        return Boolean.TRUE.equals(post("resume", Collections.emptyMap()).get("changed"));
    }

    /**
     * Cancels the one-shot jobs that were submitted before this call and have never started. Schedules, on-demand jobs,
     * parked runs and steps stay. Other libraries call this {@code empty}, {@code drain} or {@code purge}.
     *
     * @param reason a note for the job logs, or null
     * @return the number of cancelled jobs
     */
    public long cancelWaiting(String reason) {
        Map<String, Object> body = JobHandle.reasonBody(reason);
        long cancelled = 0;
        while (true) {
            Map<String, Object> page = post("cancel-waiting", body);
            cancelled += Json.number(page, "cancelled", 0);
            String token = Json.text(page, "next_page_token", "");
            if (token.isEmpty()) {
                return cancelled;
            }
            body.put("page_token", token);
        }
    }

    private Map<String, Object> post(String action, Map<String, Object> body) {
        return client.api().post("/v1/groups/" + encodedName + '/' + action, body);
    }

    @Override
    public String toString() {
        return name;
    }
}
