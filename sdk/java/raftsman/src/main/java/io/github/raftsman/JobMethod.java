package io.github.raftsman;

import java.lang.reflect.Method;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.UnaryOperator;

/**
 * A runner method with the default options and schedules that its annotations declare. This class is intended for
 * frameworks that discover methods themselves.
 */
public final class JobMethod {
    private static final int SPRING_CRON_FIELDS = 6;
    private static final int KIND_CHARS_MAX = 64;

    final Method method;
    final List<String> kinds;
    final Decoding decoding;
    final boolean isFailureHandler;

    private final List<JobCron> crons;
    private final UnaryOperator<String> placeholders;
    private final Job options;

    private JobMethod(
            Method method, JobRunnerItem item, Collection<JobCron> crons, UnaryOperator<String> placeholders) {
        this.method = method;
        this.decoding = new Decoding(item.retryUndecodable(), item.rejectMissingFields(), item.rejectLossyValues());
        this.kinds = new ArrayList<>(Arrays.asList(item.value()));
        this.crons = new ArrayList<>(crons);
        this.placeholders = placeholders;
        this.options = withGate(optionsOf(item), item);
        this.isFailureHandler = false;
    }

    private JobMethod(Method method, List<String> handlerKinds) {
        this.method = method;
        this.decoding = Decoding.DEFAULT;
        this.kinds = handlerKinds;
        this.crons = Collections.emptyList();
        this.placeholders = UnaryOperator.identity();
        this.options = Job.changes();
        this.isFailureHandler = true;
    }

    /**
     * Reads the annotation of a failure handler.
     *
     * @param method the method as its class declares it
     * @param handler its annotation
     * @return the description of the method
     * @throws SettingException if the method is also a runner, or a handler's kind would be too long
     */
    public static JobMethod of(Method method, JobFailureHandler handler) {
        if (method.isAnnotationPresent(JobRunnerItem.class) || method.getAnnotationsByType(JobCron.class).length > 0) {
            throw new SettingException(method + " is both a runner and a failure handler; use two methods");
        }
        List<String> kinds = new ArrayList<>();
        for (String handled : handler.value()) {
            String kind = handled + JobFailureHandler.SUFFIX;
            if (kind.length() > KIND_CHARS_MAX) {
                throw new SettingException(method + " would have the kind " + kind + ", but a kind has at most "
                        + KIND_CHARS_MAX + " characters; shorten the job's kind");
            }
            kinds.add(kind);
        }
        return new JobMethod(method, kinds);
    }

    /** Returns the job that names the handler of this kind. */
    static Job handledJob(String handlerKind) {
        return Job.of(handlerKind.substring(0, handlerKind.length() - JobFailureHandler.SUFFIX.length()))
                .failureHandler(handlerKind);
    }

    /**
     * Returns the kinds that the method executes.
     *
     * @return for a failure handler, its own kinds
     */
    public List<String> kinds() {
        return Collections.unmodifiableList(kinds);
    }

    /**
     * Reads a method's annotations.
     *
     * @param method the method as its class declares it
     * @param item its runner annotation, or null if it has none
     * @param crons its schedule annotations
     * @param placeholders resolves the placeholders in an attribute
     * @return the description of the method
     * @throws SettingException if an attribute is invalid or the runner annotation is missing
     */
    public static JobMethod of(
            Method method, JobRunnerItem item, Collection<JobCron> crons, UnaryOperator<String> placeholders) {
        if (item == null || (item.value().length == 0 && !crons.isEmpty())) {
            throw new SettingException(method + " has a schedule but no kind; add @JobRunnerItem(\"kind\")");
        }
        return new JobMethod(method, item, crons, placeholders);
    }

    /** Returns the annotated methods of a class and its supertypes. The first method for a kind keeps that kind. */
    static List<JobMethod> in(Class<?> beanType) {
        List<JobMethod> methods = new ArrayList<>();
        Set<String> taken = new HashSet<>();
        List<Method> candidates = new ArrayList<>();
        for (Class<?> type = beanType; type != null; type = type.getSuperclass()) {
            candidates.addAll(Arrays.asList(type.getDeclaredMethods()));
        }
        Arrays.stream(beanType.getMethods()).filter(Method::isDefault).forEach(candidates::add);
        for (Method method : candidates) {
            JobRunnerItem item = method.getAnnotation(JobRunnerItem.class);
            List<JobCron> crons = Arrays.asList(method.getAnnotationsByType(JobCron.class));
            JobFailureHandler handler = method.getAnnotation(JobFailureHandler.class);
            // Bridge and synthetic methods carry a copy of the original method's annotation, so skip them.
            if ((item != null || handler != null || !crons.isEmpty()) && !method.isBridge() && !method.isSynthetic()) {
                JobMethod found =
                        handler != null ? of(method, handler) : of(method, item, crons, UnaryOperator.identity());
                found.kinds.removeIf(kind -> !taken.add(kind));
                if (!found.kinds.isEmpty()) {
                    methods.add(found);
                }
            }
        }
        if (methods.isEmpty()) {
            throw new SettingException(beanType.getName() + " has no method with @JobRunnerItem");
        }
        return methods;
    }

    /**
     * Returns the default options for {@link JobClient.Builder#defaults}.
     *
     * @param nodeGroup the node group that executes the method, or null if it is unknown. It becomes a default if the
     *     method is typed, has a schedule or declares any default.
     * @return one job per kind
     */
    public List<Job> defaults(String nodeGroup) {
        Job template = nodeGroup != null && isDeclarative() && !options.json().containsKey("node_group")
                ? options.nodeGroup(nodeGroup)
                : options;
        List<Job> defaults = new ArrayList<>();
        kinds.forEach(kind -> defaults.add(isFailureHandler ? handledJob(kind) : template.kind(kind)));
        return defaults;
    }

    /**
     * Returns whether the method declares more than its kinds.
     *
     * @return true if it is typed, has a schedule or declares any default
     */
    public boolean isDeclarative() {
        return isFailureHandler || !options.json().isEmpty() || !crons.isEmpty() || RunnerMethods.isTyped(method);
    }

    /** Returns the enabled schedules, each with its name as the task id. */
    List<Job> schedules() {
        List<Job> schedules = new ArrayList<>();
        for (JobCron cron : crons) {
            String expression = resolve(cron.value());
            if (expression.equals(JobCron.DISABLED)
                    || resolve(cron.fixedDelay()).equals(JobCron.DISABLED)) {
                continue;
            }
            String name = resolve(cron.name());
            String payload = resolve(cron.payload());
            if (payload.isEmpty() && Payloads.isJson(RunnerMethods.payloadType(method))) {
                throw new SettingException(method + " takes a payload, but its @JobCron has none; set payload to JSON");
            }
            Job job = withTiming(Job.of(kinds.get(0)).taskId(name.isEmpty() ? kinds.get(0) : name), cron, expression);
            schedules.add(payload.isEmpty() ? job : job.payload(payload));
        }
        return schedules;
    }

    private Job withTiming(Job job, JobCron cron, String expression) {
        String zone = resolve(cron.zone());
        Duration delay = duration("fixedDelay", cron.fixedDelay());
        if (delay != null && expression.isEmpty() && zone.isEmpty()) {
            return job.repeat(delay).fixedDelay(true);
        }
        if (delay != null || cron.value().isEmpty()) {
            throw new SettingException(
                    method + " has an invalid @JobCron; set either fixedDelay, or an expression with an optional zone");
        }
        rejectNumericWeekday(expression);
        return zone.isEmpty() ? job.cron(expression) : job.cron(expression).withNested("cron", "time_zone", zone);
    }

    /**
     * The cluster reads {@code 0 0 9 ? * 2} as Quartz does (Monday), but an expression that was copied from Spring's
     * annotation means Tuesday. Steps differ too. Only the number after {@code #} means the same in both.
     */
    private void rejectNumericWeekday(String expression) {
        String[] fields = expression.split("(?U)\\s+", -1);
        if (fields.length != SPRING_CRON_FIELDS) {
            return;
        }
        String weekday = fields[SPRING_CRON_FIELDS - 1];
        if (weekday.replaceAll("#[0-9]", "").chars().anyMatch(Character::isDigit)) {
            throw new SettingException("@JobCron(\"" + expression + "\") of " + method + " has the numeric weekday "
                    + weekday + ", which is ambiguous: 1 is Monday in Spring and Sunday in Quartz; write names such"
                    + " as MON-FRI");
        }
    }

    private Job optionsOf(JobRunnerItem item) {
        Duration backoff = duration("backoff", item.backoff());
        Duration backoffMax = duration("backoffMax", item.backoffMax());
        Duration timeout = duration("timeout", item.timeout());
        String nodeGroup = resolve(item.nodeGroup());
        if (backoff == null && backoffMax != null) {
            throw new SettingException(method + " has backoffMax without backoff; set the first delay in backoff");
        }
        if (item.atMostOnce() && item.retries() > 0) {
            throw new SettingException(method + " has both atMostOnce and retries; remove one of them");
        }
        Job changed = item.retries() == -1 ? Job.changes() : Job.changes().retries(item.retries());
        if (backoff != null) {
            changed = backoffMax == null ? changed.retryDelay(backoff) : changed.retryBackoff(backoff, backoffMax);
        }
        changed = item.atMostOnce() ? changed.atMostOnce(true) : changed;
        changed = item.reclaimsMax() == -1 ? changed : changed.reclaimsMax(item.reclaimsMax());
        changed = item.secretPayload() ? changed.secretPayload(true) : changed;
        changed = timeout == null ? changed : changed.timeout(timeout);
        return nodeGroup.isEmpty() ? changed : changed.nodeGroup(nodeGroup);
    }

    private Job withGate(Job job, JobRunnerItem item) {
        String name = resolve(item.gate());
        String rate = resolve(item.gateRate());
        String totalRate = resolve(item.gateTotalRate());
        Gate gate = Gate.of(name);
        gate = item.gateConcurrency() == -1 ? gate : gate.concurrency(item.gateConcurrency());
        gate = item.gateTotalConcurrency() == -1 ? gate : gate.totalConcurrency(item.gateTotalConcurrency());
        gate = rate.isEmpty() ? gate : gate.rate(rate);
        gate = totalRate.isEmpty() ? gate : gate.totalRate(totalRate);
        gate = item.gateBreaker() == -1 ? gate : gate.breaker(item.gateBreaker());
        if (gate.json().isEmpty()) {
            return name.isEmpty() ? job : job.gate(name);
        }
        if (name.isEmpty()) {
            throw new SettingException(method + " has gate limits without a gate; set the gate's name in gate");
        }
        return job.gate(gate);
    }

    private Duration duration(String attribute, String value) {
        String text = resolve(value);
        try {
            return text.isEmpty() ? null : Json.parseDuration(text);
        } catch (IllegalArgumentException e) {
            throw new SettingException(
                    method + " has the invalid " + attribute + " \"" + text + "\"; write 500ms, 30s, 5m, 1h30m or 2d",
                    e);
        }
    }

    private String resolve(String attribute) {
        return placeholders.apply(attribute).trim();
    }
}
