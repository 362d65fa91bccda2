package io.github.raftsman;

import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;

/** Waits like a job that never notices its interrupt. Of Java's ways to block, only a monitor leaves the flag alone. */
final class Unwatched {
    private Unwatched() {}

    static <T> T await(Supplier<T> blockingCall) {
        AtomicReference<T> value = new AtomicReference<>();
        CountDownLatch isLocked = new CountDownLatch(1);
        Threads.start("unwatched", () -> {
            synchronized (value) {
                isLocked.countDown();
                value.set(blockingCall.get());
            }
        });
        while (isLocked.getCount() > 0) {
            Thread.yield();
        }
        synchronized (value) {
            return value.get();
        }
    }
}
