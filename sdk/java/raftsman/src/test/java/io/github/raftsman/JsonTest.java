package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.Collections;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class JsonTest {
    @ParameterizedTest
    @ValueSource(strings = {"", "订单-7 🚚", "\"\\\b\f\n\r\t\u0000\u001f\u007f", "</script>\u2028"})
    void stringRoundTrips(String text) {
        assertEquals(
                text, Json.read(Json.write(Collections.singletonMap("a", text))).get("a"));
    }

    @Test
    void allValueTypesAreParsed() {
        Map<String, Object> read = Json.read(
                " {\"a\" : [1, -2.5e1, true, null, {}], \"b\": \"\\u8ba2\\uD83D\\uDE9A\\/\", \"n\": 18446744073709551615} ");
        assertEquals(Arrays.asList(1L, -25.0, true, null, Collections.emptyMap()), read.get("a"));
        assertEquals("订🚚/", read.get("b"));
        assertEquals(1.8446744073709552E19, read.get("n"));
    }

    @ParameterizedTest
    @ValueSource(
            strings = {
                "",
                "[]",
                "{",
                "{\"a\"}",
                "{\"a\":}",
                "{\"a\":1,}",
                "{} {}",
                "{\"a\":\"\\x\"}",
                "{\"a\":\"\\u12\"}",
                "{\"a\":truth}",
                "{'a':1}"
            })
    void malformedObjectIsRejected(String json) {
        assertThrows(IllegalArgumentException.class, () -> Json.read(json));
    }

    @Test
    void deepNestingIsRejectedWithoutStackOverflow() {
        String deep = String.join("", Collections.nCopies(100_000, "["));
        assertThrows(IllegalArgumentException.class, () -> Json.read("{\"a\":" + deep));
    }

    @Test
    void payloadBytesArePreserved() {
        assertEquals(
                "{\"id\":1.0000000000000000000001,\"a\":[\"}\"]}",
                payload("{\"payload\":{\"id\":1.0000000000000000000001,\"a\":[\"}\"]},\"b\":1}"));
        assertEquals("7", payload("{\"payload\":7}"));
        assertEquals("订", payload("{\"payload\":\"订\"}"));
        assertArrayEquals(
                new byte[] {0, -1},
                Json.bytes(Json.read("{\"payload\":\"?\",\"payload_base64\":\"AP8=\"}"), "payload"));
        assertNull(Json.bytes(Collections.emptyMap(), "payload"));
    }

    private static String payload(String json) {
        return new String(Json.bytes(Json.read(json), "payload"), StandardCharsets.UTF_8);
    }

    @Test
    void timesAndDurationsUseTheApiFormats() {
        assertEquals("2031-04-05T06:07:08.009Z", Json.time(Instant.parse("2031-04-05T06:07:08.009123Z")));
        assertEquals(
                Instant.parse("2031-04-05T06:07:08.009Z"),
                Json.instant(Json.read("{\"a\":\"2031-04-05T08:07:08.009+02:00\"}"), "a"));
        assertEquals("1ms", Json.duration(Duration.ofNanos(1)));
        assertEquals("90000ms", Json.duration(Duration.ofSeconds(90)));
        assertEquals(Duration.ofMillis(1_500), Json.duration(Json.read("{\"a\":\"1.5s\"}"), "a"));
        assertEquals(Duration.ofMillis(250), Json.duration(Json.read("{\"a\":\"250ms\"}"), "a"));
        assertEquals(Duration.ofMinutes(90), Json.duration(Json.read("{\"a\":\"1h30m\"}"), "a"));
        assertThrows(IllegalArgumentException.class, () -> Json.duration(Json.read("{\"a\":\"7\"}"), "a"));
    }
}
