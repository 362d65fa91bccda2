package com.example.worker;

import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobContext;
import io.github.raftsman.JobCron;
import io.github.raftsman.JobDefinition;
import io.github.raftsman.JobLogLine;
import io.github.raftsman.JobMiddleware;
import io.github.raftsman.JobRunner;
import io.github.raftsman.JobRunnerItem;
import io.github.raftsman.NotFoundException;
import io.github.raftsman.Result;
import io.github.raftsman.TaskTracker;
import io.github.raftsman.TypedHandle;
import io.micrometer.core.instrument.MeterRegistry;
import java.time.Duration;
import java.util.List;
import org.slf4j.LoggerFactory;
import org.slf4j.MDC;
import org.springframework.boot.ApplicationArguments;
import org.springframework.boot.ApplicationRunner;
import org.springframework.stereotype.Component;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The worker's typed, transactional and scheduled jobs, with the beans that they need. */
@Component
@EnableTransactionManagement
class Billing {
    static final JobDefinition<Order, Invoice> BILL = JobDefinition.of("bill", Order.class, Invoice.class);

    record Order(int netCents) {}

    record Invoice(int grossCents, boolean inTransaction) {}

    /** A runner bean may depend on the client, although the client takes its defaults from the runner. */
    Billing(JobClient client) {}

    @Transactional
    @JobRunnerItem(value = "bill", retries = 3)
    public Invoice bill(Order order) {
        LoggerFactory.getLogger(Billing.class).info("billing {} as {}", order.netCents(), MDC.get("raftsman.kind"));
        return new Invoice(order.netCents() * 119 / 100, TransactionSynchronizationManager.isActualTransactionActive());
    }

    @JobRunnerItem("closing")
    @JobCron(value = "${closing.cron}", zone = "${closing.zone:Asia/Shanghai}")
    public void close() {}

    @Component
    static class Middleware implements JobMiddleware {
        @Override
        public Job beforeSubmit(Job job) {
            return job.owner("middleware");
        }

        @Override
        public Result execute(JobContext job, JobRunner next) throws Exception {
            job.bizLogger().info("before " + job.kind());
            return next.run(job);
        }
    }

    @Component
    @SuppressWarnings("serial")
    static class Transactions extends AbstractPlatformTransactionManager {
        @Override
        protected Object doGetTransaction() {
            return new Object();
        }

        @Override
        protected void doBegin(Object transaction, TransactionDefinition definition) {}

        @Override
        protected void doCommit(DefaultTransactionStatus status) {}

        @Override
        protected void doRollback(DefaultTransactionStatus status) {}
    }

    /** Prints what WorkerProcessTest checks. */
    @Component
    record Report(JobClient client, TaskTracker tracker, MeterRegistry meters) implements ApplicationRunner {
        @Override
        public void run(ApplicationArguments arguments) {
            boolean isPolling = Thread.getAllStackTraces().keySet().stream()
                    .anyMatch(thread -> thread.getName().matches("raftsman-.*-poll"));
            System.out.println("POLLING during the runner: " + isPolling);
        }

        void print() throws InterruptedException {
            TypedHandle<Invoice> bill = client.submit(BILL, new Order(100));
            System.out.println("VALUE " + bill.get(Duration.ofSeconds(30)));
            Job stored = bill.status().job();
            System.out.println("WIRE " + client.prepare(BILL, new Order(100)).payloadText() + " "
                    + bill.result().text());
            System.out.println("DEFAULTS " + field(stored, "retries_max") + " owner=" + stored.owner());
            System.out.println("LOG " + logOf(bill));
            System.out.println("EXECUTIONS "
                    + meters.timer("raftsman.job.executions", "kind", "bill", "outcome", "success")
                            .count());
            Job schedule = awaitSchedule();
            System.out.println("SCHEDULE " + field(schedule, "expression") + " " + field(schedule, "time_zone"));
        }

        private static String field(Job job, String name) {
            return job.toJson().replaceAll(".*\"" + name + "\":\"?([^\",}]*).*", "$1");
        }

        private static List<String> logOf(TypedHandle<?> job) {
            return job.logs().stream()
                    .map(JobLogLine::text)
                    .filter(text -> text.matches("(before|billing) .*"))
                    .toList();
        }

        private Job awaitSchedule() throws InterruptedException {
            while (true) {
                try {
                    return client.task(tracker.nodeGroup(), "closing").status().job();
                } catch (NotFoundException notRegisteredYet) {
                    Thread.sleep(20);
                }
            }
        }
    }
}
