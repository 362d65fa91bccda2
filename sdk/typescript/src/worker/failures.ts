/** Passes the failed executions of a worker to its log and to its `onFailure` hook, in the context of their middleware. */
import { Parked, Stopped } from "../errors.js";
import type { Log } from "../logger.js";
import { abortable } from "../time.js";
import { clearTimeout, setTimeout } from "../timers.js";
import { describe } from "./causes.js";
import type { JobContext } from "./context.js";
import type { Completion, ExecutionScope } from "./execute.js";
import { ChildCrashed } from "./isolation/child.js";

/** A failed execution. */
export interface JobFailure {
  /** The job. Its payload is undefined if it could not be decoded. */
  job: Pick<
    JobContext,
    "kind" | "jobId" | "runId" | "taskId" | "nodeGroup" | "attempt" | "fencingToken" | "step" | "trace" | "params" | "payload"
  >;
  /** What the function threw, or an error that describes the timeout or the crash. */
  error: unknown;
  /** `crash` means that the child process of an isolated job died. */
  cause: "error" | "timeout" | "crash";
  /** The retries that follow, which are 0 whenever this failure ends the run. */
  retriesLeft: number;
}

/** Receives each failed execution, but no cancellation, interruption or wait. The job's result does not wait for it. */
export type FailureHook = (failure: JobFailure) => unknown;

/** How long a worker that is closing waits for its hooks. */
const HOOK_WAIT_MS_MAX = 5000;

export class Failures {
  readonly #pending = new Set<Promise<unknown>>();
  /** A blocked job is reported when its run ends, and not again when its function ends or is abandoned. */
  readonly #reported = new WeakSet<ExecutionScope>();

  constructor(
    private readonly log: Log,
    private readonly hook?: FailureHook,
  ) {}

  /** Does nothing unless the execution has failed or was cancelled. `details` go to the logger. */
  report(scope: ExecutionScope, { outcome: { action }, thrown, hasIgnoredTimeout }: Completion, details: object): void {
    const isSuccess = action === "EXECUTE_SUCCESS";
    if ((isSuccess && !hasIgnoredTimeout) || thrown instanceof Parked || this.#reported.has(scope)) return;
    this.#reported.add(scope);
    const error = isSuccess ? new Stopped("TIMED_OUT") : thrown;
    const { job } = scope;
    const subject = `${job.kind} ${job.runId} attempt ${job.attempt}`;
    const stop = scope.environment.signal.reason as Stopped | undefined;
    const isTimeout = hasIgnoredTimeout || stop?.code === "TIMED_OUT";
    scope.run(() => {
      if (stop?.code === "TERMINATED" && !isTimeout) return this.log.write("warn", `${subject} was stopped (${stop.message})`, details);
      const ending = isSuccess ? "returned too late" : `ended as ${action}`;
      this.log.write(action === "EXECUTE_LATER" ? "warn" : "error", `${subject} ${ending}: ${describe(error)}`, details);
      const retriesLeft = action === "EXECUTE_FAILED" || hasIgnoredTimeout ? 0 : job.retriesLeft;
      this.#callHook({ job, error, retriesLeft, cause: error instanceof ChildCrashed ? "crash" : isTimeout ? "timeout" : "error" });
    });
  }

  /** Waits briefly for the hooks that are still running, because the process may exit next. */
  async flush(): Promise<void> {
    if (this.#pending.size === 0) return;
    const limit = new AbortController();
    const timer = setTimeout(() => limit.abort(), HOOK_WAIT_MS_MAX);
    await abortable(Promise.all(this.#pending), limit.signal).catch(() => {});
    clearTimeout(timer);
  }

  #callHook(failure: JobFailure): void {
    const { hook } = this;
    if (!hook) return;
    const call: Promise<unknown> = (async () => hook(failure))()
      .catch((error) => this.log.write("error", `the onFailure hook failed: ${describe(error)}`))
      .finally(() => this.#pending.delete(call));
    this.#pending.add(call);
  }
}
