package com.github.ltsopensource.core.listener;

import com.github.ltsopensource.core.cluster.Node;

/** Receives changes of the node group's master, which is the member that has been online longest. */
public interface MasterChangeListener {
    /**
     * Called when the master changes. For a few seconds, two nodes can both consider themselves the master.
     *
     * @param master the new master
     * @param isMaster whether this node is the master
     */
    void change(Node master, boolean isMaster);
}
