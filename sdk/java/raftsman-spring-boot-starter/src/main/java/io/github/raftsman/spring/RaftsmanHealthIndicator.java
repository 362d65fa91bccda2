package io.github.raftsman.spring;

import io.github.raftsman.TaskTracker;
import org.springframework.boot.actuate.health.AbstractHealthIndicator;
import org.springframework.boot.actuate.health.Health;

/** The health indicator for Spring Boot 3. */
final class RaftsmanHealthIndicator extends AbstractHealthIndicator {
    private final TaskTracker tracker;

    RaftsmanHealthIndicator(TaskTracker tracker) {
        this.tracker = tracker;
    }

    @Override
    protected void doHealthCheck(Health.Builder health) {
        HealthReport report = HealthReport.of(tracker);
        health.status(report.status()).withDetails(report.details());
    }
}
