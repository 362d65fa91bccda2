package com.github.ltsopensource.jobclient.domain;

import com.github.ltsopensource.core.cluster.Node;
import com.github.ltsopensource.core.cluster.NodeType;

/** A node of type {@code JOB_CLIENT}. */
public class JobClientNode extends Node {
    public JobClientNode() {
        setNodeType(NodeType.JOB_CLIENT);
    }
}
