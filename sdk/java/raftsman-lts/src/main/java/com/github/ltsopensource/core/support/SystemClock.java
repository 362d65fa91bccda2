package com.github.ltsopensource.core.support;

/** The host's wall clock, in epoch milliseconds. */
public class SystemClock {
    private SystemClock() {}

    public static long now() {
        return System.currentTimeMillis();
    }
}
