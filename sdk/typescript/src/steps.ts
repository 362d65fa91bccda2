/** The steps of workflows. */

import { checkDefinition, checkStepRef, JOB_CHECKS, jobChecks } from "./checks/jobs.js";
import * as is from "./checks/values.js";
import type { JobDefinition } from "./definition.js";
import { type Encoders, encodeOptions, message } from "./encode.js";
import type { Fields } from "./http/json.js";
import { hasSecretSteps, type JobOptions, withDefaults } from "./options.js";
import { type Duration, formatDuration } from "./time.js";

/** A template for the child jobs of a workflow. Create one with {@link step}. */
export interface Step<Result = unknown> {
  readonly name: string;
  /** @internal */
  readonly fields: Fields;
  /** @internal Whether its definition or a descendant has `secretPayload`, which a step can only inherit from its workflow. */
  readonly hasSecretPayload?: boolean;
  /** @internal */
  readonly decodeResult?: (bytes: Buffer) => Promise<Result>;
}

/** A step, or its name. */
export type StepRef<Result = unknown> = Step<Result> | string;

/**
 * Compares a param, or the result of a step with one child, with a fixed text. `field` is a path into a JSON result, such as
 * `checks.0.state`. `resultOf` implies `after`.
 */
export type Condition = ({ param: string } | { resultOf: StepRef; field?: string }) & ({ equals: string } | { notEquals: string });

/** The job options that a step has too. It takes their defaults from its job definition. */
const SHARED_OPTIONS = [
  ...["nodeGroup", "params", "priority", "contentType", "retries", "backoff", "timeout", "startDeadline", "gate", "gateKey"],
  ...["labels", "steps", "onFailure", "shards", "broadcast", "parallel", "tolerate", "maySpawn", "atMostOnce"],
] as const;

/** The settings of a step that a job does not have. */
export interface StepLinks<Input = unknown> {
  /** The steps that must have ended first. Their results are in `JobContext.inputs`. */
  after?: readonly StepRef[];
  /** Runs the step if all its predecessors succeeded (the default), if one did not, or in either case. */
  when?: "SUCCESS" | "FAILURE" | "ALWAYS";
  /** Skips the step unless the condition holds. Later steps still run, except those that need its result or its items. */
  onlyIf?: Condition;
  /** Whether later steps and the workflow treat a failure of this step as a success. */
  optional?: boolean;
  /** The names of the workflow's secret params that the step receives. Defaults to all of them. */
  secrets?: readonly string[];
  /** A step with one child, whose result becomes the payload. It implies `after`. */
  payloadFrom?: StepRef<Input>;
  /** Creates one child for each item that this step emitted. It implies `after`. */
  itemsFrom?: StepRef;
  /** Only in steps that a job returns: creates one child for each item that the job emitted. */
  eachItem?: boolean;
  /** How long each child waits before it becomes due. */
  delay?: Duration;
  /** Whether the step waits for `JobHandle.approve`. */
  approval?: boolean;
  /** The only tokens or people who may approve or reject the step, by name or email address. It implies `approval`. */
  approvers?: readonly string[];
  /** Only without a job: the step waits for a signal of this name, whose payload becomes its result. `timeout` limits the wait. */
  signal?: string;
  /** Whether the key of each item, or otherwise the workflow's `stickyKey`, is the sticky key of the child. */
  sticky?: boolean;
  /** Whether each child sends feedback to the workflow's `feedbackGroup`. */
  needFeedback?: boolean;
  /** Whether the key of each item is the child's key at the gate. */
  gateKeyFromItem?: boolean;
}

/** The settings of a step. */
export interface StepOptions<Input = unknown> extends StepLinks<Input>, Pick<JobOptions, (typeof SHARED_OPTIONS)[number]> {
  /** The payload. Defaults to that of the workflow. */
  payload?: Input;
}

const STEP_CHECKS: is.Checks<StepOptions> = {
  ...jobChecks(SHARED_OPTIONS),
  payload: is.anything,
  after: is.listOf(checkStepRef),
  when: is.string,
  onlyIf: is.objectOf({ param: is.string, resultOf: checkStepRef, field: is.string, equals: is.string, notEquals: is.string }),
  optional: is.boolean,
  secrets: is.listOf(is.string),
  payloadFrom: checkStepRef,
  itemsFrom: checkStepRef,
  eachItem: is.boolean,
  delay: is.duration,
  approval: is.boolean,
  approvers: is.listOf(is.string),
  signal: is.nonEmptyString,
  sticky: is.boolean,
  needFeedback: is.boolean,
  gateKeyFromItem: is.boolean,
};

const LINK_ENCODERS: Encoders<StepLinks> = {
  after: (steps) => ({ after: steps.map(stepName) }),
  when: (when) => ({ when }),
  onlyIf: (test) => ({ only_if: message("resultOf" in test && test.resultOf ? { ...test, resultOf: stepName(test.resultOf) } : test) }),
  optional: (optional) => (optional ? { optional } : {}),
  secrets: (names) => ({ secrets: { names } }),
  payloadFrom: (source) => ({ payload_from: stepName(source) }),
  itemsFrom: (source) => ({ items_from: stepName(source) }),
  eachItem: (each_item) => (each_item ? { each_item } : {}),
  delay: (delay) => ({ delay: delay === null ? null : formatDuration(delay) }),
  approval: (approval) => ({ approval }),
  approvers: (approvers) => (approvers.length > 0 ? { approval: true, approvers } : {}),
  signal: (signal) => ({ signal }),
  sticky: (sticky) => ({ sticky }),
  needFeedback: (need_feedback) => ({ need_feedback }),
  gateKeyFromItem: (key_from_item) => (key_from_item ? { gate: { key_from_item } } : {}),
};

/**
 * Creates a step that runs `job`. If `job` has steps itself, they are nested. If it is `null`, the step only waits for its
 * `delay`, its approval or its `signal`.
 */
export function step<Payload, Result, Input>(
  name: string,
  job: JobDefinition<Payload, Result, Input> | null,
  options: StepOptions<NoInfer<Input>> = {},
): Step<Result> {
  is.nonEmptyString(name, "name");
  if (job !== null) checkDefinition(job, "definition");
  is.checkOptions(options, STEP_CHECKS);
  const { payload, ...given } = options;
  const defaults = Object.fromEntries(SHARED_OPTIONS.map((option) => [option, job?.defaults[option]]));
  if (given.gateKeyFromItem) defaults.gateKey = undefined;
  const merged = withDefaults<object>(defaults, given);
  const fields: Fields = { name, ...encodeOptions(merged, LINK_ENCODERS) };
  const hasSecretPayload = Boolean(job?.defaults.secretPayload) || hasSecretSteps(merged);
  if (!job) return { name, fields, hasSecretPayload };
  if (!fields.steps) fields.kind = job.kind;
  if ("payload" in options) fields.payload_base64 = job.payloadType.encode(payload as Input).toString("base64");
  if ("payload" in options || given.payloadFrom || given.itemsFrom || given.eachItem) fields.content_type ??= job.payloadType.contentType;
  return { name, fields, hasSecretPayload, decodeResult: (bytes) => job.resultType.decode(bytes) };
}

/** The brand is a registered symbol, so that the ESM and CommonJS builds agree on it. */
const CONTINUATION = Symbol.for("raftsman.Continuation");

/** Steps that a job returns in place of a result. Create it with {@link continueWith}. */
export interface Continuation {
  readonly steps: readonly Step[];
  /** @internal */
  readonly continuationFields: Fields;
  /** @internal */
  readonly hasSecretPayload?: boolean;
}

/** Return this from a job to continue its run with steps. The job's `maySpawn` must list their kinds. */
export function continueWith(steps: readonly Step[], options: Pick<JobOptions, "onFailure"> = {}): Continuation {
  JOB_CHECKS.steps(steps, "steps");
  is.checkOptions(options, jobChecks(["onFailure"]));
  return toContinuation({ steps, continuationFields: encodeOptions({ ...options, steps }), hasSecretPayload: hasSecretSteps({ steps }) });
}

export function toContinuation(members: Continuation): Continuation {
  return Object.assign({ ...members }, { [CONTINUATION]: true });
}

export function isContinuation(value: unknown): value is Continuation {
  return CONTINUATION in Object(value);
}

export function stepName(reference: StepRef): string {
  checkStepRef(reference, "step");
  return typeof reference === "string" ? reference : reference.name;
}
