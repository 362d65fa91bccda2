package io.github.raftsman;

/** The options for decoding payloads. An option applies if either the worker or the job enables it. */
final class Decoding {
    static final Decoding DEFAULT = new Decoding(false, false);

    final boolean retriesUndecodable;
    final boolean rejectsMissingFields;

    Decoding(boolean retriesUndecodable, boolean rejectsMissingFields) {
        this.retriesUndecodable = retriesUndecodable;
        this.rejectsMissingFields = rejectsMissingFields;
    }

    Decoding or(Decoding other) {
        return new Decoding(
                retriesUndecodable || other.retriesUndecodable, rejectsMissingFields || other.rejectsMissingFields);
    }
}
