package io.github.raftsman;

import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Set;

/** Formats an exception as a job's error. A notification quotes only its beginning, which names the innermost cause. */
final class ErrorText {
    /** The cluster's limit for an error. */
    private static final int BYTES_MAX = 8 << 10;

    private static final int SUMMARY_BYTES_MAX = 180;
    /** Shortening each stack leaves room for the causes. */
    private static final int FRAMES_MAX = 30;

    private static final int CAUSE_FRAMES_MAX = 8;
    private static final String SDK_FRAME = "at " + Execution.class.getName() + ".runInScope(";

    private ErrorText() {}

    /** Returns the stack trace with all causes, omitting the SDK's frames below the job's code. */
    static String of(Throwable failure) {
        StringWriter output = new StringWriter();
        failure.printStackTrace(new PrintWriter(output, true));
        StringBuilder text = new StringBuilder();
        int framesLeft = FRAMES_MAX;
        for (String line : output.toString().split("\\R", -1)) {
            String content = line.trim();
            if (!line.startsWith("\t") || !content.startsWith("at ")) {
                text.append(line).append('\n');
                if (content.startsWith("Caused by: ") || content.startsWith("Suppressed: ")) {
                    framesLeft = CAUSE_FRAMES_MAX;
                }
            } else if (content.startsWith(SDK_FRAME)) {
                framesLeft = -1;
            } else if (framesLeft >= 0) {
                text.append(framesLeft > 0 ? line : "\t...").append('\n');
                framesLeft--;
            }
        }
        String trace = text.toString().trim();
        return Excerpt.of(
                failure.getCause() == null ? trace : summary(failure.toString(), failure) + '\n' + trace, BYTES_MAX);
    }

    /** Returns the frames of an exception that has no cause, each after a line break. */
    static String frames(Throwable failure) {
        String trace = of(failure);
        int start = trace.indexOf("\n\tat ");
        return start < 0 ? "" : trace.substring(start);
    }

    /** An exception whose own methods throw would end the thread, and leave the job executing in its slot forever. */
    static Throwable printable(Throwable failure) {
        try {
            failure.printStackTrace(new PrintWriter(new StringWriter(), true));
            return failure;
        } catch (RuntimeException | Error broken) {
            Throwable substitute =
                    new IllegalStateException(failure.getClass().getName() + " cannot be printed, because that throws "
                            + broken.getClass().getName());
            substitute.setStackTrace(failure.getStackTrace());
            return substitute;
        }
    }

    /** Adds the innermost cause to a message. A long message is shortened before the cause, and repeated after it. */
    static String withCause(String message, Throwable failure) {
        if (failure.getCause() == null) {
            return message;
        }
        String text = message == null ? failure.toString() : message;
        String summary = summary(text, failure);
        return summary.startsWith(text) ? summary : summary + '\n' + text;
    }

    private static String summary(String message, Throwable failure) {
        Set<Throwable> seen = Collections.newSetFromMap(new IdentityHashMap<>());
        Throwable innermost = failure;
        for (Throwable next = failure; next != null && seen.add(next); next = next.getCause()) {
            innermost = next;
        }
        return Excerpt.of(String.valueOf(message), SUMMARY_BYTES_MAX) + "\nCaused by: "
                + Excerpt.of(String.valueOf(innermost.toString()), BYTES_MAX / 4);
    }
}
