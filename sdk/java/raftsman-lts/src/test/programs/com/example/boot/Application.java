package com.example.boot;

import com.github.ltsopensource.core.cluster.Node;
import com.github.ltsopensource.core.cluster.NodeType;
import com.github.ltsopensource.core.domain.Action;
import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.domain.JobResult;
import com.github.ltsopensource.core.listener.MasterChangeListener;
import com.github.ltsopensource.jobclient.JobClient;
import com.github.ltsopensource.jobclient.support.JobCompletedHandler;
import com.github.ltsopensource.spring.boot.annotation.EnableJobClient;
import com.github.ltsopensource.spring.boot.annotation.EnableJobTracker;
import com.github.ltsopensource.spring.boot.annotation.EnableTaskTracker;
import com.github.ltsopensource.spring.boot.annotation.JobCompletedHandler4JobClient;
import com.github.ltsopensource.spring.boot.annotation.JobRunner4TaskTracker;
import com.github.ltsopensource.spring.boot.annotation.MasterNodeListener;
import com.github.ltsopensource.tasktracker.Result;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import com.github.ltsopensource.tasktracker.runner.JobRunner;
import java.util.List;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.ConfigurableApplicationContext;

/** An application that uses LTS's Spring Boot starter. */
@SpringBootApplication
@EnableJobClient
@EnableJobTracker
@EnableTaskTracker
public class Application {
    public static void main(String[] args) throws Exception {
        ConfigurableApplicationContext context = SpringApplication.run(Application.class, args);
        JobClient jobClient = context.getBean(JobClient.class);
        Job job = new Job();
        job.setTaskId("hello");
        job.setTaskTrackerNodeGroup("greeters");
        job.setNeedFeedback(true);
        System.out.println("SUBMITTED " + jobClient.submitJob(job).isSuccess());
        System.in.read();
        context.close();
        System.out.println("CLOSED");
    }

    /** A handler that depends on the client that calls it, to test the circular dependency. */
    @JobCompletedHandler4JobClient
    public static class Completed implements JobCompletedHandler {
        @Autowired private JobClient jobClient;

        @Override
        public void onComplete(List<JobResult> jobResults) {
            for (JobResult result : jobResults) {
                System.out.println("HEARD " + result.getJob().getTaskId() + " " + result.getMsg() + " " + (jobClient != null));
            }
        }
    }

    /** Returns a greeting. */
    @JobRunner4TaskTracker
    public static class Greeter implements JobRunner {
        @Override
        public Result run(JobContext jobContext) {
            System.out.println("RAN " + jobContext.getJob().getTaskId());
            return new Result(Action.EXECUTE_SUCCESS, "hello world");
        }
    }

    /** Prints master changes. */
    @MasterNodeListener(nodeTypes = NodeType.TASK_TRACKER)
    public static class Masters implements MasterChangeListener {
        @Override
        public void change(Node master, boolean isMaster) {
            System.out.println("MASTER " + master.getGroup() + " " + isMaster);
        }
    }
}
