package com.github.ltsopensource.core.listener;

import com.github.ltsopensource.core.cluster.Node;
import java.util.List;

/** Receives notifications when members of the node group or JobTrackers connect and disconnect. */
public interface NodeChangeListener {
    /**
     * Called when nodes have connected.
     *
     * @param nodes at least one node
     */
    void addNodes(List<Node> nodes);

    /**
     * Called when nodes have disconnected.
     *
     * @param nodes at least one node
     */
    void removeNodes(List<Node> nodes);
}
