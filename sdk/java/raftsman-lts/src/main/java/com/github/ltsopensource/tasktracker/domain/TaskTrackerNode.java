package com.github.ltsopensource.tasktracker.domain;

import com.github.ltsopensource.core.cluster.Node;
import com.github.ltsopensource.core.cluster.NodeType;

/** A node of type {@code TASK_TRACKER}. */
public class TaskTrackerNode extends Node {
    public TaskTrackerNode() {
        setNodeType(NodeType.TASK_TRACKER);
    }
}
