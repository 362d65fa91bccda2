package io.github.raftsman;

import java.util.Arrays;
import java.util.List;

/**
 * A thread that knows whether its job may have noticed the interrupt of a stop request. The flag alone cannot tell,
 * because a loop may test it without clearing it, and a handler of InterruptedException usually sets it again.
 */
final class JobThread extends Thread {
    /** The JDK clears the flag while it loads a class, and then sets it again. The job sees none of that. */
    private static final List<String> CLASS_READERS =
            Arrays.asList("sun.misc.Resource", "jdk.internal.loader.Resource");

    private volatile boolean hasExposedInterrupt;

    JobThread(Runnable task, String name) {
        super(task, name);
    }

    /** An interrupt makes the operation on a channel fail, and leaves the flag set. */
    void interruptForStop() {
        hasExposedInterrupt = false;
        boolean wasInChannel = isInChannel();
        super.interrupt();
        if (wasInChannel || isInChannel()) {
            hasExposedInterrupt = true;
        }
    }

    /** Applies after {@link #interruptForStop}. */
    boolean hasNoticedInterrupt() {
        return !super.isInterrupted() || hasExposedInterrupt;
    }

    @Override
    public void interrupt() {
        StackTraceElement[] stack = new Throwable().getStackTrace();
        if (stack.length < 2 || !CLASS_READERS.contains(stack[1].getClassName())) {
            hasExposedInterrupt = true;
        }
        super.interrupt();
    }

    @Override
    public boolean isInterrupted() {
        boolean isInterrupted = super.isInterrupted();
        if (isInterrupted) {
            hasExposedInterrupt = true;
        }
        return isInterrupted;
    }

    private boolean isInChannel() {
        return Arrays.stream(getStackTrace())
                .map(StackTraceElement::getClassName)
                .anyMatch(name -> name.startsWith("java.nio.channels.")
                        || (name.startsWith("sun.nio.ch.") && name.contains("Channel")));
    }
}
