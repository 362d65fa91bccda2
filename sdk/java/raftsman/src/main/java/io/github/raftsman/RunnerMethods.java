package io.github.raftsman;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.LinkedHashMap;
import java.util.Map;

/** Adapts methods annotated with {@link JobRunnerItem} to {@link JobRunner}s. */
final class RunnerMethods {
    private RunnerMethods() {}

    /** Returns an object's runners by kind, including the annotated methods of its superclasses. */
    static Map<String, JobRunner> of(Object bean) {
        Map<String, JobRunner> runners = new LinkedHashMap<>();
        for (Class<?> type = bean.getClass(); type != null; type = type.getSuperclass()) {
            for (Method method : type.getDeclaredMethods()) {
                JobRunnerItem item = method.getAnnotation(JobRunnerItem.class);
                // Bridge and synthetic methods carry a copy of the original method's annotation, so skip them.
                if (item != null && !method.isBridge() && !method.isSynthetic()) {
                    JobRunner runner = of(bean, method);
                    for (String kind : item.value()) {
                        runners.putIfAbsent(kind, runner);
                    }
                }
            }
        }
        if (runners.isEmpty()) {
            throw new SettingException(bean.getClass().getName() + " has no method with @JobRunnerItem");
        }
        return runners;
    }

    static JobRunner of(Object bean, Method method) {
        for (Class<?> parameter : method.getParameterTypes()) {
            if (parameter != JobContext.class && parameter != BizLogger.class) {
                throw new SettingException(method + " takes a " + parameter.getName()
                        + "; a runner takes a JobContext, a BizLogger, both or no parameters");
            }
        }
        Class<?> returned = method.getReturnType();
        if (returned != Result.class
                && returned != String.class
                && returned != byte[].class
                && returned != void.class) {
            throw new SettingException(method + " returns a " + returned.getName()
                    + "; a runner returns a Result, a String, a byte[] or void");
        }
        if (Modifier.isPrivate(method.getModifiers())) {
            throw new SettingException(method + " is private; a runner method must be visible to other classes");
        }
        try {
            method.setAccessible(true);
        } catch (RuntimeException e) {
            throw new SettingException(
                    method
                            + " cannot be called; make it and its class public, or open its module to io.github.raftsman",
                    e);
        }
        return job -> result(call(bean, method, job));
    }

    private static Object call(Object bean, Method method, JobContext job) throws Exception {
        Class<?>[] parameterTypes = method.getParameterTypes();
        Object[] arguments = new Object[parameterTypes.length];
        for (int i = 0; i < parameterTypes.length; i++) {
            arguments[i] = parameterTypes[i] == JobContext.class ? job : job.bizLogger();
        }
        try {
            return method.invoke(bean, arguments);
        } catch (InvocationTargetException e) {
            if (e.getCause() instanceof Exception) {
                throw (Exception) e.getCause();
            }
            if (e.getCause() instanceof Error) {
                throw (Error) e.getCause();
            }
            throw e;
        }
    }

    private static Result result(Object returned) {
        if (returned instanceof Result) {
            return (Result) returned;
        }
        return returned instanceof byte[] ? Result.success((byte[]) returned) : Result.success((String) returned);
    }
}
