package io.github.raftsman;

import java.util.Arrays;
import java.util.List;
import java.util.Map;

/** Recognizes JobTrackers that are too old for a TaskTracker of this SDK, which happens if workers are upgraded first. */
final class OldServers {
    /** The feature level that the leader's release must support. */
    static final int LEADER_LEVEL_MIN = 21;

    static final String ADVICE = "upgrade the JobTrackers first";
    static final String OLD_LEADER = "the leader is older than this SDK, so this worker takes no jobs; " + ADVICE;

    private static final List<String> TRACKER_PATHS =
            Arrays.asList("/v1/poll", "/v1/report", "/v1/complete", "/v1/return");

    private final ThrottledLog log = new ThrottledLog(Log.of(TaskTracker.class));

    /**
     * Turns the rejection of an unknown field that the TaskTracker itself has written into an outage, because another
     * JobTracker, or the same one after its upgrade, accepts it. Returns any other failure unchanged.
     */
    RaftsmanException reclassify(String path, RaftsmanException failure) {
        for (Map.Entry<String, String> field : failure.fieldViolations().entrySet()) {
            // Released servers have no code for this, so only the description shows it.
            if (field.getValue().startsWith("is unknown") && TRACKER_PATHS.contains(path)) {
                String problem = "a JobTracker is older than this SDK, and does not know the field " + field.getKey()
                        + " of " + path;
                log.error(problem + ", so the request is retried; " + ADVICE);
                return new UnavailableException(failure.reason(), problem, true, false, null);
            }
        }
        return failure;
    }
}
