package io.github.raftsman;

import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Buffers one execution's job log lines until the cluster acknowledges them. Lines are numbered from 1.
 *
 * <p>If the lines exceed the size limit, only the first and last ones are retained. The cluster infers the number of
 * dropped lines from the gap in the numbering.
 */
final class LogBuffer {
    private static final int LINE_CHARS_MAX = 2_048;
    private static final int CALL_LINES_MAX = 1_000;
    /** In a result, each line counts this many bytes in addition to its text. */
    private static final int RESULT_LINE_OVERHEAD = 32;

    /** Half of the cluster's log size limit for one execution. */
    private final int halfBytes;
    /** Lines that are ready to send. */
    private final Deque<Line> head = new ArrayDeque<>();
    /** Lines added after the first half of the limit was used up. They are sent when the execution ends. */
    private final Deque<Line> tail = new ArrayDeque<>();

    private long lastNumber;
    private int headBytes;
    private int tailBytes;

    LogBuffer(int bytesMax) {
        this.halfBytes = bytesMax / 2;
    }

    /** Restores the lines that an earlier process obtained from {@link #unacknowledged}. */
    static LogBuffer restore(List<Map<String, Object>> unacknowledged) {
        LogBuffer lines = new LogBuffer(0);
        for (Map<String, Object> json : unacknowledged) {
            lines.head.add(new Line(Json.number(json, "number", 0), 0, json));
        }
        return lines;
    }

    /** Returns the sendable lines that the cluster has not acknowledged. */
    synchronized List<Map<String, Object>> unacknowledged() {
        List<Map<String, Object>> unacknowledged = new ArrayList<>();
        for (Line line : head) {
            unacknowledged.add(line.json);
        }
        return unacknowledged;
    }

    private static final class Line {
        final long number;
        final int bytes;
        final Map<String, Object> json;

        Line(long number, int bytes, Map<String, Object> json) {
            this.number = number;
            this.bytes = bytes;
            this.json = json;
        }

        static Line now(long number, LogLevel level, String text) {
            Map<String, Object> json = new LinkedHashMap<>();
            json.put("number", number);
            json.put("time", Json.time(Instant.now()));
            json.put("level", level.name());
            json.put("text", text);
            return new Line(number, text.getBytes(StandardCharsets.UTF_8).length + 1, json);
        }
    }

    /** Adds a message, splitting it at line breaks and at the maximum line length. */
    synchronized void add(LogLevel level, String text) {
        for (String line : text.split("\r?\n", -1)) {
            int at = 0;
            do {
                int end = Math.min(line.length(), at + LINE_CHARS_MAX);
                boolean splitsSurrogatePair = end < line.length() && Character.isHighSurrogate(line.charAt(end - 1));
                end -= splitsSurrogatePair ? 1 : 0;
                add(Line.now(++lastNumber, level, line.substring(at, end)));
                at = end;
            } while (at < line.length());
        }
    }

    private void add(Line line) {
        if (tail.isEmpty() && headBytes + line.bytes <= halfBytes) {
            head.add(line);
            headBytes += line.bytes;
            return;
        }
        tail.add(line);
        tailBytes += line.bytes;
        while (tailBytes > halfBytes && tail.size() > 1) {
            tailBytes -= tail.remove().bytes;
        }
    }

    /** Marks the end of the execution, which makes the held-back last lines ready to send. */
    synchronized void end() {
        head.addAll(tail);
        tail.clear();
    }

    synchronized boolean hasPending() {
        return !head.isEmpty();
    }

    /** Returns the next batch of consecutively numbered lines. They stay buffered until they are acknowledged. */
    synchronized List<Map<String, Object>> nextBatch() {
        List<Map<String, Object>> batch = new ArrayList<>();
        long number = head.isEmpty() ? 0 : head.peek().number;
        for (Line line : head) {
            if (line.number != number || batch.size() == CALL_LINES_MAX) {
                break;
            }
            batch.add(line.json);
            number++;
        }
        return batch;
    }

    /** Returns the pending lines if all of them fit into a result, and otherwise none. */
    synchronized List<Map<String, Object>> linesForResult(int bytesMax) {
        List<Map<String, Object>> batch = nextBatch();
        int bytes = 0;
        for (Map<String, Object> line : batch) {
            bytes += Json.text(line, "text", "").getBytes(StandardCharsets.UTF_8).length + RESULT_LINE_OVERHEAD;
        }
        return batch.size() == head.size() && bytes <= bytesMax ? batch : Collections.emptyList();
    }

    /** Returns a warning with the number of the last pending line. The cluster counts the lines before it as dropped. */
    synchronized LogBuffer lossMarker() {
        LogBuffer marker = new LogBuffer(0);
        if (!head.isEmpty()) {
            marker.head.add(Line.now(head.getLast().number, LogLevel.WARN, "this log line could not be delivered"));
        }
        return marker;
    }

    /** Removes the given number of lines, which the cluster has stored or discarded. */
    synchronized void acknowledge(int lines) {
        for (int i = 0; i < lines; i++) {
            head.remove();
        }
    }
}
