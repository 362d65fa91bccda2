package io.github.raftsman.lts;

import com.github.ltsopensource.core.cluster.Node;
import com.github.ltsopensource.core.cluster.NodeType;
import com.github.ltsopensource.core.listener.MasterChangeListener;
import com.github.ltsopensource.core.listener.NodeChangeListener;
import com.github.ltsopensource.core.logger.Logger;
import com.github.ltsopensource.core.logger.LoggerFactory;
import io.github.raftsman.JobClient;
import io.github.raftsman.RaftsmanException;
import java.io.UnsupportedEncodingException;
import java.net.URLEncoder;
import java.time.Instant;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * Polls the list of online nodes and notifies a node's listeners when group members or JobTrackers connect or
 * disconnect, and when the master changes.
 *
 * <p>As in LTS, the master is the member that has been online longest. Each node decides this from its own view, so
 * being the master is not a lock.
 */
public final class NodeWatch implements AutoCloseable {
    private static final Logger LOGGER = LoggerFactory.getLogger(NodeWatch.class);
    private static final long PERIOD_MS = 2_000;

    private final JobClient client;
    private final NodeType type;
    private final NodeSettings settings;
    private final String identity;
    private final CountDownLatch closed = new CountDownLatch(1);

    private Set<Node> nodes = new LinkedHashSet<>();
    private Node master;

    private NodeWatch(JobClient client, NodeType type, NodeSettings settings, String identity) {
        this.client = client;
        this.type = type;
        this.settings = settings;
        this.identity = identity;
    }

    /**
     * Starts polling if the node has listeners.
     *
     * @return the watch, or null if there are no listeners
     */
    public static NodeWatch start(JobClient client, NodeType type, NodeSettings settings, String identity) {
        if (settings.masterListeners.isEmpty() && settings.nodeListeners.isEmpty()) {
            return null;
        }
        NodeWatch watch = new NodeWatch(client, type, settings, identity);
        Thread thread = new Thread(watch::run, "lts-nodes-" + settings.nodeGroup);
        thread.setDaemon(true);
        thread.start();
        return watch;
    }

    private void run() {
        try {
            do {
                refresh();
            } while (!closed.await(PERIOD_MS, TimeUnit.MILLISECONDS));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void refresh() {
        List<Node> members;
        Set<Node> current;
        try {
            members = online("?online_only=true&page_size=1000&type=" + type.name().replace("_", "") + "&node_group=" + encoded(settings.nodeGroup));
            current = new LinkedHashSet<>(members);
            current.addAll(online("?online_only=true&page_size=1000&type=JOBTRACKER"));
        } catch (RaftsmanException e) {
            LOGGER.debug("cannot list the online nodes: {}", e.getMessage());
            return; // Assume that the set of nodes is unchanged.
        }
        notifyNodeListeners(current);
        notifyMasterListeners(members);
    }

    private List<Node> online(String filter) {
        List<Node> found = new ArrayList<>();
        for (Map<String, Object> one : JsonFields.objects(JsonFields.read(client.call("GET", "/v1/nodes" + filter, null)), "nodes")) {
            found.add(node(one));
        }
        return found;
    }

    private Node node(Map<String, Object> json) {
        Node node = new Node();
        String type = JsonFields.text(json, "type");
        node.setNodeType("JOBTRACKER".equals(type) ? NodeType.JOB_TRACKER : this.type);
        node.setIdentity(JsonFields.text(json, "identity"));
        node.setGroup(JsonFields.text(json, "node_group"));
        node.setHostName(JsonFields.text(json, "host"));
        node.setIp(JsonFields.text(json, "host"));
        node.setThreads(JsonFields.number(json, "capacity"));
        node.setClusterName(settings.clusterName);
        String since = JsonFields.text(json, "since_time");
        node.setCreateTime(since == null ? 0 : Instant.parse(since).toEpochMilli());
        return node;
    }

    private void notifyNodeListeners(Set<Node> current) {
        List<Node> connected = new ArrayList<>(current);
        connected.removeAll(nodes);
        List<Node> disconnected = new ArrayList<>(nodes);
        disconnected.removeAll(current);
        nodes = current;
        for (NodeChangeListener listener : settings.nodeListeners) {
            callListener(() -> {
                if (!connected.isEmpty()) {
                    listener.addNodes(connected);
                }
                if (!disconnected.isEmpty()) {
                    listener.removeNodes(disconnected);
                }
            });
        }
    }

    private void notifyMasterListeners(List<Node> members) {
        Node oldest = null;
        for (Node member : members) {
            if (oldest == null || isBefore(member, oldest)) {
                oldest = member;
            }
        }
        if (oldest == null || oldest.equals(master)) {
            return;
        }
        master = oldest;
        for (MasterChangeListener listener : settings.masterListeners) {
            callListener(() -> listener.change(master, master.getIdentity().equals(identity)));
        }
    }

    private static boolean isBefore(Node one, Node other) {
        int order = one.getCreateTime().compareTo(other.getCreateTime());
        return order < 0 || order == 0 && one.getIdentity().compareTo(other.getIdentity()) < 0;
    }

    private static void callListener(Runnable callback) {
        try {
            callback.run();
        } catch (RuntimeException e) {
            LOGGER.error("a node listener threw an exception", e);
        }
    }

    private static String encoded(String text) {
        try {
            return URLEncoder.encode(text, "UTF-8");
        } catch (UnsupportedEncodingException e) {
            throw new IllegalStateException("every JVM supports UTF-8", e);
        }
    }

    @Override
    public void close() {
        closed.countDown();
    }
}
