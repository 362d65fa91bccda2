/** The timeout of one attempt, which measures the time without progress and never exceeds the caller's deadline. */
import { clearTimeout, performance, setTimeout } from "../timers.js";

export interface AttemptLimits {
  /** The longest time in which no bytes are sent or received. */
  timeoutMs: number;
  /** This is added until the response starts, because socket buffers and proxies hide the progress of an upload. */
  uploadMs?: number;
  /** The monotonic time at which the attempt ends, even if it makes progress. */
  deadline?: number;
}

/** A timer that is this late shows that the event loop was blocked, so the response may be waiting unread. */
const LATE_MS = 250;

export class ProgressTimer {
  #timer?: NodeJS.Timeout;
  #progressAt = performance.now();
  #hasResponse = false;
  #wasExtended = false;

  constructor(
    private readonly limits: AttemptLimits,
    private readonly onTimeout: (silentMs: number) => void,
    private readonly options: { keepsNodeAlive: boolean },
  ) {
    this.#arm();
  }

  noteSent(): void {
    this.#progressAt = performance.now();
    this.#wasExtended = false;
  }

  noteReceived(): void {
    this.#hasResponse = true;
    this.noteSent();
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  #remainingMs(): number {
    const { timeoutMs, uploadMs = 0, deadline = Infinity } = this.limits;
    return Math.min(this.#progressAt + timeoutMs + (this.#hasResponse ? 0 : uploadMs), deadline) - performance.now();
  }

  #arm(): void {
    this.#timer = setTimeout(() => this.#check(), Math.max(Math.min(this.#remainingMs(), this.limits.timeoutMs), 1));
    if (!this.options.keepsNodeAlive) this.#timer.unref();
  }

  #check(): void {
    const silentMs = performance.now() - this.#progressAt;
    if (this.#remainingMs() < -LATE_MS && !this.#wasExtended) [this.#progressAt, this.#wasExtended] = [performance.now(), true];
    if (this.#remainingMs() > 0) this.#arm();
    else this.onTimeout(silentMs);
  }
}
