package io.github.raftsman.spring;

import io.github.raftsman.TaskTracker;
import io.github.raftsman.WorkerHealth;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** The TaskTrackers' health, independent of Spring Boot's health classes, which moved between versions 3 and 4. */
record HealthReport(String status, Map<String, Object> details) {
    /** The details are those of the first TaskTracker, with the others under {@code groups}. All must be ready. */
    static HealthReport of(List<TaskTracker> trackers) {
        if (trackers.isEmpty()) {
            return new HealthReport("UNKNOWN", Map.of("tasktracker", "the application executes no jobs"));
        }
        HealthReport main = of(trackers.get(0));
        String status = main.status();
        Map<String, Object> groups = new LinkedHashMap<>();
        for (TaskTracker tracker : trackers.subList(1, trackers.size())) {
            HealthReport report = of(tracker);
            groups.put(tracker.nodeGroup(), report.details());
            status = report.status().equals("UP") ? status : report.status();
        }
        if (!groups.isEmpty()) {
            main.details().put("groups", groups);
        }
        return new HealthReport(status, main.details());
    }

    private static HealthReport of(TaskTracker tracker) {
        Map<String, Object> details = new LinkedHashMap<>();
        details.put("tasktracker", tracker.identity());
        details.put("nodeGroup", tracker.nodeGroup());
        details.put("running", tracker.running());
        if (tracker.failure() != null) {
            details.put("error", tracker.failure().toString());
        }
        WorkerHealth health = tracker.health();
        if (!health.isReady()) {
            details.put("reason", health.reason());
        }
        return new HealthReport(health.isReady() ? "UP" : "DOWN", details);
    }
}
