package com.github.ltsopensource.tasktracker.runner;

import com.github.ltsopensource.core.exception.LtsRuntimeException;

/** Creates runners with the no-argument constructor of their class. */
public final class ClassRunnerFactory implements RunnerFactory {
    private final Class<?> type;

    public ClassRunnerFactory(Class<?> type) {
        this.type = type;
    }

    @Override
    public JobRunner newRunner() {
        try {
            return (JobRunner) type.getDeclaredConstructor().newInstance();
        } catch (ReflectiveOperationException e) {
            throw new LtsRuntimeException("cannot instantiate the runner " + type.getName() + "; it needs a public no-argument constructor", e);
        }
    }
}
