package com.github.ltsopensource.spring.boot.properties;

import org.springframework.boot.context.properties.ConfigurationProperties;

/** Binds the Spring Boot properties {@code lts.jobclient.*}. */
@ConfigurationProperties(prefix = "lts.jobclient")
public class JobClientProperties extends com.github.ltsopensource.core.properties.JobClientProperties {}
