/** Merges the concurrent waits for results into one request at a time. */

import type { Caller } from "../http/transport.js";
import { abortable, TIMER_MS_MAX } from "../time.js";
import { clearTimeout, setTimeout } from "../timers.js";

/** This many waits have a request of their own. The others share one. */
const OWN_REQUESTS_MAX = 8;
const IDS_MAX = 1000;
/** The length of a shared long poll, and therefore the longest time until a new wait joins. */
const POLL_TIMEOUT = "50ms";
/** After this time without a response, each wait sends its own request. */
const REQUEST_TIMEOUT_MS = 10_000;

interface Waiter {
  id: string;
  resolve(response?: unknown): void;
}

export class SharedWaits {
  readonly #queue = new Set<Waiter>();
  #ownRequests = 0;
  #isPolling = false;

  constructor(private readonly transport: Caller) {}

  /** Returns the response for a job or run. `sendAlone` makes one long poll, and also finds the cause if a shared wait ends without one. */
  async wait(id: string, timeoutMs: number, signal: AbortSignal | undefined, sendAlone: () => Promise<unknown>): Promise<unknown> {
    if (this.#ownRequests >= OWN_REQUESTS_MAX) return (await this.#share(id, timeoutMs, signal)) ?? sendAlone();
    this.#ownRequests++;
    try {
      return await sendAlone();
    } finally {
      this.#ownRequests--;
    }
  }

  async #share(id: string, timeoutMs: number, signal?: AbortSignal): Promise<unknown> {
    const waiter: Waiter = { id, resolve() {} };
    const response = new Promise((resolve) => {
      waiter.resolve = resolve;
    });
    const timer = setTimeout(waiter.resolve, Math.min(timeoutMs, TIMER_MS_MAX));
    this.#queue.add(waiter);
    if (!this.#isPolling) void this.#poll();
    try {
      return await abortable(response, signal);
    } finally {
      clearTimeout(timer);
      this.#queue.delete(waiter);
    }
  }

  async #poll(): Promise<void> {
    this.#isPolling = true;
    while (this.#queue.size > 0) {
      const batch = [...this.#queue].slice(0, IDS_MAX);
      const ended = await this.#request(batch.map(({ id }) => id));
      for (const waiter of batch) {
        if (!this.#queue.delete(waiter)) continue;
        if (ended.has(waiter.id)) waiter.resolve(ended.get(waiter.id));
        else this.#queue.add(waiter);
      }
    }
    this.#isPolling = false;
  }

  /** Returns the ids whose waits end, each with its response if it has one. After an error, all of them end. */
  async #request(ids: string[]): Promise<Map<string, unknown>> {
    try {
      const { value } = await this.transport.call<{ results: { id?: string; response?: unknown }[] }>({
        method: "POST",
        path: "/v1/results",
        body: { ids, timeout: POLL_TIMEOUT },
        timeoutMs: REQUEST_TIMEOUT_MS,
      });
      return new Map(value.results.map(({ id = "", response }) => [id, response]));
    } catch {
      return new Map(ids.map((id) => [id, undefined]));
    }
  }
}
