package com.github.ltsopensource.core.cluster;

/** Builds a node. */
public interface NodeBuilder<T> {
    T build();
}
