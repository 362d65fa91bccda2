/** A submit between its call and its outcome. Its caller can leave at any time, through its signal or its deadline. */
import { CallError } from "../errors.js";
import type { Fields } from "../http/json.js";
import { onAbort, TIMER_MS_MAX } from "../time.js";
import { clearTimeout, performance, setTimeout } from "../timers.js";

export interface Limits {
  signal?: AbortSignal;
  timeoutMs: number;
}

export interface Content {
  /** The position in call order. */
  number: number;
  /** The body, if the submit is sent alone. */
  json: string;
  requestId?: string;
  /** The jobs of `submitMany`. */
  list?: Fields[];
  keys: string[];
}

/** The submits that may share a request. A queue exists only while it has any. */
export interface Queue {
  name: string;
  submitter?: string;
  /** The submits that wait for no predecessor. */
  ready: PendingSubmit[];
  submits: number;
  batches: number;
  isScheduled: boolean;
  /** Why the queue is held up, until one of its requests succeeds. */
  lastError?: CallError;
}

/** The request that carries a submit. */
export interface Carrier {
  readonly mayBeApplied: boolean;
  /** Whether an attempt is in flight that ends by this time. */
  endsBy(deadline: number): boolean;
  onCallerLeft(): void;
}

export class PendingSubmit {
  readonly deadline: number;
  /** The next submit of each of its order keys. */
  readonly successors: PendingSubmit[] = [];
  predecessors = 0;
  isTaken = false;
  isSettled = false;
  carrier?: Carrier;
  readonly #timer?: NodeJS.Timeout;
  readonly #detach?: () => void;

  constructor(
    readonly content: Content,
    readonly queue: Queue,
    { signal, timeoutMs }: Limits,
    private readonly caller: { resolve(response: Fields): void; reject(error: unknown): void },
  ) {
    this.deadline = performance.now() + timeoutMs;
    // An attempt that ends now has the more exact error.
    if (timeoutMs <= TIMER_MS_MAX) this.#timer = setTimeout(() => this.carrier?.endsBy(this.deadline) || this.expire(), timeoutMs);
    this.#detach = signal && onAbort(signal, () => this.#leave(signal.reason));
  }

  resolve(response: Fields): void {
    this.#settle();
    this.caller.resolve(response);
  }

  reject(error: unknown): void {
    this.#settle();
    this.caller.reject(error instanceof CallError ? copy(error) : error);
  }

  expire(): void {
    const message = "the submit got no response within its time limit; check the JobTrackers, or raise requestTimeout for a large burst";
    const error = this.queue.lastError ?? new CallError("DEADLINE_EXCEEDED", message, true, false);
    this.#leave(Object.assign(copy(error), { maybeDone: this.carrier?.mayBeApplied ?? false }));
  }

  #leave(reason: unknown): void {
    if (this.isSettled) return;
    this.#settle();
    this.caller.reject(reason);
    this.carrier?.onCallerLeft();
  }

  #settle(): void {
    this.isSettled = true;
    clearTimeout(this.#timer);
    this.#detach?.();
  }
}

/** Each caller gets an error of its own. */
function copy(error: CallError): CallError {
  return Object.assign(new CallError(error.reason, error.message, error.retryable, error.maybeDone), error);
}
