package io.github.raftsman.lts;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.github.ltsopensource.core.constant.Level;
import com.github.ltsopensource.core.domain.Action;
import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.exception.ConfigPropertiesIllegalException;
import com.github.ltsopensource.core.exception.JobSubmitException;
import com.github.ltsopensource.core.json.JSON;
import com.github.ltsopensource.jobclient.JobClient;
import com.github.ltsopensource.jobclient.RetryJobClient;
import com.github.ltsopensource.tasktracker.Result;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import com.github.ltsopensource.tasktracker.runner.JobRunner;
import com.github.ltsopensource.tasktracker.runner.JobRunnerTester;
import com.github.ltsopensource.tasktracker.runner.LtsLoggerFactory;
import java.time.Instant;
import java.util.Arrays;
import java.util.Collections;
import java.util.Date;
import java.util.LinkedHashMap;
import java.util.Map;
import org.junit.jupiter.api.Test;

/** Tests output formats, job fields and addresses against the observed behavior of LTS 1.7.0. */
class LtsCompatibilityTest {
    private static Job job() {
        Job job = new Job();
        job.setTaskId("t");
        job.setTaskTrackerNodeGroup("g");
        return job;
    }

    @Test
    void a_job_prints_as_in_lts() {
        Job job = job();
        job.setCronExpression("0 * * * * ?");
        job.setRepeatCount(2);
        job.setRepeatInterval(5L);
        job.setTriggerTime(4L);
        job.setSubmitNodeGroup("s");
        assertEquals(
                "{\"cron\":true,\"cronExpression\":\"0 * * * * ?\",\"maxRetryTimes\":0,\"needFeedback\":false,\"priority\":100,\"relyOnPrevCycle\":true,"
                        + "\"repeatCount\":2,\"repeatInterval\":5,\"repeatable\":true,\"replaceOnExist\":false,\"submitNodeGroup\":\"s\",\"taskId\":\"t\","
                        + "\"taskTrackerNodeGroup\":\"g\",\"triggerTime\":4}",
                job.toString());
    }

    @Test
    void arbitrary_objects_print_as_in_lts() {
        Map<String, Object> all = new LinkedHashMap<>();
        all.put("a", new Date(5));
        all.put("b", Arrays.asList(1, 2.5, "x\"é中", null, true, 'c', Level.INFO));
        all.put("n", null);
        all.put("arr", new int[] {1, 2});
        all.put("r", new Result(Action.EXECUTE_SUCCESS, "m"));
        all.put("by", new byte[] {1, 2});
        assertEquals(
                "{\"a\":5,\"b\":[1,2.5,\"x\\\"é中\",null,true,\"c\",\"INFO\"],\"arr\":[1,2],\"r\":{\"action\":\"EXECUTE_SUCCESS\",\"msg\":\"m\"},\"by\":\"AQI=\"}",
                JSON.toJSONString(all));
    }

    @Test
    void a_saved_submit_round_trips() {
        Job job = job();
        job.setParam("text", "a \"b\" \\ \n 中 \u0001");
        job.setMaxRetryTimes(3);
        job.setTriggerTime(7L);
        job.setNeedFeedback(true);
        job.setReplaceOnExist(true);
        job.setRelyOnPrevCycle(false);
        String saved = new SavedJobs.Submit("id", 5, Collections.singletonList(job)).toJson();
        assertEquals(saved, SavedJobs.Submit.ofJson(saved).toJson());
        assertEquals(job.getExtParams(), SavedJobs.Submit.ofJson(saved).jobs.get(0).getExtParams());
    }

    @Test
    void a_runner_sees_the_job_and_no_hidden_parameters() {
        Job job = job();
        job.setParam("sku", "1");
        job.setParam("__LTS_own", "hidden");
        job.setCronExpression("0 0 2 * * ?");
        job.setMaxRetryTimes(20);
        NodeSettings settings = new NodeSettings();
        settings.nodeGroup = "shop";
        io.github.raftsman.Job submitted = JobFields.toRaftsmanJob(job, 0, settings);
        assertTrue(submitted.toJson().contains("\"retries_max\":10"), "LTS retries at most ten times: " + submitted);
        Job received = JobFields.toLtsJob("t", "g", submitted.params(), Instant.ofEpochMilli(9));
        assertEquals(Collections.singletonMap("sku", "1"), received.getExtParams());
        assertEquals("0 0 2 * * ?", received.getCronExpression());
        assertEquals("shop", received.getSubmitNodeGroup());
        assertEquals(20, received.getMaxRetryTimes());
        assertEquals(9L, received.getTriggerTime());
    }

    @Test
    void cron_expressions_keep_their_lts_meaning() {
        String[][] all = {
            {"0 0 9 ? * MON-FRI/2", "0 0 9 ? * MON-FRI"},
            {"0 0 9 ? * MONDAY-FRIDAY", "0 0 9 ? * MON"},
            {"0 0 9 1 JAN-DEC/3 ?", "0 0 9 1 JAN-DEC ?"},
            {"0 0/90 * * * ?", "0 0 * * * ?"},
            {"0 5/0 * * * ?", "0 5 * * * ?"},
            {"0 1, * * * ?", "0 1 * * * ?"},
            {"0 0 9 5,15W * ?", "0 0 9 5W * ?"},
            {"0 0 9 ? * FRI#2,MON", "0 0 9 ? * 2#2"},
            {"0 0 9 ? * MON * every Monday", "0 0 9 ? * MON *"},
            {"0 0/5  * * * ?", "0 0/5  * * * ?"},
            {"0 0 9 ? * mon-fri", "0 0 9 ? * mon-fri"},
            {"0 0 9 ? * FRIL 2030", "0 0 9 ? * FRIL 2030"},
            {"0 0 9 ? * 2-6/2", "0 0 9 ? * 2-6/2"},
            {"0 0 9 L-3W * ?", "0 0 9 L-3W * ?"},
        };
        for (String[] one : all) {
            assertEquals(one[1], LtsCronNormalizer.normalize(one[0]), one[0]);
        }
    }

    @Test
    void an_invalid_job_is_rejected_before_it_is_sent() {
        assertThrows(JobSubmitException.class, () -> new Job().checkField());
        Job job = job();
        job.setCronExpression("0 0 0 1");
        assertTrue(assertThrows(JobSubmitException.class, job::checkField).getMessage().startsWith("cronExpression has 4 fields"));
        assertThrows(JobSubmitException.class, () -> new RetryJobClient().submitJob(job()), "the client has not been started");
    }

    @Test
    void a_registry_address_error_includes_the_fix() {
        JobClient<?, ?> client = new RetryJobClient();
        client.setRegistryAddress("zookeeper://127.0.0.1:2181");
        String message = assertThrows(ConfigPropertiesIllegalException.class, () -> RegistryAddress.read("zookeeper://127.0.0.1:2181", null)).getMessage();
        assertTrue(message.contains("setRegistryAddress(\"n1:5870,n2:5870,n3:5870\")") && message.contains("RAFTSMAN_ADDR"), message);
        assertEquals("Access{RAFTSMAN_ADDR}", RegistryAddress.read("redis://127.0.0.1:6379", "n1:5870").toString());
        assertEquals("Access{n1:5870,n2:5870}", RegistryAddress.read("n1:5870,n2:5870", "n3:5870").toString());
    }

    @Test
    void a_runner_can_be_tested_without_a_cluster() throws Throwable {
        JobContext context = new JobContext();
        context.setJob(job());
        Result result = new JobRunnerTester() {
            @Override
            protected void initContext() {}

            @Override
            protected JobRunner newJobRunner() {
                return received -> {
                    LtsLoggerFactory.getBizLogger().info("tried " + received.getJob().getTaskId());
                    return new Result(Action.EXECUTE_LATER);
                };
            }
        }.run(context);
        assertEquals(Action.EXECUTE_LATER, result.getAction());
        assertNull(LtsLoggerFactory.getBizLogger());
    }
}
