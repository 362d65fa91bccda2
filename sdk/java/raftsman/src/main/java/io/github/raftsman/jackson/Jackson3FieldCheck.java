package io.github.raftsman.jackson;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import java.util.Iterator;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Stream;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.DeserializationConfig;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.deser.SettableBeanProperty;
import tools.jackson.databind.deser.ValueDeserializerModifier;
import tools.jackson.databind.deser.bean.BeanDeserializerBase;
import tools.jackson.databind.deser.std.DelegatingDeserializer;
import tools.jackson.databind.introspect.AnnotatedMember;
import tools.jackson.databind.introspect.AnnotatedParameter;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.util.TokenBuffer;

/** Wraps Jackson 3's deserializer for a class, and rejects an object that lacks one of its required properties. */
final class Jackson3FieldCheck extends DelegatingDeserializer {
    /** The property with the type id, which Jackson consumes before it calls this deserializer, or an empty string. */
    private final String typeProperty;

    private Jackson3FieldCheck(ValueDeserializer<?> delegate, String typeProperty) {
        super(delegate);
        this.typeProperty = typeProperty;
    }

    @SuppressWarnings("serial") // The mapper that uses it is never serialized.
    static SimpleModule module() {
        return new SimpleModule("raftsman-field-check").setDeserializerModifier(new ValueDeserializerModifier() {
            @Override
            public ValueDeserializer<?> modifyDeserializer(
                    DeserializationConfig config, BeanDescription.Supplier bean, ValueDeserializer<?> original) {
                if (!(original instanceof BeanDeserializerBase)
                        || ((BeanDeserializerBase) original)
                                .getValueInstantiator()
                                .canCreateUsingDelegate()) {
                    return original;
                }
                JsonTypeInfo typeInfo = bean.getClassAnnotations().get(JsonTypeInfo.class);
                return new Jackson3FieldCheck(original, typeInfo == null ? "" : typeInfo.property());
            }
        });
    }

    @Override
    protected ValueDeserializer<?> newDelegatingInstance(ValueDeserializer<?> delegate) {
        return new Jackson3FieldCheck(delegate, typeProperty);
    }

    @Override
    public Object deserialize(JsonParser parser, DeserializationContext context) {
        JsonToken token = parser.isExpectedStartObjectToken() ? parser.nextToken() : parser.currentToken();
        if (token != JsonToken.PROPERTY_NAME && token != JsonToken.END_OBJECT) {
            return super.deserialize(parser, context);
        }
        BeanDeserializerBase bean = (BeanDeserializerBase) _delegatee;
        Map<String, JsonToken> fields = new TreeMap<>(bean.isCaseInsensitive() ? String.CASE_INSENSITIVE_ORDER : null);
        TokenBuffer copy = context.bufferForInputBuffering(parser);
        copy.writeStartObject();
        for (; token == JsonToken.PROPERTY_NAME; token = parser.nextToken()) {
            copy.copyCurrentEvent(parser);
            fields.put(parser.currentName(), parser.nextToken());
            copy.copyCurrentStructure(parser);
        }
        copy.writeEndObject();
        for (Iterator<SettableBeanProperty> properties = bean.properties(); properties.hasNext(); ) {
            SettableBeanProperty property = properties.next();
            if (isMissing(property, fields, context) && !isOptional(property)) {
                return context.reportInputMismatch(this, "the field \"%s\" is missing or null", property.getName());
            }
        }
        return super.deserialize(copy.asParserOnFirstToken(context), context);
    }

    private static boolean isMissing(
            SettableBeanProperty property, Map<String, JsonToken> fields, DeserializationContext context) {
        Stream<String> aliases =
                property.findAliases(context.getConfig()).stream().map(alias -> alias.getSimpleName());
        return Stream.concat(Stream.of(property.getName()), aliases)
                .map(fields::get)
                .allMatch(value -> value == null
                        || (value == JsonToken.VALUE_NULL && !property.getType().isContainerType()));
    }

    private boolean isOptional(SettableBeanProperty property) {
        AnnotatedMember member = property.getMember();
        if (member == null
                || property.isIgnorable()
                || property.getInjectableValueId() != null
                || property.getName().equals(typeProperty)) {
            return true;
        }
        int parameter = member instanceof AnnotatedParameter ? ((AnnotatedParameter) member).getIndex() : 0;
        return FieldRules.isOptional(
                property.getType().getRawClass(),
                property.getAnnotation(JsonInclude.class),
                member.getMember(),
                parameter);
    }
}
