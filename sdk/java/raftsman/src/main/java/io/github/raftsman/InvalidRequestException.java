package io.github.raftsman;

import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;

/** The request is invalid. {@link #fieldViolations} lists the fields to correct. */
public final class InvalidRequestException extends RaftsmanException {
    private static final long serialVersionUID = 1L;

    /** The problem with each invalid field, by field path. */
    private final LinkedHashMap<String, String> fields;

    InvalidRequestException(String reason, String message, Map<String, String> fields) {
        super(reason, message, false, false, null);
        this.fields = new LinkedHashMap<>(fields);
    }

    /** Returns the error for one field that the SDK itself rejects. */
    static InvalidRequestException ofField(String field, String problem, String message) {
        return new InvalidRequestException("INVALID_ARGUMENT", message, Collections.singletonMap(field, problem));
    }

    @Override
    public Map<String, String> fieldViolations() {
        return Collections.unmodifiableMap(fields);
    }
}
