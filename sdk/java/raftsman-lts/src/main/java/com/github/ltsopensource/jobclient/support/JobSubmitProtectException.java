package com.github.ltsopensource.jobclient.support;

import com.github.ltsopensource.core.exception.JobSubmitException;

/**
 * The client exceeded its submit rate limit. Raftsman never throws it: a busy cluster responds with BUSY, and the
 * client retries.
 */
public class JobSubmitProtectException extends JobSubmitException {
    private static final long serialVersionUID = 1L;

    public JobSubmitProtectException(int maxQps) {
        this(maxQps, (String) null);
    }

    public JobSubmitProtectException(int maxQps, String message) {
        this(maxQps, message, null);
    }

    public JobSubmitProtectException(int maxQps, String message, Throwable cause) {
        super("submit rate limit of " + maxQps + " per second exceeded" + (message == null ? "" : ": " + message), cause);
    }

    public JobSubmitProtectException(int maxQps, Throwable cause) {
        this(maxQps, null, cause);
    }
}
