/**
 * The timer and the heartbeat thread that all workers of a process share.
 *
 * The timer shows that the event loop is running. While it is blocked, the thread repeats each worker's current poll, and ignores the jobs
 * in the response, which the cluster delivers again. The thread starts with the first job, and ends with the last worker.
 */
import { MessageChannel, type MessagePort, Worker as Thread } from "node:worker_threads";
import { messageOf } from "../errors.js";
import type { Log } from "../logger.js";
import { processNumber, shared } from "../process.js";
import { clearInterval, performance, setInterval } from "../timers.js";
import { HEARTBEAT_THREAD } from "./heartbeat-thread.js";

/** A worker's part in the heartbeats. */
export interface Subscriber {
  /** The monotonic time at which its lease ends, which the thread can extend. */
  readonly sharedUntil: BigInt64Array;
  /** The number of its current poll, if that is newer than the announced one and otherwise equal to it. */
  readonly sharedPollNumber: BigInt64Array;
  /** The thread gives up on a block that lasts longer. */
  readonly blockMsMax: number;
  /** Whether the timer must keep Node alive for it. */
  readonly keepsNodeAlive: boolean;
  /** Returns the poll to repeat and how to send it, as JSON, if there is one. */
  announcement(): string | undefined;
  /** Gets the monotonic times of the previous tick and of this one. Returns whether it has deadlines to watch. */
  onTick(previous: number, now: number): boolean;
}

/** The `hrtime` at which this thread's clock began. Jest gives a test a copy of `process`, and can fake the `hrtime` of that copy. */
const CLOCK_ORIGIN_MS = Number(process.getBuiltinModule("node:process").hrtime.bigint()) / 1e6 - performance.now();

const TICK_MS = 100;
/** Waking up is most of an idle process's work, so the timer and the thread slow down once no worker has had a deadline for this long. */
const IDLE_TICK_MS = 1000;

/** A thread of the SDK must not load the application's preloaded modules and loaders again. */
export function withoutPreloads(): { execArgv: string[]; env: NodeJS.ProcessEnv } {
  return { execArgv: [], env: { ...process.env, NODE_OPTIONS: "" } };
}

/** Returns an integer that threads can share. */
export function sharedNumber(): BigInt64Array {
  return new BigInt64Array(new SharedArrayBuffer(8));
}

class Heartbeats {
  readonly #ids = new Map<Subscriber, number>();
  /** The time of the last tick. While the timer is slow, it is ahead, so that a longer pause is not taken for a block. */
  readonly #loopTick = sharedNumber();
  #lastId = 0;
  #ticker?: NodeJS.Timeout;
  #intervalMs = 0;
  #busyAt = 0;
  #thread?: Thread;
  #port?: MessagePort;
  #hasStarted = false;

  add(subscriber: Subscriber): void {
    this.#ids.set(subscriber, ++this.#lastId);
    this.#introduce(subscriber);
    this.wake();
  }

  /** Call this when a subscriber gets a deadline. */
  wake(): void {
    if (this.#intervalMs === TICK_MS || this.#ids.size === 0) return;
    this.#busyAt = Math.floor(performance.now());
    this.#setInterval(TICK_MS);
    Atomics.store(this.#loopTick, 0, BigInt(this.#busyAt));
    Atomics.notify(this.#loopTick, 0);
  }

  remove(subscriber: Subscriber): void {
    this.#port?.postMessage({ id: this.#ids.get(subscriber) });
    this.#ids.delete(subscriber);
    if (this.#ids.size > 0) return;
    clearInterval(this.#ticker);
    this.#stopThread();
    [this.#intervalMs, this.#hasStarted] = [0, false];
  }

  /** Gives the thread the subscriber's current poll. */
  announce(subscriber: Subscriber): void {
    const announced = this.#port && subscriber.announcement();
    if (announced) this.#port?.postMessage({ id: this.#ids.get(subscriber), announced });
  }

  /** Call this before a job starts. It starts the thread once. */
  watchJob(log: Log): void {
    this.wake();
    this.#busyAt = performance.now();
    if (this.#hasStarted) return;
    this.#hasStarted = true;
    const fail = (error: unknown) => {
      log.write("warn", `the heartbeat thread cannot run (${messageOf(error)}), so a blocked event loop loses its jobs within seconds`);
      this.#stopThread();
    };
    const { port1, port2: port } = new MessageChannel();
    const workerData = { loopTick: this.#loopTick, port, origin: CLOCK_ORIGIN_MS, processNumber: processNumber() };
    this.#port = port1;
    try {
      this.#thread = new Thread(HEARTBEAT_THREAD, { eval: true, workerData, transferList: [port], ...withoutPreloads() });
      this.#thread.on("error", fail).unref();
      for (const subscriber of this.#ids.keys()) this.#introduce(subscriber);
    } catch (error) {
      fail(error);
    }
  }

  #introduce(subscriber: Subscriber): void {
    const { sharedUntil: until, sharedPollNumber: pollNumber, blockMsMax } = subscriber;
    this.#port?.postMessage({ id: this.#ids.get(subscriber), until, pollNumber, blockMsMax });
    this.announce(subscriber);
  }

  #stopThread(): void {
    void this.#thread?.terminate();
    this.#port?.close();
    [this.#thread, this.#port] = [undefined, undefined];
  }

  #setInterval(ms: number): void {
    clearInterval(this.#ticker);
    [this.#ticker, this.#intervalMs] = [setInterval(() => this.#tick(), ms), ms];
  }

  #tick(): void {
    const now = Math.floor(performance.now());
    const previous = Number(Atomics.load(this.#loopTick, 0));
    for (const subscriber of this.#ids.keys()) if (subscriber.onTick(previous, now)) this.#busyAt = now;
    if (this.#intervalMs === TICK_MS && now - this.#busyAt > IDLE_TICK_MS) this.#setInterval(IDLE_TICK_MS);
    if (this.#ids.keys().some((subscriber) => subscriber.keepsNodeAlive)) this.#ticker?.ref();
    else this.#ticker?.unref();
    Atomics.store(this.#loopTick, 0, BigInt(now + this.#intervalMs - TICK_MS));
  }
}

export const heartbeats = shared("heartbeats", () => new Heartbeats());
