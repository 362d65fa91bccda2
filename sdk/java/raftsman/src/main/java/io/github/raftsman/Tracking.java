package io.github.raftsman;

import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * A {@link TaskTracker} at work: one thread polls, one tells results and lines, one watches the time, and each execution has its own.
 *
 * <p>The polls go on while it drains, since they are its heartbeat.
 */
final class Tracking implements Polls.Hands, Execution.Tracking {
    private static final Log LOG = Log.of(TaskTracker.class);
    /** What is cut off has to be over before the cluster runs it elsewhere, so it gets little time. */
    private static final Duration GIVE_BACK_GRACE = Duration.ofSeconds(1);
    /** How long a cluster that does not answer may hold up the end. */
    private static final Duration LEAVE_PATIENCE = Duration.ofSeconds(3);

    /**
     * The cluster ends a run as DEAD three grace periods after its timeout. A new leader does not watch earlier timeouts, so the run is also failed
     * from here.
     */
    private static final int GRACES_UNTIL_FAILED = 4;

    private static final long IDLE_THREAD_SECONDS = 30;

    private final TaskTracker.Builder told;
    private final String identity;
    private final Kept kept;
    private final Work work;
    private final Caller caller;
    private final Polls polls;
    private final Reports reports;
    private final ExecutorService threads;
    private final CountDownLatch over = new CountDownLatch(1);
    private final CountDownLatch answered = new CountDownLatch(1);
    private final Thread hook = new Thread(this::close, "raftsman-shutdown");

    /** Abandoned executions whose threads still run. Only the watching thread uses it. */
    private final List<Execution> blocked = new ArrayList<>();

    private volatile int slots;
    private volatile boolean isDraining;
    /** When what runs is interrupted, since the TaskTracker ends. */
    private volatile long drainUntil;

    private volatile RaftsmanException failure;
    private boolean isStarted;
    private Subscription leaders;

    /** The successor of one that has ended, with the same identity and slots. */
    Tracking(Tracking previous) {
        this(previous.told, previous.identity, previous.slots);
    }

    Tracking(TaskTracker.Builder builder) {
        this(builder, builder.identity, builder.slots);
    }

    private Tracking(TaskTracker.Builder told, String name, int slots) {
        if (told.runners.isEmpty() && told.otherRunner == null) {
            throw new SettingException("the TaskTracker has no runner; give one by runner(\"kind\", job -> ...)");
        }
        this.told = told;
        this.slots = slots;
        this.caller = new Caller(told.access, Duration.ZERO);
        this.kept = told.resultsDir == null ? null : Kept.in(told.resultsDir);
        this.identity = kept != null ? kept.identity(name) : name != null ? name : Ids.ofProcess();
        this.work = new Work(kept);
        Map<String, Object> who = new LinkedHashMap<>();
        who.put("node_group", told.nodeGroup);
        who.put("identity", identity);
        who.put("start_number", Ids.startNumber());
        this.polls = new Polls(work, caller, who, this);
        this.reports = new Reports(work, caller, who);
        this.threads = new ThreadPoolExecutor(
                0,
                Integer.MAX_VALUE,
                IDLE_THREAD_SECONDS,
                TimeUnit.SECONDS,
                new SynchronousQueue<>(),
                told.threads != null ? told.threads : Threads.numbered(name("job")));
    }

    private String name(String of) {
        return "raftsman-" + told.nodeGroup + '-' + of;
    }

    synchronized void start() {
        if (isStarted) {
            return;
        }
        isStarted = true;
        if (told.stopsWithProcess) {
            Runtime.getRuntime().addShutdownHook(hook);
        }
        Threads.start(name("poll"), this::poll);
        Threads.start(name("report"), reports);
        Threads.start(name("watch"), this::watch);
        if (told.leaderListener != null) {
            leaders = new LeaderWatch(caller.jobTrackers(), told.leaderListener, name("leader"));
        }
        LOG.info(
                "TaskTracker " + identity + " of node group " + told.nodeGroup + " starts, at " + caller.jobTrackers());
    }

    private void poll() {
        try {
            polls.run();
            LOG.info("TaskTracker " + identity + " has left");
        } catch (RaftsmanException e) {
            if (!caller.jobTrackers().isClosed()) {
                failure = e;
                LOG.error("TaskTracker " + identity + " ends: the cluster refuses it", e);
            }
        } catch (InterruptedException | RuntimeException e) {
            failure = new RaftsmanException(
                    "INTERNAL", "the TaskTracker has ended by a fault of its own: " + e, false, true, e);
            LOG.error("TaskTracker " + identity + " ends", e);
        } finally {
            end();
        }
    }

    /** Whatever runs still is not reported any more: others run it soon. */
    private void end() {
        for (Execution execution : work.running()) {
            execution.cancel("the TaskTracker has ended", true, GIVE_BACK_GRACE);
        }
        work.over();
        threads.shutdown();
        caller.close();
        if (kept != null) {
            kept.close();
        }
        answered.countDown();
        over.countDown();
        if (leaders != null) {
            leaders.close();
        }
        if (told.stopsWithProcess) {
            try {
                Runtime.getRuntime().removeShutdownHook(hook);
            } catch (IllegalStateException e) {
                // The process ends: the hook waits for this.
                return;
            }
        }
    }

    private void watch() {
        try {
            while (work.awaitRunning()) {
                for (Execution execution : work.running()) {
                    watch(execution);
                }
                watchBlocked();
                Thread.sleep(20);
            }
        } catch (InterruptedException e) {
            LOG.warn(
                    "nobody watches the time of TaskTracker " + identity
                            + " any more, since its thread was interrupted",
                    e);
        }
    }

    private void watch(Execution execution) {
        if (polls.isCutOff()) {
            execution.cancel("cut off from the cluster", true, GIVE_BACK_GRACE);
        } else if (execution.isOverdue()) {
            execution.cancel("timed out after " + Json.span(execution.timeout()), false, GIVE_BACK_GRACE);
        } else if (isDraining && Clock.isOver(drainUntil)) {
            execution.cancel("the TaskTracker ends", true, GIVE_BACK_GRACE);
        }
        String at = execution.stuckAt();
        if (at != null) {
            String text = "asked to stop (" + execution.cancelReason() + "), it goes on at " + at
                    + "; code that never waits has to ask isCancelled()";
            LOG.warn(execution + ": " + text, null);
            execution.warn(text);
        }
    }

    /** Abandons jobs that ignore their timeout, and limits the threads that are lost to them. */
    private void watchBlocked() {
        Duration wait = polls.terminateGrace().multipliedBy(GRACES_UNTIL_FAILED).plus(GIVE_BACK_GRACE);
        blocked.removeIf(execution -> !execution.isInThread());
        for (Execution execution : work.running()) {
            if (execution.isOverdueBy(wait) && execution.abandon()) {
                LOG.error(execution + " did not stop after its run timeout; its thread is abandoned", null);
                blocked.add(execution);
                // No retry, because it would run beside the blocked thread.
                work.end(new Ended(execution, Result.failed("did not stop after its run timeout"), false));
            }
        }
        int blockedMax = told.blockedMax == null ? slots : told.blockedMax;
        if (blocked.size() > blockedMax && !isDraining && failure == null) {
            String message = blocked.size() + " jobs are blocked past their run timeout (blockedMax = " + blockedMax
                    + "); restart the process, and give blocking calls a timeout";
            failure = new RaftsmanException("TOO_MANY_BLOCKED_JOBS", message, false, false, null);
            LOG.error("TaskTracker " + identity + " is shutting down", failure);
            Threads.start(name("close"), this::close);
        }
    }

    /** Takes nothing new from now on. */
    private synchronized void drain(Duration timeout) {
        long until = Clock.in(timeout);
        if (!isDraining || until - drainUntil < 0) {
            drainUntil = until;
        }
        isDraining = true;
    }

    void close() {
        boolean isRunning;
        synchronized (this) {
            isRunning = isStarted;
            isStarted = true;
        }
        if (!isRunning) {
            end();
            return;
        }
        drain(told.drainTimeout);
        try {
            if (!work.isEmpty()) {
                Threads.start(name("drain"), polls::hurry);
            }
            if (!work.awaitEmpty(drainUntil + GIVE_BACK_GRACE.toNanos())) {
                giveUp();
            }
            Threads.start(name("leave"), polls::hurry);
            // Whom nobody has ever answered has nobody to take leave of.
            if (!over.await(polls.isAnswered() ? LEAVE_PATIENCE.toMillis() : 0, TimeUnit.MILLISECONDS)) {
                LOG.warn(
                        "TaskTracker " + identity + " ends without a word to the cluster, which does not answer", null);
                caller.close();
                over.await();
            }
        } catch (InterruptedException e) {
            caller.close();
            Thread.currentThread().interrupt();
        }
    }

    /** What does not end is given back, so that it runs elsewhere at once. */
    private void giveUp() {
        for (Execution execution : work.running()) {
            LOG.warn(execution + " does not end and is given back", null);
            work.end(new Ended(execution, Result.exception("the TaskTracker ends"), true));
        }
    }

    void join() throws InterruptedException {
        over.await();
    }

    boolean awaitSession(Duration timeout) throws InterruptedException {
        return answered.await(timeout.toMillis(), TimeUnit.MILLISECONDS) && polls.isAnswered();
    }

    boolean isConnected() {
        return polls.isAnswered() && !polls.isCutOff() && failure == null && over.getCount() > 0;
    }

    RaftsmanException failure() {
        return failure;
    }

    int running() {
        return work.runningCount();
    }

    void slots(int slots) {
        this.slots = slots;
    }

    String identity() {
        return identity;
    }

    String nodeGroup() {
        return told.nodeGroup;
    }

    @Override
    public int slots() {
        return slots;
    }

    @Override
    public List<String> kinds() {
        return told.otherRunner != null ? new ArrayList<>() : new ArrayList<>(told.runners.keySet());
    }

    @Override
    public boolean isDraining() {
        return isDraining;
    }

    @Override
    public void answered() {
        answered.countDown();
    }

    @Override
    public boolean begin(Map<String, Object> push, int logBytesMax) {
        JobRunner runner = told.runners.getOrDefault(Json.text(push, "kind", ""), told.otherRunner);
        Execution execution = new Execution(push, runner, logBytesMax, this);
        if (runner == null) {
            polls.giveBack(execution.token, "UNKNOWN_KIND");
            return true;
        }
        if (isDraining) {
            // The next poll does not name it and says that this TaskTracker drains: so it runs elsewhere.
            return true;
        }
        if (!work.begin(execution)) {
            return false;
        }
        try {
            threads.execute(() -> {
                Ended ended = execution.run();
                if (!execution.isAbandoned()) {
                    work.end(ended);
                }
            });
        } catch (RejectedExecutionException | OutOfMemoryError e) {
            LOG.error("there is no thread for " + execution + ", so it is given back", e);
            work.forget(execution);
            polls.giveBack(execution.token, "NO_SLOT");
        }
        return true;
    }

    @Override
    public void stop(String token, String reason, Duration grace) {
        for (Execution execution : work.running()) {
            if (execution.token.equals(token)) {
                execution.cancel(reason, false, grace == null ? GIVE_BACK_GRACE : grace);
            }
        }
    }

    @Override
    public void leave(String reason) {
        if (!isDraining) {
            LOG.info("an operator lets TaskTracker " + identity + " leave" + (reason.isEmpty() ? "" : ": " + reason));
            drain(Duration.ofDays(36_500));
        }
    }

    @Override
    public LogLevel bizLogLevel() {
        return told.bizLogLevel;
    }

    @Override
    public boolean isCutOff() {
        return polls.isCutOff();
    }

    @Override
    public void hasNews() {
        work.hasNews();
    }
}
