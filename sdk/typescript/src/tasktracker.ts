/** Runs jobs of Raftsman by the rules of docs/guides/tasktracker-over-http.md: an example to be copied and changed. */
import { hostname } from "node:os";
import { bytes, CallError, type Client, sleep } from "./client.js";

/** What a handler returns is the result. An error is an exception, which the job's policy retries; `Failed` and `Later` say more. */
export type Handler = (job: Execution) => Promise<string | Uint8Array | undefined>;

/** No retry is of any use. */
export class Failed extends Error {}

/** Come again after a while such as "30s", else by the job's policy. */
export class Later extends Error {
  constructor(
    why: string,
    readonly after?: string,
  ) {
    super(why);
  }
}

/** In milliseconds; spans come as `7s`, `250ms` or `1h30m`. */
const UNITS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

const span = (text: string) => {
  const parts = [...text.matchAll(/([\d.]+)(ms|[smhd])/g)];
  return parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNITS[unit as keyof typeof UNITS], 0);
};

interface Told {
  execution: string;
  run_id: string;
  job_id: string;
  task_id: string;
  kind: string;
  params: Record<string, string>;
  attempt: number;
  payload?: unknown;
  payload_base64?: string;
}

interface Outcome {
  action: string;
  result_base64?: string;
  error?: string;
  retry_after?: string;
}

interface News {
  stop_working_after: string;
  jobs: Told[];
  stop: { execution: string; reason?: string }[];
  drain?: { leave?: boolean };
}

/** One attempt at a run. `told.execution` is the fencing token: a number that only grows, as text. */
export class Execution {
  private readonly stopping = new AbortController();
  private lines: object[] = [];
  private written = 0;
  private how?: object;
  cutOff = false;

  constructor(readonly told: Told) {}

  get payload(): Buffer {
    return bytes(this.told.payload, this.told.payload_base64);
  }

  /** Aborts when the execution is to stop; its reason says why. */
  get signal(): AbortSignal {
    return this.stopping.signal;
  }

  log(text: string, level = "INFO"): void {
    this.lines.push({ number: ++this.written, time: new Date().toISOString(), level, text });
  }

  progress(done: number, total: number): void {
    this.how = { execution: this.told.execution, done, total };
  }

  stop(why: string, cutOff = false): void {
    if (!this.signal.aborted) this.cutOff = cutOff;
    this.stopping.abort(why);
  }

  /** What was said since the last call; nothing if that is nothing. */
  news(): object | undefined {
    const { lines, how } = this;
    this.lines = [];
    this.how = undefined;
    const logs = lines.length ? [{ execution: this.told.execution, lines }] : [];
    return logs.length || how ? { logs, progress: how ? [how] : [] } : undefined;
  }
}

const REPORT_EVERY = 1000;

export class TaskTracker {
  /** Until the cluster has acknowledged the end: what no poll names comes again. */
  private readonly running = new Map<string, Execution>();
  private readonly who: object;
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

  /** Takes nothing new, finishes what runs, and leaves. */
  drain(): void {
    this.draining = true;
  }

  /** Until it is drained, here or by an operator. */
  async run(): Promise<void> {
    let cutOff: NodeJS.Timeout | undefined;
    for (let number = 1; ; number++) {
      const running = [...this.running.keys()];
      const leave = this.draining && running.length === 0;
      const ask = { poll_number: number, capacity: this.options.slots ?? 1, kinds: Object.keys(this.handlers), running, leave };
      const { answer, sent } = await this.ask("poll", { ...ask, draining: this.draining });
      clearTimeout(cutOff);
      if (leave) return;
      if (number === 1) this.options.ready?.();
      const news = answer as News;
      // Cut off from the cluster for too long, it stops everything: others may run it by then.
      const left = sent + span(news.stop_working_after) - Date.now();
      cutOff = setTimeout(() => this.cutOff(), left);
      this.draining ||= news.drain?.leave ?? false;
      for (const told of news.jobs) if (!this.running.has(told.execution)) void this.execute(new Execution(told));
      for (const order of news.stop) this.running.get(order.execution)?.stop(order.reason ?? "stopped");
    }
  }

  private cutOff(): void {
    for (const job of this.running.values()) job.stop("cut off from the cluster", true);
  }

  private async execute(job: Execution): Promise<void> {
    const { execution, run_id, kind } = job.told;
    this.running.set(execution, job);
    const ended = this.outcome(job, this.handlers[kind] as Handler);
    for (let over = false; !over; ) {
      over = await Promise.race([ended.then(() => true), sleep(REPORT_EVERY).then(() => false)]);
      const news = job.news(); // Lines that come after the result are dropped.
      if (news) await this.ask("report", news);
    }
    const result = { execution, run_id, ...(await ended) };
    if (job.cutOff && result.action === "EXECUTE_EXCEPTION") {
      await this.ask("return", { executions: [execution], reason: "INTERRUPTED" });
    } else {
      await this.ask("complete", { results: [result] }).catch((refused) =>
        // It is too large, say.
        this.ask("complete", { results: [{ execution, run_id, action: "EXECUTE_FAILED", error: String(refused) }] }),
      );
    }
    this.running.delete(execution);
  }

  private async outcome(job: Execution, handler: Handler): Promise<Outcome> {
    try {
      return { action: "EXECUTE_SUCCESS", result_base64: Buffer.from((await handler(job)) ?? "").toString("base64") };
    } catch (problem) {
      const error = problem instanceof Error ? problem.message : String(problem);
      if (problem instanceof Failed) return { action: "EXECUTE_FAILED", error };
      if (problem instanceof Later) return { action: "EXECUTE_LATER", error, retry_after: problem.after };
      return { action: "EXECUTE_EXCEPTION", error };
    }
  }

  /** Repeats a call until it is answered, also while another live process has the identity. */
  private async ask(call: string, say: object): Promise<{ answer: unknown; sent: number }> {
    for (;;) {
      try {
        return await this.client.call("POST", `/v1/${call}`, { ...this.who, ...say });
      } catch (problem) {
        if (!(problem instanceof CallError) || problem.reason !== "IDENTITY_IN_USE") throw problem;
        await sleep(1000);
      }
    }
  }
}
