package io.github.raftsman;

import java.util.concurrent.ThreadFactory;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BiFunction;

/** Creates named daemon threads, which do not keep the JVM alive. */
final class Threads {
    private Threads() {}

    static Thread start(String name, Runnable task) {
        Thread thread = new Thread(task, name);
        thread.setDaemon(true);
        thread.start();
        return thread;
    }

    /** Returns a factory for threads named {@code name-1}, {@code name-2} and so on. */
    static ThreadFactory numbered(String name) {
        return numbered(name, Thread::new);
    }

    static ThreadFactory numbered(String name, BiFunction<Runnable, String, Thread> constructor) {
        AtomicInteger count = new AtomicInteger();
        ClassLoader loader = Thread.currentThread().getContextClassLoader();
        return task -> {
            Thread thread = constructor.apply(task, name + "-" + count.incrementAndGet());
            thread.setDaemon(true);
            // Use the class loader of the code that created the factory, whichever thread calls it.
            thread.setContextClassLoader(loader);
            return thread;
        };
    }
}
