package com.example.billing;

import com.xxl.job.core.context.XxlJobHelper;
import com.xxl.job.core.handler.annotation.XxlJob;
import io.github.raftsman.JobRunnerItem;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Paths;
import org.springframework.stereotype.Component;

/** The handlers of stories.py. They append their side effects to a file, each with the process id. */
@Component
public class StoryJobs {
    private static final String PID = ManagementFactory.getRuntimeMXBean().getName().split("@", 2)[0];

    private static void record(String event) throws IOException {
        try (OutputStream ledger = new FileOutputStream(System.getenv("LEDGER"), true)) {
            ledger.write((PID + " " + event + "\n").getBytes(StandardCharsets.UTF_8));
        }
    }

    @XxlJob("shard")
    private void shard() throws IOException {
        record("shard " + XxlJobHelper.getShardIndex() + "/" + XxlJobHelper.getShardTotal());
    }

    /** It has the signature of XXL-JOB 2.2, and reads its context after other runs have started. */
    @XxlJob("echo")
    public String echo(String unused) throws Exception {
        Thread.sleep(200);
        record("echo " + XxlJobHelper.getJobId() + " " + XxlJobHelper.getJobParam());
        XxlJobHelper.log("参数 {}", XxlJobHelper.getJobParam());
        return "ignored";
    }

    /** It waits until the file that its parameter names exists, and swallows an interrupt. */
    @XxlJob(value = "hold", init = "init", destroy = "destroy")
    public void hold() throws IOException {
        String name = XxlJobHelper.getJobParam();
        XxlJobHelper.log("开始处理");
        record("began " + name);
        try {
            while (!Files.exists(Paths.get(name))) {
                Thread.sleep(50);
            }
            record("finished " + name);
        } catch (InterruptedException e) {
            record("swallowed " + name);
        }
    }

    @XxlJob("reject")
    public void reject() throws IOException {
        record("reject");
        XxlJobHelper.handleFail("余额不足");
    }

    @XxlJob("crash")
    public void crash() throws IOException {
        record("crash");
        throw new IllegalStateException("no exchange rate");
    }

    @JobRunnerItem("beside")
    public void beside() throws IOException {
        record("beside");
    }

    public void init() throws IOException {
        record("init");
    }

    public void destroy() throws IOException {
        record("destroy");
    }
}
