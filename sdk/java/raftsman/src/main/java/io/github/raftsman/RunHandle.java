package io.github.raftsman;

import io.github.raftsman.internal.OrderedIds;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** A reference to a run, used to inspect and signal it, and to follow and approve its steps. */
public final class RunHandle {
    private final JobClient client;
    /** The path of the run in the HTTP API, or the path of a job for its newest run. */
    private final String path;
    /** Null if the handle refers to the newest run. */
    private final String runId;

    RunHandle(JobClient client, String path, String runId) {
        this.client = client;
        this.path = path;
        this.runId = runId;
    }

    /**
     * Returns the run id. A handle for a job's newest run looks it up on each call.
     *
     * @return an id such as {@code 42.0/3}
     * @throws NotFoundException if the job has no run
     */
    public String runId() {
        String id = runId == null ? explain().runId() : runId;
        if (id.isEmpty()) {
            throw new NotFoundException("RUN_NOT_FOUND", "the job at " + path + " has no run", false, false, null);
        }
        return id;
    }

    /**
     * Waits until the run has finished.
     *
     * @param timeout the longest time to wait
     * @return the result, whether or not the run succeeded; see {@link JobResult#orThrow}
     * @throws JobTimeoutException if the run does not finish in time; the run itself is not affected
     */
    public JobResult result(Duration timeout) {
        return JobHandle.awaitResult(client, runId(), timeout);
    }

    /**
     * Fetches the run's current status.
     *
     * @return a snapshot of the run
     * @throws NotFoundException if the run does not exist
     */
    public RunStatus status() {
        return new RunStatus(Json.object(client.api().get(JobClient.runPath(runId())), "run"));
    }

    /**
     * Sends a signal, which is kept until the run or one of its steps receives it. A handle from {@link
     * JobHandle#latestRun} requires the job to have exactly one active run.
     *
     * @param name the signal's name; 1 to 128 bytes of printable text
     * @param payload at most 64 KiB, converted like a result of its class, or null for none
     * @return the id of the run that got the signal
     * @throws ConflictException if the run has ended or has 100 unread signals
     */
    public String signal(String name, Object payload) {
        return signal(name, payload, OrderedIds.next());
    }

    /**
     * Sends a signal under an idempotency key. For 24 hours, a repetition sends no second signal.
     *
     * @param name the signal's name; 1 to 128 bytes of printable text
     * @param payload at most 64 KiB, converted like a result of its class, or null for none
     * @param requestId 1 to 256 printable ASCII characters without spaces, unique in the whole cluster
     * @return the id of the run that got the signal
     */
    public String signal(String name, Object payload, String requestId) {
        String key = JobClient.checkRequestId(requestId);
        Map<String, Object> body = new LinkedHashMap<>();
        body.put("name", name);
        body.put("payload_base64", Json.base64(client.payloads().encodeResult(payload, Payloads.typeOf(payload))));
        return Json.text(client.api().post(path + "/signal", body, key), "run_id", "");
    }

    /**
     * Fetches the run's checkpoints and unread signals.
     *
     * @return both lists, with the first 1 KiB of each value
     */
    public RunCheckpoints checkpoints() {
        return readCheckpoints("");
    }

    /**
     * Fetches one checkpoint with its whole value.
     *
     * @param name the checkpoint's name
     * @return the checkpoint
     * @throws RaftsmanException if the run has no such checkpoint
     */
    public Checkpoint checkpoint(String name) {
        return readCheckpoints("?name=" + Ids.encodePathSegment(name))
                .checkpoints()
                .get(0);
    }

    /**
     * Stops the workflow, but lets the steps run that run always or on failure.
     *
     * @param reason a note for the job log, or null
     * @return REQUESTED, NOT_EXECUTING, ALREADY_FINISHED or NOT_FOUND
     */
    public Outcome terminateWithCleanup(String reason) {
        Map<String, Object> body = JobHandle.reasonBody(reason);
        body.put("cleanup", true);
        return client.api().operation("POST", JobClient.runPath(runId()) + "/terminate", body);
    }

    /**
     * Fetches the progress of the steps.
     *
     * @return the steps in the order of their definition; empty if the run is not a workflow
     */
    public List<StepStatus> steps() {
        return steps(readSteps());
    }

    /**
     * Lists the children of a step in index order. Pages are fetched during the iteration.
     *
     * @param step the step's name; the only step of a sharded job is {@code shards}
     * @param filter the outcome to select
     * @return the matching children
     */
    public Iterable<Child> children(String step, ChildFilter filter) {
        return children(readSteps(), step, filter);
    }

    /**
     * Explains why the run is waiting, was skipped, started late or failed.
     *
     * @return the explanation
     */
    public Explanation explain() {
        return new Explanation(client.api().get(path + "/explain"));
    }

    /**
     * Explains one step of the run.
     *
     * @param step the step's name
     * @return the explanation
     */
    public Explanation explain(String step) {
        return new Explanation(client.api().get(path + "/explain?step=" + Ids.encodePathSegment(step)));
    }

    /**
     * Approves the waiting children of a step. Use {@link JobClient#run} instead of {@link JobHandle#latestRun}
     * if the job's work has changed since the run started, or if runs with different input are waiting.
     *
     * @param step the step's name
     * @param reason a note for the job log, or null
     * @throws ConflictException if the step is not waiting for an approval
     */
    public void approve(String step, String reason) {
        Map<String, Object> response = readSteps();
        List<JobHandle> waiting = awaitingApproval(response, step);
        if (runId == null) {
            checkRevision(Json.text(Json.object(response, "run"), "run_id", ""));
        }
        for (JobHandle child : waiting) {
            child.resume(reason);
        }
    }

    /**
     * Rejects the waiting children of a step, which count as failed.
     *
     * @param step the step's name
     * @param reason a note for the job log, or null
     * @throws ConflictException if the step is not waiting for an approval
     */
    public void reject(String step, String reason) {
        for (JobHandle child : awaitingApproval(readSteps(), step)) {
            child.cancel(reason);
        }
    }

    private RunCheckpoints readCheckpoints(String query) {
        return new RunCheckpoints(client.api().get(path + "/checkpoints" + query));
    }

    private Map<String, Object> readSteps() {
        return client.api().get(path + "/steps");
    }

    private static List<StepStatus> steps(Map<String, Object> response) {
        List<StepStatus> steps = new ArrayList<>();
        Json.objects(response, "steps").forEach(step -> steps.add(new StepStatus(step)));
        return steps;
    }

    private Iterable<Child> children(Map<String, Object> stepsResponse, String step, ChildFilter filter) {
        String runId = Json.text(Json.object(stepsResponse, "run"), "run_id", "");
        if (runId.isEmpty()) {
            return Collections.emptyList();
        }
        String selection = Ids.encodePathSegment(step) + (filter == ChildFilter.ALL ? "" : "&filter=" + filter.name());
        String list = JobClient.runPath(runId) + "/children?page_size=1000&step=" + selection + "&page_token=";
        return new Pages<>(token -> client.api().get(list + Ids.encodePathSegment(token)), "children", Child::new);
    }

    private List<JobHandle> awaitingApproval(Map<String, Object> response, String step) {
        List<JobHandle> waiting = new ArrayList<>();
        if (steps(response).stream().anyMatch(status -> status.name().equals(step) && status.isApproval())) {
            for (Child child : children(response, step, ChildFilter.ACTIVE)) {
                if (child.state() == JobState.SUSPENDED) {
                    waiting.add(client.job(child.jobId()));
                }
            }
        }
        if (waiting.isEmpty()) {
            String text = "no step named " + step + " is waiting for an approval; steps() shows the names and states";
            throw new ConflictException("WORKFLOW_REJECTED", text, false, false, null);
        }
        if (runId == null) {
            checkCompetingRuns(step);
        }
        return waiting;
    }

    private void checkRevision(String id) {
        for (Cause cause : client.run(id).explain().causes()) {
            if (cause.code().equals("older_revision")) {
                throw ambiguous(cause.description());
            }
        }
    }

    private void checkCompetingRuns(String step) {
        Map<String, Object> page = client.api().get(path + "/runs?newest_first=true&page_size=1000");
        List<Map<String, Object>> active = new ArrayList<>(Json.objects(page, "runs"));
        active.removeIf(run -> run.get("end_time") != null);
        for (Map<String, Object> run : active) {
            Map<String, Object> newest = active.get(0);
            String id = Json.text(run, "run_id", "");
            boolean differs =
                    !Json.write(Json.object(run, "overrides")).equals(Json.write(Json.object(newest, "overrides")));
            if (differs
                    && client.run(id).steps().stream()
                            .anyMatch(status -> status.name().equals(step) && status.isAwaitingApproval())) {
                throw ambiguous("runs " + id + " and " + newest.get("run_id") + " are waiting with different input");
            }
        }
    }

    private static ConflictException ambiguous(String problem) {
        return new ConflictException(
                "WORKFLOW_REJECTED", problem + "; select the run with JobClient.run", false, false, null);
    }

    @Override
    public String toString() {
        return path;
    }
}
