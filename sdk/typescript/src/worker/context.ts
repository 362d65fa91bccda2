/** The API for job code. */

import { AsyncLocalStorage } from "node:async_hooks";
import { checkCodec } from "../checks/jobs.js";
import * as is from "../checks/values.js";
import type { JobState, LogLevel, RunFailure } from "../client/records.js";
import { type Codec, isTruncated, TRUNCATED, ValueType } from "../codecs.js";
import { type Failed, InvalidValueError, type Parked, textOf } from "../errors.js";
import { toRecord } from "../http/json.js";
import type { Member } from "../member.js";
import type { TraceContext } from "../options.js";
import { shared } from "../process.js";
import { type Continuation, type StepRef, stepName } from "../steps.js";
import { type Duration, milliseconds } from "../time.js";
import { type CheckpointOptions, Checkpoints, type CleanupOptions, type RaceOptions, type ReceiveOptions } from "./checkpoints.js";
import type { LogWriter } from "./job-log.js";
import type { Limits, Push } from "./protocol.js";
import type { Received } from "./receive-any.js";
import type { StepChannel } from "./step-channel.js";
import { Stops } from "./stops.js";

/** A job's function. It returns the result or further steps. An exception is retried; see also `Failed` and `Later`. */
export type JobHandler<Payload, Result> = (job: JobContext<Payload>) => Result | Continuation | Promise<Result | Continuation>;

/** The function of a failure handler. `job` is the handler's own job, which has the payload and the params of the failed run. */
export type FailureHandler<Payload> = (job: JobContext<Payload>, failure: RunFailure) => unknown;

/** The outcome of one child of a preceding step. */
export interface StepInput<Result = unknown> {
  step: string;
  index: number;
  /** The key of the child's item, or the worker of a broadcast. */
  key: string;
  state: JobState;
  error: string;
  /** Decodes the child's result. Throws if the child did not succeed. */
  result(): Promise<Result>;
}

const INPUT_PAGE_SIZE = 1000;

/** An unknown level would make the cluster reject a whole report, with the lines of other jobs. */
const checkLevel = is.satisfying('"DEBUG", "INFO", "WARN" or "ERROR"', (level) =>
  ["DEBUG", "INFO", "WARN", "ERROR"].includes(level as string),
);

const checkItems = is.satisfying(
  "an array or another iterable",
  (items) => typeof items === "object" && (Symbol.iterator in Object(items) || Symbol.asyncIterator in Object(items)),
);

/** One execution of a job, which is passed to the job's function. */
export class JobContext<Payload = unknown> {
  /** The job id, such as `42.0`. */
  readonly jobId: string;
  /** The run id, such as `42.0/3`. It stays the same across retries. */
  readonly runId: string;
  readonly taskId: string;
  readonly nodeGroup: string;
  readonly kind: string;
  /** The attempt number within the run, starting at 1. */
  readonly attempt: number;
  /** The run's scheduled time. It stays the same across retries. */
  readonly plannedTime?: Date;
  /** The W3C trace context of the submit, if it had one. */
  readonly trace?: TraceContext;
  /** The name of the step that created the job. It is empty outside a workflow. */
  readonly step: string;
  readonly #push: Push;
  readonly #member?: Member;
  readonly #log: LogWriter;
  readonly #channel: StepChannel;
  readonly #isDraining: () => boolean;
  readonly #stops: Stops;
  #checkpoints?: Checkpoints;

  /** @internal */
  constructor(
    push: Push,
    /** The decoded and validated payload. */
    readonly payload: Payload,
    stopRequest: AbortSignal,
    output: { log: LogWriter; channel: StepChannel; limits: Limits; member?: Member; isDraining(): boolean },
  ) {
    this.#stops = new Stops(stopRequest, milliseconds(output.limits.terminate_grace));
    this.#member = output.member;
    this.jobId = push.job_id;
    this.runId = push.run_id;
    this.taskId = push.task_id;
    this.nodeGroup = push.node_group;
    this.kind = push.kind;
    this.attempt = push.attempt;
    this.plannedTime = push.planned_time ? new Date(push.planned_time) : undefined;
    this.trace = push.trace?.traceparent ? push.trace : undefined;
    this.step = push.parent?.step ?? "";
    this.#push = push;
    this.#log = output.log;
    this.#channel = output.channel;
    this.#isDraining = output.isDraining;
  }

  /**
   * Aborted after a cancellation, the run timeout, a lost lease or the drain timeout. Its reason is a `Stopped`. A job that has taken the
   * signal cannot succeed after that. Inside `once`, this is another signal, which is aborted after most of the grace period.
   * The abort event of the job's own signal waits as long for a running `once`.
   */
  get signal(): AbortSignal {
    return this.#stops.takeSignal();
  }

  /** @internal */
  get stops(): Stops {
    return this.#stops;
  }

  /** @internal Names this execution in its submits, which a full node group still accepts. */
  get submitter(): string | undefined {
    return this.#member && [String(this.fencingToken), this.#member.node_group, this.#member.identity].map(encodeURIComponent).join();
  }

  /** The retries that remain if this execution throws. */
  get retriesLeft(): number {
    return this.#channel.isMarked ? 0 : (this.#push.retries_left ?? 0);
  }

  /** The job's params, including its secret params. They do not appear when the context is logged. */
  get params(): Readonly<Record<string, string>> {
    return this.#push.params ?? {};
  }

  /** A number that increases with every execution. Have the systems that the job writes to reject a lower one than they have seen. */
  get fencingToken(): bigint {
    return BigInt(this.#push.execution);
  }

  /** The job's index among the children of its step, and their number. Outside a fan-out, it is 0 of 1. */
  get shard(): { index: number; total: number } {
    return { index: Number(this.params["shard.index"] ?? 0), total: Number(this.params["shard.total"] ?? 1) };
  }

  /** The key of the item that the job processes. It is empty if there is none. */
  get itemKey(): string {
    return this.params["item.key"] ?? "";
  }

  /**
   * Whether the worker has begun to drain, as in a deploy. This does not stop the job. A long loop can save its cursor and then call
   * `snooze(0)`, to continue on another worker.
   */
  get draining(): boolean {
    return this.#isDraining();
  }

  /** Writes a line to the job log. It never waits for the network. */
  log(text: string, level: LogLevel = "INFO"): void {
    checkLevel(level, "level");
    this.#log.add(level, textOf(text));
  }

  /** Reports that `done` of `total` units are finished. Without a total, `done` is a percentage. `message` is cut at 256 bytes. */
  progress(done: number, total = 100, message?: string): void {
    is.number(done, "done");
    is.number(total, "total");
    if (message !== undefined) is.string(message, "message");
    const count = (value: number) => Math.min(Math.max(Math.round(value) || 0, 0), Number.MAX_SAFE_INTEGER);
    this.#log.setProgress({ done: count(done), total: count(total), message });
  }

  /**
   * Emits items, each of which becomes the payload of a child job. They take effect only if this job succeeds. If one cannot
   * be sent, the job fails even if it catches the error. `key` names an item in at most 256 bytes, and `codec` defaults to JSON.
   */
  async emit<Item>(
    items: (Iterable<Item> | AsyncIterable<Item>) & object,
    options: { key?: (item: Item) => string; codec?: Codec<Item> } = {},
  ): Promise<void> {
    checkItems(items, "items");
    this.#checkpoints?.checkEmit();
    is.checkOptions(options, { key: is.callable, codec: checkCodec });
    const type = new ValueType("item", options.codec);
    await this.#channel.track(async () => {
      for await (const item of items) await this.#channel.add(() => type.encode(item), options.key?.(item) ?? "");
    });
  }

  /** Iterates over the outcomes of the children of one preceding step, or of all. A `Step` gives the results their type. */
  async *inputs<Result = unknown>(step: StepRef<Result> = ""): AsyncGenerator<StepInput<Result>, void> {
    type InputPage = { inputs?: (Omit<StepInput, "result"> & { result?: Buffer })[]; nextPageToken?: string };
    const decode =
      (typeof step !== "string" && step.decodeResult) || ((bytes: Buffer) => new ValueType<Result, Result>("input").decode(bytes));
    let token: string | undefined;
    do {
      const request = { step: stepName(step), page_size: INPUT_PAGE_SIZE, page_token: token, allow_masked: true };
      const page: InputPage = toRecord(
        await this.#channel.call("inputs", request).catch((error) => {
          this.#stops.noteReported();
          throw error;
        }),
      );
      for (const { result = Buffer.alloc(0), ...input } of page.inputs ?? []) {
        const child = `child ${input.index} of step ${input.step}`;
        const read = async () => {
          if (input.state !== "SUCCEEDED")
            throw new InvalidValueError(`${child} ended as ${input.state} and has no result; check its state first`);
          if (isTruncated(result)) throw new InvalidValueError(`invalid result of ${child}: ${TRUNCATED}`);
          return decode(result);
        };
        yield { ...input, result: read };
      }
      token = page.nextPageToken;
    } while (token);
  }

  /**
   * Calls `work` and stores its result, unless an earlier execution of the run has done so. It always returns the decoded stored value.
   * An exception is not stored. If the worker is lost before the result is stored, `work` runs again; see `checkpointKey`.
   *
   * A name may be used once in an execution. Calls with different names may run concurrently. `work` must not wait, snooze or emit.
   *
   * After a stop request, it throws `Stopped` unless `cleanup` is set. A running `work` is stored unless its signal has interrupted it.
   */
  once<Value>(
    name: string,
    work: () => Value | PromiseLike<Value>,
    options: CheckpointOptions<Value> & CleanupOptions = {},
  ): Promise<Value> {
    return this.#openCheckpoints().once(name, work, options);
  }

  /** Replaces a cursor, and resolves after the commit. After a stop request, it stores nothing and throws, unless `cleanup` is set. */
  save<Value>(name: string, value: Value, options: Pick<CheckpointOptions<Value>, "codec"> & CleanupOptions = {}): Promise<void> {
    return this.#openCheckpoints().save(name, value, options);
  }

  /** Returns the last value of `save`, or `undefined` if there is none. */
  load<Value = unknown>(name: string, options: CheckpointOptions<Value> = {}): Promise<Value | undefined> {
    return this.#openCheckpoints().load(name, options);
  }

  /** Throws `Parked` until `duration` has passed since the run's first call with this name. The limit is 366 days. */
  wait(name: string, duration: Duration, options: RaceOptions = {}): Promise<void> {
    return this.#openCheckpoints().wait(name, duration, options);
  }

  /** Like `wait`, for a time on the cluster's clock. The run's first call with this name sets the time. */
  waitUntil(name: string, time: Date, options: RaceOptions = {}): Promise<void> {
    return this.#openCheckpoints().waitUntil(name, time, options);
  }

  /**
   * Returns the payload of the oldest unread signal of this name, which `JobHandle.signal` sends. If there is none, it throws `Parked`,
   * or `SignalTimeout` after the timeout. Later executions get the same outcome.
   */
  receive<Value = unknown>(signal: string, options: ReceiveOptions<Value> = {}): Promise<Value> {
    return this.#openCheckpoints().receive(signal, options);
  }

  /**
   * Like `receive`, for the first of several signals. Later executions get the same winner. The other signals stay unread, and never
   * park the run.
   */
  receiveAny<Value = unknown>(signals: readonly string[], options: ReceiveOptions<Value> = {}): Promise<Received<Value>> {
    return this.#openCheckpoints().receiveAny(signals, options);
  }

  /** Throws `Parked`, and makes the run start again after `delay`. Unlike `Later`, it uses no retry. */
  snooze(delay: Duration): Promise<never> {
    return this.#openCheckpoints().snooze(delay);
  }

  /** Makes this the last execution of the run, like the option `atMostOnce`. Await it before the protected work begins. */
  atMostOnce(): Promise<void> {
    return this.#openCheckpoints().atMostOnce();
  }

  /** Returns an idempotency key that is the same in every execution of the run, and in a manual retry that keeps the checkpoints. */
  checkpointKey(name: string): string {
    is.nonEmptyString(name, "name");
    return `${this.#push.checkpoint_scope || this.runId}:${Date.parse(this.#push.planned_time ?? "") || 0}:${name}`;
  }

  /** @internal */
  get halt(): Error | undefined {
    return this.#checkpoints?.halt;
  }

  /** @internal Adopts the error that has ended the execution in a child process. */
  haltWith(error: Parked | Failed): void {
    this.#openCheckpoints().halt ??= error;
  }

  /** @internal */
  checkCanSucceed(): void {
    if (this.#stops.wasTold) throw this.halt ?? this.#stops.request.reason;
    this.#checkpoints?.checkCanSucceed();
  }

  /** @internal */
  settle(graceMs: number): Promise<void> {
    return this.#openCheckpoints().settle(graceMs);
  }

  #openCheckpoints(): Checkpoints {
    const timeoutMs = milliseconds(this.#push.run_timeout || Infinity);
    this.#checkpoints ??= new Checkpoints(Boolean(this.#push.has_checkpoints), this.#channel.call, this.#log, this.#stops, timeoutMs);
    return this.#checkpoints;
  }
}

export const jobStorage = shared("currentJob", () => new AsyncLocalStorage<JobContext>());

/** Returns the context of the job that is calling, or `undefined` outside a job. */
export function currentJob(): JobContext | undefined {
  return jobStorage.getStore();
}
