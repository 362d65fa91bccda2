package com.github.ltsopensource.spring.tasktracker;

import com.github.ltsopensource.core.domain.Action;
import com.github.ltsopensource.tasktracker.Result;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import com.github.ltsopensource.tasktracker.runner.JobRunner;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;

/** Adapts a method to a {@link JobRunner}. */
public class JobRunnerBuilder {
    public static JobRunner build(final Object targetObject, final Method targetMethod, final Class<?>[] pTypes) {
        targetMethod.setAccessible(true);
        return context -> {
            Object[] arguments = new Object[pTypes.length];
            for (int i = 0; i < pTypes.length; i++) {
                arguments[i] = argument(pTypes[i], context);
            }
            try {
                return result(targetMethod.invoke(targetObject, arguments));
            } catch (InvocationTargetException | ExecutionException e) {
                throw e.getCause();
            }
        };
    }

    private static Result result(Object returned) throws ExecutionException, InterruptedException {
        if (returned == null || returned instanceof Result) {
            return (Result) returned;
        }
        if (returned instanceof Future) {
            try {
                return result(((Future<?>) returned).get());
            } catch (InterruptedException e) {
                ((Future<?>) returned).cancel(true);
                throw e;
            }
        }
        if (returned instanceof io.github.raftsman.Result) {
            io.github.raftsman.Result result = (io.github.raftsman.Result) returned;
            Action action = Action.valueOf(result.action().name());
            return new Result(action, action == Action.EXECUTE_SUCCESS ? result.text() : result.error());
        }
        return new Result(returned instanceof Action ? (Action) returned : Action.EXECUTE_SUCCESS, returned.toString());
    }

    private static Object argument(Class<?> type, JobContext context) {
        for (Object candidate : new Object[] {context, context.getJob(), context.getJobExtInfo(), context.getBizLogger()}) {
            if (type.isInstance(candidate)) {
                return candidate;
            }
        }
        return null;
    }
}
