/**
 * The signals with which a job learns of a stop request. The SDK cannot see what a listener does, so a job counts as told if it has taken
 * its signal at all. A running `once` delays the abort event of every signal, because its function may use any of them.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { setMaxListeners } from "node:events";
import type { Stopped } from "../errors.js";
import { onAbort } from "../time.js";
import { clearTimeout, setTimeout } from "../timers.js";

/** A call of `once` whose function has started. */
export interface OnceCall {
  name: string;
  isCleanup: boolean;
  hasTakenSignal?: boolean;
  /** Whether the function has learned of the stop, from a failed call or by reading the signal of the whole job. */
  isExposed?: boolean;
}

/** The part of the grace period for which a running `once` is left alone. The rest is for cleanup. */
const ONCE_SHARE_OF_GRACE = 0.8;
/** The grace period after the drain timeout or a lost lease. The cluster gives the job to another worker soon after. */
const SHORT_GRACE_MS = 1000;

const callingOnce = new AsyncLocalStorage<OnceCall>();

/** Whether the signal was aborted in a way that returns the execution to the cluster. */
export function isReturning(signal: AbortSignal): boolean {
  return ["DISCONNECTED", "DRAINING"].includes((signal.reason as Stopped | undefined)?.code ?? "");
}

export class Stops {
  readonly #running = new Set<OnceCall>();
  #jobSignal?: AbortSignal;
  #shield?: AbortController;
  #shieldTimer?: NodeJS.Timeout;
  #hasReportedStop = false;

  /** Only the SDK uses `request`. */
  constructor(
    readonly request: AbortSignal,
    private readonly graceMs: number,
  ) {}

  get wasTold(): boolean {
    return this.request.aborted && (this.#hasReportedStop || this.#jobSignal !== undefined);
  }

  /** The running `once` whose function is calling. */
  get enclosing(): OnceCall | undefined {
    const call = callingOnce.getStore();
    return call && this.#running.has(call) ? call : undefined;
  }

  /** How long a running `once` is left alone after the stop request. */
  get shieldMs(): number {
    return ONCE_SHARE_OF_GRACE * (isReturning(this.request) ? Math.min(this.graceMs, SHORT_GRACE_MS) : this.graceMs);
  }

  /** Returns the signal for the calling code. */
  takeSignal(): AbortSignal {
    const call = this.enclosing;
    if (call?.isCleanup) return newController().signal;
    if (call) {
      call.hasTakenSignal = true;
      return this.#openShield().signal;
    }
    this.#jobSignal ??= this.#createJobSignal();
    return this.#jobSignal;
  }

  /** Records that the caller may have learned of the stop, so that neither its `once` nor the job is complete. */
  noteReported(): void {
    if (!this.request.aborted) return;
    this.#hasReportedStop = true;
    const call = this.enclosing;
    if (call) call.isExposed = true;
  }

  throwIfStopped(): void {
    this.noteReported();
    this.request.throwIfAborted();
  }

  /** Rejects if the stop may have cut the function short, even if that has caught the error. */
  async runOnce<Value>(call: OnceCall, work: () => Value | PromiseLike<Value>): Promise<Value> {
    this.#running.add(call);
    const { signal } = this.#openShield();
    try {
      const value = await callingOnce.run(call, work);
      const mayBeInterrupted = signal.aborted && (call.hasTakenSignal || this.#jobSignal !== undefined);
      if (!call.isCleanup && (call.isExposed || mayBeInterrupted)) this.request.throwIfAborted();
      return value;
    } finally {
      this.#running.delete(call);
      if (this.request.aborted && this.#running.size === 0) this.#endShield();
    }
  }

  #openShield(): AbortController {
    if (this.#shield) return this.#shield;
    this.#shield = newController();
    onAbort(this.request, () => {
      if (this.#running.size === 0) this.#endShield();
      else this.#shieldTimer = setTimeout(() => this.#endShield(), this.shieldMs);
    });
    return this.#shield;
  }

  #endShield(): void {
    clearTimeout(this.#shieldTimer);
    this.#shield?.abort(this.request.reason);
  }

  /** Its state shows a stop at once. Its listeners and the signals that were derived from it wait for the running `once` calls. */
  #createJobSignal(): AbortSignal {
    const controller = newController();
    onAbort(this.#openShield().signal, () => controller.abort(this.request.reason));
    const members = {
      aborted: () => this.request.aborted,
      reason: () => this.request.reason,
      throwIfAborted: () => () => this.throwIfStopped(),
    };
    for (const [name, read] of Object.entries(members)) {
      const get = () => {
        this.noteReported();
        return read();
      };
      Object.defineProperty(controller.signal, name, { get, configurable: true });
    }
    return controller.signal;
  }
}

/** A job may pass its signal to any number of concurrent calls. */
function newController(): AbortController {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  return controller;
}
