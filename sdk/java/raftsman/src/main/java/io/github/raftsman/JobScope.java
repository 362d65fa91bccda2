package io.github.raftsman;

import java.lang.reflect.Method;
import java.util.Map;

/** Marks the current thread as executing a job, for {@link JobContext#current} and for SLF4J's MDC if it is present. */
final class JobScope {
    private static final ThreadLocal<JobContext> CURRENT = new ThreadLocal<>();
    private static final Method MDC_GET = mdc("getCopyOfContextMap");
    private static final Method MDC_SET = mdc("setContextMap", Map.class);
    private static final Method MDC_PUT = mdc("put", String.class, String.class);
    private static final Method MDC_CLEAR = mdc("clear");

    private final JobContext outer = CURRENT.get();
    private final Object outerMdc = call(MDC_GET);

    JobScope(JobContext job) {
        CURRENT.set(job);
        put("raftsman.kind", job.kind());
        put("raftsman.node_group", job.nodeGroup());
        put("raftsman.task_id", job.taskId());
        put("raftsman.job_id", job.jobId());
        put("raftsman.run_id", job.runId());
        put("raftsman.attempt", Integer.toString(job.attempt()));
    }

    static JobContext current() {
        return CURRENT.get();
    }

    /** Returns a copy of the thread's MDC, or null if there is none. */
    static Map<?, ?> logContext() {
        return (Map<?, ?>) call(MDC_GET);
    }

    static void addToLogContext(Map<?, ?> context) {
        if (context != null) {
            context.forEach((key, value) -> call(MDC_PUT, key, value));
        }
    }

    /** Restores the thread's earlier state, without the MDC keys that the job added, because the thread is reused. */
    void close() {
        if (outerMdc == null) {
            call(MDC_CLEAR);
        } else {
            call(MDC_SET, outerMdc);
        }
        if (outer == null) {
            CURRENT.remove();
        } else {
            CURRENT.set(outer);
        }
    }

    private static void put(String key, String value) {
        call(MDC_PUT, key, value);
    }

    private static Method mdc(String name, Class<?>... parameters) {
        try {
            return Class.forName("org.slf4j.MDC").getMethod(name, parameters);
        } catch (ReflectiveOperationException | LinkageError absent) {
            return null;
        }
    }

    private static Object call(Method method, Object... arguments) {
        try {
            return method == null ? null : method.invoke(null, arguments);
        } catch (ReflectiveOperationException e) {
            // A broken logging backend must not fail the job.
            return null;
        }
    }
}
