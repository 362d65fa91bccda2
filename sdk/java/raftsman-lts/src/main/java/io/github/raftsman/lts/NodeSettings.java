package io.github.raftsman.lts;

import com.github.ltsopensource.core.constant.ExtConfig;
import com.github.ltsopensource.core.listener.MasterChangeListener;
import com.github.ltsopensource.core.listener.NodeChangeListener;
import com.github.ltsopensource.core.logger.Logger;
import com.github.ltsopensource.core.logger.LoggerFactory;
import io.github.raftsman.Access;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;

/** The settings that an application made on a node, with LTS's defaults. Internal; not an API for applications. */
public final class NodeSettings {
    private static final Logger LOGGER = LoggerFactory.getLogger(NodeSettings.class);
    /** LTS's default for the cluster-wide retry limit. */
    private static final int RETRIES_MAX = 10;
    /** The setting with the host and port on which a TaskTracker serves its health probes. */
    static final String HEALTH_ADDRESS = "raftsman.health.address";
    /** The LTS settings that still have an effect. */
    private static final Set<String> SUPPORTED = Collections.unmodifiableSet(new HashSet<>(Arrays.asList(
            ExtConfig.JOB_MAX_RETRY_TIMES, ExtConfig.JOB_TRACKER_JOB_RETRY_INTERVAL_MILLIS, ExtConfig.TASK_TRACKER_JOB_RESULT_FAIL_STORE_CLOSE,
            HEALTH_ADDRESS)));

    private static final Set<String> ALREADY_LOGGED = Collections.newSetFromMap(new ConcurrentHashMap<String, Boolean>());

    public String registryAddress;
    public String clusterName;
    public String identity;
    public String bindIp;
    public String nodeGroup = "lts";
    public String dataPath = System.getProperty("user.home");
    public int workThreads = 64;
    private Duration requestTimeout;

    public final Map<String, String> configs = new TreeMap<>();
    public final List<MasterChangeListener> masterListeners = new ArrayList<>();
    public final List<NodeChangeListener> nodeListeners = new ArrayList<>();

    /** Returns the request timeout, or null to use the SDK's default. */
    public Duration requestTimeout() {
        return requestTimeout;
    }

    public void requestTimeout(Duration requestTimeout) {
        this.requestTimeout = requestTimeout;
    }

    public Access access() {
        return RegistryAddress.read(registryAddress);
    }

    /** Logs the settings that are set but have no effect. Each name is logged once per process. */
    public void logIgnoredSettings() {
        Set<String> ignored = new TreeSet<>(configs.keySet());
        ignored.removeAll(SUPPORTED);
        if (clusterName != null) {
            ignored.add("clusterName");
        }
        if (bindIp != null) {
            ignored.add("bindIp");
        }
        ignored.removeIf(name -> !ALREADY_LOGGED.add(name));
        if (!ignored.isEmpty()) {
            LOGGER.info("these LTS settings are ignored by Raftsman and can be removed: {}", ignored);
        }
    }

    int retriesMax() {
        return number(ExtConfig.JOB_MAX_RETRY_TIMES, RETRIES_MAX);
    }

    /** Returns the retry delay, or null to use the cluster's default, which is 30 s as in LTS. */
    Duration retryDelay() {
        int millis = number(ExtConfig.JOB_TRACKER_JOB_RETRY_INTERVAL_MILLIS, 0);
        return millis > 0 ? Duration.ofMillis(millis) : null;
    }

    public boolean keepsResults() {
        return !Boolean.parseBoolean(configs.get(ExtConfig.TASK_TRACKER_JOB_RESULT_FAIL_STORE_CLOSE));
    }

    private int number(String name, int defaultValue) {
        String value = configs.get(name);
        return value == null || value.trim().isEmpty() ? defaultValue : Integer.parseInt(value.trim());
    }
}
