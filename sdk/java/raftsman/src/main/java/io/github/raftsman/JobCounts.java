package io.github.raftsman;

import java.util.Map;

/** The current numbers of runs in a node group, and the totals of those that have ended. */
public final class JobCounts {
    private final Map<String, Object> json;

    JobCounts(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the number of runs that are not due yet or wait for a retry.
     *
     * @return 0 or more
     */
    public long waiting() {
        return Json.number(json, "waiting", 0);
    }

    /**
     * Returns the number of runs that are due and have not started.
     *
     * @return 0 or more
     */
    public long ready() {
        return Json.number(json, "ready", 0);
    }

    /**
     * Returns the number of runs that are executing.
     *
     * @return 0 or more
     */
    public long executing() {
        return Json.number(json, "executing", 0);
    }

    /**
     * Returns the number of runs that are held because their job is suspended.
     *
     * @return 0 or more
     */
    public long suspended() {
        return Json.number(json, "suspended", 0);
    }

    /**
     * Returns how many runs have ever succeeded.
     *
     * @return 0 or more
     */
    public long succeeded() {
        return Json.number(json, "succeeded", 0);
    }

    /**
     * Returns how many runs have ever failed permanently.
     *
     * @return 0 or more
     */
    public long failed() {
        return Json.number(json, "failed", 0);
    }

    /**
     * Returns how many runs have ever used up their retries or reclaims.
     *
     * @return 0 or more
     */
    public long dead() {
        return Json.number(json, "dead", 0);
    }

    /**
     * Returns how many runs were ever cancelled.
     *
     * @return 0 or more
     */
    public long cancelled() {
        return Json.number(json, "cancelled", 0);
    }

    /**
     * Returns how many occurrences were ever skipped.
     *
     * @return 0 or more
     */
    public long skipped() {
        return Json.number(json, "skipped", 0);
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
