/** The retries of background loops, which outlast errors that end a client's call. */
import { CallError } from "../errors.js";
import { pause } from "../time.js";

/** The range of the exponential backoff. */
export const BACKOFF_MS_MIN = 50;
export const BACKOFF_MS_MAX = 1000;

/** Repeats `attempt` with backoff until it succeeds or the signal is aborted. `onError` ends the retries by throwing. */
export async function persist<T>(attempt: () => Promise<T>, onError: (error: unknown) => void, signal?: AbortSignal): Promise<T> {
  for (let backoff = BACKOFF_MS_MIN; ; backoff = Math.min(2 * backoff, BACKOFF_MS_MAX)) {
    try {
      return await attempt();
    } catch (error) {
      signal?.throwIfAborted();
      onError(error);
      await pause(delayAfter(error, backoff), signal);
    }
  }
}

/** Returns the backoff with jitter, or the delay that the response asked for if that is longer. */
export function delayAfter(error: unknown, backoffMs: number): number {
  return Math.max(error instanceof CallError ? error.retryAfter : 0, backoffMs * (0.5 + Math.random() / 2));
}
