/** Passes jobs through the submit middleware, encodes them and sends them. */

import { createHash } from "node:crypto";
import { JOB_CHECKS } from "../checks/jobs.js";
import { checkOptions } from "../checks/values.js";
import type { AnyJobDefinition } from "../definition.js";
import { encodeJob, encodeOptions } from "../encode.js";
import { CallError, invalidArgument, messageOf, type Violation } from "../errors.js";
import { type Fields, path } from "../http/json.js";
import { orderedId } from "../ids.js";
import type { Submission, SubmitMiddleware, SubmitResult } from "../middleware.js";
import { type JobOptions, withDefaults } from "../options.js";
import { abortable } from "../time.js";
import { currentJob } from "../worker/context.js";
import type { Api, ChangeOptions } from "./api.js";
import { CallOrder, orderKeys, type Reservation } from "./order.js";

/** A job for `JobClient.submitMany`. Create it with `prepareJob`. */
export interface PreparedJob {
  readonly definition: AnyJobDefinition;
  readonly payload: unknown;
  readonly options: JobOptions;
}

export interface TaskKey {
  nodeGroup: string;
  taskId: string;
}

export interface PutDetails {
  /** The schedule's key after the client's middleware. */
  task?: TaskKey;
  /** Why a declared schedule has no occurrence left. */
  endReason?: string;
  /** The job set whose files also define the schedule. */
  jobSet?: string;
}

type BatchResult =
  | (SubmitResult & { existingKind?: string })
  | { outcome: "REFUSED"; refusal: { reason: string; message: string; violations?: Violation[] } };

export class Submitter {
  readonly #order = new CallOrder();
  readonly #pending = new Set<Promise<unknown>>();

  constructor(
    private readonly api: Api,
    private readonly nodeGroup: string,
    private readonly middleware: readonly SubmitMiddleware[],
  ) {}

  one(job: PreparedJob, call: ChangeOptions): Promise<SubmitResult> {
    const reservation = this.#order.reserve(this.#orderKeys(job));
    const send = (fields: Fields) => this.#send<BatchResult>(fields, call, reservation).then((result) => accepted(result, fields));
    return this.#track(this.throughMiddleware(job, call.requestId, send), call, reservation);
  }

  /** Sends a job to PutSchedule. That call bypasses the submit queue, so it keeps its turn until it has a response. */
  async put(job: PreparedJob, call: ChangeOptions, request: { declared?: boolean } = {}): Promise<SubmitResult & PutDetails> {
    const reservation = this.#order.reserve(this.#orderKeys(job));
    const { params = {} } = withDefaults<JobOptions>(job.definition.defaults, job.options);
    let details: PutDetails = {};
    const send = async (fields: Fields) => {
      // What middleware adds may differ at every start.
      const added = Object.keys(fields.params ?? {}).filter((name) => !Object.hasOwn(params, name));
      const body = { ...request, job: fields, ignored_changes: added.map((name) => `params.${name}`) };
      const { endReason, jobSet, ...result } = await reservation.inTurn(this.api.limits(call).timeoutMs, (requestTimeout) =>
        this.api.change<BatchResult & PutDetails>(path("schedules"), body, { ...call, requestTimeout }),
      );
      details = { endReason, jobSet, task: { nodeGroup: String(fields.node_group), taskId: String(fields.task_id) } };
      return accepted(endReason ? { jobId: "", outcome: "EXISTS", revision: 0, unchanged: true } : result, fields);
    };
    return { ...(await this.#track(this.throughMiddleware(job, call.requestId, send), call, reservation)), ...details };
  }

  /** Waits for the outcomes of the submits that have started. */
  async flush(): Promise<void> {
    await Promise.allSettled(this.#pending);
  }

  /** Runs the middleware of all jobs concurrently, and sends the jobs that pass it in one request. */
  async many(jobs: readonly PreparedJob[], call: ChangeOptions): Promise<(SubmitResult | Error)[]> {
    const reservation = this.#order.reserve(jobs.flatMap((job) => this.#orderKeys(job)));
    const encoded = new Map<number, Fields>();
    const arrivals = jobs.map(() => Promise.withResolvers<void>());
    const allArrived = Promise.all(arrivals.map(({ promise }) => promise));
    const batch = allArrived.then(() => this.#sendMany(encoded, call, reservation));
    const results = jobs.map((job, index) => {
      const send = async (fields: Fields) => {
        // Middleware that calls `next` again cannot join the batch, which has been sent.
        if (encoded.has(index)) return accepted(await this.#send(fields, { ...call, requestId: undefined }, reservation), fields);
        encoded.set(index, fields);
        arrivals[index]?.resolve();
        return accepted((await batch).get(index) as BatchResult, fields);
      };
      return this.throughMiddleware(job, call.requestId && `${call.requestId}/${index}`, send)
        .catch((error) => (error instanceof Error ? error : new Error(messageOf(error))))
        .finally(arrivals[index]?.resolve);
    });
    const all = Promise.all(results);
    // A failure of the request itself rejects the whole call, after the middleware has seen it.
    return this.#track(
      Promise.allSettled([batch, all])
        .then(() => batch)
        .then(() => all),
      call,
      reservation,
    );
  }

  /** Applies the defaults and the middleware, and passes the encoded job to `send`. */
  async throughMiddleware(
    job: PreparedJob,
    seed: string | undefined,
    send: (fields: Fields) => Promise<SubmitResult>,
  ): Promise<SubmitResult> {
    const { definition, payload } = job;
    // A repeated request must have the same body, so the default task id is derived from the request id.
    const taskId = seed ? createHash("sha256").update(seed).digest("hex").slice(0, 32) : orderedId();
    const dispatch = async (depth: number, submission: Submission): Promise<SubmitResult> => {
      const middleware = this.middleware[depth];
      if (middleware) return middleware(submission, (changed) => dispatch(depth + 1, changed));
      const { options, kind } = submission;
      // Middleware may have changed the options.
      checkOptions(options, JOB_CHECKS);
      if (options.debounce !== undefined && !options.taskId) {
        throw invalidArgument("taskId", "it is required with debounce, which merges the submits that have the same task id");
      }
      const bytes = await definition.payloadType.encodeValid(submission.payload);
      const { contentType } = definition.payloadType;
      return send({
        kind,
        task_id: taskId,
        content_type: contentType,
        payload_base64: bytes.toString("base64"),
        ...encodeJob(options),
      });
    };
    const defaults = withDefaults<JobOptions>({ nodeGroup: this.nodeGroup, trace: currentJob()?.trace }, definition.defaults);
    return dispatch(0, { kind: definition.kind, payload, options: withDefaults(defaults, job.options) });
  }

  #track<T>(submit: Promise<T>, { signal }: ChangeOptions, reservation: Reservation): Promise<T> {
    const outcome = abortable(submit, signal);
    const finish = () => {
      reservation.release();
      this.#pending.delete(outcome);
    };
    this.#pending.add(outcome);
    outcome.then(finish, finish);
    return outcome;
  }

  /** Returns the keys that the job has before any middleware. */
  #orderKeys({ definition: { defaults }, options }: PreparedJob): string[] {
    if (![options, defaults].some((each: JobOptions) => each.gate || each.debounce || each.onConflict)) return [];
    const { nodeGroup = this.nodeGroup, taskId, gate, gateKey, debounce, onConflict } = withDefaults<JobOptions>(defaults, options);
    return orderKeys(encodeOptions({ nodeGroup, taskId, gate, gateKey, debounce, onConflict }));
  }

  #send<T>(jobs: Fields | Fields[], call: ChangeOptions, reservation: Reservation): Promise<T> {
    return reservation.inTurn(this.api.limits(call).timeoutMs, (requestTimeout) => {
      const response = this.api.submit<T>(jobs, { ...call, requestTimeout }, currentJob()?.submitter);
      reservation.release();
      return response;
    });
  }

  async #sendMany(
    encoded: Map<number, Fields>,
    call: ChangeOptions,
    reservation: Reservation,
  ): Promise<Map<number, BatchResult | undefined>> {
    if (encoded.size === 0) return new Map();
    const indexes = [...encoded.keys()].sort((a, b) => a - b);
    const jobs = indexes.map((index) => encoded.get(index) as Fields);
    const { results } = await this.#send<{ results: BatchResult[] }>(jobs, call, reservation);
    return new Map(indexes.map((index, position) => [index, results[position]]));
  }
}

function accepted(result: BatchResult, { kind, task_id }: Fields): SubmitResult {
  if (result.outcome !== "REFUSED") {
    // A job of another kind does not do the submitted work, and its result is not the caller's.
    if (result.existingKind && result.existingKind !== kind) {
      const problem = `the task id "${task_id}" is in use by job ${result.jobId}, which has the kind "${result.existingKind}"`;
      throw new CallError("JOB_EXISTS", `${problem} instead of "${kind}"; use another task id`, false, false);
    }
    return { jobId: result.jobId, outcome: result.outcome, revision: result.revision, unchanged: result.unchanged ?? false };
  }
  const error = new CallError(result.refusal.reason, result.refusal.message, result.refusal.reason === "BUSY", false);
  throw Object.assign(error, { fields: result.refusal.violations?.map(({ field }) => field) ?? [] });
}
