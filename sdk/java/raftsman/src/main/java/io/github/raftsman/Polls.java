package io.github.raftsman;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;

/** Polls without a pause: each poll is a heartbeat, names all that the TaskTracker has, and brings what is to be begun and stopped. */
final class Polls {
    private static final Log LOG = Log.of(TaskTracker.class);
    /** A JobTracker answers after a second; three of them without a word mean that it is gone. */
    private static final Duration SILENCE_MAX = Duration.ofSeconds(3);

    private static final long PAUSE_MS = 1_000;
    private static final long NOTHING_NEW_PAUSE_MS = 50;

    private final Work work;
    private final Caller caller;
    private final Map<String, Object> who;
    private final Hands hands;
    private final AtomicLong number = new AtomicLong();
    private volatile long workUntil;
    private volatile boolean isAnswered;
    private volatile Duration terminateGrace = Duration.ofSeconds(10);

    /** What polls are about. */
    interface Hands {
        int slots();

        /** Empty for all. */
        List<String> kinds();

        boolean isDraining();

        /** A JobTracker has answered. */
        void answered();

        /** Begins an execution; false if it was begun before. */
        boolean begin(Map<String, Object> push, int logBytesMax);

        void stop(String execution, String reason, Duration grace);

        /** An operator wants it to finish what it has and go. */
        void leave(String reason);
    }

    Polls(Work work, Caller caller, Map<String, Object> who, Hands hands) {
        this.work = work;
        this.caller = caller;
        this.who = who;
        this.hands = hands;
    }

    /** Whether a JobTracker has ever answered. */
    boolean isAnswered() {
        return isAnswered;
    }

    /** The cluster's {@code scheduler.terminate_grace}. */
    Duration terminateGrace() {
        return terminateGrace;
    }

    /** Whether nobody has answered for so long that others may run what runs here. */
    boolean isCutOff() {
        return isAnswered && Clock.isOver(workUntil);
    }

    /**
     * Polls until it has left the cluster.
     *
     * @throws RaftsmanException if it was refused for good
     */
    void run() throws InterruptedException {
        boolean hasLeft = false;
        boolean isNameTaken = false;
        while (!hasLeft) {
            long polls = number.incrementAndGet();
            boolean[] leaves = new boolean[1];
            Caller.Call poll = call(polls, leaves);
            try {
                String answer = caller.call(poll);
                hasLeft = leaves[0];
                isNameTaken = false;
                if (!hasLeft) {
                    heard(Json.read(answer), poll.sent);
                }
            } catch (ConflictException e) {
                if (!isNameTaken) {
                    isNameTaken = true;
                    LOG.warn(e.getMessage() + "; this one takes over when the other one is gone", null);
                }
                Thread.sleep(PAUSE_MS);
            } catch (IllegalArgumentException e) {
                LOG.error("the answer to a poll cannot be read", e);
                Thread.sleep(PAUSE_MS);
            }
        }
    }

    /** Lets the poll that waits for news be answered at once, so that the next one can say that the TaskTracker drains. */
    void hurry() {
        try {
            caller.jobTrackers()
                    .call(
                            caller.jobTrackers().now(),
                            "POST",
                            "/v1/poll",
                            null,
                            body(number.incrementAndGet(), false),
                            SILENCE_MAX);
        } catch (java.io.IOException e) {
            // Then it says so a moment later.
            return;
        }
    }

    private Caller.Call call(long polls, boolean[] leaves) {
        return new Caller.Call(
                "POST",
                "/v1/poll",
                null,
                () -> {
                    leaves[0] = hands.isDraining() && work.isEmpty();
                    return body(polls, leaves[0]);
                },
                SILENCE_MAX,
                Clock.in(Duration.ofDays(36_500)));
    }

    private String body(long polls, boolean leaves) {
        Map<String, Object> body = new LinkedHashMap<>(who);
        body.put("poll_number", polls);
        body.put("capacity", hands.slots());
        body.put("kinds", hands.kinds());
        body.put("running", work.runningTokens());
        body.put("owed", work.owedTokens());
        body.put("draining", hands.isDraining());
        body.put("leave", leaves);
        return Json.write(body);
    }

    private void heard(Map<String, Object> answer, long sent) throws InterruptedException {
        Duration stopAfter = Json.span(answer, "stop_working_after");
        workUntil = sent + (stopAfter == null ? Duration.ofSeconds(7) : stopAfter).toNanos();
        isAnswered = true;
        hands.answered();
        Map<String, Object> limits = Json.object(answer, "limits");
        int logBytesMax = (int) Json.number(limits, "biz_log_bytes_max", 64 << 10);
        List<Map<String, Object>> jobs = Json.objects(answer, "jobs");
        boolean isNew = jobs.isEmpty();
        for (Map<String, Object> job : jobs) {
            isNew |= hands.begin(job, logBytesMax);
        }
        Duration grace = Json.span(limits, "terminate_grace");
        if (grace != null) {
            terminateGrace = grace;
        }
        for (Map<String, Object> stop : Json.objects(answer, "stop")) {
            Duration own = Json.span(stop, "grace");
            hands.stop(
                    Json.text(stop, "execution", ""),
                    Json.text(stop, "reason", "it was asked to stop"),
                    own != null ? own : grace);
        }
        Map<String, Object> drain = Json.object(answer, "drain");
        if (Boolean.TRUE.equals(drain.get("leave"))) {
            hands.leave(Json.text(drain, "reason", ""));
        }
        if (!isNew) {
            // All of it is known: an answer that came late. Whoever sends it again and again is not asked without a
            // pause.
            Thread.sleep(NOTHING_NEW_PAUSE_MS);
        }
    }

    /** Gives back what cannot be begun. */
    void giveBack(String execution, String reason) {
        Map<String, Object> body = new LinkedHashMap<>(who);
        body.put("executions", new ArrayList<>(Collections.singletonList(execution)));
        body.put("reason", reason);
        String json = Json.write(body);
        try {
            caller.call(new Caller.Call("POST", "/v1/return", null, () -> json, SILENCE_MAX, Clock.in(SILENCE_MAX)));
        } catch (UnavailableException e) {
            // It comes again with a later poll, and is given back then.
            LOG.warn("execution " + execution + " is not given back yet", e);
        }
    }
}
