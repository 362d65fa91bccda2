package com.github.ltsopensource.core.cluster;

/** The role of a node. */
public enum NodeType {
    /** Schedules jobs. */
    JOB_TRACKER,
    /** Executes jobs. */
    TASK_TRACKER,
    /** Submits jobs. */
    JOB_CLIENT,
    /** Unused, because JobTrackers monitor themselves. */
    MONITOR,
    /** Unused. */
    BACKEND;

    /**
     * Returns the type with the given name.
     *
     * @param value a name such as {@code TASK_TRACKER}
     * @return the type; never null
     */
    public static NodeType convert(String value) {
        return valueOf(value);
    }
}
