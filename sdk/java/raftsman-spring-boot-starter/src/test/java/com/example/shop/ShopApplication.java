package com.example.shop;

import io.github.raftsman.Feedback;
import io.github.raftsman.FeedbackHandler;
import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.util.Assert;

@SpringBootApplication
class ShopApplication {
    @Bean
    BlockingQueue<Feedback> received() {
        return new LinkedBlockingQueue<>();
    }

    @Bean
    FeedbackHandler feedbackHandler(BlockingQueue<Feedback> received) {
        return received::add;
    }

    /** An application with only plain runner methods can execute its own jobs before it is ready. */
    @Bean
    ApplicationRunner awaitFeedback(JobClient client, BlockingQueue<Feedback> received) {
        return arguments -> {
            client.submit(Job.of("greet").nodeGroup("spring").feedbackTo("shop"));
            Assert.notNull(received.poll(30, TimeUnit.SECONDS), "an ApplicationRunner received no feedback");
        };
    }
}
