/** A transport that records a client's submits instead of sending them. */
import { checkDefinition } from "../checks/jobs.js";
import type { ClientTransport } from "../client/client.js";
import type { JobInfo } from "../client/records.js";
import { jsonCodec } from "../codecs.js";
import type { JobDefinition } from "../definition.js";
import { CallError } from "../errors.js";
import { type Fields, toRecord } from "../http/json.js";
import { type Caller, closedError, type Request } from "../http/transport.js";
import { performance } from "../timers.js";
import type { Worker } from "../worker/worker.js";
import { type RecordedRun, Replay, type SubmittedFields } from "./replay.js";

/** A job that a client would have submitted. */
export interface RecordedJob<Payload = unknown> {
  /** The made-up id that the submit returned. */
  jobId: string;
  kind: string;
  nodeGroup: string;
  taskId: string;
  payload: Payload;
  /** The job as it would have been sent, with its encoded payload. */
  spec: JobInfo["spec"];
  /** The transaction of the submit, if it had one. */
  transaction?: unknown;
}

/** The cluster's limit for task ids and request ids. */
const ID_CHARS_MAX = 256;

/**
 * Replaces the cluster in tests of code that submits jobs. The client validates and encodes them as usual, and each is accepted as a
 * new job. Nothing runs until `run` is called, and every call other than a submit fails with the reason `NO_CLUSTER`.
 *
 * A submit with a transaction is recorded once the client's `outbox` function has succeeded. The client need not have one.
 *
 * ```ts
 * const transport = new RecordingTransport();
 * await signUp(new JobClient({ transport }));
 * assert.equal(transport.jobs[0]?.kind, "welcome");
 * ```
 */
export class RecordingTransport implements ClientTransport {
  #jobs: RecordedJob[] = [];
  /** The jobs that `run` has not started, by their ids. */
  readonly #unstarted = new Map<string, SubmittedFields>();
  #lastId = 0;

  /** The jobs in the order of their submits. A JSON or text payload is decoded, and any other is a `Buffer`. */
  get jobs(): RecordedJob[] {
    return [...this.#jobs];
  }

  /** Returns the jobs of one definition, with the payloads that its handler would get. */
  async jobsOf<Payload, Result, Input>(definition: JobDefinition<Payload, Result, Input>): Promise<RecordedJob<Payload>[]> {
    checkDefinition(definition, "definition");
    const decode = ({ spec }: RecordedJob) => definition.payloadType.decode(spec.payload as Buffer, spec.contentType as string);
    const jobs = this.#jobs.filter(({ kind }) => kind === definition.kind);
    return Promise.all(jobs.map(async (job) => ({ ...job, payload: await decode(job) })));
  }

  /**
   * Runs the recorded jobs of the workers' node groups in order, and returns the last execution of each. That includes their retries,
   * their failure handlers and the jobs that they submit, but no job that has run before. The workers need not be started.
   *
   * Delays and waits pass at once. Schedules are left out, and a workflow is an error.
   */
  async run(workers: Worker | Iterable<Worker>): Promise<RecordedRun[]> {
    const replay = new Replay(workers);
    // The iterator also reaches the jobs that are recorded meanwhile.
    for (const [jobId, job] of this.#unstarted) {
      if (!replay.serves(job.node_group)) continue;
      this.#unstarted.delete(jobId);
      await replay.run(jobId, job);
    }
    return replay.runs;
  }

  /** Forgets the recorded jobs. */
  clear(): void {
    this.#jobs = [];
    this.#unstarted.clear();
  }

  /** @internal */
  connect(): Caller {
    let isClosed = false;
    const call = async <T>(request: Request) => {
      if (isClosed) throw closedError(false);
      // A batch is composed when it is admitted.
      (await request.admit?.())?.();
      request.signal?.throwIfAborted();
      return { value: this.#respond(request) as T, sentAt: performance.now() };
    };
    return { call, hasTokenFile: false, close: () => (isClosed = true) };
  }

  /** @internal */
  recordRow(job: Fields, transaction: unknown): void {
    this.#record(JSON.parse(JSON.stringify(job)), { transaction });
  }

  #respond({ method, path, body, json = "", requestId = "" }: Request): Fields {
    const route = `${method} ${path}`;
    if (requestId.length > ID_CHARS_MAX)
      throw new CallError(
        "INVALID_ARGUMENT",
        `the request id has ${requestId.length} characters; at most ${ID_CHARS_MAX} are allowed`,
        false,
        false,
      );
    if (route === "POST /v1/jobs") return this.#record(JSON.parse(json));
    if (route === "POST /v1/jobs/batch") return { results: JSON.parse(json).jobs.map((job: Fields) => this.#record(job)) };
    if (route === "POST /v1/schedules") return this.#record(JSON.parse(JSON.stringify(body)).job);
    const problem = `a client with a RecordingTransport only records submits, so it cannot respond to ${route}`;
    throw new CallError(
      "NO_CLUSTER",
      `${problem}; run the recorded jobs with its method run, or use startCluster for a real cluster`,
      false,
      false,
    );
  }

  #record(fields: Fields, origin?: Pick<RecordedJob, "transaction">): Fields {
    const spec = toRecord<JobInfo["spec"]>(fields);
    const { kind, nodeGroup, taskId } = spec;
    const chars = [...(taskId ?? "")].length;
    if (chars > ID_CHARS_MAX) {
      const message = `task_id: it has ${chars} characters; at most ${ID_CHARS_MAX} are allowed`;
      return { outcome: "REFUSED", refusal: { reason: "INVALID_ARGUMENT", message, violations: [{ field: "task_id" }] } };
    }
    const jobId = `${++this.#lastId}.0`;
    this.#jobs.push({ jobId, kind, nodeGroup, taskId, payload: decodeUntyped(spec), spec, ...origin });
    this.#unstarted.set(jobId, fields as unknown as SubmittedFields);
    return { job_id: jobId, outcome: "ACCEPTED", revision: 1 };
  }
}

function decodeUntyped({ payload = Buffer.alloc(0), contentType }: JobInfo["spec"]): unknown {
  try {
    return /^(application\/json|text\/plain)/.test(String(contentType)) ? jsonCodec.decode(payload, String(contentType)) : payload;
  } catch {
    return payload;
  }
}
