package com.example.worker;

import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobRunnerItem;
import java.time.Duration;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.ConfigurableApplicationContext;

/**
 * A worker without a web server. After its main method has returned, a daemon thread submits jobs and prints the
 * results.
 */
@SpringBootApplication
public class Worker {
    @JobRunnerItem("ping")
    public String ping() {
        return "pong";
    }

    public static void main(String[] args) {
        ConfigurableApplicationContext context = SpringApplication.run(Worker.class, args);
        Thread main = Thread.currentThread();
        Thread user = new Thread(() -> {
            try {
                main.join();
                use(context);
                context.stop();
                context.start();
                use(context);
            } catch (InterruptedException | ReflectiveOperationException e) {
                throw new IllegalStateException(e);
            } finally {
                context.close();
            }
        });
        user.setDaemon(true);
        if (!context.getEnvironment().containsProperty("idle")) {
            user.start();
        }
    }

    private static void use(ConfigurableApplicationContext context)
            throws ReflectiveOperationException, InterruptedException {
        Job job = Job.of("ping").nodeGroup(context.getEnvironment().getProperty("raftsman.tasktracker.node-group"));
        String result = context.getBean(JobClient.class)
                .submit(job)
                .result(Duration.ofSeconds(30))
                .text();
        context.getBean(Billing.Report.class).print();
        // By reflection, because the actuator's classes differ between Spring Boot 3 and 4.
        Object endpoint = context.getBean("healthEndpoint");
        Object health = endpoint.getClass()
                .getMethod("healthForPath", String[].class)
                .invoke(endpoint, (Object) new String[] {"raftsman"});
        System.out.println("RESULT " + result + " "
                + (health == null
                        ? null
                        : health.getClass().getMethod("getStatus").invoke(health)));
    }
}
