package com.example.shop;

import io.github.raftsman.JobClient;
import io.github.raftsman.JobDefinition;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;

/** Stores jobs as part of the caller's transaction. The cluster submits them after the commit. */
@Component
class Outbox {
    private final JdbcClient database;
    private final JobClient client;

    Outbox(JdbcClient database, JobClient client) {
        this.database = database;
        this.client = client;
    }

    /** Does not contact the cluster. */
    @Transactional(propagation = Propagation.MANDATORY)
    public <P> void add(JobDefinition<P, ?> definition, P payload) {
        database.sql("insert into raftsman_outbox (job) values (?)")
                .param(client.outboxJson(definition, payload))
                .update();
    }
}
