package io.github.raftsman;

import io.github.raftsman.internal.ProcessIdentities;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;

/**
 * One session of a {@link TaskTracker}, from start to shutdown. One thread polls, one reports results and log lines,
 * one watches deadlines, and each execution has its own thread.
 *
 * <p>Polling continues during a drain, because the polls are also the heartbeat. If a job ignores the drain timeout,
 * the session is detached: {@link #close} returns, and the threads continue until the job has ended. It may still
 * commit its work, so no other worker must get its run while this process lives.
 */
final class TaskTrackerSession implements Poller.Owner, Execution.Owner {
    private static final Log LOG = Log.of(TaskTracker.class);
    /** Short, because an execution that is cut off must stop before the cluster runs the job elsewhere. */
    static final Duration INTERRUPT_GRACE = Duration.ofSeconds(1);
    /** How long an unresponsive cluster may delay shutdown. */
    private static final Duration LEAVE_TIMEOUT = Duration.ofSeconds(3);

    /**
     * The cluster marks a run DEAD three grace periods after its timeout. A new leader does not track earlier timeouts,
     * so the TaskTracker also fails the run itself.
     */
    private static final int GRACES_UNTIL_FAILED = 4;
    /** The cluster ends a run as DEAD this many grace periods after its timeout. */
    private static final int GRACES_UNTIL_DEAD = 3;

    /** The sessions that have a shutdown hook. */
    private static final Set<TaskTrackerSession> HOOKED = ConcurrentHashMap.newKeySet();

    /** The threads that call the failure hooks of blocked jobs. */
    private final Queue<Thread> blockedReports = new ConcurrentLinkedQueue<>();

    private static final long IDLE_THREAD_SECONDS = 30;
    /** The kind of shell commands, which a fallback runner does not get. */
    private static final String COMMAND_KIND = "sh";

    private final TaskTracker.Builder config;
    private final Map<String, JobRunner> runners;
    private final List<String> secretKinds;
    private final List<String> failureHandlerKinds;
    private final JobRunner fallbackRunner;
    private final String identity;
    private final Map<String, String> labels;
    private final ResultStore store;
    private final ExecutionTable executions;
    private final ApiClient api;
    private final Poller poller;
    private final Reporter reporter;
    private final ExecutorService threads;
    private final CountDownLatch stopped = new CountDownLatch(1);
    /** Opens when the session has stopped or is detached, which is the same to the application. */
    private final CountDownLatch released = new CountDownLatch(1);

    private final CountDownLatch firstResponse = new CountDownLatch(1);
    private final Thread shutdownHook = new Thread(this::closeBeforeExit, "raftsman-shutdown");

    /** Abandoned executions whose threads are still running. Only the watchdog thread uses this list. */
    private final List<Execution> blocked = new ArrayList<>();

    private final AtomicBoolean isDetached = new AtomicBoolean();

    private volatile int concurrency;
    private volatile boolean isDraining;
    /** The time at which a drain interrupts the jobs that are still running. */
    private volatile long drainDeadline;

    private volatile RaftsmanException failure;
    private volatile boolean hasDeadThread;
    private boolean isStarted;
    private Subscription leaderWatch;
    private volatile ScheduleRegistrar registrar;

    /** Creates the successor of a stopped session, with the same identity and concurrency. */
    TaskTrackerSession(TaskTrackerSession previous) {
        this(previous.config, previous.identity, previous.concurrency);
    }

    TaskTrackerSession(TaskTracker.Builder builder) {
        this(builder, builder.identity, builder.concurrency);
    }

    private TaskTrackerSession(TaskTracker.Builder config, String name, int concurrency) {
        this.runners = config.registry.buildRunners();
        this.secretKinds = config.registry.secretKinds();
        this.failureHandlerKinds = config.registry.failureHandlerKinds();
        this.fallbackRunner = config.registry.buildFallback();
        this.config = config;
        this.labels = Collections.unmodifiableMap(new LinkedHashMap<>(config.labels));
        this.concurrency = concurrency;
        this.api = new ApiClient(config.access, Duration.ZERO);
        this.store = config.resultsDir == null ? null : ResultStore.open(config.resultsDir);
        this.identity = store != null
                ? store.identity(name)
                : name != null ? name : ProcessIdentities.add(Ids.processIdentity());
        this.executions = new ExecutionTable(store, this::concurrency);
        Map<String, Object> sessionFields = new LinkedHashMap<>();
        sessionFields.put("node_group", config.nodeGroup);
        sessionFields.put("identity", identity);
        sessionFields.put("start_number", Ids.randomStartNumber());
        this.poller = new Poller(executions, api, sessionFields, this);
        this.reporter = new Reporter(executions, api, sessionFields, poller);
        this.threads = new ThreadPoolExecutor(
                0,
                Integer.MAX_VALUE,
                IDLE_THREAD_SECONDS,
                TimeUnit.SECONDS,
                new SynchronousQueue<>(),
                config.threads != null ? config.threads : Threads.numbered(threadName("job"), JobThread::new));
        ServedGroups.add(this);
    }

    private String threadName(String role) {
        return "raftsman-" + config.nodeGroup + '-' + role;
    }

    synchronized void start() {
        if (isStarted) {
            return;
        }
        isStarted = true;
        if (config.stopsWithProcess) {
            Runtime.getRuntime().addShutdownHook(shutdownHook);
            HOOKED.add(this);
        }
        List<Schedule> schedules = config.registry.schedules(config.nodeGroup);
        if (!ServedGroups.warnings(this, schedules).isEmpty()) {
            Threads.start(threadName("groups"), essential(() -> {
                released.await(ServedGroups.STARTUP_PERIOD.toMillis(), TimeUnit.MILLISECONDS);
                ServedGroups.warn(this, schedules);
            }));
        }
        if (config.registersSchedules && (!schedules.isEmpty() || config.scheduleSet != null)) {
            registrar = new ScheduleRegistrar(schedules, config, this::fail);
            Threads.start(threadName("schedules"), essential(registrar::run));
        }
        Threads.start(threadName("poll"), this::poll);
        Threads.start(threadName("report"), essential(() -> despiteFullHeap(reporter::run)));
        Threads.start(threadName("watch"), essential(() -> despiteFullHeap(this::watch)));
        if (config.leaderListener != null) {
            leaderWatch = new LeaderWatch(api.pool(), config.leaderListener, threadName("leader"));
        }
        LOG.info("TaskTracker " + identity + " of node group " + config.nodeGroup + " started; JobTrackers: "
                + api.pool());
    }

    private interface Task {
        void run() throws InterruptedException;
    }

    /** Fails the TaskTracker if the task dies, because it would otherwise keep its session without doing its work. */
    private Runnable essential(Task task) {
        return () -> {
            try {
                task.run();
            } catch (InterruptedException | RuntimeException | Error e) {
                if (!api.pool().isClosed()) {
                    String message = "the thread " + Thread.currentThread().getName() + " died of " + e
                            + "; restart the process";
                    hasDeadThread = true;
                    fail(new RaftsmanException("INTERNAL", message, false, true, e));
                }
            }
        };
    }

    /** Restarts a task that a job has left without memory. */
    private void despiteFullHeap(Task task) throws InterruptedException {
        while (true) {
            try {
                task.run();
                return;
            } catch (OutOfMemoryError e) {
                config.heap.awaitMemory(e);
            }
        }
    }

    private void poll() {
        try {
            despiteFullHeap(poller::run);
            LOG.info("TaskTracker " + identity + " left the cluster");
        } catch (RaftsmanException e) {
            if (!api.pool().isClosed()) {
                failure = e;
                LOG.error("TaskTracker " + identity + " stopped: the cluster rejected it", e);
            }
        } catch (InterruptedException | RuntimeException | Error e) {
            failure = new RaftsmanException(
                    "INTERNAL", "the TaskTracker stopped because of an internal error: " + e, false, true, e);
            LOG.error("TaskTracker " + identity + " stopped because of an internal error", e);
        } finally {
            stopSession();
        }
    }

    /** Releases all resources. Running jobs are cancelled and not reported; the cluster soon reclaims them. */
    private void stopSession() {
        for (Execution execution : executions.running()) {
            execution.cancel("the TaskTracker has stopped", true, INTERRUPT_GRACE);
            execution.interruptNow();
        }
        executions.close();
        threads.shutdown();
        api.close();
        release();
        stopped.countDown();
        if (HOOKED.remove(this)) {
            try {
                Runtime.getRuntime().removeShutdownHook(shutdownHook);
            } catch (IllegalStateException e) {
                // The JVM is already shutting down, and the hook is waiting for this method.
                return;
            }
        }
    }

    /** Ends what a detached session does not need. It can still store results, although another one may lock their directory. */
    private void release() {
        if (registrar != null) {
            registrar.close();
        }
        if (store != null) {
            store.close();
        }
        firstResponse.countDown();
        released.countDown();
        if (leaderWatch != null) {
            leaderWatch.close();
        }
    }

    private void watch() throws InterruptedException {
        while (executions.awaitRunning()) {
            for (Execution execution : executions.running()) {
                watch(execution);
            }
            watchBlocked();
            Thread.sleep(20);
        }
    }

    private void watch(Execution execution) throws InterruptedException {
        execution.cancelIfCutOff();
        if (execution.isOverdue()) {
            execution.cancel("timed out after " + Json.duration(execution.timeout()), false, terminateGrace());
        } else if (isDraining && MonotonicClock.hasPassed(drainDeadline)) {
            execution.cancel("the TaskTracker is shutting down", true, INTERRUPT_GRACE);
        }
        execution.interruptIfDue();
        FailureReport report = execution.failureReport();
        if (report != null && report.isOverdue()) {
            complete(report.takeCompletion());
        }
        String text = execution.takeStuckWarning();
        if (text != null) {
            LOG.warn(execution + ": " + text, null);
            execution.warn(text);
        }
    }

    /** Abandons jobs that ignore their timeout, and limits the number of threads lost to them. */
    private void watchBlocked() {
        Duration wait =
                poller.terminateGrace().multipliedBy(GRACES_UNTIL_FAILED).plus(INTERRUPT_GRACE);
        blocked.removeIf(execution -> !execution.isInThread());
        blockedReports.removeIf(report -> !report.isAlive());
        Duration untilDead = poller.terminateGrace().multipliedBy(GRACES_UNTIL_DEAD);
        for (Execution execution : executions.running()) {
            Thread report = execution.isOverdueBy(untilDead) ? execution.reportBlocked() : null;
            if (report != null) {
                blockedReports.add(report);
            }
            if (execution.isReportedAsBlocked() && execution.isOverdueBy(wait) && execution.abandon()) {
                blocked.add(execution);
                executions.complete(execution.completeAbandoned());
            }
        }
        int blockedMax = config.blockedMax == null ? concurrency : config.blockedMax;
        if (blocked.size() > blockedMax && !isDraining && failure == null) {
            String message = blocked.size() + " jobs are blocked past their run timeout (blockedMax = " + blockedMax
                    + "); restart the process, and give blocking calls a timeout";
            fail(new RaftsmanException("TOO_MANY_BLOCKED_JOBS", message, false, false, null));
        }
    }

    /** Drains and stops with an error. */
    private void fail(RaftsmanException cause) {
        failure = cause;
        LOG.error("TaskTracker " + identity + " is shutting down", cause);
        Threads.start(threadName("close"), this::close);
    }

    /** Stops accepting new jobs. A later call can shorten the drain deadline but not extend it. */
    private synchronized void drain(Duration timeout) {
        long deadline = MonotonicClock.deadlineAfter(timeout);
        if (!isDraining || deadline - drainDeadline < 0) {
            drainDeadline = deadline;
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
            stopSession();
            return;
        }
        drain(config.drainTimeout);
        try {
            poller.endWait();
            long graceDeadline = drainDeadline + INTERRUPT_GRACE.toNanos();
            boolean isOverdue = !isDetached.get() && !executions.awaitEmpty(graceDeadline);
            if (isOverdue) {
                completeWithoutHooks();
            }
            if (isDetached.get() || (isOverdue && executions.runningCount() > 0)) {
                executions.awaitAcknowledged(graceDeadline + LEAVE_TIMEOUT.toNanos());
                detach();
            } else {
                leave();
            }
            awaitBlockedReports();
        } catch (InterruptedException e) {
            if (isDetached.get() || executions.runningCount() > 0) {
                drain(Duration.ZERO);
                detach();
            } else {
                api.close();
            }
            Thread.currentThread().interrupt();
        }
    }

    /** The JVM ends with its hooks, so the jobs that are left can go back once no TaskTracker delays the exit. */
    private void closeBeforeExit() {
        close();
        try {
            for (TaskTrackerSession other : HOOKED) {
                other.released.await();
            }
            if (stopped.getCount() > 0) {
                returnUnfinished();
                leave();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void detach() {
        if (!isDetached.getAndSet(true) && stopped.getCount() > 0) {
            for (Execution execution : executions.running()) {
                LOG.warn(
                        execution + " did not stop; the TaskTracker keeps it until it ends or the process exits", null);
            }
            Threads.start(threadName("detached"), essential(() -> {
                executions.awaitEmptyOrClosed();
                leave();
            }));
        }
        release();
    }

    /** Waits briefly for the poll loop to leave the cluster, and ends the session in any case. */
    private void leave() throws InterruptedException {
        if (!poller.hasResponse()
                && !poller.awaitPendingPoll(LEAVE_TIMEOUT)
                && !shouldAwaitDownload()
                && stopped.getCount() > 0) {
            Threads.start(threadName("leave"), poller::leaveUnconfirmedSession).join(LEAVE_TIMEOUT.toMillis());
        }
        if (!awaitLeft()) {
            LOG.warn(
                    "TaskTracker " + identity + " is stopping without notifying the cluster, which is not responding",
                    null);
            api.close();
            stopped.await();
        }
    }

    /** The process may exit next, which would end these daemon threads. */
    private void awaitBlockedReports() throws InterruptedException {
        long deadline = MonotonicClock.deadlineAfter(FailureReport.HOOKS_WAIT_MAX);
        for (Thread report : blockedReports) {
            while (report.isAlive() && !MonotonicClock.hasPassed(deadline)) {
                report.join(20);
            }
        }
    }

    private boolean awaitLeft() throws InterruptedException {
        boolean hasLeft = stopped.await(poller.hasConnected() ? LEAVE_TIMEOUT.toMillis() : 0, TimeUnit.MILLISECONDS);
        while (!hasLeft && shouldAwaitDownload()) {
            hasLeft = stopped.await(LEAVE_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS);
        }
        return hasLeft;
    }

    /** A drain waits for a poll response that makes progress, to return its jobs. */
    private boolean shouldAwaitDownload() {
        return poller.isDownloading() && !MonotonicClock.hasPassed(drainDeadline);
    }

    /** Reports the failures whose hooks are still running. */
    private void completeWithoutHooks() throws InterruptedException {
        for (Execution execution : executions.running()) {
            FailureReport report = execution.failureReport();
            if (report != null) {
                complete(report.takeCompletion());
            }
        }
    }

    /** Hands executions that did not stop back to the cluster, so that they run elsewhere immediately. */
    private void returnUnfinished() throws InterruptedException {
        completeWithoutHooks();
        for (Execution execution : executions.running()) {
            if (execution.failureReport() != null) {
                continue;
            }
            LOG.warn(execution + " did not stop in time; returning it to the cluster", null);
            executions.complete(new Completion(execution, Result.exception("the TaskTracker is shutting down"), true));
        }
    }

    /** The completion is null if another thread reports it. */
    private void complete(Completion completion) throws InterruptedException {
        if (completion == null) {
            return;
        }
        // This cannot use despiteFullHeap, because creating a lambda needs memory.
        while (true) {
            try {
                executions.complete(completion);
                return;
            } catch (OutOfMemoryError e) {
                config.heap.awaitMemory(e);
            }
        }
    }

    /** Runs the execution on the current thread. The completion is null if another thread reports it. */
    private Completion execute(Execution execution) throws InterruptedException {
        config.heap.enter(execution);
        try {
            return executions.attempts.run(execution);
        } catch (OutOfMemoryError error) {
            while (true) {
                // A stop request may have left an interrupt for the job's code.
                Thread.interrupted();
                try {
                    return execution.completeOutOfMemory(error);
                } catch (OutOfMemoryError again) {
                    config.heap.awaitMemory(again);
                }
            }
        } finally {
            config.heap.leave();
        }
    }

    void join() throws InterruptedException {
        released.await();
    }

    boolean awaitSession(Duration timeout) throws InterruptedException {
        return firstResponse.await(timeout.toMillis(), TimeUnit.MILLISECONDS) && poller.hasResponse();
    }

    boolean isConnected() {
        return poller.hasResponse() && !poller.isCutOff() && failure == null && released.getCount() > 0;
    }

    WorkerHealth health() {
        RaftsmanException cause = failure;
        if (cause == null) {
            return new WorkerHealth(true, whyNotReady());
        }
        // A failed probe would kill the jobs that the drain is waiting for.
        boolean isLive = released.getCount() > 0 && !hasDeadThread;
        return new WorkerHealth(isLive, (isLive ? "draining after a failure: " : "failed: ") + cause.getMessage());
    }

    private String whyNotReady() {
        Duration limit = poller.stopWorkingAfter();
        if (released.getCount() == 0) {
            return "stopped";
        }
        if (isDraining) {
            return "draining";
        }
        if (!poller.hasResponse()) {
            return poller.explain("not connected yet");
        }
        if (poller.isCutOff()) {
            return poller.explain("no poll has succeeded for " + Json.duration(limit));
        }
        if (poller.hasOldLeader()) {
            return OldServers.OLD_LEADER;
        }
        if (executions.hasCompletionOlderThan(limit)) {
            return "a result has been undeliverable for " + Json.duration(limit) + ": " + reporter.lastFailure();
        }
        return "";
    }

    RaftsmanException failure() {
        return failure;
    }

    int running() {
        return executions.runningCount();
    }

    void concurrency(int concurrency) {
        this.concurrency = concurrency;
    }

    TaskTracker.Builder config() {
        return config;
    }

    String identity() {
        return identity;
    }

    String nodeGroup() {
        return config.nodeGroup;
    }

    boolean hasOwnRunner(String kind) {
        return runners.containsKey(kind);
    }

    @Override
    public int concurrency() {
        return concurrency;
    }

    @Override
    public List<String> kinds() {
        return fallbackRunner != null ? new ArrayList<>() : new ArrayList<>(runners.keySet());
    }

    @Override
    public List<String> traits() {
        List<String> traits = new ArrayList<>();
        traits.add("continues_at_most_once");
        if (kinds().isEmpty() && !hasOwnRunner(COMMAND_KIND)) {
            traits.add("excludes_commands");
        }
        if (!ProcessIdentities.contains(identity)) {
            traits.add("fixed_identity");
        }
        return traits;
    }

    @Override
    public List<String> secretKinds() {
        return secretKinds;
    }

    @Override
    public List<String> failureHandlerKinds() {
        return fallbackRunner != null ? failureHandlerKinds : Collections.emptyList();
    }

    @Override
    public Map<String, String> labels() {
        return labels;
    }

    @Override
    public StepChannel openChannel(String token, Supplier<String> cancelReason) {
        Map<String, Object> fields = new LinkedHashMap<>();
        fields.put("node_group", config.nodeGroup);
        fields.put("identity", identity);
        fields.put("execution", token);
        return new StepChannel(api, fields, cancelReason);
    }

    @Override
    public boolean isDraining() {
        return isDraining;
    }

    @Override
    public void onResponse() {
        firstResponse.countDown();
    }

    @Override
    public void start(Map<String, Object> push, int logBytesMax) {
        JobRunner runner = runners.getOrDefault(Json.text(push, "kind", ""), fallbackRunner);
        Execution execution = new Execution(push, runner, logBytesMax, this);

        // A drain must not begin between the check and the addition. Its poll would omit an execution that then starts.
        boolean isTooLate;
        synchronized (this) {
            isTooLate = isDraining;
            if (!executions.add(execution)) {
                return;
            }
        }
        if (isTooLate || runner == null) {
            returnUnstarted(execution, isTooLate ? "DRAINING" : "UNKNOWN_KIND");
            return;
        }
        if (poller.hasOldLeader()) {
            returnUnstarted(execution, "NO_SLOT");
            return;
        }
        try {
            threads.execute(essential(() -> complete(execute(execution))));
        } catch (RejectedExecutionException | OutOfMemoryError e) {
            returnUnstarted(execution, "NO_SLOT");
            LOG.error("cannot start a thread for " + execution + "; returning it to the cluster", e);
        }
    }

    /** Waits for memory if necessary, because the execution has no thread and would keep its slot forever. */
    private void returnUnstarted(Execution execution, String reason) {
        while (true) {
            try {
                executions.complete(Completion.unstarted(execution, reason));
                return;
            } catch (OutOfMemoryError e) {
                try {
                    config.heap.awaitMemory(e);
                } catch (InterruptedException interrupted) {
                    Thread.currentThread().interrupt();
                    throw e;
                }
            }
        }
    }

    @Override
    public void stop(String token, String reason, Duration grace) {
        for (Execution execution : executions.running()) {
            if (execution.token.equals(token)) {
                execution.cancel(reason, false, grace == null ? INTERRUPT_GRACE : grace);
            }
        }
    }

    @Override
    public void drainAndLeave(String reason) {
        if (!isDraining) {
            LOG.info("an operator asked TaskTracker " + identity + " to drain and exit"
                    + (reason.isEmpty() ? "" : ": " + reason));
            drain(Duration.ofDays(36_500));
        }
    }

    @Override
    public LogLevel bizLogLevel() {
        return config.bizLogLevel;
    }

    @Override
    public Payloads payloads() {
        return config.registry.payloads;
    }

    @Override
    public CheckpointsInTransaction checkpointsInTransaction() {
        return config.checkpointsInTransaction;
    }

    @Override
    public List<FailureHook> failureHooks() {
        return config.registry.failureHooks;
    }

    @Override
    public int progressMessageBytesMax() {
        return poller.progressMessageBytesMax();
    }

    @Override
    public boolean hasBegunToDrain() {
        return isDraining || poller.isDrainedByOperator();
    }

    @Override
    public Duration terminateGrace() {
        return poller.terminateGrace();
    }

    @Override
    public boolean isCutOff() {
        return poller.isCutOff();
    }

    @Override
    public boolean hasRunAlone(Execution execution) {
        return config.heap.hasRunAlone(execution);
    }

    @Override
    public void signalUpdate() {
        executions.signalUpdate();
    }
}
