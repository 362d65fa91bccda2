package io.github.raftsman;

import java.util.Map;

/** The progress of one step; see {@link RunHandle#steps}. */
public final class StepStatus {
    private final Map<String, Object> json;

    StepStatus(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the step's name.
     *
     * @return the name from its definition
     */
    public String name() {
        return Json.text(Json.object(json, "step"), "name", "");
    }

    /**
     * Returns the step's state.
     *
     * @return the state; never null
     */
    public StepState state() {
        return Json.enumValue(StepState.class, json, "state", StepState.UNKNOWN);
    }

    /**
     * Returns the number of children, which is fixed when the step starts.
     *
     * @return 0 or more
     */
    public int total() {
        return (int) Json.number(json, "total", 0);
    }

    /**
     * Returns the number of children that have been created and have not ended.
     *
     * @return 0 or more
     */
    public int active() {
        return (int) Json.number(json, "active", 0);
    }

    /**
     * Returns the number of children that succeeded.
     *
     * @return 0 or more
     */
    public int succeeded() {
        return (int) Json.number(json, "succeeded", 0);
    }

    /**
     * Returns the number of children that ended without success.
     *
     * @return 0 or more
     */
    public int failed() {
        return (int) Json.number(json, "failed", 0);
    }

    /**
     * Returns the cause of the step's first failure.
     *
     * @return the message, or an empty string if nothing failed
     */
    public String error() {
        return Json.text(json, "error", "");
    }

    /**
     * Returns why the step is waiting or did not run.
     *
     * @return one sentence, or an empty string if there is nothing to explain
     */
    public String why() {
        return Json.text(json, "why", "");
    }

    /**
     * Returns whether the step waits for an approval.
     *
     * @return true until {@link RunHandle#approve} or {@link RunHandle#reject} is called
     */
    public boolean isAwaitingApproval() {
        return Boolean.TRUE.equals(json.get("awaiting_approval"));
    }

    boolean isApproval() {
        return Boolean.TRUE.equals(Json.object(json, "step").get("approval"));
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
