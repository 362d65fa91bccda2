import com.github.kagkarlsson.scheduler.Scheduler;
import com.github.kagkarlsson.scheduler.serializer.JacksonSerializer;
import com.github.kagkarlsson.scheduler.task.helper.OneTimeTask;
import com.github.kagkarlsson.scheduler.task.helper.Tasks;
import com.zaxxer.hikari.HikariDataSource;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobDefinition;
import io.github.raftsman.TaskTracker;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.time.Instant;
import java.util.function.Consumer;

/** Each method starts a worker, and returns the function that submits a job. Both systems encode payloads with Jackson. */
final class Systems {
    /** The table that db-scheduler needs, without the index that only priorities use. */
    private static final String SCHEMA =
            """
            CREATE TABLE scheduled_tasks (
                task_name text, task_instance text, task_data bytea, execution_time timestamptz NOT NULL,
                picked boolean NOT NULL, picked_by text, last_success timestamptz, last_failure timestamptz,
                consecutive_failures int, last_heartbeat timestamptz, version bigint NOT NULL, priority smallint,
                PRIMARY KEY (task_name, task_instance));
            CREATE INDEX ON scheduled_tasks (execution_time);
            CREATE INDEX ON scheduled_tasks (last_heartbeat)
            """;

    private Systems() {}

    static Consumer<Payload> startRaftsman(String address, String group, int concurrency, int logLines, Consumer<Payload> handle)
            throws InterruptedException {
        JobDefinition<Payload, Void> noop =
                JobDefinition.of("noop", Payload.class, Void.class).defaults(job -> job.nodeGroup(group));
        TaskTracker.builder(group)
                .addresses(address)
                .concurrency(concurrency)
                .runner(noop, (payload, job) -> {
                    handle.accept(payload);
                    for (int line = 0; line < logLines; line++) {
                        job.bizLogger().info("a line of the job's log");
                    }
                    return null;
                })
                .start()
                .awaitSession(Duration.ofSeconds(10));
        JobClient client = JobClient.connect(address);
        return payload -> client.submit(noop, payload);
    }

    static Consumer<Payload> startDbScheduler(String address, int concurrency, Consumer<Payload> handle) throws SQLException {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl("jdbc:postgresql://" + address + "/bench?user=bench&sslmode=disable");
        pool.setMaximumPoolSize(24);
        try (Connection connection = pool.getConnection();
                Statement statement = connection.createStatement()) {
            statement.execute(SCHEMA);
        }
        OneTimeTask<Payload> noop =
                Tasks.oneTime("noop", Payload.class).execute((job, context) -> handle.accept(job.getData()));
        // Its README recommends these limits for high throughput. Without immediate execution, a job would wait for the next poll.
        Scheduler scheduler = Scheduler.create(pool, noop)
                .serializer(new JacksonSerializer())
                .threads(concurrency)
                .pollUsingLockAndFetch(1.0, 4.0)
                .enableImmediateExecution()
                .build();
        scheduler.start();
        return payload -> scheduler.scheduleIfNotExists(noop.instance(Long.toString(payload.id()), payload), Instant.now());
    }
}
