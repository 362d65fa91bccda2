package io.github.raftsman;

import io.github.raftsman.WaitOrder.Wait;
import java.lang.reflect.Type;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;

/**
 * Implements the checkpoint calls of one execution. Once a call has parked the run or failed, every further call throws
 * again, and the runner cannot change the result by catching that. After a failure no {@code once} starts its work.
 * After a stop no {@code once} starts and no {@code save} stores, except for cleanup. Work that has started is still
 * stored, unless the stop has interrupted it.
 *
 * <p>A wait holds this object's lock during its request, so that no work starts in a run that is being parked.
 */
final class CheckpointCalls {
    /** The cluster's limits. A name is checked here so that no work is done whose value cannot be stored. */
    private static final int NAME_BYTES_MAX = 128;

    private static final int VALUE_BYTES_MAX = 64 << 10;
    static final int NAMES_MAX = 1_000;
    private static final String TRANSACTION_PROBLEM =
            "it would survive a rollback of the open transaction; put transactions inside once and save after them, or"
                    + " set checkpoints-in-transaction to store if the work cannot be rolled back";

    private final CheckpointStore store;
    private final Payloads payloads;
    private final Map<String, CheckpointKind> usedNames = new LinkedHashMap<>();
    /** The names that were first used while a failed once ran. */
    private final Map<String, List<String>> nestedNames = new HashMap<>();

    private final Execution job;
    private final CheckpointsInTransaction inTransaction;
    private final OpenCalls open = new OpenCalls();
    private final WaitOrder order;
    /** The running once calls whose work has learned of the stop request. */
    private final Set<String> interrupted = ConcurrentHashMap.newKeySet();

    private final Set<Thread> cleaningThreads = ConcurrentHashMap.newKeySet();

    private volatile boolean isParked;
    private volatile RuntimeException failure;
    private volatile boolean hasJobFailed;
    private volatile boolean hasJobEnded;
    private volatile boolean hasStoppedOnce;
    private volatile boolean hasStoredWork;
    private volatile boolean hasThrownStop;

    CheckpointCalls(CheckpointStore store, WaitOrder order, Execution.Owner owner, Execution job) {
        this.store = store;
        this.payloads = owner.payloads();
        this.inTransaction = owner.checkpointsInTransaction();
        this.job = job;
        this.order = order;
    }

    <T, E extends Exception> T once(String name, TypeRef<T> type, JobContext.Work<T, E> work) throws E {
        payloads.requireSupport(type.type());
        Checkpoint stored;
        synchronized (this) {
            stored = claim(name, CheckpointKind.RESULT);
            if (stored != null) {
                return decode(stored, type);
            }
            checkTransaction(name);
            if (store.countWith(open.onces.keySet()) >= NAMES_MAX) {
                throw reject(
                        subject(name),
                        "the run already has the maximum of " + NAMES_MAX
                                + " checkpoints; keep a cursor instead of one for each item");
            }
            interrupted.remove(name);
            open.onces.put(name, Thread.currentThread());
            releaseNested(name);
        }
        try {
            // The call is already listed as running, so a concurrent stop cannot miss it.
            requireNoJobFailure();
            if (!isCleanup()) {
                throwIfStopped();
            }
            boolean wasInterrupted = job.hasInterruptedJob();
            T value = work.run();
            // The work may have caught the error with which the stop has cut it short.
            boolean hasInterrupt = (!wasInterrupted && job.hasNoticedInterrupt())
                    || (!job.isJobThread() && Thread.currentThread().isInterrupted());
            if (hasInterrupt || (interrupted.contains(name) && !isCleanup())) {
                throwIfStopped();
            }
            stored = storeWork(name, "result", valueFields(name, value, type.type()));
        } finally {
            synchronized (this) {
                open.onces.remove(name);
                if (stored == null) {
                    List<String> names = new ArrayList<>(usedNames.keySet());
                    names.subList(0, names.indexOf(name) + 1).clear();
                    nestedNames.put(name, new ArrayList<>(names));
                    usedNames.remove(name);
                    if (job.stopReason() != null) {
                        hasStoppedOnce = true;
                    }
                }
            }
        }
        return decode(stored, type);
    }

    void save(String name, Object value) {
        claim(name, CheckpointKind.CURSOR);
        checkTransaction(name);
        if (!isCleanup() && job.tellStop() != null) {
            noteStopSeen();
            throwIfStopped();
        }
        Map<String, Object> cursor = valueFields(name, value, Payloads.typeOf(value));
        cursor.put("sequence", store.nextSequence(name));
        storeWork(name, "cursor", cursor);
    }

    /** The interrupt flag is cleared meanwhile, so that the work can block. */
    <E extends Exception> void cleanup(JobContext.VoidWork<E> work) throws E {
        boolean isOutermost = cleaningThreads.add(Thread.currentThread());
        boolean wasInterrupted = Thread.interrupted();
        try {
            work.run();
        } finally {
            if (isOutermost) {
                cleaningThreads.remove(Thread.currentThread());
            }
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** A thread that runs neither the job nor a once may have been started by any once that is running. */
    void noteStopSeen() {
        if (!noteStopInOwnOnces() && !job.isJobThread()) {
            interrupted.addAll(open.onces.keySet());
        }
    }

    <T> T load(String name, TypeRef<T> type) {
        Checkpoint stored = claim(name, CheckpointKind.CURSOR);
        return stored == null ? null : decode(stored, type);
    }

    void waitFor(String name, Duration duration) {
        await(new Wait(name, CheckpointKind.WAIT, "wait", Wait.nonNegative(duration)));
    }

    void waitUntil(String name, Instant time) {
        String until = Json.time(time.isBefore(Instant.EPOCH) ? Instant.EPOCH : time);
        await(new Wait(name, CheckpointKind.WAIT, "wait_until", until));
    }

    <T> T receive(String signal, TypeRef<T> type, Duration timeout, String name) {
        return payloadOf(await(Wait.receive(name, signal, timeout)), type, name, '"' + signal + '"');
    }

    <T> ReceivedSignal<T> receiveAny(SignalRace race, TypeRef<T> type) {
        Wait wait = new Wait(race.name);
        Checkpoint stored = await(wait, subject(race.name), () -> claimRace(wait, race));
        return new ReceivedSignal<>(stored.signal(), payloadOf(stored, type, race.name, race.toString()));
    }

    void snooze(Duration delay) {
        await(new Wait("", null, "snooze", Wait.nonNegative(delay)), "snooze", () -> {});
    }

    void atMostOnce() {
        requireActive();
        requireNoStop();
        order.noteMark();
        write("", "at_most_once", true);
    }

    /** Items do not survive an execution, so a later one that skips the work would lose them. */
    synchronized void checkEmit() {
        requireActive();
        open.onces.forEach((name, thread) -> {
            if (thread.equals(Thread.currentThread())) {
                throw reject(subject(name), "cannot emit inside once; return the items and emit them afterwards");
            }
        });
    }

    boolean isParked() {
        return isParked;
    }

    boolean hasStoredWork() {
        return hasStoredWork;
    }

    /** Returns the result to report in place of the runner's. */
    Result finish(Result result) {
        if (isParked) {
            return Result.PARKED;
        }
        if (failure instanceof PermanentFailureException) {
            return Result.failed(failure.getMessage());
        }
        if (result.action() != Action.EXECUTE_SUCCESS) {
            return result;
        }
        if (failure != null) {
            return Result.exception("a checkpoint call failed: " + failure.getMessage());
        }
        return order.hasReceiveLost()
                ? Result.failed("the job left a receive unfinished after a timer; " + WaitOrder.RACE_ADVICE)
                : result;
    }

    /** Lets the work that a failed runner has left running in other threads be stored. */
    void settle(Duration grace) {
        hasJobFailed = true;
        OpenCalls.pauseWhile(() -> !open.onces.isEmpty(), grace);
    }

    /** Ends the waits that the job has left open. */
    void endWaits() {
        hasJobEnded = true;
    }

    /** Interrupted work would repeat, and a runner whose work was skipped is already cleaning up. */
    boolean shouldDelayInterrupt() {
        return !open.onces.isEmpty() || hasThrownStop;
    }

    /** Lets another attempt at a failed once repeat the calls that its last attempt finished. */
    private void releaseNested(String name) {
        for (String nested : nestedNames.getOrDefault(name, Collections.emptyList())) {
            if (!open.onces.containsKey(nested)) {
                usedNames.remove(nested, CheckpointKind.RESULT);
            }
        }
        nestedNames.remove(name);
    }

    private void requireNoStop() {
        requireNoJobFailure();
        throwIfStopped();
    }

    private void throwIfStopped() {
        String reason = job.tellStop();
        if (reason != null) {
            hasThrownStop = true;
            noteStopInOwnOnces();
            throw new JobStoppedError(reason);
        }
    }

    /** Returns whether the current thread runs a once. */
    private boolean noteStopInOwnOnces() {
        open.onces.forEach((name, thread) -> {
            if (thread.equals(Thread.currentThread())) {
                interrupted.add(name);
            }
        });
        return open.onces.containsValue(Thread.currentThread());
    }

    private boolean isCleanup() {
        return cleaningThreads.contains(Thread.currentThread());
    }

    private void requireNoJobFailure() {
        if (hasJobFailed) {
            throw new CancellationException("the job's runner has failed");
        }
    }

    private void checkTransaction(String name) {
        if (inTransaction == CheckpointsInTransaction.REJECT && SpringTransactions.isActive()) {
            throw reject(subject(name), TRANSACTION_PROBLEM);
        }
    }

    private <T> T payloadOf(Checkpoint stored, TypeRef<T> type, String name, String signals) {
        if (stored.isTimedOut()) {
            throw new SignalTimeoutException(subject(name) + ": timed out waiting for the signal " + signals);
        }
        return decode(stored, type);
    }

    /** Reserves the names of all members, and finds the outcome of an earlier execution. */
    private synchronized void claimRace(Wait wait, SignalRace race) {
        String subject = subject(race.name);
        if (race.problem() != null) {
            throw reject(subject, race.problem());
        }
        List<Wait> members = race.members(claim(race.name, CheckpointKind.SIGNAL));
        members.stream().skip(1).forEach(member -> claim(member.name, CheckpointKind.SIGNAL));
        Checkpoint outcome = race.outcome(store.all());
        order.openRace(wait, members, outcome, race.precededBy(store.all()));
    }

    private Checkpoint await(Wait wait) {
        return await(wait, subject(wait.name), () -> claim(wait.name, wait.kind));
    }

    private Checkpoint await(Wait wait, String subject, Runnable claimNames) {
        requireOutsideOnce(subject);
        order.begin(wait);
        try {
            claimNames.run();
            while (true) {
                requireActive();
                Checkpoint ended = order.take(wait);
                if (ended != null) {
                    return ended;
                }
                if (wait.kind != null && hasStoppedOnce) {
                    requireNoStop();
                }
                pauseForOnce(wait, subject);
                if (!sendWaits(wait, subject)) {
                    OpenCalls.pause(OpenCalls.TICK);
                }
            }
        } finally {
            order.end(wait);
        }
    }

    /** A parked run could not store running work. The winner of a race may work for any length of time. */
    private void pauseForOnce(Wait wait, String subject) {
        open.onces.keySet().stream().findAny().ifPresent(once -> {
            if (!order.isPreceded(wait) && !open.pauseForOnce(once, () -> job.stopReason() != null)) {
                throw rejectWait(subject, once);
            }
            requireNoStop();
            order.noteActivity(WaitOrder.HEAD_START);
        });
    }

    /** Sends all pending waits if that is due, and returns whether it did. */
    private synchronized boolean sendWaits(Wait sender, String subject) {
        requireActive();
        requireNoJobFailure();
        if (order.isPreceded(sender)) {
            requireNoStop();
        }
        if (hasJobEnded || (order.isPreceded(sender) && Thread.currentThread().isInterrupted())) {
            throw new CancellationException(subject + ": the job no longer waits for it");
        }
        List<Wait> waits = order.due(sender);
        if (waits.isEmpty() || !open.onces.isEmpty()) {
            return false;
        }
        Map<String, Object> fields = requestOf(waits);
        Map<String, Object> response = guarded(subject, () -> sendUnlessCancelled(sender, fields));
        isParked |= Boolean.TRUE.equals(response.get("park"));
        requireActive();
        order.record(waits, response);
        return true;
    }

    /** The interrupt of a wait that has lost a race must not fail the execution. */
    private Map<String, Object> sendUnlessCancelled(Wait sender, Map<String, Object> fields) {
        try {
            return store.send(fields);
        } catch (UnavailableException e) {
            if (order.isPreceded(sender) && Thread.currentThread().isInterrupted()) {
                requireNoStop();
                throw new CancellationException(subject(sender.name) + ": " + e.getMessage());
            }
            throw e;
        }
    }

    private Map<String, Object> requestOf(List<Wait> waits) {
        List<Map<String, Object>> members = new ArrayList<>();
        waits.forEach(wait -> wait.members.forEach(member -> members.add(member.fields)));
        Map<String, Object> fields = new LinkedHashMap<>(members.remove(0));
        if (!members.isEmpty()) {
            fields.put("concurrent_waits", members);
        }
        if (waits.stream().allMatch(order::isPreceded)) {
            if (order.mayPark()) {
                job.bizLogger().warn(WaitOrder.IDLE_WARNING);
            } else {
                fields.put("keep_running", true);
            }
        }
        return fields;
    }

    private void requireOutsideOnce(String subject) {
        open.onces.forEach((name, thread) -> {
            if (thread.equals(Thread.currentThread())) {
                throw rejectWait(subject, name);
            }
        });
    }

    private RuntimeException rejectWait(String subject, String once) {
        return reject(
                subject, "cannot wait while once is running for " + subject(once) + "; wait after it has returned");
    }

    /** Reserves a name for one call, or for all uses of a cursor. Returns its checkpoint, or null if there is none. */
    private synchronized Checkpoint claim(String name, CheckpointKind kind) {
        requireActive();
        int bytes = name.getBytes(StandardCharsets.UTF_8).length;
        if (bytes == 0 || bytes > NAME_BYTES_MAX || name.chars().anyMatch(Character::isISOControl)) {
            throw reject(subject(name), "the name is invalid; use 1 to " + NAME_BYTES_MAX + " bytes of printable text");
        }
        CheckpointKind earlier = usedNames.put(name, kind);
        if (earlier != null && (earlier != kind || kind != CheckpointKind.CURSOR)) {
            throw reject(subject(name), "the name is used twice in one execution; give each call its own name");
        }
        Checkpoint stored = guarded(subject(name), () -> store.get(name));
        if (stored != null && stored.kind() != kind) {
            throw reject(
                    subject(name),
                    "it is stored as a " + stored.kind() + " but used as a " + kind
                            + "; use another name, or retry from the start");
        }
        return stored;
    }

    private Checkpoint storeWork(String name, String operation, Object argument) {
        hasStoredWork = true;
        return parkIfNull(guarded(subject(name), () -> store.writeDespiteStop(name, operation, argument)));
    }

    private Checkpoint write(String name, String operation, Object argument) {
        return parkIfNull(
                guarded(name.isEmpty() ? operation : subject(name), () -> store.write(name, operation, argument)));
    }

    private Checkpoint parkIfNull(Checkpoint stored) {
        if (stored == null) {
            isParked = true;
            throw new JobParkedError();
        }
        return stored;
    }

    private Map<String, Object> valueFields(String name, Object value, Type type) {
        byte[] bytes = guarded(subject(name), () -> payloads.encodeResult(value, type));
        if (bytes.length > VALUE_BYTES_MAX) {
            throw reject(
                    subject(name),
                    "the value has " + bytes.length + " bytes; at most " + VALUE_BYTES_MAX
                            + " are allowed, so store a reference to large data");
        }
        return new LinkedHashMap<>(Collections.singletonMap("value_base64", Json.base64(bytes)));
    }

    @SuppressWarnings("unchecked") // The reference ties the type to T.
    private <T> T decode(Checkpoint stored, TypeRef<T> type) {
        return (T) guarded(subject(stored.name()), () -> payloads.decodeWholeResult(stored.bytes(), type.type()));
    }

    /** Makes a rejection or a conversion error permanent. Other errors mean that the execution was stopped. */
    private <T> T guarded(String subject, Supplier<T> call) {
        try {
            return call.get();
        } catch (RaftsmanException e) {
            if (e.isForeign()
                    || PollRetries.isOutage(e)
                    || e instanceof AccessException
                    || e.reason().equals("EXECUTION_UNKNOWN")) {
                RuntimeException outage = fail(e);
                throwIfStopped();
                throw outage;
            }
            throw fail(new PermanentFailureException(subject + ": " + e.getMessage(), e));
        }
    }

    private RuntimeException reject(String subject, String problem) {
        return fail(new PermanentFailureException(subject + ": " + problem));
    }

    /** Records the first failure. A save that raced with a wait is rejected only because the run is parked. */
    private synchronized RuntimeException fail(RuntimeException cause) {
        requireActive();
        failure = cause;
        return cause;
    }

    private void requireActive() {
        if (isParked) {
            throw new JobParkedError();
        }
        if (failure != null) {
            throw failure;
        }
    }

    private static String subject(String name) {
        return "checkpoint \"" + name + '"';
    }
}
