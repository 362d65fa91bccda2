package io.github.raftsman.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.Nulls;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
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
import java.time.OffsetDateTime;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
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
            @JsonSetter(nulls = Nulls.SET) List<String> filter) {}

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
                        .hasMessageContaining("[\"" + field));
        assertThat(codec.decode(json("{'quantity':5.0,'price':5.00}"), Line.class))
                .isEqualTo(new Line(5, new BigDecimal("5.00"), null, null));
    }

    @ParameterizedTest
    @MethodSource("codecs")
    void offsetIsKeptAndNullIsAnEmptyCollection(JsonCodec codec) throws IOException {
        assertThat(codec.decode(json("{'due':'2031-01-01T02:00:00+08:00','tags':null,'filter':null}"), Visit.class))
                .isEqualTo(new Visit(OffsetDateTime.parse("2031-01-01T02:00+08:00"), List.of(), null));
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
    }
}
