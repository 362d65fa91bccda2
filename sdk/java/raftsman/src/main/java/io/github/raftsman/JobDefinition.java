package io.github.raftsman;

import java.lang.reflect.Type;
import java.util.Objects;
import java.util.function.UnaryOperator;

/**
 * A job kind with its payload type, result type and default options. The submitter and the worker share it.
 *
 * <pre>{@code
 * static final JobDefinition<Order, Label> SHIP = JobDefinition.of("order.ship", Order.class, Label.class)
 *         .defaults(job -> job.retries(5).timeout(Duration.ofMinutes(2)));
 * }</pre>
 *
 * <p>A {@code String} is sent as UTF-8 text, a {@code byte[]} unchanged, and {@code Void} as nothing. Every other type
 * is sent as JSON; see {@link JsonCodec}. Definitions are immutable.
 *
 * @param <P> the payload type
 * @param <R> the result type
 */
public final class JobDefinition<P, R> {
    private final Job template;
    private final Type payloadType;
    private final Type resultType;
    private final Decoding decoding;

    private JobDefinition(Job template, Type payloadType, Type resultType, Decoding decoding) {
        this.decoding = decoding;
        this.template = template;
        this.payloadType = payloadType;
        this.resultType = resultType;
    }

    /**
     * Defines a job whose types are not generic.
     *
     * @param <P> the payload type
     * @param <R> the result type
     * @param kind the job kind
     * @param payload the payload's class, or {@code Void.class} for none
     * @param result the result's class, or {@code Void.class} for none
     * @return a definition without default options
     */
    public static <P, R> JobDefinition<P, R> of(String kind, Class<P> payload, Class<R> result) {
        return of(kind, TypeRef.of(payload), TypeRef.of(result));
    }

    /**
     * Defines a job whose types can be generic.
     *
     * @param <P> the payload type
     * @param <R> the result type
     * @param kind the job kind
     * @param payload the payload's type
     * @param result the result's type
     * @return a definition without default options
     */
    public static <P, R> JobDefinition<P, R> of(String kind, TypeRef<P> payload, TypeRef<R> result) {
        return new JobDefinition<>(Job.of(kind), payload.type(), result.type(), Decoding.DEFAULT);
    }

    /**
     * Sets default options. An option at submit overrides the corresponding default and leaves the others.
     *
     * @param options a function that sets any options of a {@link Job}
     * @return a modified copy
     */
    public JobDefinition<P, R> defaults(UnaryOperator<Job> options) {
        return new JobDefinition<>(
                Objects.requireNonNull(options.apply(template), "options"), payloadType, resultType, decoding);
    }

    /**
     * Is {@code retryUndecodable(true)}, which is the default.
     *
     * @return a modified copy
     */
    public JobDefinition<P, R> retryUndecodable() {
        return retryUndecodable(true);
    }

    /**
     * Sets {@link TaskTracker.Builder#retryUndecodable} for the runner that is registered with this definition.
     *
     * @param retries false to turn it off, or true to follow the TaskTracker
     * @return a modified copy
     */
    public JobDefinition<P, R> retryUndecodable(boolean retries) {
        return new JobDefinition<>(template, payloadType, resultType, decoding.retryUndecodable(retries));
    }

    /**
     * Enables {@link TaskTracker.Builder#rejectMissingFields} for the runner that is registered with this definition.
     *
     * @return a modified copy
     */
    public JobDefinition<P, R> rejectMissingFields() {
        return new JobDefinition<>(template, payloadType, resultType, decoding.rejectMissingFields(true));
    }

    /**
     * Is {@code rejectLossyValues(true)}, which is the default.
     *
     * @return a modified copy
     */
    public JobDefinition<P, R> rejectLossyValues() {
        return rejectLossyValues(true);
    }

    /**
     * Sets {@link TaskTracker.Builder#rejectLossyValues} for the runner that is registered with this definition, and
     * for the results that are read with it.
     *
     * @param rejects false to turn it off, or true to follow the TaskTracker
     * @return a modified copy
     */
    public JobDefinition<P, R> rejectLossyValues(boolean rejects) {
        return new JobDefinition<>(template, payloadType, resultType, decoding.rejectLossyValues(rejects));
    }

    /**
     * Returns the job kind.
     *
     * @return a name such as {@code order.ship}
     */
    public String kind() {
        return template.kind();
    }

    Decoding decoding() {
        return decoding;
    }

    Job template() {
        return template;
    }

    Type payloadType() {
        return payloadType;
    }

    Type resultType() {
        return resultType;
    }

    /** Returns the default options for a step, whose payload may come from another step without a media type. */
    Job stepTemplate() {
        boolean isJson = !Payloads.isVoid(payloadType) && payloadType != byte[].class && payloadType != String.class;
        return isJson && template.contentType().isEmpty() ? template.contentType("application/json") : template;
    }

    /** Returns the job for a payload, with the default options. */
    Job job(P payload, Payloads payloads) {
        if (Payloads.isVoid(payloadType)) {
            return template;
        }
        Job job = template.payload(payloads.encode(payload, payloadType));
        if (!job.contentType().isEmpty() || payloadType == byte[].class) {
            return job;
        }
        if (payloadType == String.class) {
            return job.contentType(Texts.MEDIA_TYPE);
        }
        return job.contentType("application/json");
    }

    @Override
    public String toString() {
        return kind() + '(' + payloadType.getTypeName() + ") -> " + resultType.getTypeName();
    }
}
