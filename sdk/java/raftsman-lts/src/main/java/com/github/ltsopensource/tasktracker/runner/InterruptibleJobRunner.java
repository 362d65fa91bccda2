package com.github.ltsopensource.tasktracker.runner;

/** A runner that is notified when its execution should stop. */
public interface InterruptibleJobRunner extends JobRunner {
    /** Called once, from another thread, when the execution should stop. The runner's thread is also interrupted. */
    void interrupt();
}
