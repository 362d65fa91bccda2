package com.github.ltsopensource.spring.tasktracker;

import com.github.ltsopensource.core.domain.Action;
import com.github.ltsopensource.tasktracker.Result;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import com.github.ltsopensource.tasktracker.runner.JobRunner;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;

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
                Object returned = targetMethod.invoke(targetObject, arguments);
                boolean isResult = returned == null || returned instanceof Result;
                return isResult ? (Result) returned : new Result(Action.EXECUTE_SUCCESS, returned.toString());
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        };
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
