package io.github.raftsman.spring;

import io.github.raftsman.TaskTracker;
import io.github.raftsman.WorkerHealth;
import java.util.LinkedHashMap;
import java.util.Map;

/** The TaskTracker's health, independent of Spring Boot's health classes, which moved between versions 3 and 4. */
record HealthReport(String status, Map<String, Object> details) {
    static HealthReport of(TaskTracker tracker) {
        if (tracker == null) {
            return new HealthReport("UNKNOWN", Map.of("tasktracker", "the application executes no jobs"));
        }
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
