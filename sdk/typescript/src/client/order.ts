/** Decides which submits must be accepted in call order, and keeps that order while middleware and validators run. */
import { CallError } from "../errors.js";
import type { Fields } from "../http/json.js";
import { TIMER_MS_MAX } from "../time.js";
import { clearTimeout, performance, setTimeout } from "../timers.js";

/** Returns the keys that order an encoded job. Every gate counts, because only the cluster knows which gates are ordered. */
export function orderKeys(job: Fields): string[] {
  const gate = job.gate as Fields | undefined;
  const keys = gate ? [`gate\n${job.node_group}\n${gate.name}\n${gate.key ?? ""}`] : [];
  if (job.task_id && (job.debounce || job.on_conflict === "REPLACE")) keys.push(`task\n${job.node_group}\n${job.task_id}`);
  return keys;
}

/** The position of a call among those with the same keys. */
export interface Reservation {
  /** Runs `enqueue` once the earlier calls are queued or have failed. It gets the rest of the call's time. */
  inTurn<T>(timeoutMs: number, enqueue: (remainingMs: number) => Promise<T>): Promise<T>;
  /** Lets the later calls go ahead. */
  release(): void;
}

const UNORDERED: Reservation = { inTurn: (timeoutMs, enqueue) => enqueue(timeoutMs), release() {} };

export class CallOrder {
  readonly #latest = new Map<string, Promise<unknown>>();

  reserve(keys: string[]): Reservation {
    if (keys.length === 0) return UNORDERED;
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    const earlier = Promise.all(keys.map((key) => this.#latest.get(key)));
    const own: Promise<unknown> = Promise.all([earlier, released]).then(() => {
      for (const key of keys) if (this.#latest.get(key) === own) this.#latest.delete(key);
    });
    for (const key of keys) this.#latest.set(key, own);
    return {
      release,
      async inTurn(timeoutMs, enqueue) {
        const deadline = performance.now() + timeoutMs;
        let timer: NodeJS.Timeout | undefined;
        await new Promise((resolve, reject) => {
          timer = setTimeout(() => reject(stuckError()), Math.min(timeoutMs, TIMER_MS_MAX));
          void earlier.then(resolve);
        });
        clearTimeout(timer);
        return enqueue(Math.max(deadline - performance.now(), 0));
      },
    };
  }
}

function stuckError(): CallError {
  const problem = "an earlier submit with the same gate key or task id is still in its middleware or validator";
  return new CallError("DEADLINE_EXCEEDED", `${problem}; do not make it wait for a later submit`, true, false);
}
