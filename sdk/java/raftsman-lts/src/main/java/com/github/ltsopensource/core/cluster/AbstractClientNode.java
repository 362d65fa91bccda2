package com.github.ltsopensource.core.cluster;

import com.github.ltsopensource.core.AppContext;

/** A node that belongs to a node group. */
public abstract class AbstractClientNode<T extends Node, Context extends AppContext> extends AbstractJobNode<T, Context> {
    /**
     * Sets the node group. A TaskTracker executes this group's jobs, and a JobClient receives its feedback. Default:
     * {@code lts}.
     */
    public void setNodeGroup(String nodeGroup) {
        settings.nodeGroup = nodeGroup;
    }
}
