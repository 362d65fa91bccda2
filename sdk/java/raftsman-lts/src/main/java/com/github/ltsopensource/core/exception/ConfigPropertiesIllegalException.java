package com.github.ltsopensource.core.exception;

/** A setting is invalid. The message describes the fix. */
public class ConfigPropertiesIllegalException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    public ConfigPropertiesIllegalException() {}

    public ConfigPropertiesIllegalException(String message) {
        super(message);
    }

    public ConfigPropertiesIllegalException(String message, Throwable cause) {
        super(message, cause);
    }

    public ConfigPropertiesIllegalException(Throwable cause) {
        super(cause);
    }
}
