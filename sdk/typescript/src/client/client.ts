/** The JobClient, which submits, finds and lists jobs. */

import { checkDefinition, checkHandler, isDefinition, JOB_CHECKS } from "../checks/jobs.js";
import * as is from "../checks/values.js";
import { type AnyJobDefinition, defineJob, type JobDefinition, type PayloadArguments } from "../definition.js";
import { CONNECTION_CHECKS, type ConnectionOptions } from "../http/access.js";
import { type Fields, path } from "../http/json.js";
import { type Caller, Transport } from "../http/transport.js";
import { Log, type Logger } from "../logger.js";
import type { SubmitMiddleware, SubmitResult } from "../middleware.js";
import type { JobOptions } from "../options.js";
import { abortable, type Duration, milliseconds } from "../time.js";
import { Api, CALL_CHECKS, type CallOptions, CHANGE_CHECKS, type ChangeOptions, PAGE_CHECKS, type PageOptions } from "./api.js";
import { Calendars } from "./calendars.js";
import { type FeedbackHandler, Listener, type ListenOptions } from "./feedback.js";
import { Gates } from "./gates.js";
import { type GroupInfo, listGroups, NodeGroup } from "./groups.js";
import { JobHandle } from "./handle.js";
import { hasTransaction, Outbox, TRANSACTION_CHECKS, type TransactionOptions } from "./outbox.js";
import { type JobInfo, type JobState, type Page, withProgress } from "./records.js";
import { Registrations } from "./registrations.js";
import { Schedules } from "./schedules.js";
import { type PreparedJob, Submitter } from "./submit.js";

/** The settings of a {@link JobClient}. */
export interface ClientOptions<Transaction = unknown> extends ConnectionOptions {
  /** The default node group of submitted jobs. Defaults to `default`. */
  nodeGroup?: string;
  /** The time limit of each request, including its retries on other JobTrackers. Defaults to 30 seconds. */
  requestTimeout?: Duration;
  /** Wraps every submit. The first one is outermost. */
  middleware?: readonly SubmitMiddleware[];
  /**
   * Inserts `row` into the column `job` of the table `raftsman_outbox`, for a submit that has a `transaction`. An error reaches the
   * caller of that submit unchanged.
   */
  outbox?(this: void, transaction: Transaction, row: string): PromiseLike<unknown>;
  /** Receives the cluster's warnings and the failures of feedback listeners. Defaults to `console`. */
  logger?: Logger;
  /** A `RecordingTransport` of `raftsman/testing`, which replaces the cluster in tests. */
  transport?: ClientTransport;
}

/** A replacement for a client's connections. */
export interface ClientTransport {
  /** @internal */
  connect(): Caller;
  /** @internal */
  recordRow(job: Fields, transaction: unknown): void;
}

/** The options of a job and of the call that submits it. */
export interface SubmitOptions extends JobOptions, ChangeOptions {}

/** Keeps options with a transaction from matching the signature of a direct submit. */
type Direct<Options> = Options & { transaction?: never };

/** A handle with the outcome of the submit that returned it. */
export type SubmittedJob<Input = unknown, Result = unknown> = JobHandle<Input, Result> & Omit<SubmitResult, "jobId">;

/** The filters of a job list. A job must match all of them. */
export interface JobFilter extends PageOptions {
  nodeGroup?: string;
  kind?: string;
  states?: readonly JobState[];
  jobType?: JobInfo["jobType"];
  taskId?: string;
  taskIdPrefix?: string;
  /** Any part of a task id, description, owner or tag, ignoring case. */
  search?: string;
  owner?: string;
  tags?: readonly string[];
  newestFirst?: boolean;
  /** Leaves out the children of workflows. */
  topLevelOnly?: boolean;
}

const CLIENT_CHECKS: is.Checks<ClientOptions> = {
  ...CONNECTION_CHECKS,
  nodeGroup: is.string,
  requestTimeout: is.timeLimit,
  middleware: is.listOf(is.callable),
  outbox: is.callable,
  logger: is.logger,
  transport: is.satisfying("a RecordingTransport", (value) => is.hasMethods(value, "connect")),
};

const SUBMIT_CHECKS: is.Checks<SubmitOptions> = { ...JOB_CHECKS, ...CHANGE_CHECKS };

const ROW_CHECKS: is.Checks<JobOptions & TransactionOptions> = { ...JOB_CHECKS, ...TRANSACTION_CHECKS };

const FILTER_CHECKS: is.Checks<JobFilter> = {
  nodeGroup: is.string,
  kind: is.string,
  states: is.listOf(is.string),
  jobType: is.string,
  taskId: is.string,
  taskIdPrefix: is.string,
  search: is.string,
  owner: is.string,
  tags: is.listOf(is.string),
  newestFirst: is.boolean,
  topLevelOnly: is.boolean,
  ...PAGE_CHECKS,
};

const LISTEN_CHECKS: is.Checks<ListenOptions> = { concurrency: is.integerFrom(1), identity: is.string, signal: is.signal };

const checkBatch = is.listOf(
  is.satisfying(
    "a prepared job",
    (job) => isDefinition(Object(job).definition),
    "create each with prepareJob(definition, payload, options)",
  ),
);

/** Prepares a job for {@link JobClient.submitMany}, and checks the type of its payload. */
export function prepareJob<Payload, Result, Input>(
  definition: JobDefinition<Payload, Result, Input>,
  ...[payload, options = {}]: PayloadArguments<NoInfer<Input>, JobOptions>
): PreparedJob {
  checkDefinition(definition, "definition");
  is.checkOptions(options, JOB_CHECKS);
  return { definition, payload, options };
}

const UNTYPED: AnyJobDefinition = defineJob("the job");

/**
 * A client for one cluster. It connects on first use, and an idle client does not keep Node alive.
 *
 * A call is retried on the next JobTracker until one responds. Retries are idempotent, so a call takes effect at most once.
 */
export class JobClient<Transaction = unknown> {
  /** The default node group of submitted jobs. */
  readonly nodeGroup: string;
  readonly #api: Api;
  readonly #submitter: Submitter;
  readonly #outbox: Outbox;
  readonly #log: Log;
  readonly #listeners = new Set<Listener>();

  constructor(options: ClientOptions<Transaction> = {}) {
    is.checkOptions(options, CLIENT_CHECKS);
    this.nodeGroup = options.nodeGroup ?? "default";
    this.#api = new Api(options.transport?.connect() ?? new Transport(options), milliseconds(options.requestTimeout ?? "30s"));
    this.#submitter = new Submitter(this.#api, this.nodeGroup, [...(options.middleware ?? [])]);
    this.#outbox = new Outbox(this.#submitter, options.outbox, options.transport);
    this.#log = new Log(options.logger);
  }

  /** @internal */
  get registrations(): Registrations {
    return new Registrations(this.#api, this.#submitter);
  }

  /** The periodic jobs, for schedules that the application's users edit. */
  get schedules(): Schedules {
    return new Schedules(this, this.#api, this.#submitter);
  }

  /**
   * Inserts the job as a row through the `outbox` setting, without contacting the cluster, which submits the job once the transaction
   * has committed. Middleware runs before the insert, and gets an empty job id.
   */
  submit<Payload, Result, Input>(
    definition: JobDefinition<Payload, Result, Input>,
    payload: NoInfer<Input>,
    options: JobOptions & TransactionOptions<Transaction>,
  ): Promise<void>;
  /** Submits a job. Its options override the defaults of the definition. */
  submit<Payload, Result, Input>(
    definition: JobDefinition<Payload, Result, Input>,
    ...given: PayloadArguments<NoInfer<Input>, Direct<SubmitOptions>>
  ): Promise<SubmittedJob<Input, Result>>;
  async submit(definition: AnyJobDefinition, payload?: unknown, given: SubmitOptions = {}): Promise<unknown> {
    checkDefinition(definition, "definition");
    if (hasTransaction(given)) {
      is.checkOptions(given, ROW_CHECKS);
      const { signal, transaction, ...options }: JobOptions & TransactionOptions = given;
      return this.#outbox.submit([{ definition, payload, options }], { signal, transaction });
    }
    is.checkOptions(given, SUBMIT_CHECKS);
    const { signal, requestId, requestTimeout, ...options } = given;
    return this.#submitted(definition, await this.#submitter.one({ definition, payload, options }, { signal, requestId, requestTimeout }));
  }

  /** Inserts one outbox row for each job, in order. An invalid job rejects the call before the first insert. */
  submitMany(jobs: readonly PreparedJob[], options: TransactionOptions<Transaction>): Promise<void>;
  /** Submits up to 10,000 jobs in one request. Returns a handle or an error for each job, in the same order. */
  submitMany(jobs: readonly PreparedJob[], options?: Direct<ChangeOptions>): Promise<(SubmittedJob | Error)[]>;
  async submitMany(jobs: readonly PreparedJob[], options: ChangeOptions = {}): Promise<unknown> {
    checkBatch(jobs, "jobs");
    is.checkOptions(options, hasTransaction(options) ? TRANSACTION_CHECKS : CHANGE_CHECKS);
    if (hasTransaction(options)) return this.#outbox.submit(jobs, options);
    const results = await this.#submitter.many(jobs, options);
    return results.map((result, index) => (result instanceof Error ? result : this.#submitted(jobs[index]?.definition ?? UNTYPED, result)));
  }

  /** Returns the row that a submit with a transaction would pass to the `outbox` setting. A `RecordingTransport` does not see it. */
  async outboxJson<Payload, Result, Input>(
    definition: JobDefinition<Payload, Result, Input>,
    ...given: PayloadArguments<NoInfer<Input>, JobOptions>
  ): Promise<string> {
    return this.#outbox.toJson(prepareJob(definition, ...given));
  }

  /** Returns a handle for a job id, such as `42.0`, without contacting the cluster. A definition gives it types. */
  job<Payload = unknown, Result = unknown, Input = Payload>(
    jobId: string,
    definition?: JobDefinition<Payload, Result, Input>,
  ): JobHandle<Input, Result> {
    is.nonEmptyString(jobId, "jobId");
    if (definition !== undefined) checkDefinition(definition, "definition");
    return new JobHandle(this.#api, jobId, definition ?? UNTYPED);
  }

  /** Returns the active job with this task id or, if there is none, the most recent job that had it. */
  async task(taskId: string, options: CallOptions & { nodeGroup?: string } = {}): Promise<JobHandle> {
    is.nonEmptyString(taskId, "taskId");
    is.checkOptions(options, { nodeGroup: is.string, ...CALL_CHECKS });
    const { job } = await this.#api.read<{ job: JobInfo }>(path("groups", options.nodeGroup ?? this.nodeGroup, "tasks", taskId), options);
    return this.job(job.jobId);
  }

  /** Iterates over jobs, and fetches pages as needed. Without `nodeGroup`, it lists the jobs of all groups. */
  async *list(filter: JobFilter = {}): AsyncGenerator<JobInfo, void> {
    is.checkOptions(filter, FILTER_CHECKS);
    for await (const job of this.#api.items<JobInfo>(path("jobs"), "jobs", filter)) yield withProgress(job);
  }

  /** Returns one page of jobs. */
  async listPage(filter: JobFilter = {}): Promise<Page<JobInfo>> {
    is.checkOptions(filter, FILTER_CHECKS);
    const page = await this.#api.page<JobInfo>(path("jobs"), "jobs", filter);
    return { ...page, items: page.items.map(withProgress) };
  }

  /** Returns a node group, by default the client's, without contacting the cluster. */
  group(name: string = this.nodeGroup): NodeGroup {
    is.nonEmptyString(name, "name");
    return new NodeGroup(this.#api, name);
  }

  /** Returns all node groups, sorted by name. The token must not be limited to some of them. */
  async groups(options: CallOptions = {}): Promise<GroupInfo[]> {
    is.checkOptions(options, CALL_CHECKS);
    return listGroups(this.#api, options);
  }

  /** Returns the gates of a node group, by default the client's. */
  gates(nodeGroup: string = this.nodeGroup): Gates {
    is.nonEmptyString(nodeGroup, "nodeGroup");
    return new Gates(this.#api, nodeGroup);
  }

  /** Returns the cluster's business calendars. */
  calendars(): Calendars {
    return new Calendars(this.#api);
  }

  /**
   * Calls `handler` with the result of each run whose job has `feedbackGroup: group`. If it throws, the feedback is delivered
   * again later, possibly to another member of the group.
   */
  listen(group: string, handler: FeedbackHandler, options: ListenOptions = {}): Listener {
    is.nonEmptyString(group, "group");
    checkHandler(handler, "handler");
    is.checkOptions(options, LISTEN_CHECKS);
    const listener = new Listener(this.#api.transport, this.#log, handler, { ...options, group });
    this.#listeners.add(listener);
    const forget = () => this.#listeners.delete(listener);
    listener.closed.then(forget, forget);
    return listener;
  }

  /**
   * Closes the client's listeners, waits for the submits that have started, and closes its connections. `signal` ends the wait.
   * Calls that are still in flight reject with the reason `CLIENT_CLOSED`.
   */
  async close(options: { signal?: AbortSignal } = {}): Promise<void> {
    is.checkOptions(options, { signal: is.signal });
    await Promise.all([...this.#listeners].map((listener) => listener.close(options)));
    await abortable(this.#submitter.flush(), options.signal).catch(() => {});
    this.#api.transport.close();
  }

  #submitted<Input, Result>(definition: AnyJobDefinition, { jobId, ...outcome }: SubmitResult): SubmittedJob<Input, Result> {
    return Object.assign(new JobHandle<Input, Result>(this.#api, jobId, definition), outcome);
  }
}
