/** A job's payload. {@code sent} is the {@code System.nanoTime()} of a probe, and otherwise 0. */
public record Payload(long id, long sent, String pad) {}
