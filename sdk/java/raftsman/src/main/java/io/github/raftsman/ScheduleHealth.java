package io.github.raftsman;

/** Whether a schedule needs attention. */
public enum ScheduleHealth {
    /** A failure since the last success is still open. */
    FAILING,
    /** The schedule has another problem, such as a run that is late or blocked. */
    OVERDUE,
    /** The schedule is suspended, or its node group is paused. */
    SUSPENDED,
    /** The schedule has no known problem. */
    HEALTHY,
    /** A value that this version of the SDK does not recognize. */
    UNKNOWN
}
