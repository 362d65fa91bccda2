package io.github.raftsman.lts.scanned;

import com.github.ltsopensource.spring.tasktracker.JobRunnerItem;
import com.github.ltsopensource.spring.tasktracker.LTS;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.stereotype.Service;

/** A runner that depends on a Spring component in its own package. */
@LTS
public class Billing {
    @Autowired private Ledger ledger;

    @JobRunnerItem(shardValue = "bill")
    public String bill() {
        return ledger.entry;
    }

    @Service
    public static class Ledger {
        final String entry = "billed";
    }
}
