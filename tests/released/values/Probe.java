import io.github.raftsman.*;
import io.github.raftsman.jackson.*;
import java.io.IOException;
import java.io.PrintStream;
import java.math.*;
import java.nio.charset.StandardCharsets;
import java.time.*;
import java.util.*;
import java.util.logging.LogManager;

/** Decodes values with any release of the Java SDK; compare.py describes the input and output. The argument is Jackson's version. */
public class Probe {
    public record LongField(Long value) {}

    public record TimeField(LocalDateTime value) {}

    public record DateList(List<LocalDate> value) {}

    static final Map<String, List<Class<?>>> TYPES = Map.of(
            "scalar",
            List.of(Object.class, String.class, byte.class, int.class, Long.class, float.class, Double.class, boolean.class,
                    Boolean.class, BigDecimal.class, BigInteger.class, LocalDate.class, LocalDateTime.class, Instant.class,
                    OffsetDateTime.class, DayOfWeek.class),
            "list",
            List.of(List.class, int[].class, Integer[].class, double[].class, boolean[].class, String[].class),
            "object",
            List.of(Map.class, LongField.class, TimeField.class, DateList.class));

    public static void main(String[] args) throws IOException {
        LogManager.getLogManager().reset();
        JsonCodec codec = args[0].equals("2") ? new Jackson2Codec() : new Jackson3Codec();
        PrintStream output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        String[] lines = new String(System.in.readAllBytes(), StandardCharsets.UTF_8).split("\n");
        for (int index = 0; index < lines.length; index++) {
            String[] fields = lines[index].split("\t");
            for (Class<?> type : TYPES.get(fields[0])) {
                try {
                    Object[] value = {decode(codec, type, fields[1], fields[2])};
                    output.println(index + "\t" + type.getSimpleName() + "\t" + Arrays.deepToString(value));
                } catch (RuntimeException rejected) {
                    // Only accepted values are printed.
                }
            }
        }
    }

    static <T> T decode(JsonCodec codec, Class<T> type, String contentType, String text) {
        TaskTracker.Builder worker = TaskTracker.builder("default").codec(codec);
        if (contentType.isEmpty()) {
            worker.runner("probe", job -> Result.success(text));
            return JobTester.of(worker).run(JobDefinition.of("probe", Void.class, type), null).value();
        }
        List<T> received = new ArrayList<>();
        worker.runner(JobDefinition.of("probe", type, Boolean.class), (value, job) -> received.add(value));
        JobTester.of(worker).run(Job.of("probe").payload(text).contentType(contentType));
        return received.iterator().next();
    }
}
