package jst;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;

/**
 * Writes the evidence of a test run, in the formats of {@code src/history/format.rs}. The file is unbuffered, so its
 * lines survive a kill of the process.
 */
final class Recorder {
    static final ObjectMapper JSON = new ObjectMapper();

    /** Unlike a channel, a stream stays open when the writing thread is interrupted. */
    private final FileOutputStream file;

    Recorder(String path) throws IOException {
        file = new FileOutputStream(path, true);
    }

    static ObjectNode object() {
        return JSON.createObjectNode();
    }

    /** Appends one line. On Linux, {@code nanoTime} reads CLOCK_MONOTONIC, which all processes of the test run share. */
    synchronized void append(ObjectNode fields) {
        String line = object().put("t", System.nanoTime()).setAll(fields) + "\n";
        try {
            file.write(line.getBytes(StandardCharsets.UTF_8));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
