package io.github.raftsman;

/** Receives the final states of runs whose jobs requested feedback. */
@FunctionalInterface
public interface FeedbackHandler {
    /**
     * Handles the feedback of one run. Delivery is at least once: after a connection loss or leader change, feedback
     * with the same {@link Feedback#runId} can arrive again.
     *
     * @param feedback the run's final state and result
     * @throws Exception to have the feedback redelivered later, to any member of the group
     */
    void handle(Feedback feedback) throws Exception;
}
