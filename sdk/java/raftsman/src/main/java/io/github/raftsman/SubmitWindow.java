package io.github.raftsman;

import java.util.HashMap;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;

/**
 * Limits a client's submit requests in flight, and admits them in FIFO order. They share one link, so with too many of
 * them none would finish in time. It is not thread-safe.
 */
final class SubmitWindow {
    /** Each request has a connection of its own. */
    static final int REQUESTS_MAX = 16;

    private static final int CHARS_MAX = 512 << 10;
    /** A request of at most this size does not wait for larger ones, so that a burst does not delay a lone submit. */
    static final int SMALL_CHARS_MAX = 16 << 10;

    private final Map<Thread, Integer> inFlight = new HashMap<>();
    private final Map<Thread, Integer> waiting = new LinkedHashMap<>();
    private long usedChars;

    /** Returns whether the current thread may start its attempt. Otherwise it is unparked when it may. */
    boolean enter(int chars) {
        Thread caller = Thread.currentThread();
        if (!inFlight.containsKey(caller)) {
            waiting.put(caller, chars > SMALL_CHARS_MAX ? chars : 0);
            admit();
        }
        return inFlight.containsKey(caller);
    }

    /** Ends the current thread's attempt or wait, if it has one. */
    void leave() {
        Integer chars = inFlight.remove(Thread.currentThread());
        usedChars -= chars == null ? 0 : chars;
        waiting.remove(Thread.currentThread());
        admit();
    }

    private void admit() {
        boolean isFull = false;
        Iterator<Map.Entry<Thread, Integer>> entries = waiting.entrySet().iterator();
        while (entries.hasNext() && inFlight.size() < REQUESTS_MAX) {
            Map.Entry<Thread, Integer> entry = entries.next();
            int chars = entry.getValue();
            isFull |= chars > 0 && usedChars > 0 && usedChars + chars > CHARS_MAX;
            if (chars == 0 || !isFull) {
                usedChars += chars;
                inFlight.put(entry.getKey(), chars);
                if (!entry.getKey().equals(Thread.currentThread())) {
                    LockSupport.unpark(entry.getKey());
                }
                entries.remove();
            }
        }
    }
}
