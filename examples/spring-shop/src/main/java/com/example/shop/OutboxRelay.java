package com.example.shop;

import io.github.raftsman.AccessException;
import io.github.raftsman.ConflictException;
import io.github.raftsman.InvalidRequestException;
import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobFilter;
import io.github.raftsman.NotFoundException;
import io.github.raftsman.RaftsmanException;
import java.util.List;
import java.util.UUID;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.context.annotation.Profile;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;

/**
 * Submits each outbox row and then deletes it. The row's id is the idempotency key, so a relay that dies in between
 * causes no second job, provided that another one runs within the 24 hours for which the cluster remembers a key.
 */
@Component
@Profile("!web")
class OutboxRelay {
    private static final Logger LOG = LoggerFactory.getLogger(OutboxRelay.class);

    /** SKIP LOCKED lets several relays share the rows. */
    private static final String NEXT_BATCH =
            "select id, job from shop_outbox where error is null and due_at <= now()"
                    + " order by due_at limit 200 for update skip locked";

    private final JdbcClient database;
    private final JobClient client;

    record Row(UUID id, String job) {}

    OutboxRelay(JdbcClient database, JobClient client) {
        this.database = database;
        this.client = client;
    }

    /** If the database or the cluster is unavailable, Spring logs the exception and the next call repeats the batch. */
    @Scheduled(fixedDelay = 250)
    @Transactional
    public void relayBatch() {
        List<Row> rows = database.sql(NEXT_BATCH).query(Row.class).list();
        for (Row row : rows) {
            if (submit(row)) {
                database.sql("delete from shop_outbox where id = ?")
                        .param(row.id())
                        .update();
            }
        }
    }

    /** Returns whether the cluster has the job. A rejected row is set aside, so that it does not block the others. */
    private boolean submit(Row row) {
        Job job = Job.fromJson(row.job());
        String key = row.id().toString();
        try {
            client.submit(job, key);
            return true;
        } catch (InvalidRequestException | ConflictException | NotFoundException rejection) {
            // After a mismatch, an earlier deploy has already submitted the row, with other defaults.
            if (rejection.reason().equals("IDEMPOTENCY_MISMATCH") && exists(job, key)) {
                return true;
            }
            LOG.error("outbox row {} was rejected and stays in the table", row.id(), rejection);
            database.sql("update shop_outbox set error = ? where id = ?")
                    .params(rejection.getMessage(), row.id())
                    .update();
            return false;
        } catch (RaftsmanException failure) {
            if (!failure.reason().equals("BUSY") && !failure.reason().equals("PERMISSION_DENIED")) {
                throw failure;
            }
            // A full or forbidden node group must not block the rows of other groups.
            LOG.warn("outbox row {} is postponed: {}", row.id(), failure.getMessage());
            database.sql("update shop_outbox set due_at = now() + interval '5 seconds' where id = ?")
                    .param(row.id())
                    .update();
            return false;
        }
    }

    /** The earlier submit may have been rejected, in a batch that was rolled back before it recorded the error. */
    private boolean exists(Job job, String key) {
        String taskId = job.taskId() != null ? job.taskId() : key;
        JobFilter filter = JobFilter.all().nodeGroup(job.nodeGroup()).taskId(taskId);
        try {
            return !client.jobs(filter).isEmpty();
        } catch (AccessException e) {
            if (!e.reason().equals("PERMISSION_DENIED")) {
                throw e;
            }
            return false;
        }
    }
}
