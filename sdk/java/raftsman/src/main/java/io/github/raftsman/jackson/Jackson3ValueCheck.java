package io.github.raftsman.jackson;

import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.core.util.JsonParserDelegate;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.BeanProperty;
import tools.jackson.databind.DeserializationConfig;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.deser.ValueDeserializerModifier;
import tools.jackson.databind.deser.std.DelegatingDeserializer;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.type.ArrayType;

/** Wraps Jackson 3's deserializer for a scalar or a primitive array, and applies {@link ValueRules}. Jackson 3 itself rejects null in such an array. */
final class Jackson3ValueCheck extends DelegatingDeserializer {
    private final Class<?> type;

    private Jackson3ValueCheck(ValueDeserializer<?> delegate, Class<?> type) {
        super(delegate);
        this.type = type;
    }

    @SuppressWarnings("serial") // The mapper that uses it is never serialized.
    static SimpleModule module() {
        return new SimpleModule("raftsman-value-check").setDeserializerModifier(new ValueDeserializerModifier() {
            @Override
            public ValueDeserializer<?> modifyDeserializer(
                    DeserializationConfig config, BeanDescription.Supplier bean, ValueDeserializer<?> original) {
                return wrap(original, bean.getBeanClass());
            }

            @Override
            public ValueDeserializer<?> modifyArrayDeserializer(
                    DeserializationConfig config,
                    ArrayType array,
                    BeanDescription.Supplier bean,
                    ValueDeserializer<?> original) {
                return wrap(original, array.getRawClass());
            }
        });
    }

    private static ValueDeserializer<?> wrap(ValueDeserializer<?> original, Class<?> type) {
        return ValueRules.isChecked(type, original) ? new Jackson3ValueCheck(original, type) : original;
    }

    @Override
    protected ValueDeserializer<?> newDelegatingInstance(ValueDeserializer<?> delegate) {
        return new Jackson3ValueCheck(delegate, type);
    }

    /** Omits the checks for which the application has settings of its own. */
    @Override
    public ValueDeserializer<?> createContextual(DeserializationContext context, BeanProperty property) {
        ValueDeserializer<?> delegate =
                context.handleSecondaryContextualization(_delegatee, property, context.constructType(type));
        if (ValueRules.isTime(type)
                && (ValueRules.hasOwnFormat(delegate)
                        || findFormatOverrides(context, property, type).hasLenient()
                        || !context.getTimeZone().getID().equals("UTC"))) {
            return delegate;
        }
        return new Jackson3ValueCheck(delegate, type);
    }

    @Override
    public Object deserialize(JsonParser parser, DeserializationContext context) {
        if (!type.isArray()) {
            check(parser, type, context);
            return super.deserialize(parser, context);
        }
        JsonParser elements = new JsonParserDelegate(parser) {
            @Override
            public JsonToken nextToken() {
                JsonToken token = super.nextToken();
                check(parser, type.getComponentType(), context);
                return token;
            }
        };
        return super.deserialize(elements, context);
    }

    private static void check(JsonParser parser, Class<?> target, DeserializationContext context) {
        JsonToken token = parser.currentToken();
        if (token != null && (token.isNumeric() || token == JsonToken.VALUE_STRING)) {
            String text = parser.getString().trim();
            String loss = context.getAttribute(ValueRules.EXACT) != null
                    ? ValueRules.loss(target, text, token.isNumeric())
                    : ValueRules.overflow(target, text);
            if (loss != null) {
                context.reportInputMismatch(target, "%s", loss);
            }
        }
    }
}
