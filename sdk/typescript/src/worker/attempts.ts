/** The attempts of runs on this worker. After a lost lease, a run can return to a worker that is executing it or has finished it. */
import { isDeepStrictEqual } from "node:util";
import { abortable } from "../time.js";
import type { Completion, ExecutionScope } from "./execute.js";
import type { Push } from "./protocol.js";

interface Attempt {
  scope: ExecutionScope;
  ended: Promise<Completion>;
  /** It is set if the attempt has ended with a result that a later one with the same input may report. */
  success?: Completion;
}

/** How many ignored successes are kept. A forgotten one only makes its job run again. */
const SUCCESSES_MAX = 100;

export class Attempts {
  /** The latest attempt of each run that is executing, or whose success the cluster has not accepted. */
  readonly #byRun = new Map<string, Attempt>();
  /** The runs of the executions whose success is kept. */
  readonly #successes = new Map<string, string>();
  /** The executions whose success the cluster has called stale, oldest first. */
  readonly #ignored: string[] = [];

  /**
   * Waits until no earlier attempt of the run is executing, and calls `execute` unless that attempt has done the work. Rejects if the
   * execution is stopped while it waits.
   */
  async run(scope: ExecutionScope, execute: () => Promise<Completion>): Promise<Completion> {
    const { push, environment } = scope;
    let earlier = this.#byRun.get(push.run_id);
    // An attempt that has parked its run does not count, because the job may have caught that and never end.
    while (earlier && !earlier.success && !earlier.scope.environment.channel.hasParked) {
      await abortable(earlier.ended, environment.signal);
      environment.signal.throwIfAborted();
      earlier = this.#byRun.get(push.run_id);
    }
    const success = earlier?.success && isDeepStrictEqual(inputOf(earlier.scope.push), inputOf(push)) ? earlier.success : undefined;
    if (success) environment.log.add("INFO", "an earlier attempt on this worker has succeeded, so this is its result");
    const ending = success ? Promise.resolve(success) : execute();
    const own: Attempt = { scope, ended: ending.then((completion) => this.#end(own, completion)) };
    this.#byRun.set(push.run_id, own);
    return own.ended;
  }

  /** Forgets a success that the cluster has accepted. */
  acknowledge(execution: string, outcome: string): void {
    if (!this.#successes.has(execution)) return;
    if (outcome !== "STALE") this.#forget(execution);
    else if (this.#ignored.push(execution) > SUCCESSES_MAX) this.#forget(this.#ignored.shift() ?? "");
  }

  /** A job that was told of a stop has no success, and items would be missing from a later execution. */
  #end(own: Attempt, completion: Completion): Completion {
    const { push, environment } = own.scope;
    if (this.#byRun.get(push.run_id) !== own) return completion;
    if (completion.outcome.action === "EXECUTE_SUCCESS" && !environment.channel.hasEmitted) {
      own.success = completion;
      this.#successes.set(push.execution, push.run_id);
    } else this.#byRun.delete(push.run_id);
    return completion;
  }

  #forget(execution: string): void {
    const runId = this.#successes.get(execution) ?? "";
    this.#successes.delete(execution);
    if (this.#byRun.get(runId)?.scope.push.execution === execution) this.#byRun.delete(runId);
  }
}

/** The fields of a push that can change what a job does. */
function inputOf({ kind, content_type, payload, payload_base64, params, planned_time, checkpoint_scope }: Push): unknown[] {
  return [kind, content_type, payload, payload_base64, params, planned_time, checkpoint_scope];
}
