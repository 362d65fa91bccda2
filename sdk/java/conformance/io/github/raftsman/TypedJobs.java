package io.github.raftsman;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.Nulls;
import java.math.BigDecimal;
import java.time.OffsetDateTime;
import java.time.format.DateTimeFormatter;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.BiConsumer;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/** The typed jobs of the value and schedule cases. */
final class TypedJobs {
    static final Map<String, Kind<?>> KINDS = new LinkedHashMap<>();

    /** A job with its conversions from and to the suite's notation, which do not use the SDK's codec. */
    static final class Kind<T> {
        final JobDefinition<T, T> definition;
        final Function<Object, T> build;
        final Function<T, Object> describe;

        Kind(String name, Class<T> type, Function<Object, T> build, Function<T, Object> describe) {
            this.definition = JobDefinition.of(name, type, type);
            this.build = build;
            this.describe = describe;
        }
    }

    static final class Note {
        public String note;
    }

    static final class Quantity {
        public long quantity;
    }

    static final class Ratio {
        public double ratio;
    }

    static final class Amount {
        public BigDecimal amount;
    }

    static final class Due {
        public OffsetDateTime due;
    }

    static final class Basket {
        @JsonSetter(nulls = Nulls.AS_EMPTY)
        public List<String> tags;

        @JsonSetter(nulls = Nulls.AS_EMPTY)
        public Map<String, Long> counts;
    }

    static final class Refund {
        public long order;

        @JsonInclude(JsonInclude.Include.NON_NULL)
        public Long cents;
    }

    static final class Union {
        public Refund refund;
    }

    enum Member {
        a,
        b,
        c,
        d,
        e,
        f,
        g,
        h
    }

    static final class Unordered {
        public Set<Member> members;
        public Map<String, Long> weights;
    }

    static {
        KINDS.put("text", new Kind<>("text", String.class, text -> (String) text, text -> text));
        add("string", Note.class, Note::new, (value, text) -> value.note = (String) text, value -> value.note);
        add(
                "integer",
                Quantity.class,
                Quantity::new,
                (value, text) -> value.quantity = Long.parseLong((String) text),
                value -> String.valueOf(value.quantity));
        add(
                "float",
                Ratio.class,
                Ratio::new,
                (value, text) -> value.ratio = Double.parseDouble((String) text),
                value -> String.valueOf(value.ratio));
        add(
                "decimal",
                Amount.class,
                Amount::new,
                (value, text) -> value.amount = new BigDecimal((String) text),
                value -> String.valueOf(value.amount));
        add(
                "time",
                Due.class,
                Due::new,
                (value, text) -> value.due = OffsetDateTime.parse((String) text),
                value -> DateTimeFormatter.ISO_OFFSET_DATE_TIME.format(value.due));
        add("collections", Basket.class, Basket::new, TypedJobs::fillBasket, TypedJobs::describeBasket);
        add("union", Union.class, Union::new, TypedJobs::fillUnion, TypedJobs::describeUnion);
        add("unordered", Unordered.class, Unordered::new, TypedJobs::fillUnordered, value -> value.members);
    }

    private TypedJobs() {}

    private static <T> void add(
            String name, Class<T> type, Supplier<T> create, BiConsumer<T, Object> fill, Function<T, Object> describe) {
        Function<Object, T> build = notation -> {
            T value = create.get();
            fill.accept(value, notation);
            return value;
        };
        KINDS.put(name, new Kind<>(name, type, build, describe));
    }

    private static List<String> strings(Object list) {
        return ((List<?>) list).stream().map(String.class::cast).collect(Collectors.toList());
    }

    private static void fillBasket(Basket basket, Object notation) {
        Map<?, ?> fields = (Map<?, ?>) notation;
        basket.tags = strings(fields.get("tags"));
        basket.counts = new LinkedHashMap<>();
        ((Map<?, ?>) fields.get("counts"))
                .forEach((name, count) -> basket.counts.put((String) name, Long.valueOf((String) count)));
    }

    private static Object describeBasket(Basket basket) {
        Map<String, Object> counts = basket.counts == null ? null : new LinkedHashMap<>(basket.counts);
        if (counts != null) {
            counts.replaceAll((name, count) -> String.valueOf(count));
        }
        Map<String, Object> notation = new LinkedHashMap<>();
        notation.put("tags", basket.tags);
        notation.put("counts", counts);
        return notation;
    }

    private static void fillUnion(Union union, Object notation) {
        List<String> parts = strings(notation);
        union.refund = new Refund();
        union.refund.order = Long.parseLong(parts.get(1));
        union.refund.cents = parts.get(0).equals("partial") ? Long.valueOf(parts.get(2)) : null;
    }

    private static Object describeUnion(Union union) {
        String order = String.valueOf(union.refund.order);
        return union.refund.cents == null
                ? Arrays.asList("full", order)
                : Arrays.asList("partial", order, union.refund.cents.toString());
    }

    private static void fillUnordered(Unordered value, Object notation) {
        value.members = new LinkedHashSet<>();
        value.weights = new LinkedHashMap<>();
        for (String name : strings(notation)) {
            value.members.add(Member.valueOf(name));
            value.weights.put(name, 1L);
        }
    }
}
