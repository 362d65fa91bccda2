package io.github.raftsman;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;

/** Splits a collection of jobs into batches that fit the cluster's request limits. */
final class Batches {
    private static final int JOBS_MAX = 1_000;
    /**
     * The maximum size of a batch as JSON. The cluster accepts 4 MiB per request, and the size that it counts
     * for a job never exceeds the job's JSON.
     */
    private static final long BYTES_MAX = 3 << 20;

    private Batches() {}

    static List<List<Map<String, Object>>> of(Collection<Job> jobs, String submitNodeGroup) {
        List<List<Map<String, Object>>> batches = new ArrayList<>();
        List<Map<String, Object>> batch = new ArrayList<>();
        long bytes = 0;
        for (Job job : jobs) {
            Map<String, Object> json = job.withDefaults(submitNodeGroup).json();
            long jobBytes = Json.write(json).getBytes(StandardCharsets.UTF_8).length;
            if (!batch.isEmpty() && (batch.size() == JOBS_MAX || bytes + jobBytes > BYTES_MAX)) {
                batches.add(batch);
                batch = new ArrayList<>();
                bytes = 0;
            }
            batch.add(json);
            bytes += jobBytes;
        }
        if (!batch.isEmpty()) {
            batches.add(batch);
        }
        return batches;
    }
}
