package io.github.raftsman;

import java.lang.reflect.Method;
import java.nio.file.Path;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ThreadFactory;

/**
 * Executes jobs of a node group.
 *
 * <pre>{@code
 * TaskTracker.builder("trade").runner("order.ship", job -> Result.success("shipped")).build().run();
 * }</pre>
 *
 * <p>It takes work as soon as it is started, also if no JobTracker can be reached yet. It ends when it is closed, when the process is told to
 * end, or when an operator lets it leave: then it takes nothing new, finishes what runs, and reports it.
 */
public final class TaskTracker implements AutoCloseable {
    private static final int SLOTS_MAX = 4_096;

    private volatile Tracking tracking;

    private TaskTracker(Builder builder) {
        this.tracking = new Tracking(builder);
    }

    /**
     * A TaskTracker of a node group.
     *
     * @param nodeGroup whose jobs it executes
     * @return its settings
     */
    public static Builder builder(String nodeGroup) {
        return new Builder(nodeGroup);
    }

    /**
     * Begins to take jobs. Its threads are daemons: {@link #run} or {@link #join} keep a program alive.
     *
     * @return this
     */
    public TaskTracker start() {
        tracking.start();
        return this;
    }

    /**
     * Closes it if it is still running, then starts it again with the same settings and identity.
     *
     * @return this
     */
    public synchronized TaskTracker restart() {
        tracking.close();
        tracking = new Tracking(tracking);
        return start();
    }

    /**
     * Takes jobs until it has ended.
     *
     * @throws RaftsmanException if the cluster refuses it for good, or {@linkplain Builder#blockedMax too many jobs are blocked}
     * @throws InterruptedException if the thread is interrupted; the TaskTracker goes on
     */
    public void run() throws InterruptedException {
        start();
        join();
    }

    /**
     * Waits until it has ended.
     *
     * @throws RaftsmanException if the cluster refused it for good, or {@linkplain Builder#blockedMax too many jobs are blocked}
     * @throws InterruptedException if the thread is interrupted; the TaskTracker goes on
     */
    public void join() throws InterruptedException {
        Tracking joined = tracking;
        joined.join();
        if (joined.failure() != null) {
            throw joined.failure();
        }
    }

    /**
     * Waits until the cluster has answered it for the first time.
     *
     * @param timeout how long
     * @return whether it has
     * @throws InterruptedException if the thread is interrupted
     */
    public boolean awaitSession(Duration timeout) throws InterruptedException {
        return tracking.awaitSession(timeout);
    }

    /**
     * Whether it is in touch with the cluster.
     *
     * @return false before the first answer, when it is cut off, and when it has failed or ended
     */
    public boolean isConnected() {
        return tracking.isConnected();
    }

    /**
     * Why it failed: the cluster refused it for good, or too many jobs are blocked.
     *
     * @return null unless it failed
     */
    public RaftsmanException failure() {
        return tracking.failure();
    }

    /**
     * How many executions run now.
     *
     * @return up to its slots, plus blocked jobs whose slots were replaced
     */
    public int running() {
        return tracking.running();
    }

    /**
     * Changes how many executions run at a time. What runs is never interrupted for it.
     *
     * @param slots 1 to 4,096; a number that an operator gave goes before it
     */
    public void slots(int slots) {
        tracking.slots(checked(slots));
    }

    private static int checked(int slots) {
        if (slots < 1 || slots > SLOTS_MAX) {
            throw new SettingException("slots is " + slots + "; give 1 to " + SLOTS_MAX);
        }
        return slots;
    }

    /**
     * Its name.
     *
     * @return the host's name and the process's id unless told
     */
    public String identity() {
        return tracking.identity();
    }

    /**
     * The node group whose jobs it executes.
     *
     * @return its name
     */
    public String nodeGroup() {
        return tracking.nodeGroup();
    }

    /**
     * Takes nothing new, lets what runs end, reports it and leaves. What has not ended within the drain timeout is interrupted and runs
     * elsewhere. A second call waits for the first.
     */
    @Override
    public void close() {
        tracking.close();
    }

    /** The settings of a {@link TaskTracker}. */
    public static final class Builder {
        final String nodeGroup;
        final Map<String, JobRunner> runners = new LinkedHashMap<>();
        Access access = Access.fromEnvironment();
        JobRunner otherRunner;
        String identity;
        int slots = 4;
        Integer blockedMax;
        Path resultsDir;
        LogLevel bizLogLevel = LogLevel.DEBUG;
        Duration drainTimeout = Duration.ofSeconds(25);
        boolean stopsWithProcess = true;
        ThreadFactory threads;
        LeaderListener leaderListener;

        private Builder(String nodeGroup) {
            this.nodeGroup = Objects.requireNonNull(nodeGroup, "nodeGroup");
        }

        /**
         * Names the JobTrackers.
         *
         * @param addresses such as {@code n1:5870,n2:5870}
         * @return this
         */
        public Builder addresses(String addresses) {
            access = access.addresses(addresses);
            return this;
        }

        /**
         * Says where the JobTrackers are and how to speak to them.
         *
         * @param access addresses, TLS and token
         * @return this
         */
        public Builder access(Access access) {
            this.access = Objects.requireNonNull(access, "access");
            return this;
        }

        /**
         * Executes jobs of a kind.
         *
         * @param kind the payload's type
         * @param runner one for all jobs of the kind, several at a time
         * @return this
         * @throws SettingException if the kind has a runner already
         */
        public Builder runner(String kind, JobRunner runner) {
            if (runners.putIfAbsent(Objects.requireNonNull(kind, "kind"), Objects.requireNonNull(runner, "runner"))
                    != null) {
                throw new SettingException("jobs of kind " + kind + " have a runner already");
            }
            return this;
        }

        /**
         * Executes jobs of all kinds for which there is no other runner.
         *
         * @param runner one for all jobs, several at a time
         * @return this
         */
        public Builder runner(JobRunner runner) {
            otherRunner = Objects.requireNonNull(runner, "runner");
            return this;
        }

        /**
         * Makes each method with {@link JobRunnerItem} the runner of its kinds.
         *
         * @param bean an object with such methods
         * @return this
         * @throws SettingException if it has none, or one that cannot be a runner
         */
        public Builder runners(Object bean) {
            RunnerMethods.of(bean).forEach(this::runner);
            return this;
        }

        /**
         * Makes a method the runner of some kinds, whether or not it has {@link JobRunnerItem}: for frameworks that find methods themselves.
         *
         * @param bean whose method it is
         * @param method takes and returns what {@link JobRunnerItem} says
         * @param kinds the payloads' types
         * @return this
         * @throws SettingException if it cannot be a runner
         */
        public Builder runner(Object bean, Method method, String... kinds) {
            JobRunner runner = RunnerMethods.of(bean, method);
            for (String kind : kinds) {
                runner(kind, runner);
            }
            return this;
        }

        /**
         * Names the TaskTracker. A second live process with the name is refused.
         *
         * @param identity the same after a restart; the host's name and the process's id unless told
         * @return this
         */
        public Builder identity(String identity) {
            this.identity = identity;
            return this;
        }

        /**
         * Decides how many executions run at a time.
         *
         * @param slots 1 to 4,096; 4 unless told
         * @return this
         */
        public Builder slots(int slots) {
            this.slots = checked(slots);
            return this;
        }

        /**
         * Limits the jobs that stay blocked after their run timeout. Java cannot kill their threads, so their slots are replaced after about 30
         * seconds. Beyond this limit the TaskTracker drains and fails with the reason {@code TOO_MANY_BLOCKED_JOBS}.
         *
         * @param jobs 0 or more; default: the number of slots
         * @return this
         */
        public Builder blockedMax(int jobs) {
            if (jobs < 0) {
                throw new SettingException("blockedMax is " + jobs + "; give 0 or more");
            }
            this.blockedMax = jobs;
            return this;
        }

        /**
         * Keeps each result on disk until the cluster has it, so that a restart does not run its job again. Give the {@link #identity} too.
         *
         * @param directory for this TaskTracker alone; made if it is not there
         * @return this
         */
        public Builder resultsDir(Path directory) {
            this.resultsDir = directory;
            return this;
        }

        /**
         * Decides which lines go into the job log.
         *
         * @param level this one and what is more serious; all unless told
         * @return this
         */
        public Builder bizLogLevel(LogLevel level) {
            this.bizLogLevel = Objects.requireNonNull(level, "level");
            return this;
        }

        /**
         * Decides how long what runs may take to end when the TaskTracker ends.
         *
         * @param timeout 25 s unless told
         * @return this
         */
        public Builder drainTimeout(Duration timeout) {
            this.drainTimeout = Objects.requireNonNull(timeout, "timeout");
            return this;
        }

        /**
         * Decides whether the TaskTracker closes itself when the process is told to end.
         *
         * @param stops true unless told; false where something else closes it, such as an application server
         * @return this
         */
        public Builder stopsWithProcess(boolean stops) {
            this.stopsWithProcess = stops;
            return this;
        }

        /**
         * Makes the threads that execute jobs.
         *
         * @param threads named daemon threads unless told
         * @return this
         */
        public Builder threads(ThreadFactory threads) {
            this.threads = threads;
            return this;
        }

        /**
         * Hears when the cluster can be worked with and when it cannot.
         *
         * @param listener called on a thread of the TaskTracker
         * @return this
         */
        public Builder leaderListener(LeaderListener listener) {
            this.leaderListener = listener;
            return this;
        }

        /**
         * Makes the TaskTracker. It takes nothing before it is started.
         *
         * @return to be started, and closed
         * @throws SettingException if a setting is wrong, or there is no runner
         */
        public TaskTracker build() {
            return new TaskTracker(this);
        }

        /**
         * Makes the TaskTracker and starts it.
         *
         * @return to be closed
         * @throws SettingException if a setting is wrong, or there is no runner
         */
        public TaskTracker start() {
            return build().start();
        }
    }
}
