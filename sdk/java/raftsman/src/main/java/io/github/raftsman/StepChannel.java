package io.github.raftsman;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;

/** The requests of one execution: it sends items and returned steps, reads inputs, and carries checkpoint calls. */
final class StepChannel {
    private static final ThrottledLog FAILURE_LOG = new ThrottledLog(Log.of(TaskTracker.class));

    /** The cluster's limits for one request. */
    private static final int BATCH_ITEMS_MAX = 1_000;

    private static final int BATCH_BYTES_MAX = 1 << 20;
    private static final int PAGE_SIZE = 1_000;
    private static final Duration READ_TIMEOUT = Duration.ofSeconds(5);

    private final Transport transport;
    private final Map<String, Object> executionFields;
    private final List<Map<String, Object>> batch = new ArrayList<>();

    private long batchBytes;
    private int committedItems;
    private volatile boolean hasEmitted;
    /** Set once an item or step is lost. The execution must not succeed then, even if the runner catches the error. */
    private RuntimeException failure;

    /** Sends a request and returns the response's body. The request's body is null for a GET request. */
    interface Transport {
        String send(String path, String body);
    }

    /** Calls are retried until {@code cancelReason} returns a reason why the execution should stop. */
    StepChannel(ApiClient api, Map<String, Object> executionFields, Supplier<String> cancelReason) {
        this((path, json) -> call(api, cancelReason, path, json), executionFields);
    }

    StepChannel(Transport transport, Map<String, Object> executionFields) {
        this.transport = transport;
        this.executionFields = executionFields;
    }

    /** Returns the header with which the execution can submit to a full queue. */
    String submitterHeader() {
        return Json.text(executionFields, "execution", "")
                + ','
                + Ids.encodePathSegment(Json.text(executionFields, "node_group", ""))
                + ','
                + Ids.encodePathSegment(Json.text(executionFields, "identity", ""));
    }

    /** Buffers an item, after sending the current batch if the item does not fit into it. */
    synchronized void add(Object value) {
        if (failure != null) {
            throw failure;
        }
        try {
            Item item = toItem(value);
            if (batch.size() == BATCH_ITEMS_MAX || batchBytes + item.size() > BATCH_BYTES_MAX) {
                sendBatch();
            }
            batch.add(item.json());
            batchBytes += item.size();
        } catch (RuntimeException e) {
            failure = e;
            throw e;
        }
    }

    /** Sends the last items and the steps of a successful result, and returns the result to report. */
    synchronized Result finish(Result result) {
        boolean isSuccess = result.action() == Action.EXECUTE_SUCCESS;
        if (isSuccess && failure == null) {
            try {
                sendBatch();
                if (!result.stepFields().isEmpty()) {
                    emit(result.stepFields());
                }
            } catch (RuntimeException e) {
                failure = e;
            }
        }
        if (failure == null) {
            return result;
        }
        String error = "cannot emit items or steps: " + failure.getMessage();
        boolean isRejected = failure instanceof InvalidRequestException
                || failure instanceof ConflictException
                || failure instanceof AccessException
                || failure instanceof NotFoundException;
        return isRejected ? Result.failed(error) : isSuccess ? Result.exception(error) : result;
    }

    boolean hasEmitted() {
        return hasEmitted;
    }

    Iterable<Input> inputs(String step) {
        return new Pages<>(token -> readInputs(step, token), "inputs", Input::new);
    }

    private Map<String, Object> readInputs(String step, String token) {
        Map<String, Object> body = new LinkedHashMap<>();
        body.put("step", step);
        body.put("page_size", PAGE_SIZE);
        body.put("page_token", token);
        body.put("allow_masked", true);
        return post("/v1/inputs", body);
    }

    /** Sends the fields together with those that identify the execution. */
    Map<String, Object> post(String path, Map<String, Object> fields) {
        Map<String, Object> body = new LinkedHashMap<>(executionFields);
        body.putAll(fields);
        return Json.read(transport.send(path, Json.write(body)));
    }

    private static Item toItem(Object value) {
        if (value instanceof Item) {
            return (Item) value;
        }
        if (value instanceof byte[]) {
            return Item.of((byte[]) value);
        }
        if (value instanceof CharSequence) {
            return Item.of(value.toString());
        }
        String type = value == null ? "null" : value.getClass().getName();
        throw new InvalidRequestException(
                "INVALID_ARGUMENT",
                "cannot emit " + type + "; pass a String, a byte[] or an Item",
                Collections.<String, String>emptyMap());
    }

    private void sendBatch() {
        if (!batch.isEmpty()) {
            sendItems(batch);
            batch.clear();
            batchBytes = 0;
        }
    }

    private void sendItems(List<Map<String, Object>> items) {
        try {
            emit(Collections.<String, Object>singletonMap("items", items));
            committedItems += items.size();
        } catch (InvalidRequestException e) {
            if (!e.isForeign() || items.size() == 1) {
                throw e;
            }
            // A proxy has a lower size limit than the cluster.
            sendItems(items.subList(0, items.size() / 2));
            sendItems(items.subList(items.size() / 2, items.size()));
        }
    }

    private void emit(Map<String, Object> fields) {
        Map<String, Object> body = new LinkedHashMap<>(executionFields);
        body.put("first", committedItems);
        body.putAll(fields);
        // Returned steps inherit this from their job.
        body.remove("secret_payload");
        hasEmitted = true;
        transport.send("/v1/emit", Json.write(body));
    }

    /** Makes at least one attempt, so that a runner can still succeed during its grace period. */
    private static String call(ApiClient api, Supplier<String> cancelReason, String path, String json) {
        boolean[] isRetry = new boolean[1];
        Supplier<String> attempt = () -> {
            String reason = isRetry[0] ? cancelReason.get() : null;
            if (reason != null) {
                throw new UnavailableException("CLOSED", "the execution was stopped: " + reason, false, true, null);
            }
            isRetry[0] = true;
            return json;
        };
        long never = MonotonicClock.deadlineAfter(Duration.ofDays(36_500));
        ApiClient.Request request = new ApiClient.Request("POST", path, null, attempt, READ_TIMEOUT, never);
        request.retryRule = failure -> {
            boolean isRetried = shouldRetry(failure, path, json);
            if (isRetried) {
                FAILURE_LOG.warn(path + " failed and is retried: " + failure.getMessage());
            }
            return isRetried;
        };
        return api.send(request);
    }

    /** A rejected token must not fail the job. The poll loop stops the execution if the rejection lasts. */
    private static boolean shouldRetry(RaftsmanException failure, String path, String json) {
        if (failure.isForeign()) {
            boolean canSplit = failure.status() == 413
                    && Json.objects(Json.read(json), "items").size() > 1;
            return !canSplit;
        }
        boolean isCheckpointCall = path.startsWith("/v1/checkpoints/");
        if (failure.status() == 403) {
            // The cluster also denies steps outside may_spawn.
            return path.equals("/v1/inputs")
                    || isCheckpointCall
                    || (path.equals("/v1/emit") && !Json.read(json).containsKey("steps"));
        }
        return failure.status() == 401 || PollRetries.isOutage(failure);
    }
}
