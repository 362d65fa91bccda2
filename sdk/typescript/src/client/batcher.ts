/**
 * Combines concurrent submits into shared requests, without changing the outcome of any of them.
 *
 * The submits of one turn of the event loop share a request, so a lone submit waits for no timer and no other request. A job that was
 * certainly not stored is sent again alone, and gets the errors and retries of a lone submit. Only an unknown outcome is shared.
 */
import * as timers from "node:timers";
import { CallError } from "../errors.js";
import { type Fields, path } from "../http/json.js";
import { BACKOFF_MS_MIN } from "../http/retry.js";
import type { Transport } from "../http/transport.js";
import { orderedId } from "../ids.js";
import { onAbort } from "../time.js";

/** A submit must not depend on the fake timers that an application's tests install later. */
const { setImmediate, setTimeout, clearTimeout } = timers;

/** While a queue has this many requests in flight, further submits wait and form a larger batch. */
const IN_FLIGHT_MAX = 2;
/** They wait no longer than this, so that a slow network or an outage adds little delay. */
const WAIT_MS_MAX = 10;
/** Larger batches save almost nothing more. The size stays below the 1 MiB that proxies commonly allow. */
const JOBS_MAX = 256;
const CHARS_MAX = 512 << 10;

interface Limits {
  signal?: AbortSignal;
  timeoutMs: number;
}

interface Submit extends Limits {
  json: string;
  since: number;
  resolve(result: Fields | Promise<Fields>): void;
}

/** The submits that may share a request. A queue exists only while it has any. */
interface Queue {
  key: string;
  waiting: Submit[];
  inFlight: number;
  timer?: NodeJS.Timeout;
}

export class Batcher {
  readonly #queues = new Map<string, Queue>();

  constructor(private readonly transport: Transport) {}

  /** Submits an encoded job under a generated idempotency key, and returns the API's result. */
  submit(job: Fields, { signal, timeoutMs }: Limits): Promise<Fields> {
    // The cluster rejects a whole request for a node group that is full or forbidden.
    const key = `${timeoutMs} ${job.node_group} ${job.submit_node_group}`;
    const json = encode(job);
    const queue = this.#queues.get(key) ?? { key, waiting: [], inFlight: 0 };
    this.#queues.set(key, queue);
    if (queue.waiting.length === 0) setImmediate(() => this.#advance(queue));
    return new Promise((resolve) => queue.waiting.push({ json, since: performance.now(), signal, timeoutMs, resolve }));
  }

  #advance(queue: Queue): void {
    if (queue.waiting.length === 0) {
      if (queue.inFlight === 0 && this.#queues.get(queue.key) === queue) this.#queues.delete(queue.key);
    } else if (queue.inFlight < IN_FLIGHT_MAX) this.#flush(queue);
    else queue.timer ??= setTimeout(() => this.#flush(queue), WAIT_MS_MAX);
  }

  #flush(queue: Queue): void {
    clearTimeout(queue.timer);
    queue.timer = undefined;
    let [batch, chars] = [[] as Submit[], 0];
    for (const submit of queue.waiting.splice(0)) {
      if (submit.signal?.aborted) {
        submit.resolve(Promise.reject(submit.signal.reason));
        continue;
      }
      if (batch.length === JOBS_MAX || (batch.length > 0 && chars + submit.json.length > CHARS_MAX)) {
        void this.#send(queue, batch);
        [batch, chars] = [[], 0];
      }
      batch.push(submit);
      chars += submit.json.length;
    }
    void this.#send(queue, batch);
  }

  async #send(queue: Queue, batch: Submit[]): Promise<void> {
    queue.inFlight++;
    const [first] = batch;
    if (batch.length > 1) await this.#sendShared(batch);
    else if (first) await this.#sendAlone(first);
    queue.inFlight--;
    // Callers that submit in a loop have queued their next jobs by then.
    setImmediate(() => this.#advance(queue));
  }

  async #sendShared(batch: Submit[]): Promise<void> {
    const abandoned = new AbortController();
    let callers = batch.length;
    const detachers = batch.map(({ signal }) => onAbort(signal, () => --callers || abandoned.abort()));
    const json = `{"jobs":[${batch.map((submit) => submit.json).join(",")}]}`;
    const request = { path: path("jobs", "batch"), body: { jobs: batch }, json, isShared: true, signal: abandoned.signal };
    let results: Fields[] = [];
    try {
      const { value } = await this.transport.call<{ results: Fields[] }>({
        ...request,
        method: "POST",
        requestId: orderedId(),
        timeoutMs: timeLeft(batch[0] as Submit),
      });
      results = value.results;
    } catch (error) {
      // Sending a job under another key could create it twice, and an attempt without enough time would make its outcome unknown.
      if (!(error instanceof CallError) || error.maybeDone || (error.retryable && timeLeft(batch[0] as Submit) <= BACKOFF_MS_MIN)) {
        for (const submit of batch) submit.resolve(Promise.reject(error instanceof CallError ? copy(error) : error));
        return;
      }
    } finally {
      for (const detach of detachers) detach();
    }
    for (const [index, submit] of batch.entries()) {
      const result = results[index];
      if (result && result.outcome !== "REFUSED") submit.resolve(result);
      else void this.#sendAlone(submit);
    }
  }

  /** Never rejects. */
  async #sendAlone(submit: Submit): Promise<void> {
    const { json, signal } = submit;
    const request = { method: "POST", path: path("jobs"), json, requestId: orderedId(), signal, timeoutMs: timeLeft(submit) } as const;
    const result = this.transport.call<Fields>(request).then(({ value }) => value);
    submit.resolve(result);
    await result.catch(() => {});
  }
}

/** `JSON.stringify` would spend most of its time on the payload, which needs no escaping. */
function encode(job: Fields): string {
  const { payload_base64: payload = "", ...fields } = job;
  return `${JSON.stringify(fields).slice(0, -1)},"payload_base64":"${payload}"}`;
}

function timeLeft({ since, timeoutMs }: Submit): number {
  return Math.max(since + timeoutMs - performance.now(), Math.min(timeoutMs, BACKOFF_MS_MIN));
}

/** Each caller gets an error of its own. */
function copy(error: CallError): CallError {
  return Object.assign(new CallError(error.reason, error.message, error.retryable, error.maybeDone), error);
}
