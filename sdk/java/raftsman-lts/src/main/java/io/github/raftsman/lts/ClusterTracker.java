package io.github.raftsman.lts;

import com.github.ltsopensource.core.cluster.NodeType;
import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.core.exception.LtsRuntimeException;
import io.github.raftsman.Access;
import io.github.raftsman.HealthServer;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobRunner;
import io.github.raftsman.LogLevel;
import io.github.raftsman.TaskTracker;
import io.github.raftsman.WorkerHealth;
import io.github.raftsman.internal.ProcessIdentities;
import java.io.IOException;

/** Implements LTS's TaskTracker on top of the Raftsman SDK. Internal; not an API for applications. */
public final class ClusterTracker implements AutoCloseable {
    private final NodeSettings settings;
    private final Access access;
    /** The directory for results and the identity, or null if they are not stored on disk. */
    private final DataPath.Place directory;

    private final String identity;
    private final JobClient client;
    private NodeWatch watch;
    private volatile TaskTracker tracker;
    private HealthServer probes;

    public ClusterTracker(NodeSettings settings) {
        this.settings = settings;
        this.access = settings.access();
        this.directory = settings.keepsResults() ? DataPath.take(settings, NodeType.TASK_TRACKER) : null;
        this.identity = identity();
        this.client = ClusterClient.connect(settings, identity, settings.requestTimeout());
    }

    private String identity() {
        if (settings.identity != null) {
            return settings.identity;
        }
        String generated = Identities.random("TT");
        try {
            return directory == null ? ProcessIdentities.add(generated) : directory.identity(generated);
        } catch (IOException e) {
            throw new LtsRuntimeException("cannot store the TaskTracker's identity under " + settings.dataPath, e);
        }
    }

    /** Returns the factory for the contexts that runners receive. */
    public JobContexts jobs() {
        return new JobContexts(() -> client);
    }

    /** Starts taking jobs. */
    public void start(JobRunner runner, Level level) {
        TaskTracker.Builder builder = TaskTracker.builder(settings.nodeGroup)
                .access(access)
                .identity(identity)
                .concurrency(settings.workThreads)
                .bizLogLevel(level == Level.NO ? LogLevel.ERROR : LogLevel.valueOf(level.name()))
                .runner(runner);
        tracker = (directory == null ? builder : builder.resultsDir(directory.results())).build();
        String healthAddress = settings.configs.get(NodeSettings.HEALTH_ADDRESS);
        try {
            probes = healthAddress == null ? null : HealthServer.start(tracker, healthAddress);
        } catch (RuntimeException e) {
            close();
            throw e;
        }
        tracker.start();
        watch = NodeWatch.start(client, NodeType.TASK_TRACKER, settings, identity);
    }

    public WorkerHealth health() {
        return tracker.health();
    }

    public void concurrency(int concurrency) {
        tracker.concurrency(concurrency);
    }

    /** Blocks until the TaskTracker has stopped. */
    public void join() throws InterruptedException {
        tracker.join();
    }

    /** Waits for running jobs, reports their results and stops. */
    @Override
    public void close() {
        if (watch != null) {
            watch.close();
        }
        tracker.close();
        if (probes != null) {
            probes.close();
        }
        client.close();
        try {
            if (directory != null) {
                directory.close();
            }
        } catch (IOException e) {
            throw new LtsRuntimeException("cannot release the lock on the data directory", e);
        }
    }
}
