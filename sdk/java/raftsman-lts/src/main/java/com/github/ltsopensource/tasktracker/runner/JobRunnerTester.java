package com.github.ltsopensource.tasktracker.runner;

import com.github.ltsopensource.core.cluster.LTSConfig;
import com.github.ltsopensource.core.constant.Environment;
import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.tasktracker.Result;
import com.github.ltsopensource.tasktracker.logger.MockBizLogger;

/** Runs a runner in a unit test, without a cluster. Job log lines go to the application log. */
public abstract class JobRunnerTester {
    /**
     * Runs the runner once.
     *
     * @param context the context to pass to the runner
     * @return the runner's result
     * @throws Throwable any exception from the runner
     */
    public Result run(JobContext context) throws Throwable {
        LTSConfig.setEnvironment(Environment.UNIT_TEST);
        initContext();
        MockBizLogger logger = new MockBizLogger(Level.INFO);
        LtsLoggerFactory.setLogger(logger);
        if (context.getBizLogger() == null) {
            context.setBizLogger(logger);
        }
        try {
            return newJobRunner().run(context);
        } finally {
            LtsLoggerFactory.remove();
        }
    }

    /** Initializes the runner's dependencies, such as a Spring context. */
    protected abstract void initContext();

    protected abstract JobRunner newJobRunner();
}
