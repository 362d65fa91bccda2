/** Takes recorded jobs through the handlers of workers, with the cluster's rules for retries and failure handlers. */
import * as is from "../checks/values.js";
import { CallError } from "../errors.js";
import { type Runner, runnerFor } from "../worker/execute.js";
import type { Push } from "../worker/protocol.js";
import type { Worker } from "../worker/worker.js";
import { LocalCheckpoints } from "./local-checkpoints.js";
import { type JobRun, runExecution } from "./run-job.js";

/** The last execution of a recorded job, or of its failure handler. */
export interface RecordedRun extends JobRun<unknown> {
  kind: string;
  jobId: string;
  attempt: number;
}

/** The fields of a submit that determine its executions. */
export interface SubmittedFields extends Omit<Push, "execution" | "run_id" | "job_id" | "attempt"> {
  secret_params?: Record<string, string>;
  retry?: { retries_max?: number };
  failure_handler?: string;
}

/** A job that always snoozes, or submits itself, would otherwise keep a test running for ever. */
const EXECUTIONS_MAX = 10_000;
const FAILURE_HANDLER_RETRIES = 20;
const SCHEDULE_FIELDS = ["cron", "repeat", "on_demand"];
const WORKFLOW_FIELDS = ["steps", "shards", "auto_shards", "broadcast"];

const checkWorker = is.satisfying("a Worker", (value) => is.hasMethods(value, "handleFallback"));

export class Replay {
  readonly runs: RecordedRun[] = [];
  readonly #groups = new Map<string, Map<string, Runner>>();
  #executions = 0;

  constructor(workers: Worker | Iterable<Worker>) {
    for (const worker of Symbol.iterator in Object(workers) ? (workers as Iterable<Worker>) : [workers as Worker]) {
      checkWorker(worker, "worker");
      const { nodeGroup, runners } = worker.served;
      this.#groups.set(nodeGroup, new Map([...runners, ...(this.#groups.get(nodeGroup) ?? [])]));
    }
  }

  serves(nodeGroup: string): boolean {
    return this.#groups.has(nodeGroup);
  }

  /** Runs a job to its end, and then its failure handler if it has failed. */
  async run(jobId: string, job: SubmittedFields): Promise<void> {
    if (hasAny(job, SCHEDULE_FIELDS)) return;
    if (hasAny(job, WORKFLOW_FIELDS)) throw needsCluster(job);
    const { run, push } = await this.#executeUntilEnd(jobId, job);
    if (run.steps.length > 0) throw needsCluster(job);
    this.runs.push(Object.assign(run, { kind: job.kind, jobId, attempt: push.attempt }));
    if (run.outcome !== "EXECUTE_SUCCESS" && job.failure_handler)
      await this.run(jobId.replace(/\.0$/, ".1"), failureHandlerJob(job.failure_handler, push, run));
  }

  async #executeUntilEnd(jobId: string, job: SubmittedFields): Promise<{ run: JobRun<unknown>; push: Push }> {
    const runner = this.#runner(job);
    let state: LocalCheckpoints | undefined;
    let retriesLeft = job.retry?.retries_max ?? 0;
    for (let attempt = 1; ; attempt++) {
      if (++this.#executions > EXECUTIONS_MAX)
        throw new Error(`the jobs have not ended after ${EXECUTIONS_MAX} executions; the last was ${job.kind}`);
      state = new LocalCheckpoints(state);
      state.isAtMostOnce = Boolean(job.at_most_once);
      const push: Push = {
        ...job,
        execution: String(this.#executions),
        job_id: jobId,
        run_id: `${jobId}/0`,
        attempt,
        retries_left: retriesLeft,
        params: { ...job.params, ...job.secret_params },
        planned_time: state.plannedTime.toISOString(),
        has_checkpoints: state.stored.size > 0,
      };
      const run = await runExecution(runner, push, state, { timeout: job.run_timeout });
      if (run.parked) continue;
      const isFinal = run.outcome === "EXECUTE_SUCCESS" || run.outcome === "EXECUTE_FAILED";
      if (isFinal || run.atMostOnce || retriesLeft <= 0) return { run, push };
      retriesLeft--;
    }
  }

  #runner(job: SubmittedFields): Runner {
    const runners = this.#groups.get(job.node_group) ?? new Map<string, Runner>();
    const runner = runnerFor(runners, job);
    if (runner) return runner;
    const kinds = [...runners.keys()].filter(Boolean).sort().join(", ") || "none";
    throw new Error(`the worker of "${job.node_group}" has no handler for "${job.kind}"; its kinds are: ${kinds}`);
  }
}

function failureHandlerJob(kind: string, failed: Push, { outcome, error, atMostOnce }: JobRun<unknown>): SubmittedFields {
  const { job_id, run_id, task_id, planned_time, node_group, params, payload, payload_base64, content_type, secret_payload } = failed;
  const cause = outcome === "EXECUTE_FAILED" ? "FAILED" : "RETRIES_EXHAUSTED";
  const [message] = (error ?? "").split(/\r?\n/, 1);
  const outcome_unknown = Boolean(atMostOnce) && outcome === "EXECUTE_EXCEPTION";
  return {
    ...{ kind, node_group, params, payload, payload_base64, content_type, secret_payload },
    task_id: `${task_id}~failed-${job_id}-0`,
    retry: { retries_max: FAILURE_HANDLER_RETRIES },
    failure: { job_id, run_id, task_id, kind: failed.kind, planned_time, cause, error, message, outcome_unknown },
  };
}

function hasAny(job: object, fields: string[]): boolean {
  return Object.entries(job).some(([field, value]) => value && fields.includes(field));
}

function needsCluster({ kind }: SubmittedFields): Error {
  return new CallError("NO_CLUSTER", `"${kind}" is a workflow, which only a cluster can run; use startCluster`, false, false);
}
