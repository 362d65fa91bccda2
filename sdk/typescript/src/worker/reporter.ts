/**
 * Reports log lines, progress, results and returned executions. One loop batches what is pending. If a batch fails, each of its
 * executions is retried on its own, so that one that a proxy never lets through does not block the others. Log lines that keep failing
 * are dropped, because the result matters more. For the same reason, only the first attempt has the last lines in the result.
 */
import { CallError, messageOf } from "../errors.js";
import type { Fields } from "../http/json.js";
import { exceedsProxyLimit, rejectsContent } from "../http/response.js";
import { BACKOFF_MS_MIN, delayAfter, persist } from "../http/retry.js";
import type { Log } from "../logger.js";
import { onAbort, pause } from "../time.js";
import { clearTimeout, performance, setImmediate, setTimeout } from "../timers.js";
import { limitOrigin } from "./error-origin.js";
import type { FailStore } from "./fail-store.js";
import { cutEnd, JobLog, LINES_WAIT_MS_MAX, truncate } from "./job-log.js";
import type { ErrorOrigin, ExecutionResult, PollResponse, Push, ReturnReason } from "./protocol.js";

/** How long log lines wait to be batched. They are sent at once if an execution has ended. */
const LOG_DELAY_MS = 100;
/** These keep a request well below the API's limits. */
const BATCH_CHARS_MAX = 1 << 20;
const BATCH_ITEMS_MAX = 1000;
const REJECTION_BYTES_MAX = 4096;

/** The limit for each text of an error's origin, until a poll reports the cluster's. */
const ORIGIN_BYTES_MAX = 256;

/** The session's part in the request for a result. */
interface Receiver {
  onAcknowledged(execution: string, outcome: string): void;
  acceptsJobs(): boolean;
  /** Gets the jobs that a response carries. */
  onJobs(jobs: Push[]): void;
}

interface CompleteResponse {
  answers: { execution: string; outcome: string }[];
  jobs?: Push[];
}

export class Reporter {
  /** The results that the cluster has not acknowledged, by execution id and oldest first, each with its monotonic time. */
  readonly unacknowledged = new Map<string, { result: ExecutionResult; origin?: ErrorOrigin; since: number }>();
  /** The returned executions that the cluster has not acknowledged. */
  readonly returning = new Map<string, ReturnReason>();
  readonly #dirtyLogs = new Map<string, JobLog>();
  /** The executions that are being retried on their own. */
  readonly #isolated = new Set<string>();
  #timer?: NodeJS.Timeout;
  #isSending = false;
  #originBytesMax = ORIGIN_BYTES_MAX;
  #resultLinesBytesMax = 0;
  #progressMessageBytesMax = 0;

  /** `send` tries each JobTracker once. */
  constructor(
    private readonly send: <T>(route: string, fields: Fields) => Promise<T>,
    private readonly closed: AbortSignal,
    private readonly log: Log,
    private readonly receiver: Receiver,
    private readonly store?: FailStore,
  ) {
    onAbort(closed, () => clearTimeout(this.#timer));
  }

  /** Queues the results that an earlier process left on disk. */
  resendStored(): void {
    for (const { result, lines, origin } of this.store?.load() ?? []) {
      this.#dirtyLogs.set(result.execution, Object.assign(new JobLog(0), { lines }));
      this.unacknowledged.set(result.execution, { result: { ...result, resent: true }, origin, since: performance.now() });
    }
    this.#wake();
  }

  setLimits(limits: PollResponse["limits"]): void {
    this.#originBytesMax = limits?.error_origin_bytes_max ?? ORIGIN_BYTES_MAX;
    this.#resultLinesBytesMax = limits?.result_lines_bytes_max ?? 0;
    this.#progressMessageBytesMax = limits?.progress_message_bytes_max ?? 0;
  }

  openLog(execution: string, bytesMax: number): JobLog {
    const log: JobLog = new JobLog(bytesMax, () => {
      this.#dirtyLogs.set(execution, log);
      if (!this.closed.aborted) this.#timer ??= setTimeout(() => this.#wake(), LOG_DELAY_MS);
    });
    return log;
  }

  queueResult(result: ExecutionResult, origin: ErrorOrigin | undefined, log: JobLog): void {
    log.close();
    this.store?.save({ result, lines: log.lines, origin });
    this.#dirtyLogs.set(result.execution, log);
    this.unacknowledged.set(result.execution, { result, origin, since: performance.now() });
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
    setImmediate(() => void this.#flush());
  }

  async #flush(): Promise<void> {
    for (let executions = this.#pending(); executions.length && !this.closed.aborted; executions = this.#pending()) {
      try {
        await this.#deliver(executions, Infinity, this.#resultLinesBytesMax);
      } catch (error) {
        for (const execution of executions) void this.#isolate(execution, error);
      }
    }
    this.#isSending = false;
  }

  /** Log lines wait for their timer, unless a request is due anyway. */
  #pending(): string[] {
    const isBatched = (execution: string) => !this.#isolated.has(execution);
    const ended = [...this.returning.keys(), ...this.unacknowledged.keys()].filter(isBatched);
    return ended.length || !this.#timer ? [...new Set([...ended, ...[...this.#dirtyLogs.keys()].filter(isBatched)])] : [];
  }

  async #isolate(execution: string, cause: unknown): Promise<void> {
    let linesMax = Infinity;
    const onError = (error: unknown) => {
      this.log.retrying(`cannot report execution ${execution}: ${messageOf(error)}`);
      if (exceedsProxyLimit(error)) linesMax = Math.ceil(Math.min(linesMax, this.#dirtyLogs.get(execution)?.lines.length || Infinity) / 2);
    };
    let endedAt = Infinity;
    const attempt = async () => {
      if (this.#hasEnded(execution)) endedAt = Math.min(endedAt, performance.now());
      try {
        await this.#deliver([execution], linesMax);
      } catch (error) {
        const log = this.#dirtyLogs.get(execution);
        if (!log || performance.now() - endedAt < LINES_WAIT_MS_MAX) throw error;
        // The result must not wait for the marker either.
        if (log.lines.length) await this.#call("report", { logs: [{ execution, lines: log.lossMarker() }] }).catch(() => {});
        // The lines stay pending if this fails too, so that an outage loses none.
        await this.#settle([execution]);
        this.#dirtyLogs.delete(execution);
        this.log.write("warn", `${log.lines.length} log lines of execution ${execution} were dropped: ${messageOf(error)}`);
      }
    };
    this.#isolated.add(execution);
    try {
      await pause(delayAfter(cause, BACKOFF_MS_MIN), this.closed);
      onError(cause);
      await persist(attempt, onError, this.closed);
    } catch {
      // Only the end of the session ends the retries.
    }
    this.#isolated.delete(execution);
    this.#wake();
  }

  /** Sends what is pending for these executions. After a failure, only the unacknowledged part is still pending. */
  async #deliver(executions: string[], linesMax: number, resultLinesBytesMax = 0): Promise<void> {
    // The cluster drops lines that arrive after their result, so an execution that ends during the report waits for the next round.
    const ended = executions.filter((execution) => this.#hasEnded(execution));
    const logs = select(this.#dirtyLogs, executions);
    const inResults = new Map(
      logs.filter(([execution, log]) => this.unacknowledged.has(execution) && log.fitsInResult(resultLinesBytesMax)),
    );
    const separate = logs.filter(([execution]) => !inResults.has(execution));
    await this.#report(separate, linesMax);
    for (const [execution, log] of separate) if (!log.lines.length && !log.progress) this.#dirtyLogs.delete(execution);
    await this.#settle(ended, inResults);
  }

  #hasEnded(execution: string): boolean {
    return this.unacknowledged.has(execution) || this.returning.has(execution);
  }

  async #settle(executions: string[], logs?: Map<string, JobLog>): Promise<void> {
    await this.#return(select(this.returning, executions));
    const results = select(this.unacknowledged, executions).map(([execution, { result, origin }]) => ({
      ...result,
      error_origin: origin && limitOrigin(origin, this.#originBytesMax),
      lines: logs?.get(execution)?.lines,
    }));
    for (const batch of batches(results)) await this.#complete(batch);
  }

  async #report(logs: [string, JobLog][], linesMax: number): Promise<void> {
    let latest = logs.flatMap(([execution, { progress }]) => (progress ? [{ execution, progress }] : []));
    const byExecution = new Map(logs);
    let pending = logs.map(([execution, log]) => ({ execution, lines: [...log.lines] }));
    for (;;) {
      pending = pending.filter(({ lines }) => lines.length);
      if (!pending.length && !latest.length) return;
      const progress = latest.map(({ execution, progress: { done, total, message = "" } }) => {
        return { execution, done, total, message: cutEnd(message, this.#progressMessageBytesMax) || undefined };
      });
      const [batch = []] = batches(pending.map(({ execution, lines }) => ({ execution, lines: lines.slice(0, linesMax) })));
      const response = await this.#call<{ logs: { execution: string; up_to: number }[] }>("report", { logs: batch, progress });
      const acknowledged = response instanceof CallError ? [] : response.logs;
      for (const sent of latest) byExecution.get(sent.execution)?.acknowledgeProgress(sent.progress);
      latest = [];
      let isBehind = false;
      for (const entry of pending.slice(0, batch.length)) {
        // Lines that the response does not mention were rejected, and a retry would be rejected too.
        const last = entry.lines.slice(0, linesMax).at(-1)?.number ?? 0;
        const upTo = Number(acknowledged.find((item) => item.execution === entry.execution)?.up_to ?? last);
        byExecution.get(entry.execution)?.acknowledge(upTo);
        entry.lines = entry.lines.filter((line) => line.number > upTo);
        isBehind ||= upTo < last;
      }
      if (isBehind) await pause(LOG_DELAY_MS, this.closed);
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
    const response = await this.#call<CompleteResponse>("complete", { results, accepts_jobs: this.receiver.acceptsJobs() });
    if (!(response instanceof CallError)) {
      for (const { execution, outcome } of response.answers) {
        this.receiver.onAcknowledged(execution, outcome);
        if (outcome === "STALE") this.log.write("warn", `the result of execution ${execution} was ignored because it is no longer current`);
      }
      if (response.jobs) this.receiver.onJobs(response.jobs);
    } else if (results.some((result) => result.lines)) {
      // The lines may be what was rejected.
      throw response;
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
      if (result.lines) this.#dirtyLogs.delete(result.execution);
      this.store?.remove(result);
    }
  }

  /** Returns the response, or the error if the cluster itself rejects the content. */
  async #call<T>(route: string, fields: Fields): Promise<T | CallError> {
    try {
      return await this.send<T>(route, fields);
    } catch (error) {
      if (this.closed.aborted || !(error instanceof CallError && rejectsContent(error))) throw error;
      this.log.write("error", `the cluster rejected a ${route} request: ${error.message}`);
      return error;
    }
  }
}

function select<Value>(source: Map<string, Value>, executions: string[]): [string, Value][] {
  return executions.filter((execution) => source.has(execution)).map((execution) => [execution, source.get(execution) as Value]);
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
