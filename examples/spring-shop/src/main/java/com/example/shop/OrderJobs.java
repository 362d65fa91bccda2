package com.example.shop;

import io.github.raftsman.JobCron;
import io.github.raftsman.JobDefinition;
import io.github.raftsman.JobRunnerItem;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;

/** The shop's jobs and its schedule. */
@Component
class OrderJobs {
    private static final String FULFIL_KIND = "order.fulfil";

    static final JobDefinition<FulfilOrder, Void> FULFIL = JobDefinition.of(FULFIL_KIND, FulfilOrder.class, Void.class)
            .defaults(job -> job.nodeGroup("spring-shop"));

    private final JdbcClient database;

    record FulfilOrder(long orderId) {}

    OrderJobs(JdbcClient database) {
        this.database = database;
    }

    /** Ships an order. The job runs again if its worker dies after the commit, so it must be idempotent. */
    @JobRunnerItem(value = FULFIL_KIND, retries = 20, backoff = "1s", backoffMax = "60s", timeout = "120s")
    @Transactional
    public void fulfil(FulfilOrder order) {
        // Only one execution can change the row from unfulfilled to fulfilled.
        int changed = database.sql("update shop_order set fulfilled_at = now() where id = ? and fulfilled_at is null")
                .param(order.orderId())
                .update();
        if (changed == 1) {
            database.sql("insert into shop_shipment (order_id) values (?)")
                    .param(order.orderId())
                    .update();
        }
    }

    @JobRunnerItem(value = "order.count-open", retries = 3)
    @JobCron(value = "0 0 * * * ?", name = "open-orders-report")
    public long countOpenOrders() {
        return database.sql("select count(*) from shop_order where fulfilled_at is null")
                .query(Long.class)
                .single();
    }
}
