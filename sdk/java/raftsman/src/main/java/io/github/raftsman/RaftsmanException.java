package io.github.raftsman;

import java.util.Collections;
import java.util.Map;

/**
 * A call that was refused or failed. Its message says what to do; its subclasses are what a program may want to tell apart.
 *
 * <p>What an act on a job meant, such as that the job had ended before, is an {@link Outcome} and no exception.
 */
public class RaftsmanException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    /** Why. */
    private final String reason;
    /** Whether the same call may be made again. */
    private final boolean retryable;
    /** Whether it may have been done. */
    private final boolean maybeDone;

    RaftsmanException(String reason, String message, boolean retryable, boolean maybeDone, Throwable cause) {
        super(Secrets.redact(message), Secrets.redact(cause));
        this.reason = reason;
        this.retryable = retryable;
        this.maybeDone = maybeDone;
    }

    /**
     * Why, in one word.
     *
     * @return such as {@code JOB_NOT_FOUND}: the manual's page on errors lists them with their cures
     */
    public String reason() {
        return reason;
    }

    /**
     * Whether the same call may be made again as it is.
     *
     * @return true after failures that pass, all of which were repeated until the client's patience was over
     */
    public boolean isRetryable() {
        return retryable;
    }

    /**
     * Whether the call may have been done although it failed.
     *
     * @return false if it surely was not and will not be
     */
    public boolean maybeDone() {
        return maybeDone;
    }

    /**
     * The fields that are wrong, each with what is wrong and what would be right.
     *
     * @return by their paths, such as {@code cron.expression}; empty unless this is an {@link InvalidRequestException}
     */
    public Map<String, String> fieldViolations() {
        return Collections.emptyMap();
    }
}
