/** The operations on one job. */

import { isDeepStrictEqual } from "node:util";
import { checkCodec, checkStepRef, JOB_CHECKS } from "../checks/jobs.js";
import * as is from "../checks/values.js";
import { type Codec, ValueType } from "../codecs.js";
import type { AnyJobDefinition } from "../definition.js";
import { encodeChanges } from "../encode.js";
import { CallError, JobFailedError } from "../errors.js";
import { type Fields, path, query, toRecord } from "../http/json.js";
import { ATTEMPT_TIMEOUT_MS } from "../http/transport.js";
import type { JobOptions } from "../options.js";
import { type StepRef, stepName } from "../steps.js";
import { type Duration, milliseconds } from "../time.js";
import { performance } from "../timers.js";
import { type Api, CALL_CHECKS, type CallOptions, CHANGE_CHECKS, type ChangeOptions, PAGE_CHECKS, type PageOptions } from "./api.js";
import {
  type Checkpoint,
  type CheckpointList,
  type Child,
  type Explanation,
  type FinalState,
  type FinishedJob,
  type JobInfo,
  type LogEntry,
  type LogLevel,
  type LogPage,
  type RunInfo,
  type StepStatus,
  withProgress,
} from "./records.js";

/** The options of a call that waits for a job. */
export interface WaitOptions extends CallOptions {
  /** How long to wait before rejecting with `DEADLINE_EXCEEDED`. The job is not cancelled. By default, there is no limit. */
  timeout?: Duration;
  /** Waits for this run instead of the whole job. */
  runId?: string;
}

/** The options of an operation on a job. */
export interface OperationOptions extends ChangeOptions {
  /** A comment for the job log and the audit log. */
  reason?: string;
}

/** Selects a run. */
export interface RunOption {
  /** A run id, such as `42.0/3`. Defaults to the job's newest run. */
  runId?: string;
}

/** The settings that an update changes. `null` resets a setting to the cluster's default. */
export type JobChanges<Input> = { [Name in keyof JobOptions]?: JobOptions[Name] | null } & { payload?: Input };

const OPERATION_CHECKS: is.Checks<OperationOptions> = { reason: is.string, ...CHANGE_CHECKS };
const RUN_CHECKS: is.Checks<RunOption> = { runId: is.string };
const DECISION_CHECKS = { reason: is.string, ...CALL_CHECKS, ...RUN_CHECKS };

/** The length of one long poll for a result. The client then polls again, in case the JobTracker has failed. */
const WAIT_POLL_MS = 5000;
/** The time that the last poll's response may need after the wait has ended. */
const WAIT_MARGIN_MS = 1000;

/** A reference to a job. An operation that cannot take effect does not throw; it returns an outcome such as `NOT_FOUND`. */
export class JobHandle<Input = unknown, Result = unknown> {
  readonly #api: Api;
  readonly #definition: AnyJobDefinition;

  /** @internal */
  constructor(
    api: Api,
    /** The job id, such as `42.0`. */
    readonly id: string,
    definition: AnyJobDefinition,
  ) {
    this.#api = api;
    this.#definition = definition;
  }

  /** Returns the job's current state. */
  async get(options: CallOptions = {}): Promise<JobInfo> {
    is.checkOptions(options, CALL_CHECKS);
    return withProgress((await this.#api.read<{ job: JobInfo }>(path("jobs", this.id), options)).job);
  }

  /** Waits for the job and returns its decoded result. Throws `JobFailedError` if it did not succeed. */
  async result(options: WaitOptions = {}): Promise<Result> {
    const { state, result, error } = await this.wait(options);
    if (state !== "SUCCEEDED") throw new JobFailedError(this.id, state, error);
    return this.#definition.resultType.decode(result);
  }

  /** Waits for the job to finish in any state. */
  async wait(options: WaitOptions = {}): Promise<FinishedJob> {
    is.checkOptions(options, { timeout: is.timeLimit, ...CALL_CHECKS, ...RUN_CHECKS });
    const limitMs = milliseconds(options.timeout ?? Infinity);
    const deadline = performance.now() + limitMs;
    const { signal, timeoutMs } = this.#api.limits(options);
    const remainingMs = () => Math.max(Math.ceil(deadline - performance.now()), 1);
    const sendAlone = async () => {
      const remaining = remainingMs();
      const pollMs = Math.min(remaining, WAIT_POLL_MS);
      const target = this.#runPath(options.runId, "result") + query({ timeout: `${pollMs}ms` });
      const limits = { timeoutMs: Math.min(pollMs + timeoutMs, remaining + WAIT_MARGIN_MS), attemptTimeoutMs: pollMs + ATTEMPT_TIMEOUT_MS };
      return (await this.#api.transport.call({ method: "GET", path: target, signal, ...limits })).value;
    };
    do {
      try {
        const value = await this.#api.waits.wait(options.runId || this.id, remainingMs(), signal, sendAlone);
        const { done, state: jobState, run } = toRecord<{ done: boolean; state: FinalState; run?: RunInfo }>(value);
        const state = options.runId && run ? (run.state as FinalState) : jobState;
        if (done) return { state, result: run?.result ?? Buffer.alloc(0), error: run?.error ?? "", attempts: run?.attempts?.length ?? 0 };
      } catch (error) {
        if (!(error instanceof CallError && error.retryable) || performance.now() < deadline) throw error;
      }
    } while (performance.now() < deadline);
    throw new CallError(
      "DEADLINE_EXCEEDED",
      `job ${this.id} did not finish within ${limitMs} ms; it was not cancelled, so wait again`,
      true,
      false,
    );
  }

  /** Iterates over the job log, which holds the job's events and the lines that its code logged. */
  async *logs(options: PageOptions & { levelMin?: LogLevel } = {}): AsyncGenerator<LogEntry, void> {
    is.checkOptions(options, { levelMin: is.string, ...PAGE_CHECKS });
    for await (const entry of this.#api.items<LogEntry>(path("jobs", this.id, "logs"), "entries", options)) yield withText(entry);
  }

  /** Returns the entries that were written after the `cursor` of an earlier page. Without `after`, it begins at the first entry. */
  async logPage(options: CallOptions & { after?: string; levelMin?: LogLevel; pageSize?: number } = {}): Promise<LogPage> {
    is.checkOptions(options, { after: is.nullable(is.string), levelMin: is.string, pageSize: is.integer, ...CALL_CHECKS });
    const { levelMin, pageSize } = options;
    for (let after = options.after || "start"; ;) {
      type Response = { entries: LogEntry[]; cursor: string; atEnd?: boolean; ended?: boolean };
      const target = path("jobs", this.id, "logs") + query({ after, levelMin, pageSize });
      const { entries, cursor, atEnd, ended = false } = await this.#api.read<Response>(target, options);
      if (entries.length > 0 || atEnd || ended) return { lines: entries.map(withText), cursor, ended };
      after = cursor;
    }
  }

  /** Cancels the job. `CANCEL_REQUESTED` means that a running execution was asked to stop. */
  async cancel(options: OperationOptions = {}): Promise<"CANCELLED" | "CANCEL_REQUESTED" | "ALREADY_FINISHED" | "NOT_FOUND"> {
    is.checkOptions(options, OPERATION_CHECKS);
    return this.#perform(path("jobs", this.id, "cancel"), options);
  }

  /** Stops one run. Later scheduled runs still take place. */
  async terminate(options: OperationOptions & RunOption = {}): Promise<"REQUESTED" | "NOT_EXECUTING" | "ALREADY_FINISHED" | "NOT_FOUND"> {
    return this.#terminate(options);
  }

  /** Stops one run of a workflow, but lets the steps run that run always or on failure. */
  async terminateWithCleanup(
    options: OperationOptions & RunOption = {},
  ): Promise<"REQUESTED" | "NOT_EXECUTING" | "ALREADY_FINISHED" | "NOT_FOUND"> {
    return this.#terminate(options, { cleanup: true });
  }

  async #terminate<Outcome>(options: OperationOptions & RunOption, fields?: Fields): Promise<Outcome | "NOT_EXECUTING"> {
    is.checkOptions(options, { ...OPERATION_CHECKS, ...RUN_CHECKS });
    const { signal, requestTimeout } = options;
    const runId = options.runId ?? (await this.get({ signal, requestTimeout })).run?.runId;
    return runId ? this.#perform(this.#runPath(runId, "terminate"), options, fields) : "NOT_EXECUTING";
  }

  /** Suspends the job. Running executions finish, but nothing else starts until it is resumed. */
  async suspend(
    options: OperationOptions = {},
  ): Promise<"SUSPENDED" | "ALREADY_SUSPENDED" | "ENDED" | "CANCEL_REQUESTED" | "ALREADY_FINISHED" | "NOT_FOUND"> {
    is.checkOptions(options, OPERATION_CHECKS);
    return this.#perform(path("jobs", this.id, "suspend"), options);
  }

  /** Resumes a suspended job. */
  async resume(
    options: OperationOptions = {},
  ): Promise<"RESUMED" | "NOT_SUSPENDED" | "ENDED" | "CANCEL_REQUESTED" | "ALREADY_FINISHED" | "NOT_FOUND"> {
    is.checkOptions(options, OPERATION_CHECKS);
    return this.#perform(path("jobs", this.id, "resume"), options);
  }

  /** Runs the job now, regardless of its schedule. `payload` and `params` apply to this run only, and may have 64 KiB in total. */
  async trigger(
    options: OperationOptions & { payload?: Input; params?: Record<string, string> } = {},
  ): Promise<"TRIGGERED" | "ALREADY_READY" | "ALREADY_RUNNING" | "NOT_FOUND"> {
    return (await this.#trigger(options)).outcome;
  }

  /** Triggers the job like `trigger`, and returns the `runId` for `result`, `wait`, `approve` and `terminate`. */
  async startRun(options: OperationOptions & { payload?: Input; params?: Record<string, string> } = {}): Promise<string> {
    const { runId } = await this.#trigger(options);
    if (!runId) throw new CallError("JOB_NOT_FOUND", `job ${this.id} does not exist`, false, false);
    return runId;
  }

  async #trigger(
    options: OperationOptions & { payload?: Input; params?: Record<string, string> },
  ): Promise<{ outcome: "TRIGGERED" | "ALREADY_READY" | "ALREADY_RUNNING" | "NOT_FOUND"; runId?: string }> {
    is.checkOptions(options, { payload: is.anything, params: is.stringMap, ...OPERATION_CHECKS });
    const { payload, params, reason } = options;
    const target = path("jobs", this.id, "trigger");
    if (payload === undefined && !params) return this.#api.change(target, { reason }, options);
    return this.#api.change(target, { overrides: { ...(await this.#encodePayload(payload)), params }, reason }, options);
  }

  /**
   * Like the other forms. With `includeFailed`, it retries the job's last run that is `FAILED` or `DEAD`. `allowRepeat` confirms a
   * retry that repeats a success which it does not name. Otherwise that fails with `PRECONDITION_FAILED`.
   */
  retry(
    options: OperationOptions & { includeFailed?: boolean; allowRepeat?: boolean } & (
        | { fromStart?: boolean }
        | { rerun?: readonly StepRef[]; skip?: readonly StepRef[] }
      ),
  ): Promise<"ACCEPTED" | "NOT_DEAD" | "NOT_FOUND">;
  /** Retries the job's last dead run. With `fromStart`, the new run keeps no checkpoints, signals or finished steps. */
  retry(options: OperationOptions & { fromStart?: boolean }): Promise<"ACCEPTED" | "NOT_DEAD" | "NOT_FOUND">;
  /**
   * Retries the job's last dead run, with its checkpoints. A workflow resumes at its failed steps: those in `rerun` run again although
   * they succeeded, and those in `skip` count as successful.
   */
  retry(
    options?: OperationOptions & { rerun?: readonly StepRef[]; skip?: readonly StepRef[] },
  ): Promise<"ACCEPTED" | "NOT_DEAD" | "NOT_FOUND">;
  async retry(
    options: OperationOptions & {
      rerun?: readonly StepRef[];
      skip?: readonly StepRef[];
      fromStart?: boolean;
      includeFailed?: boolean;
      allowRepeat?: boolean;
    } = {},
  ): Promise<"ACCEPTED" | "NOT_DEAD" | "NOT_FOUND"> {
    const steps = is.listOf(checkStepRef);
    const checks = { rerun: steps, skip: steps, fromStart: is.boolean, includeFailed: is.boolean, allowRepeat: is.boolean };
    is.checkOptions(options, { ...OPERATION_CHECKS, ...checks });
    const { rerun, skip, fromStart, includeFailed, allowRepeat } = options;
    const fields = { rerun_steps: rerun?.map(stepName), skip_steps: skip?.map(stepName), from_start: fromStart || undefined };
    const flags = { include_failed: includeFailed || undefined, allow_repeat: allowRepeat || undefined };
    return this.#perform(path("jobs", this.id, "retry"), options, { ...fields, ...flags });
  }

  /** Marks the job's last failed or dead run as handled, without running it again. */
  async dismiss(options: OperationOptions = {}): Promise<"DISMISSED" | "ALREADY_DISMISSED" | "ALREADY_RETRIED" | "NOT_DEAD" | "NOT_FOUND"> {
    is.checkOptions(options, OPERATION_CHECKS);
    return this.#perform(path("jobs", this.id, "dismiss"), options, { include_failed: true });
  }

  /** Deletes the job with its history. `EXECUTING` means that nothing changed because a run is executing; cancel the job first. */
  async delete(options: OperationOptions = {}): Promise<"DELETED" | "EXECUTING" | "NOT_FOUND"> {
    is.checkOptions(options, OPERATION_CHECKS);
    const target = path("jobs", this.id) + query({ reason: options.reason });
    return (await this.#api.change<{ outcome: "DELETED" | "EXECUTING" | "NOT_FOUND" }>(target, undefined, options)).outcome;
  }

  /**
   * Sends a signal to `runId` or to the job's only active run, and returns the id of that run. The run keeps the signal until
   * `JobContext.receive` or a step takes it. Throws `SIGNAL_REJECTED` if there is no such run or its inbox is full. The payload may
   * have 64 KiB, and `codec` defaults to JSON.
   */
  async signal<Value>(name: string, payload?: Value, options: ChangeOptions & RunOption & { codec?: Codec<Value> } = {}): Promise<string> {
    is.nonEmptyString(name, "name");
    is.checkOptions(options, { codec: checkCodec, ...RUN_CHECKS, ...CHANGE_CHECKS });
    const encoded = new ValueType(`payload of the signal ${name}`, options.codec).encode(payload as Value);
    const body = { name, payload_base64: encoded.toString("base64") };
    return (await this.#api.change<{ runId: string }>(this.#runPath(options.runId, "signal"), body, options)).runId;
  }

  /** Returns the checkpoints and unread signals of a run, with the first 1 KiB of each value. */
  async checkpoints(options: CallOptions & RunOption = {}): Promise<CheckpointList> {
    return this.#readCheckpoints(options);
  }

  /** Returns one checkpoint of a run, with its whole value. Throws if it does not exist. */
  async checkpoint(name: string, options: CallOptions & RunOption = {}): Promise<Checkpoint> {
    is.nonEmptyString(name, "name");
    return (await this.#readCheckpoints(options, name)).checkpoints[0] as Checkpoint;
  }

  /** Changes only the given settings. If the job's revision is not `expectedRevision`, the outcome is `REVISION_CONFLICT`. */
  async update(
    changes: JobChanges<Input>,
    options: OperationOptions & { expectedRevision?: number } = {},
  ): Promise<"UPDATED" | "REVISION_CONFLICT" | "KEY_TAKEN" | "ALREADY_FINISHED" | "NOT_FOUND"> {
    is.checkOptions(changes, { payload: is.anything, ...JOB_CHECKS });
    is.checkOptions(options, { ...OPERATION_CHECKS, expectedRevision: is.integer });
    const { payload, ...settings } = changes;
    if (payload !== undefined && this.#definition.defaults.secretPayload && settings.secretPayload === undefined)
      settings.secretPayload = true;
    const job = { ...(await this.#encodePayload(payload)), ...encodeChanges(settings) };
    return this.#perform(path("jobs", this.id, "update"), options, { job, expected_revision: options.expectedRevision });
  }

  /** Explains why a run, or one of its steps, is waiting, was skipped, started late or failed. */
  async explain(options: CallOptions & RunOption & { step?: StepRef } = {}): Promise<Explanation> {
    is.checkOptions(options, { step: checkStepRef, ...RUN_CHECKS, ...CALL_CHECKS });
    return this.#api.read(this.#runPath(options.runId, "explain") + query({ step: options.step && stepName(options.step) }), options);
  }

  /** Returns the progress of each step of a workflow. */
  async steps(options: CallOptions & RunOption = {}): Promise<StepStatus[]> {
    is.checkOptions(options, { ...RUN_CHECKS, ...CALL_CHECKS });
    return (await this.#readSteps(options)).steps ?? [];
  }

  /** Iterates over the children of a step in index order. The only step of a sharded job is called `shards`. */
  async *children(
    step: StepRef,
    options: PageOptions & RunOption & { filter?: "ACTIVE" | "SUCCEEDED" | "FAILED" } = {},
  ): AsyncGenerator<Child, void> {
    is.checkOptions(options, { filter: is.string, ...RUN_CHECKS, ...PAGE_CHECKS });
    const { runId = (await this.#readSteps(options)).run?.runId, ...page } = options;
    const parameters = { ...page, step: stepName(step) };
    if (runId) yield* this.#api.items<Child>(this.#runPath(runId, "children"), "children", parameters);
  }

  /**
   * Approves the waiting children of a step. Throws `WORKFLOW_REJECTED` if the step is not waiting for an approval.
   * It needs `runId` if the job's work has changed since the run started, or if runs with different input are waiting.
   */
  async approve(step: StepRef, options: Omit<OperationOptions, "requestId"> & RunOption = {}): Promise<void> {
    is.checkOptions(options, DECISION_CHECKS);
    const { runId: _, ...operation } = options;
    for (const child of await this.#awaitingApproval(stepName(step), "approve", options)) await child.resume(operation);
  }

  /** Rejects the waiting children of a step. Throws `WORKFLOW_REJECTED` if the step is not waiting for an approval. */
  async reject(step: StepRef, options: Omit<OperationOptions, "requestId"> & RunOption = {}): Promise<void> {
    is.checkOptions(options, DECISION_CHECKS);
    const { runId: _, ...operation } = options;
    for (const child of await this.#awaitingApproval(stepName(step), "reject", options)) {
      await this.#perform(path("jobs", child.id, "reject"), operation);
    }
  }

  /**
   * Runs a copy of this periodic job for each of its scheduled times from `from` (inclusive) to `to` (exclusive). The times that
   * have succeeded are left out, unless `allowRepeat` is set without `missing`. `dryRun` only counts the times.
   */
  async backfill(
    options: ChangeOptions & {
      from: Date;
      to: Date;
      parallel?: number;
      priority?: number;
      missing?: boolean;
      allowRepeat?: boolean;
      dryRun?: boolean;
    },
  ): Promise<{ job?: JobHandle; count: number }> {
    const checks = { from: is.date, to: is.date, parallel: is.integer, priority: is.integer, missing: is.boolean, dryRun: is.boolean };
    is.checkOptions(options, { ...checks, allowRepeat: is.boolean, ...CHANGE_CHECKS });
    for (const name of ["from", "to"] as const) is.date(options[name], name);
    const { from, to, parallel, priority, missing, allowRepeat, dryRun } = options;
    const flags = { missing, allow_repeat: allowRepeat || undefined, dry_run: dryRun };
    const body = { from_time: from.toISOString(), to_time: to.toISOString(), parallel, priority, ...flags };
    type Backfill = { jobId?: string; plannedTimes?: { count?: number } };
    const { jobId, plannedTimes } = await this.#api.change<Backfill>(path("jobs", this.id, "backfill"), body, options);
    return { job: jobId ? new JobHandle(this.#api, jobId, this.#definition) : undefined, count: plannedTimes?.count ?? 0 };
  }

  async #awaitingApproval(
    name: string,
    decision: "approve" | "reject",
    { signal, requestTimeout, runId }: CallOptions & RunOption,
  ): Promise<JobHandle[]> {
    const { steps, run } = await this.#readSteps({ signal, requestTimeout, runId });
    const status = steps?.find(({ step }) => step.name === name);
    const waiting: JobHandle[] = [];
    for await (const child of status?.step.approval
      ? this.children(name, { signal, requestTimeout, runId: run?.runId, filter: "ACTIVE" })
      : []) {
      if (child.state === "SUSPENDED") waiting.push(new JobHandle(this.#api, child.jobId, this.#definition));
    }
    if (waiting.length && !runId) {
      const call = { signal, requestTimeout };
      const causes = decision === "approve" ? (await this.explain({ ...call, runId: run?.runId })).causes : [];
      const problem = causes?.find(({ code }) => code === "older_revision")?.description ?? (await this.#competingRuns(name, call));
      if (problem) throw new CallError("WORKFLOW_REJECTED", `${problem}; pass the runId that you mean`, false, false);
    }
    if (waiting.length) return waiting;
    const state = status ? `its state is ${status.state}` : "the job has no such step";
    throw new CallError("WORKFLOW_REJECTED", `step ${name} of job ${this.id} is not waiting for an approval; ${state}`, false, false);
  }

  /** Describes two runs that wait at the step with different input, if there are any. */
  async #competingRuns(name: string, call: CallOptions): Promise<string | undefined> {
    const target = path("jobs", this.id, "runs") + query({ newest_first: true, page_size: 1000 });
    const { runs = [] } = await this.#api.read<{ runs?: RunInfo[] }>(target, call);
    const [newest, ...earlier] = runs.filter((run) => !run.endTime);
    for (const { runId } of earlier.filter((run) => !isDeepStrictEqual(run.overrides, newest?.overrides))) {
      const isWaiting = (await this.steps({ ...call, runId })).some((status) => status.step.name === name && status.awaitingApproval);
      if (isWaiting) return `runs ${runId} and ${newest?.runId} are waiting with different input`;
    }
    return undefined;
  }

  async #readCheckpoints(options: CallOptions & RunOption, name?: string): Promise<CheckpointList> {
    is.checkOptions(options, { ...RUN_CHECKS, ...CALL_CHECKS });
    const target = this.#runPath(options.runId, "checkpoints") + query({ name });
    const list = await this.#api.read<CheckpointList>(target, options);
    // The API omits empty bytes.
    for (const checkpoint of list.checkpoints) checkpoint.value ??= Buffer.alloc(0);
    for (const signal of list.signals) signal.payload ??= Buffer.alloc(0);
    return list;
  }

  #readSteps(options: CallOptions & RunOption): Promise<{ steps?: StepStatus[]; run?: RunInfo }> {
    return this.#api.read(this.#runPath(options.runId, "steps"), options);
  }

  #runPath(runId: string | undefined, resource: string): string {
    if (!runId) return path("jobs", this.id, resource);
    const [jobId = "", number = ""] = runId.split("/");
    return path("jobs", jobId, "runs", number, resource);
  }

  async #encodePayload(payload: unknown): Promise<Fields> {
    if (payload === undefined) return {};
    const { payloadType, defaults } = this.#definition;
    const bytes = await payloadType.encodeValid(payload);
    return { content_type: defaults.contentType ?? payloadType.contentType, payload_base64: bytes.toString("base64") };
  }

  async #perform<Outcome>(target: string, options: OperationOptions, fields: Fields = {}): Promise<Outcome> {
    return (await this.#api.change<{ outcome: Outcome }>(target, { ...fields, reason: options.reason }, options)).outcome;
  }
}

/** The API omits the text of an event that has none. */
function withText(entry: LogEntry): LogEntry {
  return { ...entry, text: entry.text ?? "" };
}
