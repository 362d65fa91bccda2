package io.github.raftsman;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Decides when the open waits of one execution are sent, and when they return. Concurrent waits are sent together, and
 * return in the order in which the cluster ended them. After one has returned, the others park the run only when the
 * job is idle, because a job that races them continues without them. The lock is never held during a request.
 */
final class WaitOrder {
    static final String RACE_ADVICE =
            "waits race only if they begin together; otherwise use receiveAny, or receive with a timeout";
    static final String IDLE_WARNING = "the run parks for its remaining waits; if they have lost a race,"
            + " use receiveAny, interrupt them, or do the later work in once";

    /** How long the branch of an ended call may continue before a wait does. It can fail the job or win a race. */
    static final Duration HEAD_START = Duration.ofMillis(50);
    /** A job without a checkpoint call for this long, or for a quarter of its timeout, needs its remaining waits. */
    private static final Duration IDLE_TIME = Duration.ofSeconds(5);
    /** How often waits that must not park the run yet are sent again. */
    private static final Duration POLL_INTERVAL = Duration.ofSeconds(1);
    /** How long a wait outside the job's own thread gives the threads of concurrent waits to start. */
    private static final Duration THREAD_DELAY = Duration.ofMillis(250);

    private final List<Wait> open = new ArrayList<>();
    private final Map<String, Checkpoint> ended = new HashMap<>();
    private final Map<String, String> precededBy = new HashMap<>();
    private final Map<String, Long> headStartEnds = new HashMap<>();
    private final Thread jobThread;
    private final Duration idleTime;
    private long idleAt = MonotonicClock.now();
    private long sendAt = idleAt;
    private long pollAt = idleAt;
    private boolean hasTimerEnded;
    private boolean hasCancelledReceive;
    private boolean isMarked;

    /** A call that may park the run. A snooze has an empty name and no kind. */
    static final class Wait {
        final String name;
        final CheckpointKind kind;
        final Map<String, Object> fields = new LinkedHashMap<>();
        /** The waits that stand for this one in a request. A race has none until it has read its checkpoints. */
        volatile List<Wait> members = Collections.emptyList();

        /** Creates the wait of a {@link SignalRace}. */
        Wait(String name) {
            this.name = name;
            this.kind = CheckpointKind.SIGNAL;
        }

        Wait(String name, CheckpointKind kind, String operation, Object argument) {
            this.name = name;
            this.kind = kind;
            this.members = Collections.singletonList(this);
            fields.put("name", name);
            fields.put(operation, argument);
        }

        static Wait receive(String name, String signal, Duration timeout) {
            Map<String, Object> argument = new LinkedHashMap<>();
            argument.put("signal", signal);
            if (timeout != null) {
                argument.put("timeout", nonNegative(timeout));
            }
            return new Wait(name, CheckpointKind.SIGNAL, "receive", argument);
        }

        static String nonNegative(Duration duration) {
            return Json.duration(duration.isNegative() ? Duration.ZERO : duration);
        }
    }

    WaitOrder(Thread jobThread, Duration runTimeout) {
        Duration share = runTimeout == null ? IDLE_TIME : runTimeout.dividedBy(4);
        this.idleTime = share.compareTo(IDLE_TIME) < 0 ? share : IDLE_TIME;
        this.jobThread = jobThread;
    }

    synchronized void remember(Checkpoint stored) {
        if (!stored.precededBy().isEmpty()) {
            precededBy.put(stored.name(), stored.precededBy());
        }
        if (!stored.isPending()) {
            ended.put(stored.name(), stored);
        }
    }

    synchronized void begin(Wait wait) {
        open.add(wait);
        noteActivity(Thread.currentThread().equals(jobThread) ? OpenCalls.TICK : THREAD_DELAY);
    }

    /** Lets a race be sent, or return the outcome of an earlier execution if that is not null. */
    synchronized void openRace(Wait race, List<Wait> members, Checkpoint outcome, String predecessor) {
        race.members = members;
        precededBy.compute(race.name, (name, ofLead) -> predecessor.isEmpty() ? null : predecessor);
        if (outcome != null) {
            ended.put(race.name, outcome);
        }
    }

    synchronized void end(Wait wait) {
        open.remove(wait);
        hasCancelledReceive |= wouldLoseSignal(wait);
    }

    /** Records that the job is not idle, and that no wait is sent before the delay has passed. */
    synchronized void noteActivity(Duration delay) {
        idleAt = MonotonicClock.deadlineAfter(idleTime);
        pollAt = MonotonicClock.now();
        if (MonotonicClock.remaining(sendAt).compareTo(delay) < 0) {
            sendAt = MonotonicClock.deadlineAfter(delay);
        }
    }

    /** Returns the checkpoint of a wait that may return now, and otherwise null. */
    synchronized Checkpoint take(Wait wait) {
        if (!ended.containsKey(wait.name) || !hasTurn(wait)) {
            return null;
        }
        long headStartEnd = MonotonicClock.deadlineAfter(HEAD_START);
        headStartEnds.put(wait.name, headStartEnd);
        // Other waits name the winner of a race as their predecessor.
        headStartEnds.put(ended.get(wait.name).name(), headStartEnd);
        hasTimerEnded |= wait.kind == CheckpointKind.WAIT;
        noteActivity(open.size() > 1 ? HEAD_START : Duration.ZERO);
        return ended.get(wait.name);
    }

    /** Records that the run is marked at most once, so that an attempt to park it would fail it. */
    synchronized void noteMark() {
        isMarked = true;
    }

    /** Returns whether the waits that remain after the first one may park the run. */
    synchronized boolean mayPark() {
        return !isMarked && isIdle();
    }

    synchronized boolean isPreceded(Wait wait) {
        return precededBy.containsKey(wait.name);
    }

    /** Returns the waits that the thread of this one must send now, if any. */
    synchronized List<Wait> due(Wait sender) {
        if (!hasTurn(sender) || !MonotonicClock.hasPassed(sendAt) || !MonotonicClock.hasPassed(pollAt)) {
            return Collections.emptyList();
        }
        if (open.stream().anyMatch(wait -> wait.members.isEmpty())) {
            return Collections.emptyList();
        }
        List<Wait> pending = new ArrayList<>(open);
        return !pending.removeIf(wait -> ended.containsKey(wait.name)) || isIdle() ? pending : Collections.emptyList();
    }

    /** Takes a response that has not parked the run. */
    synchronized void record(List<Wait> sent, Map<String, Object> response) {
        Checkpoint first = new Checkpoint(Json.object(response, "checkpoint"));
        if (!Boolean.TRUE.equals(response.get("compared_waits"))) {
            ended.put(sent.get(0).name, first);
        } else if (first.name().isEmpty()) {
            pollAt = MonotonicClock.deadlineAfter(POLL_INTERVAL);
        } else {
            for (Wait wait : sent) {
                if (wait.members.stream().anyMatch(member -> member.name.equals(first.name()))) {
                    ended.put(wait.name, first);
                } else if (wait.kind != null) {
                    precededBy.put(wait.name, first.name());
                }
            }
        }
    }

    /** Returns whether a job that returns now has preferred a timer to a signal, which may have arrived first. */
    synchronized boolean hasReceiveLost() {
        return hasCancelledReceive || open.stream().anyMatch(this::wouldLoseSignal);
    }

    /** Returns whether the wait that precedes this one has had its head start, or is no longer expected. */
    private boolean hasTurn(Wait wait) {
        return !isPreceded(wait)
                || MonotonicClock.hasPassed(headStartEnds.getOrDefault(precededBy.get(wait.name), idleAt));
    }

    private boolean isIdle() {
        return MonotonicClock.hasPassed(idleAt);
    }

    private boolean wouldLoseSignal(Wait wait) {
        boolean hasReturned = headStartEnds.containsKey(wait.name);
        return hasTimerEnded && wait.kind == CheckpointKind.SIGNAL && !isPreceded(wait) && !hasReturned;
    }
}
