package io.github.raftsman;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;

/** Knows the TaskTrackers of this process, and warns once about each runner or schedule whose jobs none receives. */
final class ServedGroups {
    /** An application can start several TaskTrackers in turn, so the first one waits this long for the others. */
    static final Duration STARTUP_PERIOD = Duration.ofSeconds(2);

    private static final Log LOG = Log.of(TaskTracker.class);
    private static final Set<TaskTrackerSession> SESSIONS = Collections.newSetFromMap(new WeakHashMap<>());
    private static final Set<String> WRITTEN = new HashSet<>();

    private ServedGroups() {}

    static synchronized void add(TaskTrackerSession session) {
        SESSIONS.add(session);
    }

    /** Returns the warnings about a TaskTracker's runners and its completed schedules. */
    static synchronized List<String> warnings(TaskTrackerSession session, List<Schedule> schedules) {
        List<String> warnings = new ArrayList<>();
        Map<String, String> groups = session.config().registry.declaredGroups();
        for (Schedule schedule : schedules) {
            Job job = schedule.job;
            if (session.hasOwnRunner(job.kind()) && !isServed(job.kind(), job.nodeGroup())) {
                warnings.add(
                        "schedule " + job.taskId() + advice(job.nodeGroup()) + ", or remove the schedule's nodeGroup");
                groups.remove(job.kind(), job.nodeGroup());
            }
        }
        groups.forEach((kind, group) -> {
            if (!isServed(kind, group)) {
                warnings.add("the runner of " + kind + advice(group) + ", unless another process runs its jobs");
            }
        });
        return warnings;
    }

    static synchronized void warn(TaskTrackerSession session, List<Schedule> schedules) {
        warnings(session, schedules).stream().filter(WRITTEN::add).forEach(text -> LOG.warn(text, null));
    }

    private static String advice(String group) {
        return " belongs to node group " + group + ", so no TaskTracker of this process will run it; start a"
                + " TaskTracker for " + group + " (Spring: raftsman.tasktracker.groups." + group + ".concurrency)";
    }

    private static boolean isServed(String kind, String group) {
        return SESSIONS.stream()
                .anyMatch(session -> session.nodeGroup().equals(group)
                        && (session.hasOwnRunner(kind) || session.kinds().isEmpty()));
    }
}
