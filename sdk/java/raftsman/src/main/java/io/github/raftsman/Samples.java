package io.github.raftsman;

import java.io.File;
import java.lang.management.ManagementFactory;
import java.lang.management.OperatingSystemMXBean;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.LongSupplier;
import java.util.function.Supplier;

/**
 * A TaskTracker's statistics: one sample for each minute, which polls carry until the cluster acknowledges it. A minute
 * ends with the first call after it. The lock of the {@link ExecutionTable} guards this object.
 */
final class Samples {
    private static final long MINUTE_MS = 60_000;
    /** Each TaskTracker ends its minutes up to this much late, so that a fleet does not report at once. */
    private static final long OFFSET_MS_MAX = 10_000;

    private static final int WAITING_MAX = 500;

    private final Supplier<Map<String, Object>> gauges;
    private final LongSupplier clock;
    private final long offsetMs = ThreadLocalRandom.current().nextLong(OFFSET_MS_MAX);
    private final Deque<Map<String, Object>> waiting = new ArrayDeque<>();
    private final Map<String, Long> counts = new LinkedHashMap<>();
    private long perPollMax;
    private long number = 1;
    private long minute;
    private Duration runningTime = Duration.ZERO;
    private long cpuNanosBefore = cpuNanos();

    /** {@code gauges} returns the values that only the session knows, and {@code clock} the time in milliseconds. */
    Samples(Supplier<Map<String, Object>> gauges, LongSupplier clock) {
        this.gauges = gauges;
        this.clock = clock;
        this.minute = currentMinute();
    }

    /** Counts an execution that has a result. The action {@code EXECUTE_LATER} has the counter {@code exe_later}. */
    void count(String action, Duration took) {
        endPastMinute();
        counts.merge(action.replace("EXECUTE", "exe").toLowerCase(Locale.ROOT), 1L, Long::sum);
        runningTime = runningTime.plus(took.isNegative() ? Duration.ZERO : took);
    }

    /** Returns the samples that a poll carries. The last poll also has the unfinished minute. */
    List<Map<String, Object>> forPoll(boolean isLast) {
        endPastMinute();
        List<Map<String, Object>> samples = new ArrayList<>(waiting);
        if (isLast) {
            samples.add(sample());
        }
        return samples.subList(0, (int) Math.min(samples.size(), perPollMax));
    }

    /** Drops the acknowledged samples, and notes whether the cluster accepts any. */
    void applyResponse(Map<String, Object> response) {
        perPollMax = Json.number(Json.object(response, "limits"), "samples_per_poll_max", 0);
        long acknowledged = Json.number(response, "samples_acknowledged", 0);
        waiting.removeIf(sample -> (Long) sample.get("number") <= acknowledged);
    }

    private long currentMinute() {
        return (clock.getAsLong() - offsetMs) / MINUTE_MS;
    }

    private void endPastMinute() {
        long current = currentMinute();
        if (current <= minute) {
            return;
        }
        waiting.addLast(sample());
        if (waiting.size() > WAITING_MAX) {
            waiting.removeFirst();
        }
        number++;
        minute = current;
        counts.clear();
        runningTime = Duration.ZERO;
        cpuNanosBefore = cpuNanos();
    }

    private Map<String, Object> sample() {
        Runtime runtime = Runtime.getRuntime();
        String[] openFiles = new File("/proc/self/fd").list();
        Map<String, Object> sample = new LinkedHashMap<>(gauges.get());
        sample.putAll(counts);
        sample.put("number", number);
        sample.put("minute", Json.time(Instant.ofEpochMilli(minute * MINUTE_MS)));
        sample.put("running_time", Json.duration(runningTime));
        sample.put("cpu", Json.duration(Duration.ofNanos(Math.max(cpuNanos() - cpuNanosBefore, 0))));
        sample.put("memory_bytes", runtime.totalMemory() - runtime.freeMemory());
        sample.put("threads", threadCount());
        sample.put("open_files", openFiles == null ? 0 : openFiles.length);
        return sample;
    }

    private static int threadCount() {
        ThreadGroup root = Thread.currentThread().getThreadGroup();
        while (root.getParent() != null) {
            root = root.getParent();
        }
        return root.activeCount();
    }

    /** Returns the CPU time of the process, or 0 in a runtime without the management modules. */
    private static long cpuNanos() {
        try {
            OperatingSystemMXBean system = ManagementFactory.getOperatingSystemMXBean();
            Class<?> extended = Class.forName("com.sun.management.OperatingSystemMXBean");
            return (Long) extended.getMethod("getProcessCpuTime").invoke(system);
        } catch (ReflectiveOperationException | LinkageError | RuntimeException e) {
            return 0;
        }
    }
}
