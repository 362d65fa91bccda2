package io.github.raftsman;

import java.util.Map;

/**
 * Input that replaces a job's own for one run; see {@link JobHandle#trigger(RunOverrides, String)}. The payload and
 * the parameters may have 64 KiB in total. Each setter returns a modified copy.
 */
public final class RunOverrides {
    /** Holds the fields, which have the same names and encoding as those of a job. */
    private final Job fields;

    private RunOverrides(Job fields) {
        this.fields = fields;
    }

    /**
     * Creates overrides that change nothing.
     *
     * @return overrides with no fields set
     */
    public static RunOverrides create() {
        return new RunOverrides(Job.changes());
    }

    /**
     * Replaces the payload with text.
     *
     * @param text the payload of this run
     * @return a modified copy
     */
    public RunOverrides payload(String text) {
        return new RunOverrides(fields.payload(text));
    }

    /**
     * Replaces the payload with bytes.
     *
     * @param bytes the payload of this run
     * @return a modified copy
     */
    public RunOverrides payload(byte[] bytes) {
        return new RunOverrides(fields.payload(bytes));
    }

    /**
     * Replaces the media type of the payload. Default: the job's media type.
     *
     * @param mediaType a type such as {@code application/json}
     * @return a modified copy
     */
    public RunOverrides contentType(String mediaType) {
        return new RunOverrides(fields.contentType(mediaType));
    }

    /**
     * Adds a parameter to the job's own, or replaces the one with the same name.
     *
     * @param name the parameter's name, which must not be that of a secret parameter
     * @param value the parameter's value; null becomes an empty string
     * @return a modified copy
     */
    public RunOverrides param(String name, String value) {
        return new RunOverrides(fields.param(name, value));
    }

    Map<String, Object> json() {
        return fields.json();
    }

    @Override
    public String toString() {
        return fields.toJson();
    }
}
