package com.github.ltsopensource.core.cluster;

import com.github.ltsopensource.core.AppContext;
import com.github.ltsopensource.core.listener.MasterChangeListener;
import com.github.ltsopensource.core.listener.NodeChangeListener;
import com.github.ltsopensource.core.logger.Logger;
import com.github.ltsopensource.core.logger.LoggerFactory;
import io.github.raftsman.lts.NodeSettings;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;

/** The settings and lifecycle that a JobClient and a TaskTracker share. */
public abstract class AbstractJobNode<T extends Node, Context extends AppContext> implements JobNode {
    protected static final Logger LOGGER = LoggerFactory.getLogger(JobNode.class);

    protected final NodeSettings settings = new NodeSettings();
    protected final AtomicBoolean started = new AtomicBoolean();
    /** A shutdown hook can call {@link #stop} while the node is still starting, and must then wait for it. */
    private final Object starting = new Object();

    /** Starts the node without waiting for a JobTracker. */
    @Override
    public final void start() {
        synchronized (starting) {
            if (started.compareAndSet(false, true)) {
                settings.logIgnoredSettings();
                try {
                    beforeStart();
                    begin();
                    keepAlive();
                    afterStart();
                } catch (RuntimeException e) {
                    started.set(false);
                    throw e;
                }
            }
        }
    }

    /** Waits for running work to finish, then stops the node. */
    @Override
    public final void stop() {
        synchronized (starting) {
            if (!started.compareAndSet(true, false)) {
                return;
            }
        }
        beforeStop();
        end();
        afterStop();
    }

    @Override
    public void destroy() {
        stop();
    }

    /** Keeps the JVM alive while the node runs, because the SDK's own threads are daemons. */
    private void keepAlive() {
        Thread thread = new Thread(() -> {
            try {
                join();
            } catch (InterruptedException | RuntimeException e) {
                LOGGER.error("the node stopped with an error", e);
            }
        }, "lts-alive-" + settings.nodeGroup);
        thread.setDaemon(false);
        thread.start();
    }

    /** A hook for subclasses, called before the node starts. */
    protected void beforeStart() {}

    /** A hook for subclasses, called after the node has started. */
    protected void afterStart() {}

    /** A hook for subclasses, called before the node stops. */
    protected void beforeStop() {}

    /** A hook for subclasses, called after the node has stopped. */
    protected void afterStop() {}

    protected abstract void begin();

    /** Blocks until the node has stopped. */
    protected abstract void join() throws InterruptedException;

    protected abstract void end();

    /**
     * Sets the JobTracker addresses. Default: {@code RAFTSMAN_ADDR}.
     *
     * @param registryAddress a comma-separated list such as {@code n1:5870,n2:5870,n3:5870}
     */
    public void setRegistryAddress(String registryAddress) {
        settings.registryAddress = registryAddress;
    }

    /** Sets how long a request is retried before it fails. Default: 30 s. */
    public void setInvokeTimeoutMillis(int invokeTimeoutMillis) {
        settings.requestTimeout(Duration.ofMillis(invokeTimeoutMillis));
    }

    /** Ignored, because the address identifies the cluster. */
    public void setClusterName(String clusterName) {
        settings.clusterName = clusterName;
    }

    /** Sets the node's name, which must be unique among running nodes. Default: a generated name. */
    public void setIdentity(String identity) {
        settings.identity = identity;
    }

    public void addNodeChangeListener(NodeChangeListener nodeChangeListener) {
        if (nodeChangeListener != null) {
            settings.nodeListeners.add(nodeChangeListener);
        }
    }

    /** Ignored, because nodes accept no incoming connections. */
    public void setBindIp(String bindIp) {
        settings.bindIp = bindIp;
    }

    public void addMasterChangeListener(MasterChangeListener masterChangeListener) {
        if (masterChangeListener != null) {
            settings.masterListeners.add(masterChangeListener);
        }
    }

    /**
     * Sets the directory whose {@code .lts} subdirectory holds data that must survive a restart. Default: the user's
     * home directory.
     */
    public void setDataPath(String dataPath) {
        if (dataPath != null && !dataPath.isEmpty()) {
            settings.dataPath = dataPath;
        }
    }

    /** Adds a setting. {@link com.github.ltsopensource.core.constant.ExtConfig} lists the keys. */
    public void addConfig(String key, String value) {
        settings.configs.put(key, value);
    }
}
