package io.github.raftsman;

/**
 * What {@code once} and {@code save} do in an open Spring transaction. A checkpoint is never part of that transaction,
 * so a rollback would undo the work and leave the checkpoint that records it as done.
 */
public enum CheckpointsInTransaction {
    /** Stores the checkpoint at once. Use this if the work cannot be rolled back, such as a mail. */
    STORE,
    /** Fails the run without a retry, before {@code once} starts its work or {@code save} stores its cursor. */
    REJECT
}
