package io.github.raftsman;

/** A setting, such as an address or a certificate file, is invalid. No request was sent. */
public final class SettingException extends RaftsmanException {
    private static final long serialVersionUID = 1L;

    SettingException(String message) {
        this(message, null);
    }

    SettingException(String message, Throwable cause) {
        super("SETTING_INVALID", message, false, false, cause);
    }
}
