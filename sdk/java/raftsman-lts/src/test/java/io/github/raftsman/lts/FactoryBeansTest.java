package io.github.raftsman.lts;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.github.ltsopensource.spring.TaskTrackerAnnotationFactoryBean;
import com.github.ltsopensource.spring.tasktracker.JobDispatcher;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.context.support.GenericApplicationContext;

/** Spring's factory beans combine their setters with properties files as LTS does. */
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
}
