package io.github.raftsman.lts;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.github.ltsopensource.core.exception.CronException;
import com.github.ltsopensource.core.support.CronExpressionUtils;
import java.lang.reflect.Method;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Paths;
import java.time.Instant;
import java.time.ZoneId;
import java.util.Date;
import java.util.Random;
import org.junit.jupiter.api.Test;

/** Compares {@link CronExpressionUtils} with the class in LTS's published jar. */
class CronExpressionUtilsTest {
    private static final long SEED = 89;
    private static final String[] SECONDS = {"0", "*", "0/15", "5,10-12", "50-10/7", "0/90", "/20"};
    private static final String[] HOURS = {"0", "*", "9-17", "22-2", "3/5", "1,13"};
    private static final String[] DAYS = {
        "* ?", "1 ?", "31 ?", "1/10 ?", "*/7 ?", "28-3 ?", "L ?", "L-3 ?", "LW ?", "1W ?", "15W ?",
        "? *", "? 1", "? MON-FRI", "? fri-mon", "? 2-6/2", "? MON-FRI/2", "? L", "? 6L", "? FRIL", "? 2#1", "? SUN#5",
    };
    private static final String[] MONTHS = {"*", "*", "2", "JAN,JUL", "NOV-FEB", "2/3"};
    private static final String[] YEARS = {"", "", " *", " 2031", " 2020-2035/5", " 2001"};

    private static URLClassLoader published() throws Exception {
        return new URLClassLoader(new URL[] {Paths.get(System.getProperty("lts.published")).toUri().toURL()}, null);
    }

    private static String any(Random random, String[] values) {
        return values[random.nextInt(values.length)];
    }

    @Test
    void next_times_equal_those_of_lts() throws Exception {
        try (URLClassLoader lts = published()) {
            Method original = lts.loadClass(CronExpressionUtils.class.getName()).getMethod("getNextTriggerTime", String.class, Date.class);
            Random random = new Random(SEED);
            for (int i = 0; i < 2_000; i++) {
                String[] days = any(random, DAYS).split(" ");
                String expression = String.join(" ", any(random, SECONDS), any(random, SECONDS), any(random, HOURS), days[0], any(random, MONTHS), days[1])
                        + any(random, YEARS);
                Date after = new Date(1_800_000_000_000L + random.nextInt(100_000_000) * 997L);
                assertEquals(original.invoke(null, expression, after), CronExpressionUtils.getNextTriggerTime(expression, after),
                        "seed " + SEED + ": " + expression + " after " + after);
            }
        }
    }

    @Test
    void validity_equals_that_of_lts() throws Exception {
        String[] expressions = {
            "0 0 9 * * ?", "0 0 9 30 2 ?", "", "0 9 * * *", "0 0 9 * * *", "0 0 9 ? * ?", "60 0 9 * * ?", "0 0 24 * * ?", "0 0 9 32 * ?",
            "0 0 9 * 13 ?", "0 0 9 ? * 8", "0 0 9 ? * XYZ", "0 0 9 ? * 2#6", "0 0 9 L,5 * ?", "? 0 9 * * ?", "a b c d e f",
        };
        try (URLClassLoader lts = published()) {
            Method original = lts.loadClass(CronExpressionUtils.class.getName()).getMethod("isValidExpression", String.class);
            for (String expression : expressions) {
                assertEquals(original.invoke(null, expression), CronExpressionUtils.isValidExpression(expression), expression);
            }
        }
        assertThrows(CronException.class, () -> CronExpressionUtils.getNextTriggerTime("0 9 * * *"));
    }

    @Test
    void a_gap_is_skipped_and_an_overlap_uses_its_second_pass() {
        CronTimes nightly = new CronTimes("0 30 2 * * ?");
        ZoneId berlin = ZoneId.of("Europe/Berlin");
        assertEquals(Instant.parse("2030-04-01T00:30:00Z"), nightly.next(Instant.parse("2030-03-30T12:00:00Z"), berlin));
        assertEquals(Instant.parse("2030-10-27T01:30:00Z"), nightly.next(Instant.parse("2030-10-26T12:00:00Z"), berlin));
    }
}
