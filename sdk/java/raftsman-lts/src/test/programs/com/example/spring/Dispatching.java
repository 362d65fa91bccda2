package com.example.spring;

import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.jobclient.JobClient;
import com.github.ltsopensource.spring.JobClientFactoryBean;
import com.github.ltsopensource.spring.TaskTrackerAnnotationFactoryBean;
import com.github.ltsopensource.spring.tasktracker.JobDispatcher;
import com.github.ltsopensource.spring.tasktracker.JobRunnerItem;
import com.github.ltsopensource.spring.tasktracker.LTS;
import com.github.ltsopensource.spring.tasktracker.Scanner;
import com.github.ltsopensource.tasktracker.Result;
import com.github.ltsopensource.tasktracker.logger.BizLogger;
import com.github.ltsopensource.tasktracker.runner.LtsLoggerFactory;
import java.util.Properties;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** Runs several job types on one TaskTracker with LTS's Spring annotations. */
public class Dispatching {
    private static String address;

    public static void main(String[] args) throws Exception {
        address = args[0];
        AnnotationConfigApplicationContext context = new AnnotationConfigApplicationContext(Settings.class);
        JobClient jobClient = context.getBean(JobClient.class);
        for (String type : new String[] {"mail", "sms"}) {
            Job job = new Job();
            job.setTaskId("send-" + type);
            job.setTaskTrackerNodeGroup("senders");
            job.setParam("type", type);
            System.out.println("SUBMITTED " + jobClient.submitJob(job).isSuccess());
        }
        System.in.read();
        context.close();
        System.out.println("CLOSED");
    }

    /** The Spring configuration. */
    @Configuration
    public static class Settings {
        @Bean
        public static Scanner scanner() {
            Scanner scanner = new Scanner();
            scanner.setBasePackage("com.example.spring");
            return scanner;
        }

        @Bean(initMethod = "start")
        public JobClientFactoryBean jobClient() {
            JobClientFactoryBean factory = new JobClientFactoryBean();
            factory.setClusterName("test");
            factory.setNodeGroup("writers");
            factory.setRegistryAddress(address);
            factory.setUseRetryClient(false);
            return factory;
        }

        @Bean(initMethod = "start")
        public TaskTrackerAnnotationFactoryBean taskTracker(ApplicationContext context) {
            TaskTrackerAnnotationFactoryBean factory = new TaskTrackerAnnotationFactoryBean();
            factory.setApplicationContext(context);
            factory.setClusterName("test");
            factory.setNodeGroup("senders");
            factory.setRegistryAddress(address);
            factory.setWorkThreads(4);
            factory.setBizLoggerLevel("INFO");
            factory.setJobRunnerClass(JobDispatcher.class);
            factory.setShardField("type");
            Properties configs = new Properties();
            configs.setProperty("job.fail.store", "mapdb");
            configs.setProperty("lts.task.tracker.job.result.failstore.close", "true");
            factory.setConfigs(configs);
            return factory;
        }
    }

    /** The runner methods. */
    @LTS
    public static class Senders {
        @JobRunnerItem(shardValue = "mail")
        public Result mail(Job job) {
            BizLogger logger = LtsLoggerFactory.getBizLogger();
            logger.info("sent by mail");
            System.out.println("MAIL " + job.getTaskId());
            return null;
        }

        @JobRunnerItem(shardValue = "sms")
        public void sms() {
            System.out.println("SMS");
        }
    }
}
