package com.example.billing;

import com.xxl.job.core.context.XxlJobHelper;
import com.xxl.job.core.handler.annotation.XxlJob;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;

/** Ordinary XXL-JOB handlers, which know nothing of Raftsman. */
@Component
public class BillingJobs {
    private final JdbcTemplate database;

    public BillingJobs(JdbcTemplate database) {
        this.database = database;
    }

    /** The parameter lists the customers. Either all of them get an invoice, or none does. */
    @XxlJob("writeInvoices")
    @Transactional
    public void writeInvoices() {
        for (String customer : XxlJobHelper.getJobParam().split(",", -1)) {
            if (customer.isEmpty()) {
                throw new IllegalArgumentException("a customer has no name");
            }
            database.update("INSERT INTO invoice VALUES (?)", customer);
            XxlJobHelper.log("已开票: {}", customer);
        }
    }

    @XxlJob("countInvoices")
    public void countInvoices() {
        XxlJobHelper.handleSuccess(database.queryForObject("SELECT COUNT(*) FROM invoice", Integer.class) + " invoices");
    }
}
