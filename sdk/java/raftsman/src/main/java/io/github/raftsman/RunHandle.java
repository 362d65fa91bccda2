package io.github.raftsman;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;

/** A reference to a run, used to follow and approve its steps and to explain its state. */
public final class RunHandle {
    private final JobClient client;
    /** The path of the run in the HTTP API, or the path of a job for its newest run. */
    private final String path;

    RunHandle(JobClient client, String path) {
        this.client = client;
        this.path = path;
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
     * Approves the waiting children of a step.
     *
     * @param step the step's name
     * @param reason a note for the job log, or null
     * @throws ConflictException if the step is not waiting for an approval
     */
    public void approve(String step, String reason) {
        for (JobHandle child : awaitingApproval(step)) {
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
        for (JobHandle child : awaitingApproval(step)) {
            child.cancel(reason);
        }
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

    private List<JobHandle> awaitingApproval(String step) {
        Map<String, Object> response = readSteps();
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
        return waiting;
    }

    @Override
    public String toString() {
        return path;
    }
}
