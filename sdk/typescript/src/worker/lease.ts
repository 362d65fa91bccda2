/**
 * A worker's lease, which short blocks of the event loop do not end.
 *
 * Jobs that resume together, for example after awaiting the same promise, block one after the other while Node handles no I/O. A thread
 * then repeats the current poll, and ignores the jobs in its response, which the cluster delivers again. It does so only after a promise
 * callback has started, so one block that is longer than the lease still loses it.
 */
import { promiseHooks } from "node:v8";
import { MessageChannel, Worker as Thread } from "node:worker_threads";
import { messageOf } from "../errors.js";
import type { Transport } from "../http/transport.js";
import type { Log } from "../logger.js";
import { HEARTBEAT_THREAD, LEASE_UNTIL, LOOP_TICK } from "./heartbeat-thread.js";

export class Lease {
  /** The duration, which is 0 until the first poll has succeeded. */
  ms = 0;
  /** When the request that last renewed the lease was sent. The thread's polls do not count. */
  renewedAt = -Infinity;
  /** Monotonic times in milliseconds, which the thread shares. */
  readonly #times = new BigInt64Array(new SharedArrayBuffer(16));
  readonly #channel = new MessageChannel();
  #stopHook?: () => void;
  #thread?: Thread;
  #hasStarted = false;

  constructor(
    private readonly transport: Transport,
    private readonly log: Log,
  ) {}

  get until(): number {
    return Number(Atomics.load(this.#times, LEASE_UNTIL));
  }

  /** Records a successful poll, unless one that was sent later has already succeeded. */
  renew(sentAt: number, ms: number): void {
    this.tick();
    if (sentAt < this.renewedAt) return;
    this.renewedAt = sentAt;
    const until = Math.max(sentAt + ms, ms === this.ms ? this.until : 0);
    this.ms = ms;
    Atomics.store(this.#times, LEASE_UNTIL, BigInt(Math.floor(until)));
  }

  /** Records that the event loop is running, and logs a block that has ended the lease. */
  tick(): void {
    const now = Math.floor(performance.now());
    const previous = Number(Atomics.exchange(this.#times, LOOP_TICK, BigInt(now)));
    if (previous >= this.until || now < this.until || now - previous < this.ms / 2) return;
    const problem = `the event loop was blocked for ${now - previous} ms, so the worker lost its lease of ${this.ms} ms`;
    this.log.write("error", `${problem} and its jobs may run again; move long computations to a thread`);
  }

  /** Gives the thread the poll to repeat. */
  announce(poll: object): void {
    if (this.#thread) this.#channel.port1.postMessage(JSON.stringify({ poll, leaseMs: this.ms, ...this.transport.endpoints() }));
  }

  close(): void {
    this.#stopHook?.();
    void this.#thread?.terminate();
    this.#channel.port1.close();
    [this.#thread, this.#stopHook] = [undefined, undefined];
  }

  /** Starts the thread once. Call it before a job starts, because the promise hook misses any `await` that precedes it. */
  watchEventLoop(): void {
    if (this.#hasStarted) return;
    this.#hasStarted = true;
    const fail = (error: unknown) => {
      this.log.write("warn", `the heartbeat thread cannot run (${messageOf(error)}), so consecutive blocking jobs can lose the lease`);
      this.close();
    };
    const [progress, port] = [new Int32Array(new SharedArrayBuffer(4)), this.#channel.port2];
    const origin = Number(process.hrtime.bigint()) / 1e6 - performance.now();
    try {
      this.#stopHook = promiseHooks.onBefore(() => {
        progress[0] = 1;
      }) as () => void;
      // The application's preloaded modules and loaders must not run again in the thread.
      const isolation = { execArgv: [], env: { ...process.env, NODE_OPTIONS: "" } };
      const workerData = { times: this.#times, progress, port, origin };
      this.#thread = new Thread(HEARTBEAT_THREAD, { eval: true, workerData, transferList: [port], ...isolation });
      this.#thread.on("error", fail).unref();
    } catch (error) {
      fail(error);
    }
  }
}
