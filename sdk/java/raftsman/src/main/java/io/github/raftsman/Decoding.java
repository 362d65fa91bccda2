package io.github.raftsman;

/** The options for decoding payloads. An option applies if either the worker or the job enables it. */
final class Decoding {
    static final Decoding DEFAULT = new Decoding(false, false, false);

    final boolean retriesUndecodable;
    final boolean rejectsMissingFields;
    final boolean rejectsLossyValues;

    Decoding(boolean retriesUndecodable, boolean rejectsMissingFields, boolean rejectsLossyValues) {
        this.retriesUndecodable = retriesUndecodable;
        this.rejectsMissingFields = rejectsMissingFields;
        this.rejectsLossyValues = rejectsLossyValues;
    }

    Decoding retryUndecodable(boolean retries) {
        return new Decoding(retries, rejectsMissingFields, rejectsLossyValues);
    }

    Decoding rejectMissingFields(boolean rejects) {
        return new Decoding(retriesUndecodable, rejects, rejectsLossyValues);
    }

    Decoding rejectLossyValues(boolean rejects) {
        return new Decoding(retriesUndecodable, rejectsMissingFields, rejects);
    }

    Decoding or(Decoding other) {
        return new Decoding(
                retriesUndecodable || other.retriesUndecodable,
                rejectsMissingFields || other.rejectsMissingFields,
                rejectsLossyValues || other.rejectsLossyValues);
    }
}
