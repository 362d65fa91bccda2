package io.github.raftsman.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.Nulls;
import com.fasterxml.jackson.annotation.OptBoolean;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.cfg.CoercionAction;
import com.fasterxml.jackson.databind.cfg.CoercionInputShape;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import com.fasterxml.jackson.datatype.jsr310.deser.LocalDateTimeDeserializer;
import io.github.raftsman.JsonCodec;
import io.github.raftsman.jackson.Jackson2Codec;
import io.github.raftsman.jackson.Jackson3Codec;
import java.io.IOException;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.time.DayOfWeek;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.format.DateTimeFormatter;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TimeZone;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import tools.jackson.databind.json.JsonMapper;

/** Tests both versions of Jackson with the default mapper and with an application's. This module has records. */
class CodecsTest {
    record Line(long quantity, BigDecimal price, int[] sizes, BigInteger serial) {}

    record Visit(
            OffsetDateTime due,
            List<String> tags,
            @JsonSetter(nulls = Nulls.AS_EMPTY) List<String> filter) {}

    record Sample(
            Byte level,
            Float ratio,
            Double mass,
            Boolean flag,
            Integer count,
            int[] sizes,
            float[] ratios,
            List<Byte> levels,
            LocalDateTime time,
            LocalDate day,
            DayOfWeek weekday,
            Sample next) {}

    record Configured(
            @JsonFormat(pattern = "yyyy-MM-dd'T'HH:mm:ss'Z'")
            LocalDateTime time,

            @JsonFormat(lenient = OptBoolean.TRUE) LocalDate day,
            @JsonSetter(contentNulls = Nulls.SKIP) int[] sizes) {}

    static class Primitives {
        public byte level = 1;
        public boolean flag;
        public int count;
    }

    record Groups(Map<String, Set<String>> byName, List<String> list, Set<String> ordered) {}

    @Retention(RetentionPolicy.RUNTIME)
    @Target(ElementType.TYPE_USE)
    @interface Nullable {}

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "type")
    @JsonSubTypes(@JsonSubTypes.Type(value = Refund.class, name = "refund"))
    interface Event {}

    record Refund(
            @JsonAlias("id") long order,
            Optional<String> note,
            @Nullable Refund previous) implements Event {}

    static Stream<JsonCodec> codecs() {
        return Stream.of(
                new Jackson2Codec(),
                new Jackson3Codec(),
                new Jackson2Codec(
                        new ObjectMapper().findAndRegisterModules().enable(SerializationFeature.INDENT_OUTPUT)),
                new Jackson3Codec(JsonMapper.builder()
                        .enable(tools.jackson.databind.SerializationFeature.INDENT_OUTPUT)
                        .build()));
    }

    private static byte[] json(String text) {
        return text.replace('\'', '"').getBytes(StandardCharsets.UTF_8);
    }

    @ParameterizedTest
    @MethodSource("codecs")
    void fractionDoesNotFitAnInteger(JsonCodec codec) throws IOException {
        Map.of("quantity", "19.99", "sizes", "[1.0, 1.5]", "serial", "9007199254740993.5")
                .forEach((field, value) -> assertThatThrownBy(
                                () -> codec.decode(json("{'" + field + "':" + value + "}"), Line.class))
                        .hasMessageStartingWith("field \"" + field)
                        .hasMessageNotContainingAny("CoercionConfig", "REDACTED"));
        assertThat(codec.decode(json("{'quantity':5.0,'price':5.00}"), Line.class))
                .isEqualTo(new Line(5, new BigDecimal("5.00"), null, null));
    }

    @ParameterizedTest
    @MethodSource("codecs")
    void offsetAndNullAreKept(JsonCodec codec) throws IOException {
        assertThat(codec.decode(json("{'due':'2031-01-01T02:00:00+08:00','tags':null,'filter':null}"), Visit.class))
                .isEqualTo(new Visit(OffsetDateTime.parse("2031-01-01T02:00+08:00"), null, List.of()));
    }

    @ParameterizedTest
    @MethodSource("codecs")
    void valueThatWouldChangeIsRejected(JsonCodec codec) {
        String[][] cases = {
            {"level", "200"},
            {"level", "'200'"},
            {"level", "200.0"},
            {"levels", "[200]"},
            {"ratio", "1e60"},
            {"ratio", "1e-60"},
            {"ratios", "[1, 1e60]"},
            {"mass", "1e999"},
            {"flag", "7"},
            {"flag", "''"},
            {"count", "''"},
            {"count", "' '"},
            {"sizes", "[1, null]"},
            {"sizes", "['']"},
            {"time", "'2031-01-01T10:00:00Z'"},
            {"day", "'2031-01-01T23:00:00Z'"},
            {"day", "'2031-01-01T23:00:00'"}
        };
        for (String[] field : cases) {
            byte[] json = json("{'next':{'" + field[0] + "':" + field[1] + "}}");
            assertThatThrownBy(() -> codec.decodeExactly(json, Sample.class), String.join(": ", field))
                    .hasMessageStartingWith("field \"next." + field[0])
                    .hasMessageNotContainingAny("CoercionConfig", "REDACTED");
        }
        for (String json : List.of("{'level':200}", "{'flag':7}", "{'count':''}")) {
            assertThatThrownBy(() -> codec.decodeExactly(json(json), Primitives.class), json)
                    .hasMessageStartingWith("field ");
        }
    }

    @ParameterizedTest
    @MethodSource("codecs")
    void wrongNumberIsNeverTolerated(JsonCodec codec) {
        for (String json : List.of("{'level':200}", "{'ratio':1e60}", "{'sizes':[null]}", "{'sizes':['']}")) {
            assertThatThrownBy(() -> codec.decode(json(json), Sample.class), json)
                    .hasMessageStartingWith("field ");
        }
        for (String json : List.of("{'count':''}", "{'count':' '}")) {
            assertThatThrownBy(() -> codec.decode(json(json), Primitives.class), json)
                    .hasMessageStartingWith("field ");
        }
    }

    @ParameterizedTest
    @MethodSource("codecs")
    void losslessConversionsRemain(JsonCodec codec) throws IOException {
        Sample sample = (Sample) codec.decodeExactly(
                json("{'level':-128,'ratio':'Infinity','mass':0.0e-9,'flag':1,'count':'5','ratios':[0.1],"
                        + "'levels':[null],'time':'2031-01-01T10:00','day':'2031-01-01T00:00:00','weekday':1}"),
                Sample.class);
        assertThat(sample)
                .extracting("level", "ratio", "mass", "flag", "count", "weekday")
                .containsExactly((byte) -128, Float.POSITIVE_INFINITY, 0.0, true, 5, DayOfWeek.TUESDAY);
        assertThat(sample.day().atTime(10, 0)).isEqualTo(sample.time());
        assertThat(codec.decode(json("{'flag':0}"), Primitives.class)).hasFieldOrPropertyWithValue("level", (byte) 1);
    }

    @ParameterizedTest
    @MethodSource("codecs")
    void annotationsTakePrecedence(JsonCodec codec) throws IOException {
        Configured configured = (Configured) codec.decodeExactly(
                json("{'time':'2031-01-01T10:00:00Z','day':'2031-01-01T10:00:00Z','sizes':[1,null]}"),
                Configured.class);
        assertThat(configured.day().atTime(10, 0)).isEqualTo(configured.time());
        assertThat(configured.sizes()).containsExactly(1);
    }

    @Test
    void mapperSettingsTakePrecedence() throws IOException {
        ObjectMapper second = new ObjectMapper()
                .registerModule(new JavaTimeModule()
                        .addDeserializer(
                                LocalDateTime.class, new LocalDateTimeDeserializer(DateTimeFormatter.ISO_DATE_TIME)));
        second.coercionConfigDefaults().setCoercion(CoercionInputShape.EmptyString, CoercionAction.AsNull);
        JsonMapper third = JsonMapper.builder()
                .defaultTimeZone(TimeZone.getTimeZone("Europe/London"))
                .withCoercionConfig(
                        tools.jackson.databind.type.LogicalType.Integer,
                        config -> config.setCoercion(
                                tools.jackson.databind.cfg.CoercionInputShape.EmptyString,
                                tools.jackson.databind.cfg.CoercionAction.AsNull))
                .build();
        for (JsonCodec codec : List.of(new Jackson2Codec(second), new Jackson3Codec(third))) {
            assertThat(codec.decodeExactly(json("{'count':'','time':'2031-01-01T10:00:00Z'}"), Sample.class))
                    .extracting("count", "time")
                    .containsExactly(null, LocalDateTime.parse("2031-01-01T10:00"));
        }
    }

    @ParameterizedTest
    @MethodSource("codecs")
    void nullHasNoneOfTheRequiredFields(JsonCodec codec) throws IOException {
        assertThatThrownBy(() -> codec.checkFields(json("null"), Line.class)).hasMessageContaining("null");
        codec.checkFields(json("null"), List.class);
    }

    @ParameterizedTest
    @MethodSource("codecs")
    void onlyUnorderedCollectionsAreSorted(JsonCodec codec) throws IOException {
        Groups groups = new Groups(
                Map.of("zz", Set.of("d\\", "c\",", "b]", "a{", "安"), "m", Set.of(), "aaa", Set.of("x")),
                List.of("b", "a"),
                Collections.unmodifiableSet(new LinkedHashSet<>(List.of("b", "a"))));
        assertThat(new String(codec.encode(groups, Groups.class), StandardCharsets.UTF_8).replace('"', '\''))
                .isEqualToIgnoringWhitespace("{'byName':{'aaa':['x'],'m':[],'zz':['a{','b]','c\\',','d\\\\','安']},"
                        + "'list':['b','a'],'ordered':['b','a']}");
    }

    @ParameterizedTest
    @MethodSource("codecs")
    void onlyRequiredFieldsMustBePresent(JsonCodec codec) throws IOException {
        codec.checkFields(json("{'type':'refund','order':0}"), Event.class);
        codec.checkFields(json("{'id':7,'type':'refund'}"), Event.class);
        for (String fields : List.of("", ",'order':null", ",'order':1,'previous':{'type':'refund','note':'x'}")) {
            assertThatThrownBy(() -> codec.checkFields(json("{'type':'refund'" + fields + "}"), Event.class))
                    .hasMessageContaining("the field \"order\" is missing");
        }
    }

    @Test
    void applicationMapperIsNotModified() throws IOException {
        ObjectMapper mapper = new ObjectMapper();
        new Jackson2Codec(mapper).checkFields(json("{'byName':null,'list':null,'ordered':null}"), Groups.class);
        assertThat(mapper.readValue(json("{'list':null}"), Groups.class).list()).isNull();
        JsonMapper third = new JsonMapper();
        new Jackson3Codec(third).decode(json("1"), Byte.class);
        assertThat(mapper.readValue("\"\"", Integer.class)).isNull();
        assertThat(third.readValue("\"\"", Integer.class)).isNull();
        assertThat(third.rebuild().build().readValue("\"\"", Integer.class)).isNull();
    }
}
