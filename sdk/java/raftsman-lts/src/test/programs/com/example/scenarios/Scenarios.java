package com.example.scenarios;

import com.github.ltsopensource.core.domain.Action;
import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.domain.JobType;
import com.github.ltsopensource.jobclient.JobClient;
import com.github.ltsopensource.tasktracker.Result;
import com.github.ltsopensource.tasktracker.TaskTracker;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import com.github.ltsopensource.tasktracker.runner.JobExtInfo;
import com.github.ltsopensource.tasktracker.runner.JobRunner;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;

/**
 * Plays scenarios, each with its own task id and thread. A line of stdin is {@code TASK_ID: STEP; STEP}, and each
 * scenario prints {@code RESULT TASK_ID: EVENTS} when it is over.
 *
 * <p>The steps are {@code submit VERSION OPTION...}, {@code cancel}, {@code runs N}, which waits until N executions have
 * started, and {@code release}, which lets the executions with the option {@code hold} end.
 */
public class Scenarios implements JobRunner {
    /** How long a step waits for executions. After that the scenario continues, and its result shows what is missing. */
    private static final long WAIT_MS = 60_000;
    /** How long a scenario watches for further executions after its last step. */
    private static final long QUIET_MS = 8_000;
    private static final Map<String, Scenario> SCENARIOS = new ConcurrentHashMap<>();
    private static final JobClient CLIENT = new JobClient();

    public static void main(String[] args) throws Exception {
        TaskTracker worker = new TaskTracker();
        worker.setJobRunnerClass(Scenarios.class);
        worker.setRegistryAddress(args[0]);
        worker.setClusterName("test");
        worker.setNodeGroup("scenarios");
        worker.setDataPath(args[1]);
        worker.start();
        CLIENT.setRegistryAddress(args[0]);
        CLIENT.setClusterName("test");
        CLIENT.setNodeGroup("scenario-client");
        CLIENT.setDataPath(args[1]);
        CLIENT.addConfig("jobtracker.job.retry.interval.millis", "1000");
        CLIENT.start();
        // LTS accepts jobs only once it has discovered both nodes.
        Scenario first = new Scenario("first");
        while (first.executions() == 0) {
            first.submit(Arrays.asList("A"));
            Thread.sleep(1000);
        }
        System.out.println("STARTED");
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] parts = line.split(": ");
            new Thread(() -> new Scenario(parts[0]).play(parts[1].split("; "))).start();
        }
        Runtime.getRuntime().halt(0);
    }

    @Override
    public Result run(JobContext context) throws InterruptedException {
        Job job = context.getJob();
        JobExtInfo info = context.getJobExtInfo();
        Scenario scenario = SCENARIOS.get(job.getParam("scenario"));
        scenario.events.add(job.getParam("version") + (info.getJobType() == JobType.REPEAT ? "#" + info.getRepeatedCount() : "")
                + (info.getRetryTimes() > 0 ? "-retry" : ""));
        if (job.getParam("hold") != null) {
            scenario.released.await();
        }
        if (job.getParam("hold-forever") != null) {
            new CountDownLatch(1).await();
        }
        if (job.getParam("slow") != null) {
            Thread.sleep(3_500);
        }
        return new Result(job.getParam("fail") != null ? Action.EXECUTE_LATER : Action.EXECUTE_SUCCESS);
    }

    private static final class Scenario {
        final String taskId;
        /** An execution is recorded as its version, in capitals. */
        final List<String> events = new CopyOnWriteArrayList<>();
        final CountDownLatch released = new CountDownLatch(1);

        Scenario(String taskId) {
            this.taskId = taskId;
            SCENARIOS.put(taskId, this);
        }

        void play(String[] steps) {
            try {
                for (String step : steps) {
                    perform(Arrays.asList(step.split(" ")));
                }
                Thread.sleep(QUIET_MS);
            } catch (InterruptedException | RuntimeException e) {
                events.add(e.toString());
            }
            System.out.println("RESULT " + taskId + ": " + String.join(" ", events));
        }

        private void perform(List<String> step) throws InterruptedException {
            switch (step.get(0)) {
                case "submit":
                    submit(step.subList(1, step.size()));
                    break;
                case "cancel":
                    events.add(CLIENT.cancelJob(taskId, "scenarios").isSuccess() ? "cancelled" : "not-found");
                    break;
                case "release":
                    released.countDown();
                    break;
                case "runs":
                    long deadline = System.currentTimeMillis() + WAIT_MS;
                    while (executions() < Integer.parseInt(step.get(1)) && System.currentTimeMillis() < deadline) {
                        Thread.sleep(50);
                    }
                    // LTS moves a job between its tables after the push, and again after the result.
                    Thread.sleep(1_500);
                    break;
                default:
                    throw new IllegalArgumentException("unknown step " + step);
            }
        }

        long executions() {
            return events.stream().filter(event -> Character.isUpperCase(event.charAt(0))).count();
        }

        void submit(List<String> words) {
            Job job = new Job();
            job.setTaskId(taskId);
            job.setTaskTrackerNodeGroup("scenarios");
            job.setParam("scenario", taskId);
            job.setParam("version", words.get(0));
            words.subList(1, words.size()).forEach(option -> set(job, option.split("=")));
            if (!CLIENT.submitJob(job).isSuccess()) {
                events.add("rejected");
            }
        }

        private static void set(Job job, String[] option) {
            switch (option[0]) {
                case "replace":
                    job.setReplaceOnExist(true);
                    break;
                case "overlap":
                    job.setRelyOnPrevCycle(false);
                    break;
                case "cron":
                    job.setCronExpression(option[1].replace('_', ' '));
                    break;
                case "every":
                    job.setRepeatInterval(1000 * Long.parseLong(option[1]));
                    break;
                case "count":
                    job.setRepeatCount(Integer.parseInt(option[1]));
                    break;
                case "at":
                    job.setTriggerTime(Long.parseLong(option[1]));
                    break;
                case "params":
                    for (int i = 0; i < Integer.parseInt(option[1]); i++) {
                        job.setParam("p" + i, "x");
                    }
                    break;
                case "retries":
                    job.setMaxRetryTimes(Integer.parseInt(option[1]));
                    break;
                default:
                    job.setParam(option[0], "true");
            }
        }
    }
}
