/** The Worker, which is the SDK's TaskTracker: its handlers, schedules and lifecycle. */

import { EventEmitter } from "node:events";
import { checkCodec, checkDefinition, checkHandler, checkValidator, JOB_CHECKS } from "../checks/jobs.js";
import * as is from "../checks/values.js";
import { JobClient } from "../client/client.js";
import type { RunFailure } from "../client/records.js";
import type { PreparedJob } from "../client/submit.js";
import { type AnyJobDefinition, type DefinitionOptions, defineJob, type JobDefinition } from "../definition.js";
import { invalidArgument, messageOf, Parked } from "../errors.js";
import { CONNECTION_CHECKS, type ConnectionOptions } from "../http/access.js";
import { toRecord } from "../http/json.js";
import { Transport } from "../http/transport.js";
import { Log, type Logger } from "../logger.js";
import { checkCloseOptions, DRAIN_TIMEOUT_MS, generateIdentity, newMember } from "../member.js";
import type { ExecutionMiddleware } from "../middleware.js";
import { hasSecretSteps, type JobOptions, withDefaults } from "../options.js";
import { type Duration, milliseconds, onAbort } from "../time.js";
import { describe } from "./causes.js";
import type { FailureHandler, JobContext, JobHandler } from "./context.js";
import { type Completion, type ExecutionScope, OTHER_KINDS, type Runner } from "./execute.js";
import { FailStore } from "./fail-store.js";
import { type FailureHook, Failures } from "./failures.js";
import { type Health, healthOf } from "./health.js";
import { ChildPool, thisProcess } from "./isolation/pool.js";
import type { Action } from "./protocol.js";
import { Registrar } from "./schedules.js";
import { addServedKinds, checkServedKindsSoon } from "./served-kinds.js";
import { Session } from "./session.js";

/** The settings of a {@link Worker}. */
export interface WorkerOptions extends ConnectionOptions {
  /** The node group whose jobs the worker runs. Defaults to the group that its job definitions name, and then to `default`. */
  nodeGroup?: string;
  /** The maximum number of jobs that run at a time. Defaults to 1. */
  concurrency?: number;
  /** The worker's name in the cluster. By default, one is generated, and stored in `resultsDir` if that is set. */
  identity?: string;
  /** The labels that the worker offers to jobs that require them. */
  labels?: Record<string, string>;
  /** A directory that keeps each result until the cluster acknowledges it. Without one, a crash in between runs the job again. */
  resultsDir?: string;
  /** How long `close` lets running jobs finish before it aborts their signals. Defaults to 25 seconds. */
  drainTimeout?: Duration;
  /** The worker fails if more jobs than this have ignored their run timeout and are still pending. Defaults to `concurrency`. */
  blockedMax?: number;
  /** How long the worker keeps its jobs while the event loop is blocked. Defaults to 10 minutes. */
  eventLoopBlockMax?: Duration;
  /** The resident memory above which the child process of an isolated job is killed, in MiB. Defaults to 1,024. */
  childMemoryMaxMiB?: number;
  /** Receives each failed execution, including timeouts and crashes, in the asynchronous context of its middleware. */
  onFailure?: FailureHook;
  /** Wraps every execution. The first one is outermost. */
  middleware?: readonly ExecutionMiddleware[];
  /** Receives failed executions and connection problems. Defaults to `console`. */
  logger?: Logger;
  /** Whether `start` registers the schedules. Defaults to true. */
  registerSchedules?: boolean;
  /** The client that registers the schedules, with its token and middleware. Defaults to one with the worker's connection. */
  client?: JobClient;
  /** The application's name. If it is set, the cluster prunes the application's schedules that no process declares any more. */
  scheduleSet?: string;
  /** How long a schedule must be undeclared before it is pruned. Defaults to 10 minutes. */
  pruneAfter?: Duration;
  /** Whether an invalid payload fails only the attempt, so that a newer worker can take the job. The job needs `retries`. Defaults to true. */
  retryUndecodable?: boolean;
  /** Whether a definition with `atMostOnce` also protects the runs that were submitted without that option. Defaults to true. */
  enforceAtMostOnce?: boolean;
}

/** The options of a schedule. It needs `cron` or `every`, here or in its job definition. */
export type ScheduleOptions = Omit<JobOptions, "taskId" | "onConflict" | "at" | "delay" | "debounce">;

/** How a fallback handler decodes payloads and encodes results. Both default to JSON. */
export type FallbackOptions<Payload = unknown, Result = unknown> = Pick<
  DefinitionOptions<Payload, Result>,
  "validate" | "payloadCodec" | "resultCodec" | "allowRounding"
>;

/** An execution that has ended on this worker. The cluster may not have its result yet. */
export interface ExecutionEvent {
  kind: string;
  jobId: string;
  runId: string;
  attempt: number;
  outcome: Action;
}

/** The events of a {@link Worker}, with the arguments of their listeners. */
export interface WorkerEvents {
  completed: [execution: ExecutionEvent, result: unknown];
  failed: [execution: ExecutionEvent, error: unknown];
  /** The execution ended with a wait or a snooze. */
  parked: [execution: ExecutionEvent];
}

/** Node itself needs about half of the minimum. A number above the maximum is probably in bytes. */
const CHILD_MEMORY_MIB_MIN = 128;
const CHILD_MEMORY_MIB_MAX = 1 << 20;

const WORKER_CHECKS: is.Checks<WorkerOptions> = {
  ...CONNECTION_CHECKS,
  nodeGroup: is.string,
  concurrency: is.integerFrom(1),
  identity: is.string,
  labels: is.stringMap,
  resultsDir: is.string,
  drainTimeout: is.timeLimit,
  blockedMax: (value, field) => value === Infinity || is.integerFrom(0)(value, field),
  eventLoopBlockMax: is.timeLimit,
  childMemoryMaxMiB: is.satisfying(
    `a number of MiB from ${CHILD_MEMORY_MIB_MIN} to ${CHILD_MEMORY_MIB_MAX}`,
    (value) => Number.isInteger(value) && (value as number) >= CHILD_MEMORY_MIB_MIN && (value as number) <= CHILD_MEMORY_MIB_MAX,
  ),
  onFailure: is.callable,
  middleware: is.listOf(is.callable),
  logger: is.logger,
  registerSchedules: is.boolean,
  client: is.satisfying("a JobClient", (value) => is.hasMethods(value, "submitMany")),
  scheduleSet: is.nonEmptyString,
  pruneAfter(value, field) {
    is.timeLimit(value, field);
    const ms = milliseconds(value as Duration);
    if (ms < milliseconds("1s") || ms > milliseconds("30d")) throw invalidArgument(field, `it is ${ms} ms; use between "1s" and "30d"`);
  },
  retryUndecodable: is.boolean,
  enforceAtMostOnce: is.boolean,
};

const { taskId: _taskId, onConflict: _onConflict, at: _at, delay: _delay, debounce: _debounce, ...SCHEDULE_CHECKS } = JOB_CHECKS;

const FALLBACK_CHECKS: is.Checks<FallbackOptions> = {
  validate: checkValidator,
  payloadCodec: checkCodec,
  resultCodec: checkCodec,
  allowRounding: is.boolean,
};

const checkJobHandler = is.satisfying(
  "a function",
  (value) => typeof value === "function",
  "import the function and pass it, or pass its module to handleIsolated",
);

/** "error" is left out, because Node's `events.once` listens for it. */
const BULLMQ_EVENTS = ["active", "closed", "closing", "drained", "paused", "progress", "ready", "resumed", "stalled"];

const CONSTRUCTOR_HINT = "write new Worker({ nodeGroup }).handle(definition, handler)";

/**
 * Runs the jobs of one node group.
 *
 * ```ts
 * await new Worker({ concurrency: 8 }).handle(ship, async (job) => send(job.payload, job.signal)).run();
 * ```
 */
export class Worker extends EventEmitter<WorkerEvents> {
  readonly #options: WorkerOptions;
  readonly #transport: Transport;
  readonly #log: Log;
  readonly #failures: Failures;
  readonly #children: ChildPool;
  readonly #drainTimeoutMs: number;
  readonly #runners = new Map<string, Runner>();
  readonly #schedules = new Map<string, PreparedJob>();
  readonly #closing = new AbortController();
  #session?: Session;
  #ready?: Promise<void>;
  #closed: Promise<void> = Promise.resolve();
  #failure?: unknown;
  #hasEnded = false;

  constructor(options?: WorkerOptions);
  constructor(options: WorkerOptions = {}, handler?: unknown) {
    super({ captureRejections: true });
    is.checkOptions(options, WORKER_CHECKS, CONSTRUCTOR_HINT);
    if (handler !== undefined) throw invalidArgument("handler", `the constructor takes only options; ${CONSTRUCTOR_HINT}`);
    if (options.pruneAfter && !options.scheduleSet)
      throw invalidArgument("pruneAfter", "it has no effect without scheduleSet; set that to the application's name");
    (this as EventEmitter).on("newListener", warnOfUnknownEvent);
    this.#options = { ...options };
    this.#transport = new Transport(options);
    this.#log = new Log(options.logger);
    this.#failures = new Failures(this.#log, options.onFailure);
    this.#children = new ChildPool(options.childMemoryMaxMiB ?? 1024, this.#log);
    this.#drainTimeoutMs = milliseconds(options.drainTimeout ?? DRAIN_TIMEOUT_MS);
  }

  /** The worker's liveness and readiness. `healthHandler` serves them. */
  get health(): Health {
    // A failed worker stays live while it drains, so that a restart does not interrupt its jobs.
    return healthOf({ isDraining: this.#closing.signal.aborted, ...this.#session?.state, failure: this.#hasEnded && this.#failure });
  }

  /** Short for `health.ready`. */
  get healthy(): boolean {
    return this.health.ready;
  }

  /** @internal For running recorded jobs without a cluster. */
  get served(): { nodeGroup: string; runners: ReadonlyMap<string, Runner> } {
    return { nodeGroup: this.#nodeGroup(), runners: this.#runners };
  }

  /** Registers the function that runs the jobs of a definition. */
  handle<Payload, Result, Input>(
    definition: JobDefinition<Payload, Result, Input>,
    handler: JobHandler<NoInfer<Payload>, NoInfer<Result>>,
  ): this {
    this.#requireUnstarted("handle");
    checkDefinition(definition, "definition");
    checkJobHandler(handler, "handler");
    return this.#addRunner(definition, (job) => handler(job as JobContext<Payload>));
  }

  /**
   * Registers the function that runs all kinds without a handler of their own, except shell commands and failure handlers.
   *
   * ```ts
   * new Worker({ nodeGroup: "mail" }).handleFallback<Mail>((job) => send(job.kind, job.payload));
   * ```
   */
  handleFallback<Payload = unknown, Result = unknown>(
    handler: JobHandler<Payload, Result>,
    options: FallbackOptions<Payload, Result> = {},
  ): this {
    this.#requireUnstarted("handleFallback");
    checkHandler(handler, "handler");
    is.checkOptions(options, FALLBACK_CHECKS);
    if (this.#runners.has(OTHER_KINDS)) throw invalidArgument("handler", "the worker already has a fallback handler; register only one");
    const definition = { ...defineJob<Payload, Result>("the job", options), kind: OTHER_KINDS, defaults: {} };
    return this.#addRunner(definition, (job) => handler(job as JobContext<Payload>));
  }

  /**
   * Like `handle`, but each job runs in a child process, so that a crash, a leak or an endless loop fails only that job. The default
   * export of `module` is the handler. A relative path starts at the working directory.
   *
   * ```ts
   * worker.handleIsolated(thumbnail, new URL("./thumbnail.js", import.meta.url));
   * ```
   */
  handleIsolated<Payload, Result, Input>(definition: JobDefinition<Payload, Result, Input>, module: string | URL): this {
    this.#requireUnstarted("handleIsolated");
    checkDefinition(definition, "definition");
    return this.#addRunner(definition, this.#children.handler(definition, module), { isIsolated: true });
  }

  /**
   * Registers the function that runs when a job of the definition has failed for good. The definition must have `failureHandler`, so that
   * every submitter names it. An exception is retried.
   *
   * ```ts
   * worker.handleFailure(upload, (job, failure) => markFailed(job.payload.id, failure.message));
   * ```
   */
  handleFailure<Payload, Result, Input>(
    definition: JobDefinition<Payload, Result, Input>,
    handler: FailureHandler<NoInfer<Payload>>,
  ): this {
    this.#requireUnstarted("handleFailure");
    checkDefinition(definition, "definition");
    checkHandler(handler, "handler");
    const { kind, payloadType, retryUndecodable } = definition;
    const { failureHandler, nodeGroup } = definition.defaults;
    if (!failureHandler)
      throw invalidArgument("definition", `"${kind}" names no failure handler; add failureHandler: "${kind}.failed" to it`);
    const defaults = { nodeGroup, secretPayload: definition.defaults.secretPayload || hasSecretSteps(definition.defaults) };
    const run: Runner["handler"] = async (job, push) => {
      await handler(job as JobContext<Payload>, toRecord<RunFailure>({ error: "", message: "", outcome_unknown: false, ...push.failure }));
    };
    return this.#addRunner({ ...defineJob(failureHandler), defaults, payloadType, retryUndecodable }, run, { isFailureHandler: true });
  }

  /** Declares a periodic job, which `start` creates or replaces. `name` is its task id, so it must stay the same across releases. */
  schedule<Payload, Result, Input>(
    name: string,
    definition: JobDefinition<Payload, Result, Input>,
    payload: NoInfer<Input>,
    options: ScheduleOptions = {},
  ): this {
    this.#requireUnstarted("schedule");
    is.nonEmptyString(name, "name");
    checkDefinition(definition, "definition");
    is.checkOptions(options, SCHEDULE_CHECKS);
    if (this.#schedules.has(name)) throw invalidArgument("name", `two schedules are called "${name}"; give each its own name`);
    const { cron, every } = withDefaults(definition.defaults, options);
    if (!cron && !every) throw invalidArgument("cron", `the schedule "${name}" does not repeat; set cron or every`);
    this.#schedules.set(name, { definition, payload, options: { ...options, taskId: name, onConflict: "REPLACE" } });
    return this;
  }

  /**
   * Starts the worker, and resolves when it is connected and its schedules are registered, or when it has been closed. It
   * keeps trying while the cluster is unreachable, and rejects if the cluster rejects the worker or a schedule. Aborting
   * `signal` before then closes the worker. A worker that was closed cannot be started again.
   */
  async start(options: { signal?: AbortSignal } = {}): Promise<void> {
    is.checkOptions(options, { signal: is.signal });
    this.#requireOpen("start");
    const { signal } = options;
    signal?.throwIfAborted();
    this.#ready ??= this.#launch();
    const detach = onAbort(signal, () => void this.close());
    await this.#ready.finally(detach);
    signal?.throwIfAborted();
  }

  /** @internal Throws if the worker cannot be launched. A later failure goes to the log and to `health`. */
  startInBackground(): void {
    this.#requireOpen("start");
    this.#ready ??= this.#launch();
    this.#ready.catch(() => {});
  }

  /**
   * Starts the worker if necessary, and resolves when it has shut down. Rejects if it failed, or was closed before the call. It
   * drains when `signal` is aborted, or when the process receives one of `processSignals`, which defaults to SIGTERM and SIGINT.
   */
  async run(options: { signal?: AbortSignal; processSignals?: readonly NodeJS.Signals[] } = {}): Promise<void> {
    is.checkOptions(options, { signal: is.signal, processSignals: is.listOf(is.string) });
    this.#requireOpen("run");
    const { signal, processSignals = ["SIGTERM", "SIGINT"] } = options;
    this.#ready ??= this.#launch();
    // A second signal ends the drain at once.
    const close = () => void this.close(this.#closing.signal.aborted ? { timeout: 0 } : {});
    const detach = onAbort(signal, () => void this.close());
    for (const name of processSignals) process.on(name, close);
    try {
      await this.#ready;
      await this.#closed;
      if (this.#failure) throw this.#failure;
    } finally {
      detach();
      for (const name of processSignals) process.off(name, close);
    }
  }

  /**
   * Stops taking jobs, waits for the running ones and leaves the cluster. After `timeout`, or when `signal` is aborted, their
   * signals are aborted. Those that stop are returned to the cluster, and the worker keeps the others in the background until they end
   * or the process exits. `timeout` defaults to `drainTimeout`.
   */
  async close(options: { timeout?: Duration; signal?: AbortSignal } = {}): Promise<void> {
    checkCloseOptions(options);
    const { timeout, signal } = options;
    this.#session?.drain(milliseconds(timeout ?? this.#drainTimeoutMs));
    this.#closing.abort();
    const detach = onAbort(signal, () => this.#session?.drain(0));
    // Recorded jobs can have started child processes without a session.
    await (this.#session ? this.#closed : this.#children.close()).finally(detach);
  }

  /** @internal */
  override [EventEmitter.captureRejectionSymbol](error: unknown, ..._event: unknown[]): void {
    this.#log.write("error", `an event listener failed: ${describe(error)}`);
  }

  #addRunner(definition: AnyJobDefinition, handler: Runner["handler"], role?: Pick<Runner, "isFailureHandler" | "isIsolated">): this {
    if (this.#runners.has(definition.kind))
      throw invalidArgument("kind", `"${definition.kind}" already has a handler; register each kind once`);
    const { middleware = [], retryUndecodable, enforceAtMostOnce = true } = this.#options;
    this.#runners.set(definition.kind, { definition, handler, middleware, retryUndecodable, enforceAtMostOnce, ...role });
    return this;
  }

  #launch(): Promise<void> {
    if (thisProcess.isChild)
      throw new Error("cannot start a worker in the child process of an isolated job; give the handler a module that starts no worker");
    if (this.#runners.size === 0) throw invalidArgument("handlers", "the worker has none; call handle before starting it");
    const { resultsDir, concurrency = 1, blockedMax = concurrency, labels, eventLoopBlockMax = "10m" } = this.#options;
    const nodeGroup = this.#nodeGroup();
    const store = resultsDir ? new FailStore(resultsDir, this.#options.identity, this.#log) : undefined;
    const member = newMember(nodeGroup, store?.identity ?? this.#options.identity ?? generateIdentity());
    const hasFixedIdentity = Boolean(store || this.#options.identity);
    const { promise: connected, resolve: onConnected } = Promise.withResolvers<void>();
    const { promise: detached, resolve: onDetached } = Promise.withResolvers<void>();
    void connected.then(checkServedKindsSoon);
    const definitions = [...this.#runners.values()].map((runner) => runner.definition);
    const removeServedKinds = addServedKinds({ nodeGroup, definitions, log: this.#log });
    const onFailure = (error: unknown) => this.#fail(error);
    const onCompleted = (scope: ExecutionScope, completion: Completion) => this.#announce(scope, completion);
    const onDead = (scope: ExecutionScope, completion: Completion) => this.#failures.report(scope, completion, eventOf(scope, completion));
    const settings = { transport: this.#transport, log: this.#log, runners: this.#runners, member, concurrency, labels, blockedMax, store };
    const listeners = { onConnected, onDetached, onCompleted, onDead, onFailure };
    this.#session = new Session({ ...settings, ...listeners, hasFixedIdentity, eventLoopBlockMsMax: milliseconds(eventLoopBlockMax) });
    const left = this.#session
      .run()
      .catch(onFailure)
      .finally(() => this.#transport.close());
    const ended = Promise.race([left, detached]).finally(() => {
      this.#hasEnded = true;
      this.#closing.abort();
      removeServedKinds();
      return Promise.all([this.#children.close(), this.#failures.flush()]);
    });
    const registered = this.#register(nodeGroup, ended).catch((error) => this.#closing.signal.aborted || onFailure(error));
    this.#closed = Promise.all([ended, registered]).then(() => {});
    return Promise.all([Promise.race([connected, ended]), registered]).then(async () => {
      if (!this.#failure) return;
      await this.#closed;
      throw this.#failure;
    });
  }

  #nodeGroup(): string {
    const declared = [...this.#runners.values()].map((runner) => runner.definition).filter(({ defaults }) => defaults.nodeGroup);
    if (this.#options.nodeGroup) return this.#options.nodeGroup;
    const groups = [...new Set(declared.map(({ defaults }) => defaults.nodeGroup))];
    if (groups.length > 1)
      throw invalidArgument("nodeGroup", `the handlers belong to ${groups.join(" and ")}; use one worker for each group`);
    return groups[0] ?? "default";
  }

  /** Resolves when the schedules are registered. They are then declared until `ended` resolves, which includes the drain. */
  async #register(nodeGroup: string, ended: Promise<void>): Promise<void> {
    const { registerSchedules, scheduleSet, pruneAfter, logger } = this.#options;
    if (registerSchedules === false || (this.#schedules.size === 0 && !scheduleSet)) return;
    const connection = Object.entries(this.#options).filter(([name]) => name in CONNECTION_CHECKS);
    const client = this.#options.client ?? new JobClient({ ...Object.fromEntries(connection), logger });
    const stopped = new AbortController();
    void ended.then(() => {
      stopped.abort();
      if (!this.#options.client) void client.close();
    });
    const schedules = [...this.#schedules.values()].map((job) => ({
      ...job,
      options: { ...job.options, nodeGroup: job.options.nodeGroup ?? job.definition.defaults.nodeGroup ?? nodeGroup },
    }));
    // With its own log, its warnings do not use up the quota of the session's warnings.
    const registrar = new Registrar(client, new Log(logger));
    await registrar.register(schedules, this.#closing.signal);
    if (scheduleSet) void registrar.keepDeclaring(scheduleSet, pruneAfter, stopped.signal);
  }

  #announce(scope: ExecutionScope, completion: Completion): void {
    const { outcome, value, thrown } = completion;
    const { action } = outcome;
    const execution = eventOf(scope, completion);
    this.#failures.report(scope, completion, execution);
    try {
      if (action === "EXECUTE_SUCCESS") this.emit("completed", execution, value);
      else if (thrown instanceof Parked) this.emit("parked", execution);
      else this.emit("failed", execution, thrown);
    } catch (error) {
      this[EventEmitter.captureRejectionSymbol](error);
    }
  }

  #fail(error: unknown): void {
    this.#log.write("error", `the worker is shutting down: ${messageOf(error)}`);
    this.#failure ??= error;
    void this.close();
  }

  #requireOpen(method: string): void {
    if (this.#failure) throw this.#failure;
    if (this.#closing.signal.aborted) throw new Error(`cannot call ${method} on a worker that was closed; create a new one`);
  }

  #requireUnstarted(method: string): void {
    if (this.#session || this.#closing.signal.aborted)
      throw new Error(`cannot call ${method} on a worker that was started or closed; create a new one`);
  }
}

function eventOf({ push }: ExecutionScope, { outcome }: Completion): ExecutionEvent {
  return { kind: push.kind, jobId: push.job_id, runId: push.run_id, attempt: push.attempt, outcome: outcome.action };
}

/** An application may emit events of its own, so only the names of BullMQ's events cause a warning. */
function warnOfUnknownEvent(event: string | symbol): void {
  if (!BULLMQ_EVENTS.includes(String(event))) return;
  process.emitWarning(`a Worker never emits "${String(event)}"; its events are completed, failed and parked`, "RaftsmanWarning");
}
