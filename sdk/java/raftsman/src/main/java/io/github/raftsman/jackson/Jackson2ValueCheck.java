package io.github.raftsman.jackson;

import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.core.util.JsonParserDelegate;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.BeanProperty;
import com.fasterxml.jackson.databind.DeserializationConfig;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.cfg.CoercionAction;
import com.fasterxml.jackson.databind.cfg.CoercionInputShape;
import com.fasterxml.jackson.databind.deser.BeanDeserializerModifier;
import com.fasterxml.jackson.databind.deser.std.DelegatingDeserializer;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.type.ArrayType;
import com.fasterxml.jackson.databind.type.LogicalType;
import java.io.IOException;
import java.util.EnumSet;

/** Wraps Jackson 2's deserializer for a scalar or a primitive array, and applies {@link ValueRules}. */
@SuppressWarnings("serial") // The mapper that uses it is never serialized.
final class Jackson2ValueCheck extends DelegatingDeserializer {
    private final Class<?> type;
    /** Whether null in a primitive array is an error instead of 0. */
    private final boolean rejectsNull;

    private Jackson2ValueCheck(JsonDeserializer<?> delegate, Class<?> type, boolean rejectsNull) {
        super(delegate);
        this.type = type;
        this.rejectsNull = rejectsNull;
    }

    /** Needs Jackson 2.12. The codec itself must not refer to its classes, so that it loads with older versions. */
    static ObjectMapper addTo(ObjectMapper copy, EmptyStrings emptyStrings) {
        rejectEmptyStrings(copy, emptyStrings);
        return copy.registerModule(module());
    }

    /** The application's own rules for empty strings take precedence. */
    private static void rejectEmptyStrings(ObjectMapper copy, EmptyStrings emptyStrings) {
        if (copy.isEnabled(DeserializationFeature.ACCEPT_EMPTY_STRING_AS_NULL_OBJECT)
                || copy.coercionConfigDefaults().findAction(CoercionInputShape.EmptyString) != null) {
            return;
        }
        for (LogicalType scalar : EnumSet.of(LogicalType.Integer, LogicalType.Float, LogicalType.Boolean)) {
            if (copy.coercionConfigFor(scalar).findAction(CoercionInputShape.EmptyString) != null) {
                continue;
            }
            if (emptyStrings == EmptyStrings.REJECTED) {
                copy.coercionConfigFor(scalar).setCoercion(CoercionInputShape.EmptyString, CoercionAction.Fail);
            }
            for (Class<?> number : ValueRules.primitiveNumbers(scalar.name())) {
                if (copy.coercionConfigFor(number).findAction(CoercionInputShape.EmptyString) == null) {
                    copy.coercionConfigFor(number).setCoercion(CoercionInputShape.EmptyString, CoercionAction.Fail);
                }
            }
        }
    }

    private static SimpleModule module() {
        return new SimpleModule("raftsman-value-check").setDeserializerModifier(new BeanDeserializerModifier() {
            @Override
            public JsonDeserializer<?> modifyDeserializer(
                    DeserializationConfig config, BeanDescription bean, JsonDeserializer<?> original) {
                return wrap(original, bean.getBeanClass());
            }

            @Override
            public JsonDeserializer<?> modifyArrayDeserializer(
                    DeserializationConfig config, ArrayType array, BeanDescription bean, JsonDeserializer<?> original) {
                return wrap(original, array.getRawClass());
            }
        });
    }

    private static JsonDeserializer<?> wrap(JsonDeserializer<?> original, Class<?> type) {
        return ValueRules.isChecked(type, original) ? new Jackson2ValueCheck(original, type, true) : original;
    }

    @Override
    protected JsonDeserializer<?> newDelegatingInstance(JsonDeserializer<?> delegate) {
        return new Jackson2ValueCheck(delegate, type, rejectsNull);
    }

    /** Omits the checks for which the application has settings of its own. */
    @Override
    public JsonDeserializer<?> createContextual(DeserializationContext context, BeanProperty property)
            throws JsonMappingException {
        JsonDeserializer<?> delegate =
                context.handleSecondaryContextualization(_delegatee, property, context.constructType(type));
        if (ValueRules.isTime(type)
                && (ValueRules.hasOwnFormat(delegate)
                        || findFormatOverrides(context, property, type).hasLenient()
                        || !context.getTimeZone().getID().equals("UTC"))) {
            return delegate;
        }
        return new Jackson2ValueCheck(delegate, type, findContentNullStyle(context, property) == null);
    }

    @Override
    public Object deserialize(JsonParser parser, DeserializationContext context) throws IOException {
        if (!type.isArray()) {
            check(parser, type, context);
            return super.deserialize(parser, context);
        }
        boolean toleratesNull = type == boolean[].class && context.getAttribute(ValueRules.EXACT) == null;
        JsonParser elements = new JsonParserDelegate(parser) {
            @Override
            public JsonToken nextToken() throws IOException {
                JsonToken token = super.nextToken();
                if (token == JsonToken.VALUE_NULL && rejectsNull && !toleratesNull) {
                    context.reportInputMismatch(type, "null is not allowed in %s", type.getSimpleName());
                }
                check(parser, type.getComponentType(), context);
                return token;
            }
        };
        return super.deserialize(elements, context);
    }

    private static void check(JsonParser parser, Class<?> target, DeserializationContext context) throws IOException {
        JsonToken token = parser.currentToken();
        if (token != null && (token.isNumeric() || token == JsonToken.VALUE_STRING)) {
            String text = parser.getText().trim();
            String loss = context.getAttribute(ValueRules.EXACT) != null
                    ? ValueRules.loss(target, text, token.isNumeric())
                    : ValueRules.overflow(target, text);
            if (loss != null) {
                context.reportInputMismatch(target, "%s", loss);
            }
        }
    }
}
