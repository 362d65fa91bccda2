package com.github.ltsopensource.spring.boot.properties;

import org.springframework.boot.context.properties.ConfigurationProperties;

/** Binds the Spring Boot properties {@code lts.tasktracker.*}. */
@ConfigurationProperties(prefix = "lts.tasktracker")
public class TaskTrackerProperties extends com.github.ltsopensource.core.properties.TaskTrackerProperties {}
