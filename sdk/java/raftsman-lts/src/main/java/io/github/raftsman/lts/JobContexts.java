package io.github.raftsman.lts;

import com.github.ltsopensource.core.domain.JobType;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import com.github.ltsopensource.tasktracker.runner.JobExtInfo;
import io.github.raftsman.JobClient;
import io.github.raftsman.internal.ExecutionDetails;
import java.util.Map;
import java.util.OptionalLong;
import java.util.function.Supplier;

/** Converts Raftsman's job contexts to the ones that LTS runners receive. */
public final class JobContexts {
    private final JobMetadataCache metadata;

    JobContexts(Supplier<JobClient> client) {
        this.metadata = new JobMetadataCache(client);
    }

    /** Returns whether the execution is only the placeholder of a cancelled job; see {@link Cancellation}. */
    public static boolean isPlaceholder(io.github.raftsman.JobContext execution) {
        return execution.params().containsKey(JobFields.PLACEHOLDER);
    }

    public JobContext of(io.github.raftsman.JobContext execution) {
        Map<String, String> params = metadata.params(execution.jobId(), execution.params());
        JobExtInfo info = new JobExtInfo();
        info.setRetry(execution.retries() > 0);
        info.setRetryTimes(execution.retries());
        info.setSeqId(String.valueOf(execution.plannedTime().toEpochMilli()));
        info.setJobType(params.containsKey(JobFields.TYPE) ? JobType.valueOf(params.get(JobFields.TYPE)) : JobType.REAL_TIME);
        if (info.getJobType() == JobType.REPEAT) {
            info.setRepeatedCount((int) repeatedCount(execution));
        }
        JobContext context = new JobContext();
        context.setJob(JobFields.toLtsJob(execution.taskId(), execution.nodeGroup(), params, execution.plannedTime()));
        context.setJobExtInfo(info);
        return context;
    }

    /** A job that does not count runs has only its run numbers, which also start at 0. */
    private static long repeatedCount(io.github.raftsman.JobContext execution) {
        OptionalLong counted = execution instanceof ExecutionDetails ? ((ExecutionDetails) execution).repeatedCount() : OptionalLong.empty();
        return counted.orElse(Long.parseLong(execution.runId().substring(execution.runId().indexOf('/') + 1)));
    }
}
