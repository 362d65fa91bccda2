/** The untyped client. Its API is frozen, because released programs use it. */
import { readFileSync } from "node:fs";
import { CallError, isDenied } from "../errors.js";
import { bytes } from "../http/json.js";
import { type Call, isOutage, readResponse } from "../http/response.js";
import { orderedId } from "../ids.js";
import { PROCESS_HEADER, processNumber } from "../process.js";

/** A job for the untyped {@link Client}, with the field names and defaults of the HTTP API. */
export interface Job {
  task_id: string;
  node_group: string;
  kind: string;
  /** A string is sent as UTF-8. */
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

/** A finished job, as the untyped {@link Client} returns it. */
export interface Ended {
  state: "SUCCEEDED" | "FAILED" | "DEAD" | "SKIPPED" | "CANCELLED";
  result: Buffer;
  error: string;
}

// The time limit of one attempt, after which the next JobTracker is tried. A long poll lasts at most `HOLD`.
const ANSWER_WITHIN = 5000;
const HOLD = 3000;
const PAUSE_MIN = 20;
const PAUSE_MAX = 1000;

/** Waits for a number of milliseconds. */
export const sleep = (ms: number): Promise<void> => new Promise((done) => setTimeout(done, ms));

/** An untyped client that trusts the CAs in NODE_EXTRA_CA_CERTS. New programs should use `JobClient`. */
export class Client {
  private readonly addresses: string[];
  private readonly tokenFile?: string;
  private token: string;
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
    this.tokenFile = open ? undefined : file;
  }

  /** Submits a job. Retries are idempotent. */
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
      // The response arrives shortly after the long poll has ended.
      const { done, state, run } = (await this.call("GET", path, undefined, left + PAUSE_MAX)).answer;
      if (done) return { state, result: bytes(run.result, run.result_base64), error: run.error ?? "" };
      if (Date.now() >= until) throw new CallError("DEADLINE_EXCEEDED", `${jobId} goes on`, true, false);
    }
  }

  /** Cancels a job. Returns CANCELLED, CANCEL_REQUESTED if it is running, ALREADY_FINISHED or NOT_FOUND. */
  async cancel(jobId: string): Promise<string> {
    return (await this.call("POST", `/v1/jobs/${encodeURIComponent(jobId)}/cancel`, {})).answer.outcome;
  }

  /** Retries a request on each JobTracker with the same key and body. `sent` is the time of the successful attempt. */
  // biome-ignore lint/suspicious/noExplicitAny: The type of the response depends on the route.
  async call(method: string, path: string, ask?: object, timeout = Infinity): Promise<{ answer: any; sent: number }> {
    const until = Date.now() + timeout;
    const headers: Record<string, string> = { "content-type": "application/json", "idempotency-key": orderedId() };
    if (path === "/v1/poll") headers[PROCESS_HEADER] = processNumber();
    const request = { method, headers, body: ask && JSON.stringify(ask) };
    let maybeDone = false;
    let lastResponse: CallError | undefined;
    for (let pause = PAUSE_MIN; ; pause = Math.min(2 * pause, PAUSE_MAX)) {
      const within = Math.min(ANSWER_WITHIN, Math.max(1, until - Date.now()));
      const sent = Date.now();
      const { asked, token } = this;
      if (token) headers.authorization = `Bearer ${token}`;
      const answer = await this.once({ method, path, body: ask }, { ...request, signal: AbortSignal.timeout(within) });
      if (!(answer instanceof CallError)) return { answer, sent };
      maybeDone ||= answer.maybeDone;
      answer.maybeDone = maybeDone;
      if (isOutage(answer) && asked === this.asked) this.asked++;
      const hasNewToken = isDenied(answer) && this.reloadToken() && this.token !== token;
      if (!answer.retryable && !hasNewToken) throw answer;
      if (answer.status) lastResponse = answer;
      const wait = Math.max(pause, answer.retryAfter);
      if (Date.now() + wait >= until) throw Object.assign(lastResponse ?? answer, { maybeDone });
      await sleep(wait);
    }
  }

  /** @internal Reads the token file again, and returns whether there is one. A file that is being replaced keeps the last token. */
  reloadToken(): boolean {
    if (!this.tokenFile) return false;
    try {
      const token = readFileSync(this.tokenFile, "utf8").trim();
      if (/^[\x21-\x7e]+$/.test(token)) this.token = token;
    } catch {
      // The next rejection reads it again.
    }
    return true;
  }

  private async once(call: Call, request: RequestInit): Promise<unknown> {
    try {
      const response = await fetch(this.addresses[this.asked % this.addresses.length] + call.path, request);
      const reply = { status: response.status, headers: Object.fromEntries(response.headers), text: await response.text() };
      return readResponse({ ...call, isUntyped: true }, reply);
    } catch (problem) {
      if (problem instanceof CallError) return problem;
      const cause = (problem as { cause?: { code?: string; message?: string } }).cause;
      return new CallError("NO_JOBTRACKER", cause?.message ?? String(problem), true, cause?.code !== "ECONNREFUSED");
    }
  }
}
