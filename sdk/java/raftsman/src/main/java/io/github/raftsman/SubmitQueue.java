package io.github.raftsman;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Decides which submits share a request, and when it is sent. It is thread-safe, and never waits.
 *
 * <p>A submit is sent only when each earlier one with one of its order keys has ended, or precedes it in the same batch.
 * Each lane has its own batches, so a node group that must back off blocks no other.
 */
final class SubmitQueue {
    /** Further batches of a lane linger. Two threads never wait for each other. */
    private static final int IMMEDIATE_BATCHES_MAX = 2;
    /**
     * A batch of this size shows that its lane is under load. A second batch then lingers too, because each request
     * costs the cluster a log entry, and the first threads that a response wakes would form a tiny one.
     */
    static final int LOADED_JOBS_MIN = 16;
    /** The unfinished batches of a lane, which are enough to hide the round trip. */
    private static final int BATCHES_MAX = 4;

    /** Unlike a monitor, it does not pin a virtual thread. */
    private final ReentrantLock lock = new ReentrantLock();

    private final SubmitWindow window = new SubmitWindow();
    private final Map<Object, Lane> lanes = new HashMap<>();
    private final Map<Object, SubmitCall> newestByKey = new HashMap<>();
    /** The lanes that may be able to start a batch. It is empty while the lock is free. */
    private final Deque<Lane> changed = new ArrayDeque<>();

    /** The submits that the cluster limits together. A lane exists only while it has some. */
    static final class Lane {
        /** The cluster stores one response under a key, so the caller's own key needs its own request. */
        final boolean isShared;
        /** The submits that have neither a batch nor a predecessor. */
        final Deque<SubmitCall> ready = new ArrayDeque<>();
        /** Why the latest attempt must be repeated, or null if it need not. */
        volatile RaftsmanException lastFailure;

        private int calls;
        private int batches;
        /** The size of the largest recent batch. It halves with each smaller one. */
        private volatile int peakJobs;

        Lane(boolean isShared) {
            this.isShared = isShared;
        }

        boolean isLoaded() {
            return peakJobs >= LOADED_JOBS_MIN;
        }

        private boolean canStartBatch() {
            int immediateLimit = isLoaded() ? 1 : IMMEDIATE_BATCHES_MAX;
            int limit = isShared ? BATCHES_MAX : SubmitWindow.REQUESTS_MAX;
            return !ready.isEmpty() && batches < (ready.element().lingers ? immediateLimit : limit);
        }
    }

    /** Appends a submit, which must {@link #leave} later. */
    void add(SubmitCall call) {
        lock.lock();
        try {
            Lane lane = lanes.computeIfAbsent(call.laneKey, any -> new Lane(call.requestId == null));
            call.lane = lane;
            lane.calls++;
            for (Object key : call.orderKeys) {
                SubmitCall earlier = newestByKey.put(key, call);
                if (earlier != null && !call.predecessors.contains(earlier)) {
                    earlier.successors.add(call);
                    call.predecessors.add(earlier);
                }
            }
            if (call.predecessors.isEmpty()) {
                call.lingers = lane.isShared && lane.ready.isEmpty();
                lane.ready.add(call);
                startBatches(lane);
            }
        } finally {
            lock.unlock();
        }
    }

    void stopLingering(SubmitCall call) {
        lock.lock();
        try {
            call.lingers = false;
            startBatches(call.lane);
        } finally {
            lock.unlock();
        }
    }

    /** Sets the content of the request, or returns false if the sender must wait for room in the window. */
    boolean beginAttempt(SubmitCall sender, ApiClient.Request request) {
        lock.lock();
        try {
            boolean hasRoom = window.enter(sender.batch.chars());
            if (hasRoom) {
                sender.batch.beginAttempt(request);
            }
            return hasRoom;
        } finally {
            lock.unlock();
        }
    }

    void failAttempt(SubmitCall sender, RaftsmanException failure, boolean maybeDone) {
        lock.lock();
        try {
            window.leave();
            sender.lane.lastFailure = failure instanceof UnavailableException ? failure : null;
            sender.batch.setMaybeDone(maybeDone);
        } finally {
            lock.unlock();
        }
    }

    void split(SubmitCall sender) {
        lock.lock();
        try {
            sender.batch.split();
            replaceSender(sender);
        } finally {
            lock.unlock();
        }
    }

    /** Gives each member of the request its result, or the failure if the response is null. */
    void settle(SubmitCall sender, Map<String, Object> response, RaftsmanException failure) {
        List<SubmitCall> settled;
        lock.lock();
        try {
            if (response != null) {
                sender.lane.lastFailure = null;
            }
            settled = sender.batch.settle(response, failure);
            replaceSender(sender);
        } finally {
            lock.unlock();
        }
        settled.forEach(SubmitCall::wake);
    }

    /**
     * Records that the caller no longer waits, and returns whether its job may have been accepted. The call keeps its
     * place, so that its successors cannot overtake its predecessors.
     */
    boolean leave(SubmitCall call) {
        lock.lock();
        try {
            call.hasLeft = true;
            call.lingers = false;
            if (call.isSender) {
                replaceSender(call);
            }
            startBatches(call.lane);
            return call.maybeDone;
        } finally {
            lock.unlock();
        }
    }

    boolean isEmpty() {
        lock.lock();
        try {
            return lanes.isEmpty();
        } finally {
            lock.unlock();
        }
    }

    private void replaceSender(SubmitCall sender) {
        window.leave();
        sender.isSender = false;
        if (!sender.batch.chooseSender()) {
            end(sender.batch);
            startBatches(sender.lane);
        }
    }

    private void startBatches(Lane first) {
        for (Lane lane = first; lane != null; lane = changed.poll()) {
            while (lane.canStartBatch()) {
                SubmitBatch batch = new SubmitBatch(lane);
                lane.batches++;
                lane.peakJobs = Math.max(batch.members.size(), lane.peakJobs / 2);
                if (!batch.chooseSender()) {
                    end(batch);
                }
            }
        }
    }

    private void end(SubmitBatch batch) {
        SubmitCall first = batch.members.get(0);
        first.lane.batches--;
        first.lane.calls -= batch.members.size();
        if (first.lane.calls == 0) {
            lanes.remove(first.laneKey);
        }
        for (SubmitCall call : batch.members) {
            call.orderKeys.forEach(key -> newestByKey.remove(key, call));
            for (SubmitCall later : call.successors) {
                later.predecessors.remove(call);
                if (later.predecessors.isEmpty() && later.batch == null) {
                    later.lane.ready.add(later);
                    changed.add(later.lane);
                }
            }
        }
    }
}
