package io.github.raftsman.lts;

import io.github.raftsman.JobClient;
import io.github.raftsman.RaftsmanException;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.Supplier;

/**
 * Fetches and caches the LTS fields of jobs that this adapter did not submit, such as those from
 * {@code raftsman import lts}.
 */
final class JobMetadataCache {
    private static final int ENTRIES_MAX = 1_000;

    private final Supplier<JobClient> client;
    private final Map<String, Map<String, String>> cache = new LinkedHashMap<String, Map<String, String>>() {
        private static final long serialVersionUID = 1L;

        @Override
        protected boolean removeEldestEntry(Map.Entry<String, Map<String, String>> eldest) {
            return size() > ENTRIES_MAX;
        }
    };

    JobMetadataCache(Supplier<JobClient> client) {
        this.client = client;
    }

    /** Returns a job's parameters, including the hidden {@code __LTS_} ones. */
    Map<String, String> params(String jobId, Map<String, String> params) {
        if (params.containsKey(JobFields.TYPE)) {
            return params;
        }
        Map<String, String> all = new LinkedHashMap<>(hiddenParams(jobId));
        all.putAll(params);
        return all;
    }

    private Map<String, String> hiddenParams(String jobId) {
        synchronized (cache) {
            if (cache.containsKey(jobId)) {
                return cache.get(jobId);
            }
        }
        try {
            Map<String, String> hidden = JobFields.hiddenParams(JsonFields.read(client.get().job(jobId).status().toJson()));
            synchronized (cache) {
                cache.put(jobId, hidden);
            }
            return hidden;
        } catch (RaftsmanException e) {
            return Collections.emptyMap(); // The job still runs, and its runner sees LTS's defaults in these fields.
        }
    }
}
