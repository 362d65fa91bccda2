package io.github.raftsman;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * A step of a workflow, which is a template for one or more child jobs. Steps are immutable, like {@link Job}s.
 *
 * <pre>{@code
 * client.submit(Job.workflow(
 *         Step.of("split"), Step.of("settle").itemsFrom("split"), Step.of("total").after("settle")));
 * }</pre>
 *
 * <p>A step inherits the node group, payload, media type, parameters and priority of its workflow.
 */
public final class Step {
    /** The options of a job that a step has too. */
    private static final List<String> SHARED_FIELDS = Arrays.asList(
            "kind",
            "node_group",
            "content_type",
            "secret_payload",
            "params",
            "priority",
            "retry",
            "run_timeout",
            "start_deadline",
            "at_most_once",
            "gate",
            "labels",
            "may_spawn",
            "steps",
            "on_failure",
            "shards",
            "auto_shards",
            "broadcast",
            "parallel",
            "tolerate");

    /** The fields that were set. Most have the same name and format as those of a job. */
    private final Job fields;

    private Step(Job fields) {
        this.fields = fields;
    }

    private static Step named(String name) {
        return new Step(Job.changes().with("name", Objects.requireNonNull(name, "name")));
    }

    private Step with(String field, Object value) {
        return new Step(fields.with(field, Objects.requireNonNull(value, field)));
    }

    /**
     * Creates a step that is named after its kind.
     *
     * @param kind the kind of its children
     * @return a step with one child and no predecessors
     */
    public static Step of(String kind) {
        return of(kind, kind);
    }

    /**
     * Creates a step.
     *
     * @param name 1 to 64 letters, digits, {@code -}, {@code _} and {@code .}; unique among the steps
     * @param kind the kind of its children
     * @return a step with one child and no predecessors
     */
    public static Step of(String name, String kind) {
        return named(name).with("kind", kind);
    }

    /**
     * Creates a step that is named after the kind of a definition; see {@link #of(String, JobDefinition)}.
     *
     * @param definition the definition of its children
     * @return a step with the definition's default options and no predecessors
     */
    public static Step of(JobDefinition<?, ?> definition) {
        return of(definition.kind(), definition);
    }

    /**
     * Creates a step with the kind, the media type and the default options of a definition. The step's own setters
     * override them. Options that only a job has, such as a task id or a schedule, are left out.
     *
     * @param name 1 to 64 letters, digits, {@code -}, {@code _} and {@code .}; unique among the steps
     * @param definition the definition of its children
     * @return a step with the definition's default options and no predecessors
     */
    public static Step of(String name, JobDefinition<?, ?> definition) {
        Map<String, Object> shared =
                new LinkedHashMap<>(definition.stepTemplate().json());
        shared.keySet().retainAll(SHARED_FIELDS);
        if (shared.containsKey("steps")) {
            shared.remove("kind");
        }
        return new Step(Job.ofJson(shared).with("name", Objects.requireNonNull(name, "name")));
    }

    /**
     * Creates a step that only waits for {@link RunHandle#approve}.
     *
     * @param name the step's name
     * @return a step that executes nothing
     */
    public static Step approval(String name) {
        return named(name).needsApproval();
    }

    /**
     * Creates a step that only waits for some time.
     *
     * @param name the step's name
     * @param delay how long to wait
     * @return a step that executes nothing
     */
    public static Step timer(String name, Duration delay) {
        return named(name).delay(delay);
    }

    /**
     * Creates a step that only waits for a signal, whose payload becomes its result. The step's {@link #timeout} limits
     * the wait, and defaults to 366 days.
     *
     * @param name the step's name
     * @param signal the signal's name
     * @return a step that executes nothing
     */
    public static Step signal(String name, String signal) {
        return named(name).with("signal", signal);
    }

    /**
     * Creates a step whose children are workflows.
     *
     * @param name the step's name
     * @param steps the steps of each child; at least one
     * @return a step with one child and no predecessors
     */
    public static Step nested(String name, Step... steps) {
        return new Step(named(name).fields.steps(Arrays.asList(steps)));
    }

    /**
     * Adds predecessors, which must have ended before this step is evaluated.
     *
     * @param steps the names of other steps
     * @return a modified copy
     */
    public Step after(String... steps) {
        List<String> names = new ArrayList<>(Json.strings(json(), "after"));
        Collections.addAll(names, steps);
        return with("after", names);
    }

    /**
     * Sets the condition under which the step runs. Default: {@link When#SUCCESS}.
     *
     * @param condition the condition on its predecessors
     * @return a modified copy
     */
    public Step when(When condition) {
        return with("when", condition.name());
    }

    /**
     * Skips the step unless a condition holds. Later steps still run, except those that need its result or its items.
     *
     * @param condition the condition
     * @return a modified copy
     */
    public Step onlyIf(Condition condition) {
        return with("only_if", condition.json());
    }

    /**
     * Makes later steps and the workflow treat a failure of this step as a success.
     *
     * @return a modified copy
     */
    public Step optional() {
        return with("optional", true);
    }

    /**
     * Restricts the workflow's secret parameters that the step receives. Default: all of them.
     *
     * @param names their names; without any, the step receives none
     * @return a modified copy
     */
    public Step secrets(String... names) {
        return with("secrets", Collections.singletonMap("names", Arrays.asList(names.clone())));
    }

    /**
     * Makes the result of another step the payload. That step becomes a predecessor.
     *
     * @param step the name of a step with one child
     * @return a modified copy
     */
    public Step payloadFrom(String step) {
        return with("payload_from", step);
    }

    /**
     * Creates one child for each item that another step emitted. That step becomes a predecessor.
     *
     * @param step the name of the emitting step
     * @return a modified copy
     */
    public Step itemsFrom(String step) {
        return new Step(fields.fanOut("items_from", Objects.requireNonNull(step, "step")));
    }

    /**
     * Creates one child for each item of the execution that returns this step with {@link Result#steps(Step...)}.
     *
     * @return a modified copy
     */
    public Step eachItem() {
        return new Step(fields.fanOut("each_item", true));
    }

    /**
     * Creates a fixed number of children.
     *
     * @param count 1 to 1,000,000
     * @return a modified copy
     */
    public Step shards(int count) {
        return new Step(fields.shards(count));
    }

    /**
     * Creates as many children as there are eligible TaskTrackers.
     *
     * @return a modified copy
     */
    public Step autoShards() {
        return new Step(fields.autoShards());
    }

    /**
     * Creates one child on each eligible TaskTracker.
     *
     * @return a modified copy
     */
    public Step broadcast() {
        return new Step(fields.broadcast());
    }

    /**
     * Sets the maximum number of active children. Default: 1,024.
     *
     * @param children 1 to 4,096
     * @return a modified copy
     */
    public Step parallel(int children) {
        return new Step(fields.parallel(children));
    }

    /**
     * Sets how many children may end without success. Default: 0.
     *
     * @param children 0 or more, or -1 for all
     * @return a modified copy
     */
    public Step tolerate(int children) {
        return new Step(fields.tolerate(children));
    }

    /**
     * Delays each child.
     *
     * @param delay how long a child waits before it becomes due
     * @return a modified copy
     */
    public Step delay(Duration delay) {
        return with("delay", Json.duration(delay));
    }

    /**
     * Makes each child wait for {@link RunHandle#approve}.
     *
     * @return a modified copy
     */
    public Step needsApproval() {
        return with("approval", true);
    }

    /**
     * Like {@link #needsApproval}, but only these callers may approve or reject.
     *
     * @param names the names of tokens, or the names or email addresses of people who log in
     * @return a modified copy
     */
    public Step approvers(String... names) {
        return needsApproval().with("approvers", Arrays.asList(names.clone()));
    }

    /**
     * Uses the key of each item, or otherwise the workflow's sticky key, as the sticky key of the child.
     *
     * @return a modified copy
     */
    public Step sticky() {
        return with("sticky", true);
    }

    /**
     * Sends feedback for each child to the workflow's submit node group.
     *
     * @return a modified copy
     */
    public Step needsFeedback() {
        return with("need_feedback", true);
    }

    /**
     * Sets the node group of the children.
     *
     * @param nodeGroup the group's name
     * @return a modified copy
     */
    public Step nodeGroup(String nodeGroup) {
        return new Step(fields.nodeGroup(nodeGroup));
    }

    /**
     * Sets a text payload.
     *
     * @param text the payload of each child
     * @return a modified copy
     */
    public Step payload(String text) {
        return new Step(fields.payload(text));
    }

    /**
     * Sets a binary payload.
     *
     * @param bytes the payload of each child
     * @return a modified copy
     */
    public Step payload(byte[] bytes) {
        return new Step(fields.payload(bytes));
    }

    /**
     * Sets the media type of the payload or of the items.
     *
     * @param mediaType a type such as {@code application/json}
     * @return a modified copy
     */
    public Step contentType(String mediaType) {
        return new Step(fields.contentType(mediaType));
    }

    /**
     * Adds or replaces one parameter.
     *
     * @param name the parameter's name
     * @param value the parameter's value
     * @return a modified copy
     */
    public Step param(String name, String value) {
        return new Step(fields.param(name, value));
    }

    /**
     * Sets the priority of the children.
     *
     * @param priority the priority; lower values run first
     * @return a modified copy
     */
    public Step priority(int priority) {
        return new Step(fields.priority(priority));
    }

    /**
     * Sets how many times each child is retried. Default: 0.
     *
     * @param retries 0 to 10,000
     * @return a modified copy
     */
    public Step retries(int retries) {
        return new Step(fields.retries(retries));
    }

    /**
     * Gives each child at most one execution; see {@link Job#atMostOnce}.
     *
     * @return a modified copy
     */
    public Step atMostOnce() {
        return new Step(fields.atMostOnce(true));
    }

    /**
     * Sets a fixed delay before each retry. Default: 30 s.
     *
     * @param delay at most 30 days
     * @return a modified copy
     */
    public Step retryDelay(Duration delay) {
        return new Step(fields.retryDelay(delay));
    }

    /**
     * Sets exponential backoff for retries.
     *
     * @param first the delay before the first retry
     * @param max the longest delay
     * @return a modified copy
     */
    public Step retryBackoff(Duration first, Duration max) {
        return new Step(fields.retryBackoff(first, max));
    }

    /**
     * Sets exponential backoff with jitter; see {@link Job#retryBackoff(Duration, Duration, int)}.
     *
     * @param first the delay before the first retry
     * @param max the longest delay
     * @param jitterPercent the largest random reduction of each delay, from 0 to 100
     * @return a modified copy
     */
    public Step retryBackoff(Duration first, Duration max, int jitterPercent) {
        return new Step(fields.retryBackoff(first, max, jitterPercent));
    }

    /**
     * Limits each execution or, for nested steps, each child as a whole. Default: no timeout.
     *
     * @param timeout at most 10 years
     * @return a modified copy
     */
    public Step timeout(Duration timeout) {
        return new Step(fields.timeout(timeout));
    }

    /**
     * Skips a child that has not started in time, which counts as a failure. Default: no deadline.
     *
     * @param deadline the time after the child became due
     * @return a modified copy
     */
    public Step startDeadline(Duration deadline) {
        return new Step(fields.startDeadline(deadline));
    }

    /**
     * Requires a label of the TaskTracker. Default: the workflow's labels, within its node group.
     *
     * @param name the label's name
     * @param value the label's value
     * @return a modified copy
     */
    public Step label(String name, String value) {
        return new Step(fields.label(name, value));
    }

    /**
     * Allows the children to return steps of a kind in their own node group. Default: the workflow's list.
     *
     * @param kind the kind of the returned steps
     * @return a modified copy
     */
    public Step maySpawn(String kind) {
        return new Step(fields.maySpawn(kind));
    }

    /**
     * Allows the children to return steps of a kind in another node group.
     *
     * @param kind the kind of the returned steps
     * @param nodeGroup the node group of the returned steps
     * @return a modified copy
     */
    public Step maySpawn(String kind, String nodeGroup) {
        return new Step(fields.maySpawn(kind, nodeGroup));
    }

    /**
     * Sets what happens to the other nested steps when one fails. Default: {@link OnFailure#CONTINUE}.
     *
     * @param rule the failure policy
     * @return a modified copy
     */
    public Step onFailure(OnFailure rule) {
        return new Step(fields.onFailure(rule));
    }

    /**
     * Declares and uses a gate. It is created if it does not exist, and otherwise takes these limits unless an operator
     * has set its limits.
     *
     * @param gate the name and limits
     * @return a modified copy
     */
    public Step gate(Gate gate) {
        return new Step(fields.gate(gate));
    }

    /**
     * Uses an existing gate of the node group, with the limits that it has.
     *
     * @param name the gate's name
     * @return a modified copy
     */
    public Step gate(String name) {
        return new Step(fields.gate(name));
    }

    /**
     * Sets the value to which the gate's limits per key apply, such as a customer id. Default: the empty key.
     *
     * @param key at most 256 bytes of printable text
     * @return a modified copy
     */
    public Step gateKey(String key) {
        return new Step(fields.gateKey(key));
    }

    /**
     * Uses the key of each item as the child's key at the gate.
     *
     * @return a modified copy
     */
    public Step gateKeyFromItem() {
        // The cluster rejects a step that also has a key, such as that of its definition.
        Map<String, Object> gate = new LinkedHashMap<>(Json.object(json(), "gate"));
        gate.remove("key");
        gate.put("key_from_item", true);
        return with("gate", gate);
    }

    Map<String, Object> json() {
        return fields.json();
    }

    @Override
    public String toString() {
        return fields.toJson();
    }
}
