package com.example.outbox;

import io.github.raftsman.AccessException;
import io.github.raftsman.ConflictException;
import io.github.raftsman.InvalidRequestException;
import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobFilter;
import io.github.raftsman.NotFoundException;
import io.github.raftsman.RaftsmanException;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.UUID;

final class Outbox {
    static final String TABLE = "CREATE TABLE outbox (id VARCHAR(36) PRIMARY KEY, job TEXT NOT NULL, error TEXT,"
            + " retry_at BIGINT DEFAULT 0 NOT NULL)";
    private static final long POSTPONE_MS = 5_000;

    private Outbox() {}

    /** Call this inside the business transaction. */
    static void add(Connection transaction, Job job) throws SQLException {
        update(
                transaction,
                "INSERT INTO outbox (id, job) VALUES (?, ?)",
                UUID.randomUUID().toString(),
                job.toJson());
    }

    /** Handles up to 100 rows and returns their number. The connection must be in auto-commit mode. */
    static int relay(Connection database, JobClient client) throws SQLException {
        Map<String, String> jobs = new LinkedHashMap<>();
        String due = "SELECT id, job FROM outbox WHERE error IS NULL AND retry_at <= " + System.currentTimeMillis();
        try (PreparedStatement select = database.prepareStatement(due + " ORDER BY retry_at LIMIT 100");
                ResultSet rows = select.executeQuery()) {
            while (rows.next()) {
                jobs.put(rows.getString("id"), rows.getString("job"));
            }
        }
        for (Map.Entry<String, String> row : jobs.entrySet()) {
            Job job = Job.fromJson(row.getValue());
            try {
                client.submit(job, row.getKey());
            } catch (InvalidRequestException | ConflictException | NotFoundException e) {
                // After a mismatch, the row was already submitted, but that submit may have been rejected.
                if (!e.reason().equals("IDEMPOTENCY_MISMATCH") || !exists(client, job, row.getKey())) {
                    update(database, "UPDATE outbox SET error = ? WHERE id = ?", e.getMessage(), row.getKey());
                    continue;
                }
            } catch (RaftsmanException e) {
                if (!e.reason().equals("BUSY") && !e.reason().equals("PERMISSION_DENIED")) {
                    throw e;
                }
                // A full or forbidden node group must not block the rows of other groups.
                String sql = "UPDATE outbox SET retry_at = ? WHERE id = ?";
                update(database, sql, System.currentTimeMillis() + POSTPONE_MS, row.getKey());
                System.err.println("outbox row " + row.getKey() + " is postponed: " + e.getMessage());
                continue;
            }
            update(database, "DELETE FROM outbox WHERE id = ?", row.getKey());
        }
        return jobs.size();
    }

    /** Call this after fixing the cause of a row's error. The row gets a new key, because the old one stays rejected. */
    static void retry(Connection database, String id) throws SQLException {
        String sql = "UPDATE outbox SET id = ?, error = NULL WHERE id = ? AND error IS NOT NULL";
        update(database, sql, UUID.randomUUID().toString(), id);
    }

    /** A job without a task id of its own gets the idempotency key as its task id. */
    private static boolean exists(JobClient client, Job job, String key) {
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

    private static void update(Connection database, String sql, Object... values) throws SQLException {
        try (PreparedStatement statement = database.prepareStatement(sql)) {
            for (int i = 0; i < values.length; i++) {
                statement.setObject(i + 1, values[i]);
            }
            statement.executeUpdate();
        }
    }
}
