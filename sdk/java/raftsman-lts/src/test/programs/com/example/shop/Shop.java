package com.example.shop;

import com.github.ltsopensource.core.cluster.Node;
import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.exception.JobSubmitException;
import com.github.ltsopensource.core.listener.MasterChangeListener;
import com.github.ltsopensource.jobclient.JobClient;
import com.github.ltsopensource.jobclient.RetryJobClient;
import com.github.ltsopensource.jobclient.domain.Response;
import com.github.ltsopensource.tasktracker.TaskTracker;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Date;

/**
 * A typical LTS application: one process that submits jobs, executes them and receives their feedback.
 *
 * <p>It reads commands from stdin and prints events to stdout, so that two schedulers can be compared.
 */
public class Shop {
    public static void main(String[] args) throws Exception {
        final String registryAddress = args[0];
        final String dataPath = args[1];

        final TaskTracker taskTracker = new TaskTracker();
        taskTracker.setJobRunnerClass(OrderRunner.class);
        taskTracker.setRegistryAddress(registryAddress);
        taskTracker.setNodeGroup("trade");
        taskTracker.setClusterName("test");
        taskTracker.setWorkThreads(16);
        taskTracker.setDataPath(dataPath);
        taskTracker.setBizLoggerLevel(Level.INFO);
        taskTracker.addMasterChangeListener(new MasterChangeListener() {
            @Override
            public void change(Node master, boolean isMaster) {
                print("MASTER " + master.getGroup() + " " + isMaster);
            }
        });
        taskTracker.start();

        final JobClient jobClient = new RetryJobClient();
        jobClient.setNodeGroup("shop");
        jobClient.setClusterName("test");
        jobClient.setRegistryAddress(registryAddress);
        jobClient.setDataPath(dataPath);
        jobClient.setJobCompletedHandler(new OrderCompleted());
        jobClient.addConfig("jobtracker.job.retry.interval.millis", "1000");
        jobClient.start();
        print("STARTED");

        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] words = line.split(" ");
            if (words[0].equals("cancel")) {
                Response response = jobClient.cancelJob(words[1], "trade");
                print("CANCELLED " + words[1] + " " + response.isSuccess() + " " + response.getMsg());
            } else {
                submit(jobClient, words);
            }
        }
        jobClient.stop();
        taskTracker.stop();
        print("STOPPED");
        System.exit(0);
    }

    /** Handles {@code submit TASK_ID KEY=VALUE...}. Known keys set job fields, and all others become parameters. */
    private static void submit(JobClient jobClient, String[] words) {
        Job job = new Job();
        job.setTaskId(words[1]);
        job.setTaskTrackerNodeGroup("trade");
        job.setNeedFeedback(true);
        for (int i = 2; i < words.length; i++) {
            String name = words[i].substring(0, words[i].indexOf('='));
            String value = words[i].substring(name.length() + 1);
            if (name.equals("cron")) {
                job.setCronExpression(value.replace('_', ' '));
            } else if (name.equals("count")) {
                job.setRepeatCount(Integer.parseInt(value));
            } else if (name.equals("interval")) {
                job.setRepeatInterval(Long.valueOf(value));
            } else if (name.equals("in")) {
                job.setTriggerDate(new Date(System.currentTimeMillis() + Long.parseLong(value)));
            } else if (name.equals("retries")) {
                job.setMaxRetryTimes(Integer.parseInt(value));
            } else if (name.equals("replace")) {
                job.setReplaceOnExist(Boolean.parseBoolean(value));
            } else if (name.equals("rely")) {
                job.setRelyOnPrevCycle(Boolean.parseBoolean(value));
            } else if (name.equals("feedback")) {
                job.setNeedFeedback(Boolean.parseBoolean(value));
            } else {
                job.setParam(name, value);
            }
        }
        try {
            Response response = jobClient.submitJob(job);
            print("SUBMITTED " + words[1] + " " + response.isSuccess() + " " + response.getCode());
        } catch (JobSubmitException e) {
            print("REFUSED " + words[1] + " " + e.getMessage());
        }
    }

    static synchronized void print(String line) {
        System.out.println(line);
        System.out.flush();
    }
}
