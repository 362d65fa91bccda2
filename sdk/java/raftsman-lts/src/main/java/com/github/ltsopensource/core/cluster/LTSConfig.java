package com.github.ltsopensource.core.cluster;

import com.github.ltsopensource.core.constant.Environment;

/** Holds the process-wide {@link Environment}. Default: {@code ONLINE}. */
public class LTSConfig {
    private static volatile Environment environment = Environment.ONLINE;

    public static Environment getEnvironment() {
        return environment;
    }

    public static void setEnvironment(Environment environment) {
        LTSConfig.environment = environment;
    }
}
