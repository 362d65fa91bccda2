package io.github.raftsman.spring;

import io.github.raftsman.FeedbackHandler;
import io.github.raftsman.JobClient;
import io.github.raftsman.RaftsmanException;
import io.github.raftsman.Subscription;
import io.github.raftsman.TaskTracker;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.LivenessState;
import org.springframework.boot.context.event.ApplicationReadyEvent;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.ApplicationListener;
import org.springframework.context.EnvironmentAware;
import org.springframework.context.SmartLifecycle;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;

/**
 * Takes jobs and feedback while the context is running, including after a restart. The first job can wait until the application is ready.
 * Running jobs finish before it stops.
 *
 * <p>The SDK's threads are daemons, so one more thread for each TaskTracker keeps the JVM alive until the context
 * closes or that TaskTracker ends by itself.
 */
public final class RaftsmanLifecycle
        implements SmartLifecycle,
                DisposableBean,
                EnvironmentAware,
                ApplicationListener<ApplicationReadyEvent>,
                Ordered {
    private static final Log LOG = LogFactory.getLog(RaftsmanLifecycle.class);
    private static final long STARTING_THREAD_CHECK_MS = 100;

    private final String nodeGroup;
    private final List<TaskTracker> trackers;
    private final Set<TaskTracker> keptAlive = new HashSet<>();
    private final JobClient client;
    private final FeedbackHandler handler;
    private final ApplicationEventPublisher livenessEvents;
    /** The bean factory of the application whose ready event is awaited, or null if there is nothing to wait for. */
    private BeanFactory awaitedApplication;

    private Environment environment;
    private Subscription feedback;
    private volatile boolean isRunning;
    private boolean isDestroyed;
    private boolean isReportedBroken;
    private int starts;

    RaftsmanLifecycle(
            BeanFactory awaitedApplication,
            String nodeGroup,
            List<TaskTracker> trackers,
            JobClient client,
            FeedbackHandler handler,
            ApplicationEventPublisher livenessEvents) {
        this.livenessEvents = livenessEvents;
        this.awaitedApplication = awaitedApplication;
        this.nodeGroup = nodeGroup;
        this.trackers = trackers;
        this.client = client;
        this.handler = handler;
    }

    @Override
    public void setEnvironment(Environment environment) {
        this.environment = environment;
    }

    @Override
    public synchronized void start() {
        if (isRunning) {
            return;
        }
        isRunning = true;
        if (awaitedApplication == null) {
            takeJobs();
        } else {
            LOG.info("jobs start when the application is ready, after all ApplicationRunners have returned; set"
                    + " raftsman.tasktracker.wait-for-ready=false to start them earlier");
        }
        if (handler != null && client != null && nodeGroup != null) {
            feedback = client.listen(nodeGroup, handler);
        }
    }

    @Override
    public synchronized void onApplicationEvent(ApplicationReadyEvent event) {
        // Spring Boot has just reported the application as live, which hides a failure during the startup.
        publishLiveness();
        // The events of child contexts arrive here too.
        if (event.getApplicationContext().getBeanFactory() == awaitedApplication) {
            awaitedApplication = null;
            if (isRunning) {
                takeJobs();
            }
        }
    }

    /** Comes first, so that the application's own listeners for the ready event can wait for a job. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    private void takeJobs() {
        if (starts++ == 0) {
            trackers.forEach(TaskTracker::start);
        } else {
            trackers.forEach(TaskTracker::restart);
            publishLiveness();
        }
        trackers.forEach(this::keepAlive);
    }

    @Override
    public synchronized void stop() {
        if (feedback != null) {
            feedback.close();
            feedback = null;
        }
        if (starts > 0) {
            FurtherGroups.closeTogether(trackers);
        }
        isRunning = false;
    }

    @Override
    public boolean isRunning() {
        return isRunning;
    }

    @Override
    public synchronized void destroy() {
        isDestroyed = true;
        notifyAll();
    }

    private void keepAlive(TaskTracker tracker) {
        notifyAll();
        if (keptAlive.add(tracker)) {
            Thread startingThread = Thread.currentThread();
            Thread thread = new Thread(() -> watch(tracker, startingThread), "raftsman-keep-alive");
            thread.setDaemon(false);
            thread.start();
        }
    }

    private void watch(TaskTracker tracker, Thread startingThread) {
        try {
            int start;
            do {
                start = currentStart();
                try {
                    tracker.join();
                } catch (RaftsmanException alreadyLogged) {
                    publishLiveness();
                    exitIfOnlyAWorker(tracker, startingThread);
                }
            } while (awaitRestart(tracker, start));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Only a restart repairs a failed TaskTracker, so it fails the application's liveness probe. */
    private synchronized void publishLiveness() {
        boolean isBroken =
                trackers.stream().anyMatch(tracker -> !tracker.health().isLive());
        if (isRunning && (isBroken || isReportedBroken)) {
            isReportedBroken = isBroken;
            AvailabilityChangeEvent.publish(
                    livenessEvents, this, isBroken ? LivenessState.BROKEN : LivenessState.CORRECT);
        }
    }

    private synchronized int currentStart() {
        return starts;
    }

    /** Waits while the context is stopped. Returns false if it was closed, or if the TaskTracker ended by itself. */
    private synchronized boolean awaitRestart(TaskTracker tracker, int start) throws InterruptedException {
        while (!isRunning && !isDestroyed) {
            wait();
        }
        if (isDestroyed || starts == start) {
            keptAlive.remove(tracker);
        }
        return keptAlive.contains(tracker);
    }

    /**
     * Exits with status 1, so that a supervisor restarts the process. A web server, or a main method that has not returned (a test, for
     * example), keeps running and reports DOWN instead.
     */
    private void exitIfOnlyAWorker(TaskTracker tracker, Thread startingThread) throws InterruptedException {
        if (environment.containsProperty("local.server.port")
                || !startingThread.getName().equals("main")) {
            return;
        }
        while (startingThread.isAlive() && isRunning) {
            startingThread.join(STARTING_THREAD_CHECK_MS);
        }
        if (isRunning && tracker.failure() != null) {
            System.exit(1);
        }
    }
}
