/** Runs a job's function without a cluster. */

import { checkCodec, checkDefinition, checkHandler, jobChecks } from "../checks/jobs.js";
import * as is from "../checks/values.js";
import type { Checkpoint, JobState, LogLevel, RunInfo } from "../client/records.js";
import { type Codec, jsonCodec } from "../codecs.js";
import type { JobDefinition } from "../definition.js";
import { invalidArgument, Stopped } from "../errors.js";
import type { ExecutionMiddleware } from "../middleware.js";
import { type JobOptions, withDefaults } from "../options.js";
import { isContinuation, type Step } from "../steps.js";
import { milliseconds, onAbort, TIMER_MS_MAX } from "../time.js";
import type { JobContext, JobHandler } from "../worker/context.js";
import { ExecutionScope, execute, type Runner } from "../worker/execute.js";
import { JobLog } from "../worker/job-log.js";
import { type Action, DEFAULT_LIMITS, type Push } from "../worker/protocol.js";
import { type StepCall, StepChannel } from "../worker/step-channel.js";
import { LocalCheckpoints } from "./local-checkpoints.js";

/** The circumstances of a test execution. The job options default to those of the definition. */
export interface RunJobOptions
  extends Pick<JobOptions, "params" | "secretParams" | "taskId" | "nodeGroup" | "trace" | "timeout">,
    Pick<JobOptions, "retries" | "secretPayload"> {
  /** The attempt number. Defaults to 1. With `retries`, it determines `JobContext.retriesLeft`. */
  attempt?: number;
  /** The worker's middleware. */
  middleware?: readonly ExecutionMiddleware[];
  /** The outcomes of preceding steps. Results are encoded as JSON, and the state defaults to `SUCCEEDED`. */
  inputs?: readonly { step: string; result?: unknown; state?: JobState; key?: string; error?: string }[];
  /** Asks the job to stop, like a cancellation. */
  signal?: AbortSignal;
  /** The value of `JobContext.draining`. Defaults to false. */
  draining?: boolean;
  /**
   * Continues the run of an earlier `runJob`, with its checkpoints and unread signals. Its wait has reached the deadline, so a pending
   * `receive` or `receiveAny` times out unless `signals` has its signal.
   */
  previous?: JobRun<unknown>;
  /** The signals that arrive before the execution starts. `codec` defaults to JSON. */
  signals?: readonly { name: string; payload?: unknown; codec?: Codec<unknown> }[];
}

/** What a test execution would have reported to the cluster. */
export interface JobRun<Result> {
  outcome: Action;
  /** The result after encoding and decoding, if the job succeeded. */
  result?: Result;
  /** The error text, if the job did not succeed. */
  error?: string;
  /** The delay that the job requested with `Later`. */
  retryAfter?: string;
  logs: { level: LogLevel; text: string }[];
  progress?: { done: number; total: number };
  /** The message of the last progress report, if it had one. */
  progressMessage?: string;
  /** The emitted items, encoded. */
  items: { key: string; payload: Buffer }[];
  /** The steps that the job returned. */
  steps: readonly Step[];
  /** The checkpoints of the run, if it has any. */
  checkpoints?: Checkpoint[];
  /** Set if the execution ended with a wait or a snooze. */
  parked?: RunInfo["parked"];
  /** True if the run is at most once, by its option or by `JobContext.atMostOnce`. */
  atMostOnce?: boolean;
}

/** The state from which each result can be continued. */
const states = new WeakMap<object, LocalCheckpoints>();

const RUN_JOB_CHECKS: is.Checks<RunJobOptions> = {
  ...jobChecks(["params", "secretParams", "taskId", "nodeGroup", "trace", "timeout", "retries", "secretPayload"]),
  attempt: is.integerFrom(1),
  middleware: is.listOf(is.callable),
  inputs: is.listOf(is.objectOf({ step: is.string, result: is.anything, state: is.string, key: is.string, error: is.string })),
  signal: is.signal,
  draining: is.boolean,
  previous: is.satisfying("a result of runJob", (run) => states.has(run as object)),
  signals: is.listOf(is.objectOf({ name: is.string, payload: is.anything, codec: checkCodec })),
};

/** Runs one attempt with the worker's own decoding, validation, middleware, size limits and error mapping. */
export async function runJob<Payload, Result, Input>(
  definition: JobDefinition<Payload, Result, Input>,
  handler: JobHandler<NoInfer<Payload>, NoInfer<Result>>,
  payload: NoInfer<Input>,
  options: RunJobOptions = {},
): Promise<JobRun<Result>> {
  checkDefinition(definition, "definition");
  checkHandler(handler, "handler");
  is.checkOptions(options, RUN_JOB_CHECKS);
  const {
    params,
    secretParams,
    taskId = "test",
    nodeGroup = "default",
    trace,
    timeout,
    retries,
    secretPayload,
  } = withDefaults<JobOptions>(definition.defaults, options);
  const state = prepareCheckpoints(definition.defaults, options);
  const { attempt = 1 } = options;
  const push: Push = {
    ...{ execution: "1", job_id: "1.0", run_id: "1.0/0", task_id: taskId, node_group: nodeGroup, kind: definition.kind, trace },
    attempt,
    retries_left: Math.max((retries ?? 0) - (attempt - 1), 0),
    secret_payload: secretPayload,
    params: { ...params, ...secretParams },
    planned_time: state.plannedTime.toISOString(),
    has_checkpoints: state.stored.size > 0,
    content_type: definition.payloadType.contentType,
    payload_base64: definition.payloadType.encode(payload).toString("base64"),
  };
  const runner: Runner = { definition, handler: (job) => handler(job as JobContext<Payload>), middleware: options.middleware ?? [] };
  return runExecution(runner, push, state, { ...options, timeout });
}

/** Takes the place of the cluster for one execution. */
export async function runExecution<Result>(
  runner: Runner,
  push: Push,
  state: LocalCheckpoints,
  options: Pick<RunJobOptions, "timeout" | "signal" | "inputs" | "draining">,
): Promise<JobRun<Result>> {
  const { definition } = runner;
  const { timeout } = options;
  const items: JobRun<Result>["items"] = [];
  const stop = new AbortController();
  // This is the global timer, so that a test with fake timers can advance to the timeout.
  const timer = timeout ? setTimeout(() => stop.abort(new Stopped("TIMED_OUT")), Math.min(milliseconds(timeout), TIMER_MS_MAX)) : undefined;
  const detach = onAbort(options.signal, () => stop.abort(new Stopped("TERMINATED")));
  const log = new JobLog(DEFAULT_LIMITS.biz_log_bytes_max);
  const channel = new StepChannel(localStepCall(options.inputs ?? [], items, state));
  const isDraining = () => options.draining ?? false;
  const environment = { signal: stop.signal, log, channel, limits: DEFAULT_LIMITS, isDraining };
  const { outcome, value } = await execute(runner, new ExecutionScope(push, environment));
  clearTimeout(timer);
  detach();
  log.close();
  const hasResult = outcome.action === "EXECUTE_SUCCESS" && !isContinuation(value);
  const run: JobRun<Result> = {
    outcome: outcome.action,
    result: hasResult ? await definition.resultType.decode(Buffer.from(outcome.result_base64 ?? "", "base64")) : undefined,
    error: outcome.error,
    retryAfter: outcome.retry_after,
    logs: log.lines.map(({ level, text }) => ({ level, text })),
    progress: log.progress && { done: log.progress.done, total: log.progress.total },
    items,
    steps: isContinuation(value) ? value.steps : [],
  };
  if (log.progress?.message) run.progressMessage = log.progress.message;
  if (state.stored.size) run.checkpoints = [...state.stored.values()];
  if (state.parked) run.parked = state.parked;
  if (state.isAtMostOnce) run.atMostOnce = true;
  states.set(run, state);
  return run;
}

function prepareCheckpoints({ atMostOnce }: JobOptions, { previous, signals = [] }: RunJobOptions): LocalCheckpoints {
  if (previous?.atMostOnce) throw invalidArgument("previous", "the run is at most once, so it gets no further execution");
  const state = new LocalCheckpoints(previous && states.get(previous));
  state.isAtMostOnce = Boolean(atMostOnce);
  for (const { name, payload, codec = jsonCodec } of signals) state.inbox.push({ name, payload: Buffer.from(codec.encode(payload)) });
  return state;
}

function localStepCall(inputs: NonNullable<RunJobOptions["inputs"]>, items: JobRun<unknown>["items"], state: LocalCheckpoints): StepCall {
  const encoded = inputs.map(({ step, result, state = "SUCCEEDED", key = "", error = "" }, position) => {
    const index = inputs.slice(0, position).filter((other) => other.step === step).length;
    return { step, index, state, key, error, result_base64: Buffer.from(jsonCodec.encode(result)).toString("base64") };
  });
  return async (route, fields) => {
    if (route === "checkpoints/read") return state.read();
    if (route === "checkpoints/write") return state.write(fields);
    if (route === "inputs") return { inputs: encoded.filter((input) => !fields.step || input.step === fields.step) };
    for (const item of (fields.items ?? []) as { key: string; payload_base64: string }[]) {
      items.push({ key: item.key, payload: Buffer.from(item.payload_base64, "base64") });
    }
    return {};
  };
}
