package com.github.ltsopensource.core.cluster;

/** The lifecycle of a JobClient or TaskTracker. */
public interface JobNode {
    void start();

    void stop();

    void destroy();
}
