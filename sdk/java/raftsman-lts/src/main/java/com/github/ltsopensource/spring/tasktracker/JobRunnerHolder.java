package com.github.ltsopensource.spring.tasktracker;

import com.github.ltsopensource.tasktracker.runner.JobRunner;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** The process-wide registry of runner methods, by shard value. */
public class JobRunnerHolder {
    /** The key of the method that executes jobs without a matching shard value. */
    static final String FALLBACK = "_LTS_DEFAULT";

    static final Map<String, JobRunner> RUNNERS = new ConcurrentHashMap<>();
    /** Methods of beans outside a {@link Scanner}'s packages, which never take a shard value from those inside. */
    static final Map<String, JobRunner> SECONDARY = new ConcurrentHashMap<>();
    /** Overrides without an annotation of their own. They get a shard value only if no other bean has it. */
    private static final Map<String, JobRunner> OVERRIDES = new ConcurrentHashMap<>();

    static void add(String shardValue, JobRunner jobRunner) {
        RUNNERS.put(key(shardValue), jobRunner);
    }

    /**
     * Returns the runner for a shard value.
     *
     * @return the runner, or null if there is none
     */
    public static JobRunner getJobRunner(String shardValue) {
        return shardValue == null ? null : RUNNERS.getOrDefault(shardValue, SECONDARY.getOrDefault(shardValue, OVERRIDES.get(shardValue)));
    }

    /** Registers an object's {@link JobRunnerItem} methods. */
    public static void addLTSBean(Object bean) {
        addLTSBean(bean, RUNNERS);
    }

    static void addLTSBean(Object bean, Map<String, JobRunner> runners) {
        Set<String> declared = new HashSet<>();
        Set<String> registered = new HashSet<>();
        for (Method method : methods(bean.getClass())) {
            String signature = method.getName() + Arrays.toString(method.getParameterTypes());
            boolean isOverridden = !declared.add(signature);
            JobRunnerItem item = method.getAnnotation(JobRunnerItem.class);
            if (item != null && registered.add(signature)) {
                (isOverridden ? OVERRIDES : runners).put(key(item.shardValue()), JobRunnerBuilder.build(bean, method, method.getParameterTypes()));
            }
        }
    }

    /** Returns the methods that the application wrote, each override before the method that it overrides. */
    private static List<Method> methods(Class<?> beanType) {
        List<Method> methods = new ArrayList<>();
        for (Class<?> type = beanType; type != null; type = type.getSuperclass()) {
            // A generated proxy class overrides every method, without its annotations.
            if (!type.getName().contains("$$")) {
                methods.addAll(Arrays.asList(type.getDeclaredMethods()));
                Arrays.stream(type.getMethods()).filter(Method::isDefault).forEach(methods::add);
            }
        }
        methods.removeIf(Method::isBridge);
        return methods;
    }

    private static String key(String shardValue) {
        return shardValue.trim().isEmpty() ? FALLBACK : shardValue;
    }
}
