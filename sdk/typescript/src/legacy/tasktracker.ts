/** The untyped TaskTracker. Its API is frozen, because released programs use it. */
import { hostname } from "node:os";
import { CallError, Failed, isDenied, Later, messageOf, textOf } from "../errors.js";
import { bytes } from "../http/json.js";
import { exceedsProxyLimit, isOutage, rejectsContent } from "../http/response.js";
import { persist } from "../http/retry.js";
import { Log } from "../logger.js";
import { Recent } from "../member.js";
import { milliseconds, pause, TIMER_MS_MAX } from "../time.js";
import { type Health, healthOf, type WorkerState } from "../worker/health.js";
import { LINES_WAIT_MS_MAX } from "../worker/job-log.js";
import { type Client, sleep } from "./client.js";

/** A job function of the untyped {@link TaskTracker}. It returns the result. An exception is retried; see also `Failed` and `Later`. */
export type Handler = (job: Execution) => Promise<string | Uint8Array | undefined>;

interface Told {
  execution: string;
  run_id: string;
  job_id: string;
  task_id: string;
  kind: string;
  params: Record<string, string>;
  attempt: number;
  run_timeout?: string;
  payload?: unknown;
  payload_base64?: string;
}

interface Outcome {
  action: string;
  result_base64?: string;
  error?: string;
  retry_after?: string;
}

interface Report {
  logs: { execution: string; lines: object[] }[];
}

interface News {
  stop_working_after: string;
  jobs: Told[];
  stop: { execution: string; reason?: string }[];
  drain?: { leave?: boolean };
}

/** One attempt in the untyped {@link TaskTracker}. `told.execution` is the fencing token in decimal. */
export class Execution {
  private readonly stopping = new AbortController();
  private lines: object[] = [];
  private written = 0;
  private how?: object;
  cutOff = false;

  constructor(readonly told: Told) {}

  /** The payload as bytes. */
  get payload(): Buffer {
    return bytes(this.told.payload, this.told.payload_base64);
  }

  /** Aborted when the execution must stop. Its reason is a string. */
  get signal(): AbortSignal {
    return this.stopping.signal;
  }

  /** Writes a line to the job log. */
  log(text: string, level = "INFO"): void {
    this.lines.push({ number: ++this.written, time: new Date().toISOString(), level, text });
  }

  /** Reports that `done` of `total` units are finished. */
  progress(done: number, total: number): void {
    this.how = { execution: this.told.execution, done, total };
  }

  /** Aborts the signal. */
  stop(why: string, cutOff = false): void {
    if (!this.signal.aborted) this.cutOff = cutOff;
    this.stopping.abort(why);
  }

  /** Returns the lines and progress since the last call, if there are any. */
  news(): object | undefined {
    const { lines, how } = this;
    this.lines = [];
    this.how = undefined;
    const logs = lines.length ? [{ execution: this.told.execution, lines }] : [];
    return logs.length || how ? { logs, progress: how ? [how] : [] } : undefined;
  }
}

const REPORT_EVERY = 1000;
/** The client retries silently for this long. The TaskTracker then logs the error and starts again. */
const WARN_AFTER_MS = 15_000;

/** An untyped TaskTracker. New programs should use `Worker`. */
export class TaskTracker {
  /** An execution stays here until its result is acknowledged, because the cluster runs it again if a poll omits it. */
  private readonly running = new Map<string, Execution>();
  /** Recently started executions, each with whether its result was acknowledged. None of them is started again. */
  private readonly started = new Recent<boolean>();
  private readonly who: object;
  private readonly log = new Log();
  /** When each unacknowledged result was produced, oldest first. */
  private readonly owedSince = new Map<string, number>();
  /** Aborted with the error that ends `run`. */
  private failed = new AbortController();
  private lease: WorkerState["lease"];
  private draining = false;

  constructor(
    private readonly client: Client,
    nodeGroup: string,
    private readonly handlers: Record<string, Handler>,
    private readonly options: { identity?: string; slots?: number; ready?: () => void } = {},
  ) {
    const identity = options.identity ?? `${hostname()}-${process.pid}`;
    this.who = { node_group: nodeGroup, identity, start_number: 1 + Math.floor(Math.random() * Number.MAX_SAFE_INTEGER) };
  }

  /** The TaskTracker's liveness and readiness. `healthHandler` serves them. */
  get health(): Health {
    const [owedSince] = this.owedSince.values();
    return healthOf({ failure: this.failed.signal.reason, isDraining: this.draining, lease: this.lease, owedSince });
  }

  /** Stops taking jobs, finishes the running ones and leaves the cluster. */
  drain(): void {
    this.draining = true;
  }

  /** Runs jobs until `drain` is called or an operator drains the TaskTracker. */
  async run(): Promise<void> {
    [this.failed, this.lease] = [new AbortController(), undefined];
    try {
      await this.poll();
    } catch (error) {
      this.failed.abort(error);
      throw error;
    }
  }

  private async poll(): Promise<void> {
    let cutOff: NodeJS.Timeout | undefined;
    for (let number = 1; ; number++) {
      const running = [...this.running.keys()];
      const leave = this.draining && running.length === 0;
      const ask = { poll_number: number, capacity: this.options.slots ?? 1, kinds: Object.keys(this.handlers), running, leave };
      const { answer, sent } = await this.ask("poll", { ...ask, draining: this.draining });
      clearTimeout(cutOff);
      if (leave) return;
      const news = answer as News;
      // After this long without contact, other TaskTrackers may be running the same jobs.
      const left = sent + milliseconds(news.stop_working_after) - Date.now();
      this.lease = { until: performance.now() + left, ms: milliseconds(news.stop_working_after) };
      if (number === 1) this.options.ready?.();
      cutOff = setTimeout(() => this.cutOff(), left).unref();
      this.draining ||= news.drain?.leave ?? false;
      for (const told of news.jobs)
        if (!this.running.has(told.execution) && !this.started.get(told.execution)) void this.track(new Execution(told));
      for (const order of news.stop) this.running.get(order.execution)?.stop(order.reason ?? "stopped");
    }
  }

  private cutOff(): void {
    for (const job of this.running.values()) job.stop("cut off from the cluster", true);
  }

  private async track(job: Execution): Promise<void> {
    const { execution } = job.told;
    this.running.set(execution, job);
    await this.execute(job).catch((error) => {
      job.stop("cut off from the cluster", true);
      this.log.write("error", `cannot report execution ${execution}: ${messageOf(error)}`);
    });
    this.running.delete(execution);
    this.owedSince.delete(execution);
  }

  private async execute(job: Execution): Promise<void> {
    const { execution, run_id, kind } = job.told;
    if (this.started.has(execution)) return this.returnInterrupted(execution);
    this.started.set(execution, false);
    const timeoutMs = milliseconds(job.told.run_timeout || Infinity);
    const timer = timeoutMs <= TIMER_MS_MAX ? setTimeout(() => job.stop("ran longer than its run timeout"), timeoutMs) : undefined;
    const ended = this.outcome(job, this.handlers[kind] as Handler).finally(() => {
      clearTimeout(timer);
      if (this.running.has(execution)) this.owedSince.set(execution, performance.now());
    });
    const reporting = new AbortController();
    const { signal } = reporting;
    await Promise.race([this.keepReporting(job, ended, signal), ended.then(() => this.abandonLines(execution, signal))]).finally(() =>
      reporting.abort(),
    );
    const result = { execution, run_id, ...(await ended) };
    if (job.cutOff && result.action === "EXECUTE_EXCEPTION") {
      await this.returnInterrupted(execution);
    } else {
      await this.ask("complete", { results: [result] }).catch((error) => {
        if (!rejectsContent(error)) throw error;
        // For example, the result may be too large.
        return this.ask("complete", { results: [{ execution, run_id, action: "EXECUTE_FAILED", error: `Error: ${error.message}` }] });
      });
      this.started.set(execution, true);
    }
  }

  private async returnInterrupted(execution: string): Promise<void> {
    await this.ask("return", { executions: [execution], reason: "INTERRUPTED" });
  }

  private async keepReporting(job: Execution, ended: Promise<unknown>, signal: AbortSignal): Promise<void> {
    for (let over = false; !over; ) {
      over = await Promise.race([ended.then(() => true), sleep(REPORT_EVERY).then(() => false)]);
      const news = job.news(); // Lines that come after the result are dropped.
      if (news) await this.report(news as Report, signal);
    }
  }

  /** Resolves when a result has waited long enough for its lines. Time without a lease does not count, so that an outage loses none. */
  private async abandonLines(execution: string, signal: AbortSignal): Promise<void> {
    for (let waited = 0; waited < LINES_WAIT_MS_MAX; ) {
      await pause(REPORT_EVERY, signal);
      if (this.lease && performance.now() < this.lease.until) waited += REPORT_EVERY;
    }
    this.log.write("warn", `log lines of execution ${execution} were dropped because they could not be delivered in time`);
  }

  private async outcome(job: Execution, handler: Handler): Promise<Outcome> {
    try {
      return { action: "EXECUTE_SUCCESS", result_base64: Buffer.from((await handler(job)) ?? "").toString("base64") };
    } catch (problem) {
      const error = problem instanceof Error ? problem.message : textOf(problem);
      if (problem instanceof Failed) return { action: "EXECUTE_FAILED", error };
      if (problem instanceof Later) return { action: "EXECUTE_LATER", error, retry_after: problem.after };
      return { action: "EXECUTE_EXCEPTION", error };
    }
  }

  /** Splits lines that are too large for a proxy. Lines that the cluster rejects must not hold back the result. */
  private async report(report: Report, signal: AbortSignal): Promise<void> {
    const { execution = "", lines = [] } = report.logs[0] ?? {};
    try {
      await this.ask("report", report, lines.length, signal);
    } catch (error) {
      if (rejectsContent(error)) return this.log.write("error", `the cluster rejected a report request: ${messageOf(error)}`);
      if (!exceedsProxyLimit(error)) throw error;
      const half = Math.floor(lines.length / 2);
      for (const part of [lines.slice(0, half), lines.slice(half)])
        await this.report({ ...report, logs: [{ execution, lines: part }] }, signal);
    }
  }

  /** Only a poll can end the TaskTracker. Other requests are retried unless their content is rejected or can be split. */
  private async ask(route: string, fields: object, items = 1, abandoned?: AbortSignal): Promise<{ answer: unknown; sent: number }> {
    const onError = (error: unknown) => {
      abandoned?.throwIfAborted();
      if (!(error instanceof CallError)) throw error;
      if (route === "poll" ? !this.retriesPoll(error) : rejectsContent(error) || (items > 1 && exceedsProxyLimit(error))) throw error;
      this.log.retrying(`/v1/${route} failed: ${error.message}`);
    };
    return persist(() => this.client.call("POST", `/v1/${route}`, { ...this.who, ...fields }, WARN_AFTER_MS), onError, this.failed.signal);
  }

  private retriesPoll(error: CallError): boolean {
    if (error.retryable || error.reason === "IDENTITY_IN_USE") return true;
    return this.lease !== undefined && (isOutage(error) || (isDenied(error) && this.client.reloadToken()));
  }
}
