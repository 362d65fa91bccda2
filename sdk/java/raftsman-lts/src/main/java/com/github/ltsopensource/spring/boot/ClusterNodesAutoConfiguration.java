package com.github.ltsopensource.spring.boot;

import com.github.ltsopensource.core.logger.Logger;
import com.github.ltsopensource.core.logger.LoggerFactory;
import com.github.ltsopensource.spring.boot.annotation.EnableJobTracker;
import com.github.ltsopensource.spring.boot.annotation.EnableMonitor;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Configuration;

/** Logs that {@link EnableJobTracker} and {@link EnableMonitor} are ignored if the application uses them. */
@Configuration
public class ClusterNodesAutoConfiguration implements SmartInitializingSingleton {
    private static final Logger LOGGER = LoggerFactory.getLogger(ClusterNodesAutoConfiguration.class);

    @Autowired private ApplicationContext context;

    @Override
    public void afterSingletonsInstantiated() {
        boolean isAnnotated = context.getBeanNamesForAnnotation(EnableJobTracker.class).length + context.getBeanNamesForAnnotation(EnableMonitor.class).length > 0;
        if (isAnnotated) {
            LOGGER.info("@EnableJobTracker and @EnableMonitor are ignored and can be removed: Raftsman's JobTrackers are separate processes with built-in monitoring");
        }
    }
}
