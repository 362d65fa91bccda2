package com.example.shop;

import io.github.raftsman.JobClient;
import org.springframework.http.HttpStatus;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestParam;
import org.springframework.web.bind.annotation.ResponseStatus;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.server.ResponseStatusException;

/** The HTTP API. */
@RestController
class OrderController {
    private final JdbcClient database;
    private final JobClient jobs;

    record PlacedOrder(long id) {}

    OrderController(JdbcClient database, JobClient jobs) {
        this.database = database;
        this.jobs = jobs;
    }

    /** Stores the order and its job in one transaction, so that either both exist or neither does. */
    @PostMapping("/orders")
    @ResponseStatus(HttpStatus.CREATED)
    @Transactional
    public PlacedOrder place(@RequestParam String sku, @RequestParam int quantity) {
        if (quantity < 1) {
            throw new ResponseStatusException(HttpStatus.BAD_REQUEST, "the quantity must be at least 1");
        }
        long id = database.sql("insert into shop_order (sku, quantity) values (?, ?) returning id")
                .params(sku, quantity)
                .query(Long.class)
                .single();
        jobs.submit(OrderJobs.FULFIL, new OrderJobs.FulfilOrder(id));
        // Stock is reserved last, because all orders of a product wait for the lock on its row.
        int reserved = database.sql("update shop_product set stock = stock - ? where sku = ? and stock >= ?")
                .params(quantity, sku, quantity)
                .update();
        if (reserved == 0) {
            throw new ResponseStatusException(
                    HttpStatus.CONFLICT, "fewer than " + quantity + " of " + sku + " are in stock");
        }
        return new PlacedOrder(id);
    }
}
