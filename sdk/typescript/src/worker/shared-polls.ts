/**
 * Combines the polls of a process's idle workers into one request. A poll that gets no response from it is sent again alone, so each
 * worker meets its own errors, and none depends on the worker whose transport was used.
 */
import { AttemptTimeout } from "../http/exchange.js";
import { path } from "../http/json.js";
import { LONG_POLL_TIMEOUT_MS, type Response, type Transport } from "../http/transport.js";
import { clearTimeout, setImmediate, setTimeout } from "../timers.js";
import type { PollResponse } from "./protocol.js";

/** The cluster responds to a process's polls at the same moment, so a worker that takes longer than this is busy. */
const JOIN_WAIT_MS = 10;
/** The API's limit. */
const POLLS_MAX = 1000;

interface Waiting {
  transport: Transport;
  poll: object;
  resolve(response?: Response<PollResponse>): void;
}

const bySettings = new Map<string, SharedPolls>();

export class SharedPolls {
  #workers = 0;
  #waiting: Waiting[] = [];
  #timer?: NodeJS.Timeout;

  private constructor(private readonly settings: string) {}

  /** Adds a worker to those with the same connection settings. It must call `leave`. */
  static join({ settings }: Transport): SharedPolls {
    const shared = bySettings.getOrInsertComputed(settings, () => new SharedPolls(settings));
    shared.#workers++;
    return shared;
  }

  leave(): void {
    if (--this.#workers === 0) bySettings.delete(this.settings);
  }

  /** Resolves without a response if the poll must be sent alone. */
  send(transport: Transport, poll: object): Promise<Response<PollResponse> | undefined> {
    return new Promise((resolve) => {
      if (this.#waiting.push({ transport, poll, resolve }) >= Math.min(this.#workers, POLLS_MAX)) void this.#flush();
      else this.#timer ??= setTimeout(() => void this.#flush(), JOIN_WAIT_MS);
    });
  }

  async #flush(): Promise<void> {
    const batch = this.#waiting;
    clearTimeout(this.#timer);
    [this.#waiting, this.#timer] = [[], undefined];
    const { transport: sender, resolve: resolveFirst } = batch[0] as Waiting;
    if (batch.length === 1) return resolveFirst();
    const body = { polls: batch.map(({ poll }) => poll) };
    const request = { method: "POST", path: path("polls"), body, attemptTimeoutMs: LONG_POLL_TIMEOUT_MS, isSingleRound: true } as const;
    const shared = await sender.call<{ results: ({ response?: PollResponse } | null)[] }>(request).catch((error) => {
      if (error instanceof AttemptTimeout) for (const { transport } of batch) transport.dropIdleConnections();
    });
    const respond = ({ transport, resolve }: Waiting, index: number) => {
      const value = shared?.value.results[index]?.response;
      transport.follow(sender);
      resolve(shared && value?.stop_working_after ? { value, sentAt: shared.sentAt } : undefined);
    };
    // New jobs start before the other workers prepare their next polls.
    const hasJobs = (index: number) => shared?.value.results[index]?.response?.jobs?.length;
    const busy = [...batch.keys()].filter(hasJobs);
    for (const index of busy) respond(batch[index] as Waiting, index);
    if (busy.length) setImmediate(() => batch.forEach(respond));
    else batch.forEach(respond);
  }
}
