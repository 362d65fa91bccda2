/** Reports log lines, progress, results and returned executions. One loop sends everything, and batches what is pending. */
import { CallError, messageOf } from "../errors.js";
import type { Fields } from "../http/json.js";
import type { Log } from "../logger.js";
import { pause } from "../time.js";
import type { FailStore } from "./fail-store.js";
import { JobLog, truncate } from "./job-log.js";
import type { ExecutionResult, ReturnReason } from "./protocol.js";

/** How long log lines wait to be batched. They are sent at once if an execution has ended. */
const LOG_DELAY_MS = 100;
/** These keep a request well below the API's limits. */
const BATCH_CHARS_MAX = 1 << 20;
const BATCH_ITEMS_MAX = 1000;
const REJECTION_BYTES_MAX = 4096;

export class Reporter {
  /** The results that the cluster has not acknowledged, by execution id. */
  readonly unacknowledged = new Map<string, ExecutionResult>();
  /** The returned executions that the cluster has not acknowledged. */
  readonly returning = new Map<string, ReturnReason>();
  readonly #dirtyLogs = new Map<string, JobLog>();
  #timer?: NodeJS.Timeout;
  #isSending = false;

  /** `send` retries a request until it gets a response, or until `closed` is aborted. */
  constructor(
    private readonly send: <T>(route: string, fields: Fields) => Promise<T>,
    private readonly closed: AbortSignal,
    private readonly log: Log,
    private readonly store?: FailStore,
  ) {
    closed.addEventListener("abort", () => clearTimeout(this.#timer));
  }

  /** Queues the results that an earlier process left on disk. */
  resendStored(): void {
    for (const { result, lines } of this.store?.load() ?? []) {
      this.#dirtyLogs.set(result.execution, Object.assign(new JobLog(0), { lines }));
      this.unacknowledged.set(result.execution, { ...result, resent: true });
    }
    this.#wake();
  }

  openLog(execution: string, bytesMax: number): JobLog {
    const log: JobLog = new JobLog(bytesMax, () => {
      this.#dirtyLogs.set(execution, log);
      if (!this.closed.aborted) this.#timer ??= setTimeout(() => this.#wake(), LOG_DELAY_MS);
    });
    return log;
  }

  queueResult(result: ExecutionResult, log: JobLog): void {
    log.close();
    this.store?.save({ result, lines: log.lines });
    this.#dirtyLogs.set(result.execution, log);
    this.unacknowledged.set(result.execution, result);
    this.#wake();
  }

  /** Returns an execution to the cluster, so that its run becomes ready again. */
  queueReturn(execution: string, reason: ReturnReason, log?: JobLog): void {
    log?.close();
    if (log) this.#dirtyLogs.set(execution, log);
    this.returning.set(execution, reason);
    this.#wake();
  }

  #wake(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#isSending || this.closed.aborted) return;
    this.#isSending = true;
    // Executions that end in the same turn of the event loop share a request.
    setImmediate(() =>
      this.#flush().catch((error) => this.closed.aborted || this.log.write("error", `cannot report: ${messageOf(error)}`)),
    );
  }

  async #flush(): Promise<void> {
    try {
      do {
        const [logs, returning, results] = [[...this.#dirtyLogs], [...this.returning], [...this.unacknowledged.values()]];
        this.#dirtyLogs.clear();
        // The cluster drops lines that arrive after their result.
        await this.#report(logs);
        await this.#return(returning);
        for (const batch of batches(results)) await this.#complete(batch);
      } while (this.returning.size || this.unacknowledged.size || (this.#dirtyLogs.size && !this.#timer));
    } finally {
      this.#isSending = false;
    }
  }

  async #report(logs: [string, JobLog][]): Promise<void> {
    let progress = logs.flatMap(([execution, log]) => (log.progress ? [{ execution, ...log.progress }] : []));
    for (const [, log] of logs) log.progress = undefined;
    const byExecution = new Map(logs);
    let pending = logs.map(([execution, log]) => ({ execution, lines: [...log.lines] }));
    for (;;) {
      pending = pending.filter(({ lines }) => lines.length);
      if (!pending.length && !progress.length) return;
      const [batch = []] = batches(pending);
      const response = await this.#call<{ logs?: { execution: string; up_to: number }[] }>("report", { logs: batch, progress });
      const acknowledged = response instanceof CallError ? [] : (response.logs ?? []);
      progress = [];
      for (const entry of batch) {
        // Lines that the response does not mention were rejected, and a retry would be rejected too.
        const upTo = Number(acknowledged.find((item) => item.execution === entry.execution)?.up_to ?? entry.lines.at(-1)?.number);
        byExecution.get(entry.execution)?.acknowledge(upTo);
        entry.lines = entry.lines.filter((line) => line.number > upTo);
      }
      if (batch.some(({ lines }) => lines.length)) await pause(LOG_DELAY_MS, this.closed);
    }
  }

  async #return(returning: [string, ReturnReason][]): Promise<void> {
    for (const reason of new Set(returning.map(([, reason]) => reason))) {
      const executions = returning.filter((entry) => entry[1] === reason).map(([execution]) => execution);
      await this.#call("return", { executions, reason });
      for (const execution of executions) this.returning.delete(execution);
    }
  }

  async #complete(results: ExecutionResult[]): Promise<void> {
    const response = await this.#call<{ answers?: { execution: string; outcome: string }[] }>("complete", { results });
    if (!(response instanceof CallError)) {
      for (const { execution, outcome } of response.answers ?? []) {
        if (outcome === "STALE") this.log.write("warn", `the result of execution ${execution} was ignored because it is no longer current`);
      }
    } else if (results.length > 1) {
      // Sending the results one by one isolates the one that was rejected.
      for (const result of results) await this.#complete([result]);
    } else {
      const error = truncate(`the cluster rejected the result: ${response.message}`, REJECTION_BYTES_MAX);
      await this.#call("complete", {
        results: results.map(({ execution, run_id }) => ({ execution, run_id, action: "EXECUTE_EXCEPTION", error })),
      });
    }
    for (const result of results) {
      this.unacknowledged.delete(result.execution);
      this.store?.remove(result);
    }
  }

  /** Returns the response, or the error if the request is rejected permanently. */
  async #call<T>(route: string, fields: Fields): Promise<T | CallError> {
    try {
      return await this.send<T>(route, fields);
    } catch (error) {
      if (this.closed.aborted || !(error instanceof CallError)) throw error;
      this.log.write("error", `the cluster rejected a ${route} request: ${error.message}`);
      return error;
    }
  }
}

/** Splits items into batches that each fit in one request. A batch holds at least one item. */
function* batches<Item>(items: readonly Item[]): Generator<Item[]> {
  let [batch, chars] = [[] as Item[], 0];
  for (const item of items) {
    const size = JSON.stringify(item).length;
    if (batch.length && (chars + size > BATCH_CHARS_MAX || batch.length === BATCH_ITEMS_MAX)) {
      yield batch;
      [batch, chars] = [[], 0];
    }
    batch.push(item);
    chars += size;
  }
  if (batch.length) yield batch;
}
