package io.github.raftsman;

import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;

/**
 * Decodes the payload for a typed runner and encodes its result. By default, a conversion error is permanent, because a
 * retry would meet the same payload, or repeat work that has succeeded.
 */
final class ConvertingRunner implements JobRunner {
    private final Type payloadType;
    private final Type resultType;
    private final TypedRunner<Object, ?> runner;
    private final Payloads payloads;
    private final Decoding decoding;

    ConvertingRunner(
            Type payloadType, Type resultType, TypedRunner<Object, ?> runner, Payloads payloads, Decoding decoding) {
        payloads.requireSupport(payloadType);
        if (resultType != Result.class) {
            payloads.requireSupport(resultType);
        }
        this.payloadType = payloadType;
        this.resultType = resultType;
        this.runner = runner;
        this.payloads = payloads;
        this.decoding = decoding;
    }

    @Override
    public Result run(JobContext job) throws Exception {
        Object payload;
        try {
            payload = payloads.decodePayload(job, payloadType, decoding);
        } catch (RaftsmanException e) {
            if (decoding.retriesUndecodable) {
                return Result.exception("invalid payload: " + e.getMessage());
            }
            throw new PermanentFailureException("invalid payload: " + e.getMessage(), e);
        }
        Object returned = awaited(runner.run(payload, job));
        if (returned instanceof Result) {
            return ((Result) returned).untruncated();
        }
        if (returned instanceof Action && returned != Action.EXECUTE_SUCCESS) {
            return Result.of((Action) returned, null, "the runner returned " + returned, null);
        }
        if (resultType == Result.class) {
            return Result.success();
        }
        Type type = resultType;
        if (returned instanceof Collection
                && ((Collection<?>) returned).stream().anyMatch(Future.class::isInstance)) {
            returned = allAwaited((Collection<?>) returned);
            type = List.class;
        }
        try {
            return Result.success(payloads.encodeResult(returned, type)).untruncated();
        } catch (RaftsmanException e) {
            throw new PermanentFailureException("invalid result: " + e.getMessage(), e);
        }
    }

    /** Throws the first failure only after all futures have ended, so that a retry cannot overlap them. */
    private static List<Object> allAwaited(Collection<?> items) throws Exception {
        List<Object> values = new ArrayList<>();
        Exception failure = null;
        for (Object item : items) {
            try {
                values.add(awaited(item));
            } catch (InterruptedException e) {
                items.stream().filter(Future.class::isInstance).forEach(other -> ((Future<?>) other).cancel(true));
                throw e;
            } catch (Exception e) {
                failure = failure == null ? e : failure;
            }
        }
        if (failure != null) {
            throw failure;
        }
        return values;
    }

    /** Jackson would encode a future as a bean, so the job would succeed before its work is done. */
    private static Object awaited(Object returned) throws Exception {
        if (!(returned instanceof Future)) {
            return returned;
        }
        Future<?> future = (Future<?>) returned;
        try {
            return awaited(future.get());
        } catch (InterruptedException e) {
            future.cancel(true);
            throw e;
        } catch (ExecutionException e) {
            throw e.getCause() instanceof Exception ? (Exception) e.getCause() : e;
        }
    }
}
