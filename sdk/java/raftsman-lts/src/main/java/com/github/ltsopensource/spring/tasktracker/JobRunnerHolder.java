package com.github.ltsopensource.spring.tasktracker;

import com.github.ltsopensource.tasktracker.runner.JobRunner;
import java.lang.reflect.Method;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** The process-wide registry of runner methods, by shard value. */
public class JobRunnerHolder {
    /** The key of the method that executes jobs without a matching shard value. */
    static final String FALLBACK = "_LTS_DEFAULT";

    private static final Map<String, JobRunner> RUNNERS = new ConcurrentHashMap<>();

    static void add(String shardValue, JobRunner jobRunner) {
        RUNNERS.put(shardValue.trim().isEmpty() ? FALLBACK : shardValue, jobRunner);
    }

    /**
     * Returns the runner for a shard value.
     *
     * @return the runner, or null if there is none
     */
    public static JobRunner getJobRunner(String shardValue) {
        return shardValue == null ? null : RUNNERS.get(shardValue);
    }

    /** Registers an object's {@link JobRunnerItem} methods. */
    public static void addLTSBean(Object bean) {
        // Search the superclasses too, because a proxy class lacks the annotations of the class that it extends.
        for (Class<?> type = bean.getClass(); type != null; type = type.getSuperclass()) {
            for (Method method : type.getDeclaredMethods()) {
                JobRunnerItem item = method.getAnnotation(JobRunnerItem.class);
                if (item != null) {
                    add(item.shardValue(), JobRunnerBuilder.build(bean, method, method.getParameterTypes()));
                }
            }
        }
    }
}
