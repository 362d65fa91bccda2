package io.github.raftsman.lts;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;

import com.github.ltsopensource.spring.TaskTrackerAnnotationFactoryBean;
import com.github.ltsopensource.spring.tasktracker.JobDispatcher;
import com.github.ltsopensource.spring.tasktracker.JobRunnerHolder;
import com.github.ltsopensource.spring.tasktracker.JobRunnerItem;
import com.github.ltsopensource.spring.tasktracker.LTS;
import com.github.ltsopensource.spring.tasktracker.Scanner;
import com.github.ltsopensource.tasktracker.runner.JobContext;
import io.github.raftsman.lts.scanned.Billing;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.support.GenericApplicationContext;

/** Tests the settings and the lifecycle of Spring's factory beans. */
class FactoryBeansTest {
    @Test
    void locations_keep_the_runner_class(@TempDir Path directory) throws Exception {
        Path file = Files.write(directory.resolve("tracker.properties"), Collections.singleton("lts.tasktracker.node-group=w"));
        try (GenericApplicationContext context = new GenericApplicationContext()) {
            context.refresh();
            TaskTrackerAnnotationFactoryBean factory = new TaskTrackerAnnotationFactoryBean();
            factory.setApplicationContext(context);
            factory.setJobRunnerClass(JobDispatcher.class);
            factory.setLocations(file.toString());
            factory.afterPropertiesSet();
            assertEquals(JobDispatcher.class, context.getType("LTS_JobDispatcher"));
        }
    }

    @Test
    void the_tasktracker_runs_only_while_all_beans_exist(@TempDir Path directory) throws IOException {
        TaskTrackerAnnotationFactoryBean factory = dispatcher("type");
        factory.setRegistryAddress("127.0.0.1:" + Ports.reserve());
        factory.setDataPath(directory.toString());
        List<Boolean> running = new ArrayList<>();
        try (GenericApplicationContext context = new GenericApplicationContext()) {
            context.registerBean(TaskTrackerAnnotationFactoryBean.class, () -> factory, bean -> bean.setInitMethodName("start"));
            context.registerBean(DisposableBean.class, () -> {
                running.add(isRunning(factory));
                return () -> running.add(isRunning(factory));
            });
            context.refresh();
            try (GenericApplicationContext child = new GenericApplicationContext(context)) {
                child.refresh();
            }
            running.add(isRunning(factory));
        }
        assertEquals("[false, true, false]", running.toString());
    }

    @Test
    void only_tasktrackers_with_the_same_shard_field_share_a_dispatcher() {
        try (GenericApplicationContext context = new GenericApplicationContext()) {
            context.registerBean("mail", TaskTrackerAnnotationFactoryBean.class, () -> dispatcher("type"));
            context.registerBean("sms", TaskTrackerAnnotationFactoryBean.class, () -> dispatcher("type"));
            context.registerBean("reports", TaskTrackerAnnotationFactoryBean.class, () -> dispatcher("report"));
            context.refresh();
            assertEquals(2, context.getBeansOfType(JobDispatcher.class).size());
        }
    }

    @Test
    void the_scanner_finds_components_and_prefers_its_own_packages() throws Throwable {
        Scanner scanner = new Scanner();
        scanner.setBasePackage(Billing.class.getPackage().getName());
        try (GenericApplicationContext context = new AnnotationConfigApplicationContext()) {
            context.registerBean(Scanner.class, () -> scanner);
            context.registerBean(OtherBilling.class, bean -> bean.setDependsOn("billing"));
            context.refresh();
            assertEquals("billed", JobRunnerHolder.getJobRunner("bill").run(new JobContext()).getMsg());
        }
    }

    @LTS
    public static class OtherBilling {
        @JobRunnerItem(shardValue = "bill")
        public String bill() {
            return "billed elsewhere";
        }
    }

    private static TaskTrackerAnnotationFactoryBean dispatcher(String shardField) {
        TaskTrackerAnnotationFactoryBean factory = new TaskTrackerAnnotationFactoryBean();
        factory.setNodeGroup("w");
        factory.setJobRunnerClass(JobDispatcher.class);
        factory.setShardField(shardField);
        return factory;
    }

    private static boolean isRunning(TaskTrackerAnnotationFactoryBean factory) {
        return assertDoesNotThrow(() -> ((AtomicBoolean) new DirectFieldAccessor(factory.getObject()).getPropertyValue("started")).get());
    }
}
