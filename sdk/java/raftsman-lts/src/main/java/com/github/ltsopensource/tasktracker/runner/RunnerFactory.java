package com.github.ltsopensource.tasktracker.runner;

/** Creates a runner for each execution. */
public interface RunnerFactory {
    JobRunner newRunner();
}
