/**
 * Submits jobs to Raftsman, over its HTTP API and with nothing but Node's own library: an example to be copied and changed.
 *
 *     const job = await new Client("n1:5870,n2:5870").submit({ task_id: "ship-1", node_group: "trade", kind: "order.ship" });
 */
import { readFileSync } from "node:fs";

/** What is to run, with the names of the HTTP API; what is left out has the defaults of the JobTracker. */
export interface Job {
  task_id: string;
  node_group: string;
  kind: string;
  /** A text goes as its UTF-8. */
  payload?: string | Uint8Array;
  params?: Record<string, string>;
  priority?: number;
  /** Such as "90s". */
  trigger_delay?: string;
  cron?: { expression: string; time_zone?: string };
  retry?: { retries_max: number; fixed?: string };
  on_conflict?: "IGNORE" | "REPLACE" | "REJECT";
  need_feedback?: boolean;
  submit_node_group?: string;
}

export interface Ended {
  state: "SUCCEEDED" | "FAILED" | "DEAD" | "SKIPPED" | "CANCELLED";
  result: Buffer;
  error: string;
}

/** A call that was refused, or that nobody answered in time. */
export class CallError extends Error {
  fields: string[] = [];
  retryAfter = 0;

  constructor(
    /** As in docs/reference/errors.md. */
    readonly reason: string,
    message: string,
    readonly retryable: boolean,
    /** It may have been done all the same. */
    public maybeDone: boolean,
  ) {
    super(message);
  }
}

// One call of a JobTracker may take so long; then another one is asked. None holds a call for longer than `HOLD`.
const ANSWER_WITHIN = 5000;
const HOLD = 3000;
const PAUSE_MIN = 20;
const PAUSE_MAX = 1000;

export const sleep = (ms: number): Promise<void> => new Promise((done) => setTimeout(done, ms));

/** Asks the JobTrackers, of which any will do. Certificates that NODE_EXTRA_CA_CERTS names are trusted. */
export class Client {
  private readonly addresses: string[];
  private readonly token: string;
  private asked = 0;

  constructor(addresses = process.env.RAFTSMAN_ADDR || "127.0.0.1:5870") {
    const file = process.env.RAFTSMAN_TOKEN_FILE;
    // A failed read quotes the file name, which would put the token into a log.
    if (file && /rft_[a-z0-9]+_[0-9a-f]{64}/.test(file)) {
      throw new Error("RAFTSMAN_TOKEN_FILE holds a token, not a file name; give it in RAFTSMAN_TOKEN");
    }
    this.token = file ? readFileSync(file, "utf8").trim() : (process.env.RAFTSMAN_TOKEN ?? "");
    this.addresses = addresses.split(",").map((each) => (each.includes("://") ? each.trim() : `http://${each.trim()}`));
    const open = this.addresses.find((each) => !/^https:|^http:\/\/(localhost|127\.[0-9.]+|\[::1\])(:|$)/.test(each));
    if (this.token && open) throw new Error(`the token would go to ${open} in plain text: use https://`);
  }

  /** Gives a job to the cluster. It is done once, however often it has to be sent. */
  async submit(job: Job, timeout?: number): Promise<{ job_id: string; outcome: string }> {
    const { payload, ...told } = job;
    const ask = { ...told, payload_base64: Buffer.from(payload ?? "").toString("base64") };
    return (await this.call("POST", "/v1/jobs", ask, timeout)).answer;
  }

  /** Waits until a job has ended. */
  async result(jobId: string, timeout = Infinity): Promise<Ended> {
    const until = Date.now() + timeout;
    for (;;) {
      const left = Math.max(0, until - Date.now());
      const path = `/v1/jobs/${encodeURIComponent(jobId)}/result?timeout=${Math.min(left, HOLD)}ms`;
      // The JobTracker is late by a moment.
      const { done, state, run } = (await this.call("GET", path, undefined, left + PAUSE_MAX)).answer;
      if (done) return { state, result: bytes(run.result, run.result_base64), error: run.error ?? "" };
      if (Date.now() >= until) throw new CallError("DEADLINE_EXCEEDED", `${jobId} goes on`, true, false);
    }
  }

  /** Ends a job: CANCELLED, CANCEL_REQUESTED if it executes, ALREADY_FINISHED or NOT_FOUND. */
  async cancel(jobId: string): Promise<string> {
    return (await this.call("POST", `/v1/jobs/${encodeURIComponent(jobId)}/cancel`, {})).answer.outcome;
  }

  /** Asks one JobTracker after the other until one answers, always with the same key and body. Tells when the answered call was sent. */
  // biome-ignore lint/suspicious/noExplicitAny: an answer is what the API says.
  async call(method: string, path: string, ask?: object, timeout = Infinity): Promise<{ answer: any; sent: number }> {
    const until = Date.now() + timeout;
    const headers: Record<string, string> = { "content-type": "application/json", "idempotency-key": crypto.randomUUID() };
    if (this.token) headers.authorization = `Bearer ${this.token}`;
    const request = { method, headers, body: ask && JSON.stringify(ask) };
    let maybeDone = false;
    for (let pause = PAUSE_MIN; ; pause = Math.min(2 * pause, PAUSE_MAX)) {
      const within = Math.min(ANSWER_WITHIN, Math.max(1, until - Date.now()));
      const sent = Date.now();
      const answer = await this.once(path, { ...request, signal: AbortSignal.timeout(within) });
      if (!(answer instanceof CallError)) return { answer, sent };
      if (!answer.retryable) throw answer;
      maybeDone ||= answer.maybeDone;
      answer.maybeDone = maybeDone;
      const wait = Math.max(pause, answer.retryAfter);
      if (Date.now() + wait >= until) throw answer;
      this.asked++;
      await sleep(wait);
    }
  }

  private async once(path: string, request: RequestInit): Promise<unknown> {
    try {
      const response = await fetch(this.addresses[this.asked % this.addresses.length] + path, request);
      const text = await response.text();
      return response.ok ? parsed(text) : refusal(response, text);
    } catch (problem) {
      const cause = (problem as { cause?: { code?: string; message?: string } }).cause;
      return new CallError("NO_JOBTRACKER", cause?.message ?? String(problem), true, cause?.code !== "ECONNREFUSED");
    }
  }
}

function refusal(response: Response, text: string): CallError {
  const maybeDone = response.headers.get("x-raftsman-outcome") !== "not-applied";
  const retryable = [429, 503, 504].includes(response.status);
  let told = { message: `${response.status} ${text}`, details: [] as { reason?: string; field_violations?: { field: string }[] }[] };
  try {
    told = JSON.parse(text).error;
  } catch {
    // A proxy's page, say.
  }
  const reason = told.details.find((detail) => detail.reason)?.reason ?? "INTERNAL";
  const error = new CallError(reason, told.message, retryable, maybeDone);
  error.fields = told.details.flatMap((detail) => detail.field_violations ?? []).map((wrong) => wrong.field);
  error.retryAfter = 1000 * Number(response.headers.get("retry-after") ?? 0);
  return error;
}

/** Strings, signs, and what stands between them. */
const PARTS = /"(?:[^"\\]+|\\.)*"|[[\]{}:,]|[^"[\]{}:,]+/g;
const DEEPER: Record<string, number> = { "[": 1, "{": 1, "]": -1, "}": -1 };

/** An answer, with each payload and result that is JSON in base64 too: JavaScript would write `{"b":1,"1":2.0}` as `{"1":2,"b":1}`. */
function parsed(answer: string): unknown {
  const parts = answer.match(PARTS) ?? [];
  for (let at = 2; at < parts.length; at++) {
    const name = /^"(payload|result)"$/.exec(parts[at - 2] as string)?.[1];
    if (!name || parts[at - 1] !== ":" || parts[at]?.startsWith('"')) continue;
    const from = at;
    for (let depth = DEEPER[parts[at] as string] ?? 0; depth > 0; ) depth += DEEPER[parts[++at] as string] ?? 0;
    const exact = Buffer.from(parts.slice(from, at + 1).join("")).toString("base64");
    // If the JobTracker has the bytes beside it, they come later, and win.
    parts[at] += `,"${name}_base64":"${exact}"`;
  }
  return JSON.parse(parts.join(""));
}

/** What an answer shows as a text, or has in base64. */
export function bytes(shown?: unknown, exact?: string): Buffer {
  return exact === undefined ? Buffer.from((shown as string) ?? "") : Buffer.from(exact, "base64");
}
