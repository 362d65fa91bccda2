/** The checkpoint calls of one execution that have not returned, and the pauses with which other code waits for them. */
import { setImmediate, setTimeout } from "node:timers/promises";
import type { JobLog } from "./job-log.js";

export const RACE_ADVICE = "a run has one wait at a time, so to race a signal against a timer, use receive with a timeout";

const TICK_MS = 10;
/** How long the branch of a call that has ended may continue before a wait does. It can fail the job or win a race. */
const HEAD_START_MS = 50;
/** The limits of the pause for one `once` and for open receives. They end a deadlock. */
const ONCE_PAUSE_MS_MAX = 600_000;
const RECEIVE_PAUSE_MS_MAX = 1000;

export class OpenCalls {
  /** The `once` calls that have started their function. */
  readonly onces = new Set<string>();
  readonly #waits = { WAIT: 0, SIGNAL: 0 };
  #hasWarned = false;
  #hasTimerEnded = false;

  constructor(private readonly log: JobLog) {}

  /** Whether a job that returns now has preferred a timer to a signal, which may have arrived first. */
  get hasReceiveLost(): boolean {
    return this.#hasTimerEnded && this.#waits.SIGNAL > 0;
  }

  /** Runs a wait. A timer that is over is held back, so that a signal that arrived in the meantime comes first. */
  async waiting<T>(kind: "WAIT" | "SIGNAL", wait: () => Promise<T>): Promise<T> {
    this.#waits[kind]++;
    if (this.#waits.WAIT + this.#waits.SIGNAL > 1 && !this.#hasWarned) {
      this.#hasWarned = true;
      this.log.add("WARN", `the run has concurrent waits; ${RACE_ADVICE}; to race two signals, give them one name`);
    }
    try {
      const value = await wait();
      if (kind === "WAIT") {
        // Even a receive that has just ended needs some turns of the promise queue to reach the job.
        if (this.#hasWarned) await setImmediate();
        await pauseWhile(() => this.#waits.SIGNAL > 0, RECEIVE_PAUSE_MS_MAX);
        this.#hasTimerEnded = true;
      }
      return value;
    } finally {
      this.#waits[kind]--;
    }
  }

  /** Returns false if neither the `once` has ended nor `signal` was aborted in time. */
  async pauseForOnce(name: string, signal: AbortSignal): Promise<boolean> {
    return setTimeout(HEAD_START_MS, await pauseWhile(() => this.onces.has(name) && !signal.aborted, ONCE_PAUSE_MS_MAX));
  }
}

/** Returns whether the condition became false in time. */
export async function pauseWhile(condition: () => boolean, msMax: number): Promise<boolean> {
  const deadline = performance.now() + msMax;
  while (condition() && performance.now() < deadline) await setTimeout(TICK_MS);
  return !condition();
}
