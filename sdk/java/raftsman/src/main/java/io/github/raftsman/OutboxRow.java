package io.github.raftsman;

import io.github.raftsman.internal.JsonReader.Verbatim;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;

/** A checked job and its text for the outbox. Payloads are readable in that text, and arrive byte for byte. */
final class OutboxRow {
    /** The cluster's limit for the JSON of one job. */
    private static final int BYTES_MAX = 12 << 20;

    final Job job;
    final String text;

    /** Takes a job that has its defaults, and throws if the cluster would reject it. */
    OutboxRow(Job job) {
        JobChecks.requireValid(job);
        this.job = job;
        this.text = withReadablePayloads(job).toJson();
        int bytes = text.getBytes(StandardCharsets.UTF_8).length;
        if (bytes > BYTES_MAX) {
            String problem = "has " + bytes + " bytes as an outbox row; at most " + BYTES_MAX + " are allowed";
            throw InvalidRequestException.ofField("job", problem, "the job " + problem);
        }
    }

    private static Job withReadablePayloads(Job job) {
        List<Map<String, Object>> steps = Json.objects(job.json(), "steps");
        steps.replaceAll(step -> withReadablePayloads(Job.ofJson(step)).json());
        Job readable = steps.isEmpty() ? job : job.with("steps", steps);
        byte[] payload = Json.bytes(job.json(), "payload");
        if (payload == null) {
            return readable;
        }
        String text;
        try {
            text = StandardCharsets.UTF_8
                    .newDecoder()
                    .decode(ByteBuffer.wrap(payload))
                    .toString();
        } catch (CharacterCodingException e) {
            return readable.without("payload");
        }
        // The cluster stores a string as its UTF-8 bytes, and any other value as it is written.
        return readable.without("payload_base64")
                .with("payload", JsonSyntax.isObjectOrArray(text) ? new Verbatim(text) : text);
    }
}
