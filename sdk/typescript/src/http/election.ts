/**
 * Learns of elections while requests are waiting, because a frozen leader neither responds nor closes its connections.
 *
 * A slow attempt starts a subscription to the leadership events of another JobTracker, the witness. The subscription stays open while
 * attempts are slow, so an idle worker costs the cluster one idle connection. Each term is reported once, so a witness with an outdated
 * view cannot keep disturbing requests.
 */

import { performance, setTimeout } from "../timers.js";
import { type EventStream, LEADER_HEADER } from "./exchange.js";

/** This is far below the election timeout, and far above the duration of a request in a local network. */
const SLOW_MS = 100;
/** A witness that has not responded after this time is replaced. It may be the frozen JobTracker. */
export const SUBSCRIBE_TIMEOUT_MS = 1000;
/** A JobTracker sends a keepalive every 15 seconds. */
const READ_TIMEOUT_MS = 35_000;
/** The subscription ends when no attempt has been slow for this long. */
const IDLE_TIMEOUT_MS = 60_000;
/** This limits the load if no JobTracker accepts the subscription, for example behind a proxy. */
const RETRY_DELAY_MS = 5000;

/** JobTrackers are referred to by their index in the list of configured addresses. */
export interface Cluster {
  count: number;
  /** Reads the leadership stream of a JobTracker until it ends. */
  subscribe(index: number, stream: EventStream, signal: AbortSignal): Promise<unknown>;
  /** Called for each new term. The first event does not show whether there was an election. */
  onLeader(event: { leader: string; witness: number; isElection: boolean }): void;
}

export class ElectionWatch {
  #subscription?: { witness: number; controller: AbortController };
  #term = 0;
  #idleAt = 0;
  #retryAt = 0;

  constructor(private readonly cluster: Cluster) {}

  /** Subscribes if an attempt at the JobTracker turns out to be slow. Clear the timer when the attempt ends. */
  startTimer(index: number): NodeJS.Timeout | undefined {
    return this.cluster.count > 1 ? setTimeout(() => this.#onSlowAttempt(index), SLOW_MS) : undefined;
  }

  stop(): void {
    this.#subscription?.controller.abort();
    this.#subscription = undefined;
  }

  #onSlowAttempt(slow: number): void {
    this.#idleAt = performance.now() + IDLE_TIMEOUT_MS;
    if (this.#subscription ? this.#subscription.witness === slow : performance.now() >= this.#retryAt) void this.#watch(slow);
  }

  /** Tries each witness once. */
  async #watch(slow: number): Promise<void> {
    this.stop();
    const { count } = this.cluster;
    for (let offset = 1; offset < count; offset++) {
      const subscription = { witness: (slow + offset) % count, controller: new AbortController() };
      this.#subscription = subscription;
      // Requests still fail over after their own timeouts, and they report any lasting problem.
      await this.#follow(subscription.witness, subscription.controller, offset === count - 1).catch(() => {});
      if (this.#subscription !== subscription) return;
      this.stop();
      if (performance.now() >= this.#idleAt) return;
    }
    this.#retryAt = performance.now() + RETRY_DELAY_MS;
  }

  async #follow(witness: number, controller: AbortController, isLastWitness: boolean): Promise<void> {
    const onLine: EventStream["onLine"] = (line, headers) => {
      if (performance.now() >= this.#idleAt) return controller.abort();
      const available = line.startsWith("data:") ? JSON.parse(line.slice(5)).available : undefined;
      if (!available) return;
      if (Number(available.term) > this.#term) {
        const isElection = this.#term !== 0;
        this.#term = Number(available.term);
        this.cluster.onLeader({ leader: String(available.leader?.client_address), witness, isElection });
      }
      // Only a follower names the leader in a header. The leader could not report its own replacement.
      if (!headers[LEADER_HEADER] && !isLastWitness) controller.abort();
    };
    await this.cluster.subscribe(witness, { readTimeoutMs: READ_TIMEOUT_MS, onLine }, controller.signal);
  }
}
