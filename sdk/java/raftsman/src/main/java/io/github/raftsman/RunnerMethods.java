package io.github.raftsman;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.function.BiFunction;

/** Adapts methods with a signature that {@link JobRunnerItem} allows to {@link JobRunner}s. */
final class RunnerMethods {
    private RunnerMethods() {}

    /**
     * Returns a function that creates the runner once the codec is known. The types come from {@code declared}, and
     * {@code invocable} is the same method on the bean, which may be a proxy.
     */
    static BiFunction<Payloads, Decoding, JobRunner> of(Object bean, Method declared, Method invocable) {
        Type payloadType = payloadType(declared);
        Type resultType = Payloads.requireConcrete(declared.getGenericReturnType(), declared);
        if (isAsynchronous(declared.getReturnType())) {
            throw new SettingException(declared + " returns before its work is done; wait for the "
                    + declared.getReturnType().getSimpleName() + " in the method and return its value");
        }
        if (Modifier.isPrivate(invocable.getModifiers())) {
            throw new SettingException(declared + " is private; a runner method must be visible to other classes");
        }
        try {
            invocable.setAccessible(true);
        } catch (RuntimeException e) {
            throw new SettingException(
                    declared
                            + " cannot be called; make it and its class public, or open its module to io.github.raftsman",
                    e);
        }
        Class<?>[] parameters = declared.getParameterTypes();
        TypedRunner<Object, Object> call = (payload, job) -> call(bean, invocable, parameters, payload, job);
        if (isTyped(declared)) {
            return (payloads, decoding) -> new ConvertingRunner(payloadType, resultType, call, payloads, decoding);
        }
        return (payloads, decoding) -> job -> untypedResult(call.run(null, job));
    }

    private static boolean isAsynchronous(Class<?> returned) {
        return Future.class.isAssignableFrom(returned)
                || CompletionStage.class.isAssignableFrom(returned)
                || returned.getName().startsWith("reactor.core.publisher.");
    }

    /** Returns whether the method takes a payload or returns an object. Its result is then never truncated. */
    static boolean isTyped(Method method) {
        Class<?> returned = method.getReturnType();
        return payloadType(method) != Void.class || (returned != Result.class && Payloads.isJson(returned));
    }

    /** Returns the type of the payload parameter, or {@code Void} if there is none. */
    static Type payloadType(Method method) {
        List<Type> payloads = new ArrayList<>();
        for (Type parameter : method.getGenericParameterTypes()) {
            if (parameter != JobContext.class && parameter != BizLogger.class && parameter != RunFailure.class) {
                payloads.add(Payloads.requireConcrete(parameter, method));
            }
        }
        if (payloads.size() > 1) {
            throw new SettingException(method + " has " + payloads.size() + " payload parameters; a runner takes at"
                    + " most one, besides a JobContext and a BizLogger");
        }
        return payloads.isEmpty() ? Void.class : payloads.get(0);
    }

    private static Object call(Object bean, Method method, Class<?>[] parameters, Object payload, JobContext job)
            throws Exception {
        Object[] arguments = new Object[parameters.length];
        for (int i = 0; i < parameters.length; i++) {
            arguments[i] = argument(parameters[i], payload, job);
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

    private static Object argument(Class<?> parameter, Object payload, JobContext job) {
        if (parameter == JobContext.class) {
            return job;
        }
        if (parameter == BizLogger.class) {
            return job.bizLogger();
        }
        return parameter == RunFailure.class ? RunFailure.handledBy(job) : payload;
    }

    private static Result untypedResult(Object returned) {
        if (returned instanceof Result) {
            return (Result) returned;
        }
        return returned instanceof byte[] ? Result.success((byte[]) returned) : Result.success((String) returned);
    }
}
