/** Durations and waiting. */
import { clearTimeout, setTimeout } from "./timers.js";

/** A number of milliseconds, or a string such as `"250ms"`, `"30s"`, `"5m"` or `"1h30m"`. */
export type Duration = number | string;

const UNITS: [RegExp, number][] = [
  [/^ns$/, 1e-6],
  [/^[uµ]s$/, 1e-3],
  [/^(ms|millis(econds?)?)$/, 1],
  [/^(s|secs?|seconds?)$/, 1000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
  [/^(w|weeks?)$/, 604_800_000],
];

/** Node runs a timer at once if its delay is longer than this. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/** The text that was parsed last, because every poll returns the same lease. */
let latest: { text: string; ms: number } | undefined;

/** Converts a duration to milliseconds. */
export function milliseconds(duration: Duration): number {
  if (latest && duration === latest.text) return latest.ms;
  const total = typeof duration === "number" ? duration : parseMilliseconds(duration);
  if (!(total >= 0)) throw new RangeError(`invalid duration "${duration}"; use milliseconds, or a string such as "30s" or "1h30m"`);
  if (typeof duration === "string") latest = { text: duration, ms: total };
  return total;
}

/** Returns `NaN` for anything but the text of a duration. */
export function parseMilliseconds(text: unknown): number {
  if (typeof text !== "string" || !/^\s*([\d.]+\s*[a-zµ]+\s*)+$/.test(text)) return Number.NaN;
  const parts = [...text.matchAll(/([\d.]+)\s*([a-zµ]+)/g)];
  return parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (UNITS.find(([name]) => name.test(unit))?.[1] ?? Number.NaN), 0);
}

/** Converts a duration to the API's format. The cluster validates it. */
export function formatDuration(duration: Duration): string {
  return typeof duration === "string" ? duration : `${Math.ceil(duration)}ms`;
}

/**
 * An `AbortController` and its signal in one, for the SDK's own requests. Creating and observing Node's signals would take a large part
 * of the time before a request is sent.
 */
export class Cancellation {
  aborted = false;
  reason: unknown;
  readonly listeners = new Set<() => void>();

  abort(reason: unknown = new DOMException("This operation was aborted", "AbortError")): void {
    if (this.aborted) return;
    [this.aborted, this.reason] = [true, reason];
    for (const listener of this.listeners) listener();
  }

  throwIfAborted(): void {
    if (this.aborted) throw this.reason;
  }
}

export type Signal = AbortSignal | Cancellation;

const backgroundSignals = new WeakSet<Signal>();

/** From now on, new pauses and requests with this signal do not keep Node alive. */
export function moveToBackground(signal: Signal): void {
  backgroundSignals.add(signal);
}

export function isInBackground(signal?: Signal): boolean {
  return signal !== undefined && backgroundSignals.has(signal);
}

/** Waits, and rejects with the signal's reason as soon as it is aborted. */
export function pause(ms: number, signal?: Signal): Promise<void> {
  const { promise: elapsed, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, ms);
  if (isInBackground(signal)) timer.unref();
  return abortable(elapsed, signal).finally(() => clearTimeout(timer));
}

/** Settles like `promise`, or rejects with the signal's reason if that comes first. */
export function abortable<T>(promise: Promise<T>, signal?: Signal): Promise<T> {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const detach = onAbort(signal, () => reject(signal.reason));
    promise.then(resolve, reject).finally(detach);
  });
}

/** Calls share one event listener for each signal, because Node warns about a leak when a signal has more than ten. */
const abortListeners = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `listener` when the signal is aborted, or at once if it already is. Returns a function that removes it. */
export function onAbort(signal: Signal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener();
  if (!signal || signal.aborted) return () => {};
  // The wrapper keeps two registrations of one function apart.
  const entry = () => listener();
  if (signal instanceof Cancellation) {
    signal.listeners.add(entry);
    return () => signal.listeners.delete(entry);
  }
  const listeners = abortListeners.getOrInsertComputed(signal, () => new Set());
  if (listeners.size === 0) signal.addEventListener("abort", dispatchAbort);
  listeners.add(entry);
  return () => {
    if (listeners.delete(entry) && listeners.size === 0) signal.removeEventListener("abort", dispatchAbort);
  };
}

function dispatchAbort(this: AbortSignal): void {
  for (const listener of abortListeners.get(this) ?? []) listener();
}
