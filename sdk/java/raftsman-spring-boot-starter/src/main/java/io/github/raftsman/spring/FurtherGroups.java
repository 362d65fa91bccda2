package io.github.raftsman.spring;

import io.github.raftsman.TaskTracker;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.Environment;

/**
 * The TaskTrackers of {@code raftsman.tasktracker.groups}. They are not beans of their own, so that the main
 * TaskTracker can still be injected by its type.
 */
final class FurtherGroups implements AutoCloseable {
    private static final String PREFIX = "raftsman.tasktracker.groups";
    private static final String SUFFIX = ".concurrency";

    private final List<TaskTracker> trackers;

    FurtherGroups(List<TaskTracker> trackers) {
        this.trackers = List.copyOf(trackers);
    }

    /** Reads the concurrency of each group. The properties are bound as a flat map, so that a name can have dots. */
    static Map<String, Integer> concurrencies(Environment environment) {
        Map<String, Integer> groups = new TreeMap<>();
        Binder.get(environment)
                .bind(PREFIX, Bindable.mapOf(String.class, String.class))
                .orElse(Map.of())
                .forEach((key, value) -> {
                    if (!key.endsWith(SUFFIX) || !value.trim().matches("[0-9]{1,9}")) {
                        throw new IllegalStateException("invalid property " + PREFIX + '.' + key + '=' + value
                                + "; write " + PREFIX + ".NAME" + SUFFIX + " with the number of jobs that run at a"
                                + " time. All groups share the other properties of raftsman.tasktracker");
                    }
                    groups.put(key.substring(0, key.length() - SUFFIX.length()), Integer.valueOf(value.trim()));
                });
        return groups;
    }

    /** Each TaskTracker locks its own directory. Returns null if results are held only in memory. */
    static Path resultsDir(Path main, String group) {
        return main == null ? null : main.resolve("group-" + URLEncoder.encode(group, StandardCharsets.UTF_8));
    }

    /** Returns all TaskTrackers of the application, starting with the main one unless that is null. */
    List<TaskTracker> with(TaskTracker main) {
        return Stream.concat(Stream.ofNullable(main), trackers.stream()).toList();
    }

    /** Drains the TaskTrackers at the same time, so that none takes jobs while another one waits for its own. */
    static void closeTogether(List<TaskTracker> trackers) {
        CompletableFuture<?>[] others = trackers.stream()
                .skip(1)
                .map(tracker -> CompletableFuture.runAsync(
                        tracker::close, task -> new Thread(task, "raftsman-" + tracker.nodeGroup() + "-stop").start()))
                .toArray(CompletableFuture[]::new);
        trackers.stream().findFirst().ifPresent(TaskTracker::close);
        CompletableFuture.allOf(others).join();
    }

    @Override
    public void close() {
        closeTogether(trackers);
    }
}
