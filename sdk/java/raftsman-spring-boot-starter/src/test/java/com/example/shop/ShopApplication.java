package com.example.shop;

import io.github.raftsman.Feedback;
import io.github.raftsman.FeedbackHandler;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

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
}
