package io.github.raftsman;

import java.lang.reflect.Method;
import java.nio.file.Path;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ThreadFactory;
import java.util.function.UnaryOperator;

/**
 * A worker that executes the jobs of one node group.
 *
 * <pre>{@code
 * TaskTracker.builder("trade").runner("order.ship", job -> Result.success("shipped")).build().run();
 * }</pre>
 *
 * <p>It starts even if no JobTracker is reachable yet, and takes jobs as soon as one is. It stops when it is closed,
 * when the JVM shuts down, or when an operator asks it to exit. It drains first: it accepts no new jobs, finishes the
 * running ones and reports their results.
 */
public final class TaskTracker implements AutoCloseable {
    private static final int CONCURRENCY_MAX = 4_096;

    private volatile TaskTrackerSession session;

    private TaskTracker(Builder builder) {
        this.session = new TaskTrackerSession(builder);
    }

    /**
     * Returns a builder for a TaskTracker.
     *
     * @param nodeGroup the node group whose jobs it executes; other libraries call this the {@code queue}
     * @return a builder with default settings
     */
    public static Builder builder(String nodeGroup) {
        return new Builder(nodeGroup);
    }

    /**
     * Starts taking jobs and returns immediately. The TaskTracker uses daemon threads, so call {@link #run} or
     * {@link #join} to keep the JVM alive.
     *
     * @return this TaskTracker
     */
    public TaskTracker start() {
        session.start();
        return this;
    }

    /**
     * Closes the TaskTracker if it is still running, then starts it again with the same settings and identity.
     *
     * @return this TaskTracker
     */
    public synchronized TaskTracker restart() {
        session.close();
        session = new TaskTrackerSession(session);
        return start();
    }

    /**
     * Starts the TaskTracker and blocks until it has stopped.
     *
     * @throws RaftsmanException if the cluster rejects it permanently, or
     *     {@linkplain Builder#blockedMax too many jobs are blocked}
     * @throws InterruptedException if the calling thread is interrupted; the TaskTracker keeps running
     */
    public void run() throws InterruptedException {
        start();
        join();
    }

    /**
     * Blocks until the TaskTracker has stopped.
     *
     * @throws RaftsmanException if the cluster rejected it permanently, or
     *     {@linkplain Builder#blockedMax too many jobs are blocked}
     * @throws InterruptedException if the calling thread is interrupted; the TaskTracker keeps running
     */
    public void join() throws InterruptedException {
        TaskTrackerSession joined = session;
        joined.join();
        if (joined.failure() != null) {
            throw joined.failure();
        }
    }

    /**
     * Waits for the first response from the cluster.
     *
     * @param timeout the longest time to wait
     * @return true if the cluster has responded
     * @throws InterruptedException if the calling thread is interrupted
     */
    public boolean awaitSession(Duration timeout) throws InterruptedException {
        return session.awaitSession(timeout);
    }

    /**
     * Returns whether the TaskTracker is connected to the cluster.
     *
     * @return false before the first response, while the cluster is unreachable, and after a failure or shutdown
     */
    public boolean isConnected() {
        return session.isConnected();
    }

    /**
     * Returns whether the TaskTracker takes jobs. Use this for a readiness probe.
     *
     * @return the same as {@link WorkerHealth#isReady}
     */
    public boolean isHealthy() {
        return health().isReady();
    }

    /**
     * Returns the TaskTracker's liveness and readiness without sending a request. {@link HealthServer} serves them.
     *
     * @return the current health
     */
    public WorkerHealth health() {
        return session.health();
    }

    /**
     * Returns the error that stopped the TaskTracker: a permanent rejection of the TaskTracker or one of its schedules, or
     * too many blocked jobs.
     *
     * @return the error, or null if the TaskTracker has not failed
     */
    public RaftsmanException failure() {
        return session.failure();
    }

    /**
     * Returns the number of running executions.
     *
     * @return at most the concurrency, plus blocked jobs whose slots were replaced
     */
    public int running() {
        return session.running();
    }

    /**
     * Changes the maximum number of concurrent executions. Lowering it never interrupts running jobs.
     *
     * @param concurrency 1 to 4,096; a value set by an operator takes precedence
     */
    public void concurrency(int concurrency) {
        session.concurrency(validateConcurrency(concurrency));
    }

    private static int validateConcurrency(int concurrency) {
        if (concurrency < 1 || concurrency > CONCURRENCY_MAX) {
            throw new SettingException("invalid concurrency " + concurrency + "; use 1 to " + CONCURRENCY_MAX);
        }
        return concurrency;
    }

    /**
     * Returns the TaskTracker's name in the cluster.
     *
     * @return the configured identity, or by default the host name and process id
     */
    public String identity() {
        return session.identity();
    }

    /**
     * Returns the node group whose jobs the TaskTracker executes.
     *
     * @return the group's name
     */
    public String nodeGroup() {
        return session.nodeGroup();
    }

    /**
     * Returns the labels that the TaskTracker offers.
     *
     * @return an unmodifiable map
     */
    public Map<String, String> labels() {
        return session.labels();
    }

    /**
     * Shuts down gracefully: accepts no new jobs, waits for the running ones, reports their results and leaves the
     * cluster. Jobs that are still running after the drain timeout are interrupted, and run elsewhere if they stop.
     * The others keep their lease after this method has returned, until they end or the process exits. A concurrent
     * call waits for the same shutdown.
     */
    @Override
    public void close() {
        session.close();
    }

    Builder config() {
        return session.config();
    }

    /** Configures and creates a {@link TaskTracker}. */
    public static final class Builder {
        final String nodeGroup;
        final JobRegistry registry = new JobRegistry();
        final Map<String, String> labels = new LinkedHashMap<>();
        Access access = Access.fromEnvironment();
        boolean registersSchedules = true;
        String scheduleSet;
        Duration pruneAfter;
        String identity;
        int concurrency = 4;
        Integer blockedMax;
        Path resultsDir;
        LogLevel bizLogLevel = LogLevel.DEBUG;
        Duration drainTimeout = Duration.ofSeconds(25);
        boolean stopsWithProcess = true;
        SharedHeap heap = SharedHeap.OF_PROCESS;
        CheckpointsInTransaction checkpointsInTransaction = CheckpointsInTransaction.REJECT;
        ThreadFactory threads;
        LeaderListener leaderListener;

        private Builder(String nodeGroup) {
            this.nodeGroup = Objects.requireNonNull(nodeGroup, "nodeGroup");
        }

        /**
         * Sets the JobTracker addresses. Default: {@code RAFTSMAN_ADDR}, or {@code 127.0.0.1:5870} if that is not set.
         *
         * @param addresses a comma-separated list such as {@code n1:5870,n2:5870}
         * @return this builder
         */
        public Builder addresses(String addresses) {
            access = access.addresses(addresses);
            return this;
        }

        /**
         * Replaces all connection settings. Default: {@link Access#fromEnvironment}.
         *
         * @param access the addresses, TLS settings and token
         * @return this builder
         */
        public Builder access(Access access) {
            this.access = Objects.requireNonNull(access, "access");
            return this;
        }

        /**
         * Registers the runner for a job kind.
         *
         * @param kind the job kind
         * @param runner called concurrently for all jobs of this kind
         * @return this builder
         * @throws SettingException if the kind already has a runner
         */
        public Builder runner(String kind, JobRunner runner) {
            Objects.requireNonNull(runner, "runner");
            registry.add(kind, (payloads, decoding) -> runner);
            return this;
        }

        /**
         * Registers the runner for a typed job. A payload that cannot be decoded ends its run as
         * {@link Action#EXECUTE_FAILED}.
         *
         * @param <P> the payload type
         * @param <R> the result type
         * @param definition the job's kind and types
         * @param runner called concurrently for all jobs of this kind
         * @return this builder
         * @throws SettingException if the kind already has a runner
         */
        public <P, R> Builder runner(JobDefinition<P, R> definition, TypedRunner<P, R> runner) {
            registry.add(definition, Objects.requireNonNull(runner, "runner"));
            return this;
        }

        /**
         * Registers the function that runs when a job of a definition has failed for good.
         *
         * @param <P> the payload type
         * @param definition a definition whose defaults have {@link Job#failureHandler}, so that every submitter names it
         * @param handler called concurrently for the failed runs
         * @return this builder
         * @throws SettingException if the definition names no handler, or that kind already has a runner
         */
        public <P> Builder failureHandler(JobDefinition<P, ?> definition, FailureHandler<P> handler) {
            registry.addFailureHandler(definition, Objects.requireNonNull(handler, "handler"));
            return this;
        }

        /**
         * Registers a fallback runner for all kinds that have no runner of their own. Default: none, so the TaskTracker
         * receives only the registered kinds.
         *
         * @param runner called concurrently for all such jobs
         * @return this builder
         */
        public Builder runner(JobRunner runner) {
            registry.fallback = Objects.requireNonNull(runner, "runner");
            return this;
        }

        /**
         * Registers each method that is annotated with {@link JobRunnerItem} as the runner for its kinds, and its
         * {@link JobCron} schedules.
         *
         * @param bean an object with annotated methods
         * @return this builder
         * @throws SettingException if the object has no annotated method, or one is not a valid runner
         */
        public Builder runners(Object bean) {
            JobMethod.in(bean.getClass()).forEach(method -> registry.add(bean, method.method, method));
            return this;
        }

        /**
         * Registers a method as the runner for some kinds, whether or not it is annotated. This is intended for
         * frameworks that discover methods themselves.
         *
         * @param bean the object on which to invoke the method
         * @param method a method with a signature that {@link JobRunnerItem} allows
         * @param kinds the job kinds
         * @return this builder
         * @throws SettingException if the method is not a valid runner
         */
        public Builder runner(Object bean, Method method, String... kinds) {
            for (String kind : kinds) {
                registry.add(kind, RunnerMethods.of(bean, method, method));
            }
            return this;
        }

        /**
         * Registers an annotated method and its schedules. This is intended for frameworks.
         *
         * @param bean the object on which to invoke the method, which may be a proxy
         * @param invocable the method as the bean exposes it
         * @param method the method's declaration
         * @return this builder
         * @throws SettingException if the method is not a valid runner, or a schedule is invalid
         */
        public Builder runner(Object bean, Method invocable, JobMethod method) {
            registry.add(bean, invocable, method);
            return this;
        }

        /**
         * Adds middleware around executions and around the registration of schedules. The first one is outermost.
         *
         * @param middleware the middleware
         * @return this builder
         */
        public Builder middleware(JobMiddleware middleware) {
            registry.middleware.add(Objects.requireNonNull(middleware, "middleware"));
            return this;
        }

        /**
         * Adds a hook that receives each failed execution, including timeouts. Hooks are called in the order in which
         * they were added. Other libraries call this an error handler or a {@code failed} event.
         *
         * @param hook the hook
         * @return this builder
         */
        public Builder onFailure(FailureHook hook) {
            registry.failureHooks.add(Objects.requireNonNull(hook, "hook"));
            return this;
        }

        /**
         * Sets the codec for typed payloads and results. Default: {@link JsonCodec#detect}.
         *
         * @param codec the codec, or null for the default
         * @return this builder
         */
        public Builder codec(JsonCodec codec) {
            registry.payloads = new Payloads(codec);
            return this;
        }

        /**
         * Sets whether a payload that cannot be decoded fails only its attempt, so that a newer worker can take the
         * retry. The job needs retries for this. Default: true.
         *
         * @param retries false to fail the run permanently for such payloads of all kinds
         * @return this builder
         */
        public Builder retryUndecodable(boolean retries) {
            registry.decoding = registry.decoding.retryUndecodable(retries);
            return this;
        }

        /**
         * Sets whether a payload is undecodable if it lacks a field; see {@link JsonCodec#checkFields}. Default: false.
         *
         * @param rejects true to check the payloads of all kinds
         * @return this builder
         */
        public Builder rejectMissingFields(boolean rejects) {
            registry.decoding = registry.decoding.rejectMissingFields(rejects);
            return this;
        }

        /**
         * Sets whether a payload is undecodable if it would lose information; see {@link JsonCodec#decodeExactly}.
         * Default: true.
         *
         * @param rejects false to accept such payloads of all kinds
         * @return this builder
         */
        public Builder rejectLossyValues(boolean rejects) {
            registry.decoding = registry.decoding.rejectLossyValues(rejects);
            return this;
        }

        /**
         * Sets whether the TaskTracker calls {@link JobContext#atMostOnce} before a runner that is declared at most
         * once, if the job was submitted without that option. Default: true.
         *
         * @param enforces false to let such a run start again
         * @return this builder
         */
        public Builder enforceAtMostOnce(boolean enforces) {
            registry.enforcesAtMostOnce = enforces;
            return this;
        }

        /**
         * Sets what {@code once} and {@code save} do in an open Spring transaction. Default:
         * {@link CheckpointsInTransaction#REJECT}.
         *
         * @param rule {@link CheckpointsInTransaction#REJECT} unless a job needs its checkpoints to survive a rollback
         * @return this builder
         */
        public Builder checkpointsInTransaction(CheckpointsInTransaction rule) {
            this.checkpointsInTransaction = Objects.requireNonNull(rule, "rule");
            return this;
        }

        /**
         * Declares a schedule, which the TaskTracker registers in the background at each start. Nothing changes if the
         * cluster has an identical one. The registration is retried while the cluster is unavailable. If it is rejected,
         * the TaskTracker drains and fails with the reason {@code SCHEDULE_REJECTED}. A finished schedule is skipped.
         *
         * @param name a stable name, which becomes the task id
         * @param job a cron or repeat job; it takes the defaults of its kind's runner and the TaskTracker's node group
         * @return this builder
         * @throws SettingException if the name is taken or the job is not periodic
         */
        public Builder schedule(String name, Job job) {
            registry.schedule(job.taskId(Objects.requireNonNull(name, "name")));
            return this;
        }

        /**
         * Declares the schedule of a typed job; see {@link #schedule(String, Job)}. Set the {@link #codec} first.
         *
         * @param <P> the payload type
         * @param name a stable name, which becomes the task id
         * @param definition the job's definition
         * @param payload the payload of each run
         * @param options sets the cron or repeat schedule and any other options
         * @return this builder
         */
        public <P> Builder schedule(
                String name, JobDefinition<P, ?> definition, P payload, UnaryOperator<Job> options) {
            Job job = options.apply(definition.job(payload, registry.payloads));
            registry.schedule(job.taskId(Objects.requireNonNull(name, "name")), definition.payloadType());
            return this;
        }

        /**
         * Sets whether the TaskTracker registers its schedules. Default: true.
         *
         * @param registers false if another process registers them, or the token may not submit jobs
         * @return this builder
         */
        public Builder registersSchedules(boolean registers) {
            this.registersSchedules = registers;
            return this;
        }

        /**
         * Enables pruning: the cluster cancels a schedule of this set once no running process has declared it for
         * {@link #pruneAfter}. Default: none, so a schedule that is removed from the code keeps running.
         *
         * @param name the application's name, which no other application or job file uses as its set; null for none
         * @return this builder
         */
        public Builder scheduleSet(String name) {
            if (name != null && name.trim().isEmpty()) {
                throw new SettingException("scheduleSet is empty; use the application's name");
            }
            this.scheduleSet = name;
            return this;
        }

        /**
         * Sets how long a schedule of the {@link #scheduleSet} must be undeclared before it is pruned. Default: 10 min.
         *
         * @param delay at least one second, or null for the default
         * @return this builder
         */
        public Builder pruneAfter(Duration delay) {
            if (delay != null && delay.compareTo(Duration.ofSeconds(1)) < 0) {
                throw new SettingException("invalid pruneAfter " + Json.duration(delay) + "; use at least 1 s");
            }
            this.pruneAfter = delay;
            return this;
        }

        /**
         * Sets the TaskTracker's name, which should stay the same across restarts. The cluster rejects a second process
         * with this name while the first is connected. Default: the identity stored in {@link #resultsDir}, or the host
         * name and process id.
         *
         * @param identity the name, or null for the default
         * @return this builder
         */
        public Builder identity(String identity) {
            this.identity = identity;
            return this;
        }

        /**
         * Offers a label, so that the TaskTracker also executes jobs that require it. It can offer up to 32.
         *
         * @param name the label's name
         * @param value the label's value
         * @return this builder
         */
        public Builder label(String name, String value) {
            labels.put(Objects.requireNonNull(name, "name"), Objects.requireNonNull(value, "value"));
            return this;
        }

        /**
         * Sets the maximum number of concurrent executions. Each one occupies a slot. Default: 4.
         * Other libraries call this {@code threads}, {@code workers} or {@code MaxWorkers}.
         *
         * @param concurrency 1 to 4,096
         * @return this builder
         */
        public Builder concurrency(int concurrency) {
            this.concurrency = validateConcurrency(concurrency);
            return this;
        }

        /**
         * Limits the number of jobs that stay blocked after their run timeout. Java cannot kill their threads, so their
         * slots are replaced after about 30 seconds. Beyond this limit the TaskTracker drains and fails with the reason
         * {@code TOO_MANY_BLOCKED_JOBS}. Default: the concurrency.
         *
         * @param jobs 0 or more
         * @return this builder
         */
        public Builder blockedMax(int jobs) {
            if (jobs < 0) {
                throw new SettingException("invalid blockedMax " + jobs + "; use 0 or more");
            }
            this.blockedMax = jobs;
            return this;
        }

        /**
         * Stores each result on disk until the cluster acknowledges it, so that a restart does not run the job again.
         * Also set {@link #identity}. Default: results are held only in memory.
         *
         * @param directory a directory that only this TaskTracker uses, created if missing; null for the default
         * @return this builder
         */
        public Builder resultsDir(Path directory) {
            this.resultsDir = directory;
            return this;
        }

        /**
         * Sets the minimum severity of lines that are written to the job log. Default: {@link LogLevel#DEBUG}, which
         * writes all lines.
         *
         * @param level the minimum level
         * @return this builder
         */
        public Builder bizLogLevel(LogLevel level) {
            this.bizLogLevel = Objects.requireNonNull(level, "level");
            return this;
        }

        /**
         * Sets how long running jobs may take to finish during shutdown before they are interrupted. Default: 25 s.
         *
         * @param timeout the drain timeout
         * @return this builder
         */
        public Builder drainTimeout(Duration timeout) {
            this.drainTimeout = Objects.requireNonNull(timeout, "timeout");
            return this;
        }

        /**
         * Sets whether a JVM shutdown hook closes the TaskTracker, for example on SIGTERM. Default: true.
         *
         * @param stops false if another component, such as an application server, closes it
         * @return this builder
         */
        public Builder stopsWithProcess(boolean stops) {
            this.stopsWithProcess = stops;
            return this;
        }

        /**
         * Sets the factory for the threads that execute jobs. Default: named daemon threads.
         *
         * @param threads the thread factory, or null for the default
         * @return this builder
         */
        public Builder threads(ThreadFactory threads) {
            this.threads = threads;
            return this;
        }

        /**
         * Sets a listener for changes of the cluster's leader and availability. Default: none.
         *
         * @param listener called on one of the TaskTracker's threads
         * @return this builder
         */
        public Builder leaderListener(LeaderListener listener) {
            this.leaderListener = listener;
            return this;
        }

        /**
         * Creates the TaskTracker without starting it.
         *
         * @return a TaskTracker, which the caller must start and close
         * @throws SettingException if a setting is invalid or no runner is registered
         */
        public TaskTracker build() {
            if (pruneAfter != null && scheduleSet == null) {
                throw new SettingException("pruneAfter is set without scheduleSet; set that to the application's name");
            }
            return new TaskTracker(this);
        }

        /**
         * Creates and starts the TaskTracker.
         *
         * @return a running TaskTracker, which the caller must close
         * @throws SettingException if a setting is invalid or no runner is registered
         */
        public TaskTracker start() {
            return build().start();
        }
    }
}
