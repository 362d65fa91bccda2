package io.github.raftsman.jackson;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationConfig;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.deser.BeanDeserializerBase;
import com.fasterxml.jackson.databind.deser.BeanDeserializerModifier;
import com.fasterxml.jackson.databind.deser.SettableBeanProperty;
import com.fasterxml.jackson.databind.deser.std.DelegatingDeserializer;
import com.fasterxml.jackson.databind.introspect.AnnotatedMember;
import com.fasterxml.jackson.databind.introspect.AnnotatedParameter;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.util.TokenBuffer;
import java.io.IOException;
import java.util.Iterator;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Stream;

/** Wraps Jackson 2's deserializer for a class, and rejects an object that lacks one of its required properties. */
@SuppressWarnings("serial") // The mapper that uses it is never serialized.
final class Jackson2FieldCheck extends DelegatingDeserializer {
    /** The property with the type id, which Jackson consumes before it calls this deserializer, or an empty string. */
    private final String typeProperty;

    private Jackson2FieldCheck(JsonDeserializer<?> delegate, String typeProperty) {
        super(delegate);
        this.typeProperty = typeProperty;
    }

    static SimpleModule module() {
        return new SimpleModule("raftsman-field-check").setDeserializerModifier(new BeanDeserializerModifier() {
            @Override
            public JsonDeserializer<?> modifyDeserializer(
                    DeserializationConfig config, BeanDescription bean, JsonDeserializer<?> original) {
                if (!(original instanceof BeanDeserializerBase)
                        || ((BeanDeserializerBase) original)
                                .getValueInstantiator()
                                .canCreateUsingDelegate()) {
                    return original;
                }
                JsonTypeInfo typeInfo = bean.getClassAnnotations().get(JsonTypeInfo.class);
                return new Jackson2FieldCheck(original, typeInfo == null ? "" : typeInfo.property());
            }
        });
    }

    @Override
    protected JsonDeserializer<?> newDelegatingInstance(JsonDeserializer<?> delegate) {
        return new Jackson2FieldCheck(delegate, typeProperty);
    }

    @Override
    public Object deserialize(JsonParser parser, DeserializationContext context) throws IOException {
        JsonToken token = parser.isExpectedStartObjectToken() ? parser.nextToken() : parser.currentToken();
        if (token != JsonToken.FIELD_NAME && token != JsonToken.END_OBJECT) {
            return super.deserialize(parser, context);
        }
        BeanDeserializerBase bean = (BeanDeserializerBase) _delegatee;
        Map<String, JsonToken> fields = new TreeMap<>(bean.isCaseInsensitive() ? String.CASE_INSENSITIVE_ORDER : null);
        TokenBuffer copy = context.bufferForInputBuffering(parser);
        copy.writeStartObject();
        for (; token == JsonToken.FIELD_NAME; token = parser.nextToken()) {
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
        return super.deserialize(copy.asParserOnFirstToken(), context);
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
