/** A worker's lease, which the heartbeat thread extends while the event loop is blocked. All times are monotonic. */
import type { Transport } from "../http/transport.js";
import type { Log } from "../logger.js";
import { performance } from "../timers.js";
import { heartbeats, type Subscriber, sharedNumber } from "./heartbeats.js";

/** The polls of an idle worker differ only in their number. The thread gets the rest again after this time, for new credentials. */
const IDLE_ANNOUNCE_MS = 10_000;

export class Lease implements Subscriber {
  /** The duration, which is 0 until the first poll has succeeded. */
  ms = 0;
  /** When the request that last renewed the lease was sent. The thread's polls do not count. */
  renewedAt = -Infinity;
  keepsNodeAlive = true;
  readonly sharedUntil = sharedNumber();
  readonly sharedPollNumber = sharedNumber();
  #poll?: object;
  #idleAnnouncedAt = -Infinity;

  /** While the lease is open, `onLoopRunning` is called at intervals. They are short as long as it returns true. */
  constructor(
    private readonly transport: Transport,
    private readonly log: Log,
    readonly blockMsMax: number,
    private readonly onLoopRunning: () => boolean,
  ) {}

  get until(): number {
    return Number(Atomics.load(this.sharedUntil, 0));
  }

  /** Whether new jobs may start. After the lease has expired, the cluster may have given them to another worker. */
  get isHeld(): boolean {
    return performance.now() < this.renewedAt + this.ms;
  }

  open(): void {
    heartbeats.add(this);
  }

  close(): void {
    heartbeats.remove(this);
  }

  /** Call this before a job starts. */
  watchEventLoop(): void {
    heartbeats.watchJob(this.log);
  }

  /** Call this when a drain begins. */
  watchDrain(): void {
    heartbeats.wake();
  }

  /** Records a successful poll, unless one that was sent later has already succeeded. */
  renew(sentAt: number, ms: number): void {
    if (sentAt < this.renewedAt) return;
    this.renewedAt = sentAt;
    const until = Math.max(sentAt + ms, ms === this.ms ? this.until : 0);
    this.ms = ms;
    Atomics.store(this.sharedUntil, 0, BigInt(Math.floor(until)));
  }

  /** Sets the poll that the thread repeats. */
  announce(poll: { poll_number: number; running: string[]; owed: string[]; draining: boolean }): void {
    const isIdle = this.ms > 0 && poll.running.length === 0 && poll.owed.length === 0 && !poll.draining;
    this.#poll = poll;
    if (isIdle && this.renewedAt < this.#idleAnnouncedAt + IDLE_ANNOUNCE_MS) {
      Atomics.store(this.sharedPollNumber, 0, BigInt(poll.poll_number));
      return;
    }
    this.#idleAnnouncedAt = isIdle ? this.renewedAt : -Infinity;
    heartbeats.announce(this);
  }

  announcement(): string | undefined {
    return this.#poll && JSON.stringify({ poll: this.#poll, leaseMs: this.ms, ...this.transport.endpoints() });
  }

  /** Logs a block that has ended the lease. */
  onTick(previous: number, now: number): boolean {
    const blockedMs = now - previous;
    if (blockedMs >= this.ms / 2 && previous < this.until && this.until <= now) {
      const problem = `the event loop was blocked for ${blockedMs} ms, so the worker lost its lease of ${this.ms} ms`;
      const limit = blockedMs > this.blockMsMax ? `, or raise eventLoopBlockMax (${this.blockMsMax} ms)` : "";
      this.log.write("error", `${problem} and its jobs may run again; run long computations with handleIsolated${limit}`);
    }
    return this.onLoopRunning();
  }
}
