/** A worker's statistics: one sample for each minute, which polls carry until the cluster acknowledges it. */

import { readdirSync } from "node:fs";
import { formatDuration } from "../time.js";
import { wallClock } from "../timers.js";
import type { PollResponse } from "./protocol.js";

const MINUTE_MS = 60_000;
/** Each worker ends its minutes up to this much late, so that a fleet does not report at once. */
const OFFSET_MS_MAX = 10_000;
const WAITING_MAX = 500;

export interface Gauges {
  running: number;
  slots: number;
  fail_store_bytes: number;
}

type Sample = { number: number } & Record<string, number | string>;

/** Counts executions by minute. A minute ends with the first call after it. */
export class Samples {
  readonly #offsetMs = Math.random() * OFFSET_MS_MAX;
  #waiting: Sample[] = [];
  #perPollMax = 0;
  #number = 1;
  #minute: number;
  #counts: Record<string, number> = {};
  #runningMs = 0;
  #cpuBefore = process.cpuUsage();

  constructor(
    private readonly gauges: () => Gauges,
    private readonly clock: () => number = wallClock,
  ) {
    this.#minute = this.#currentMinute();
  }

  /** Counts an execution that has a result. The action `EXECUTE_LATER` has the counter `exe_later`. */
  count(action: string, ms: number): void {
    this.#endPastMinute();
    const counter = action.replace("EXECUTE", "exe").toLowerCase();
    this.#counts[counter] = (this.#counts[counter] ?? 0) + 1;
    this.#runningMs += ms;
  }

  /** Returns the samples that a poll carries, if any. The last poll also has the unfinished minute. */
  forPoll(isLast: boolean): Sample[] | undefined {
    this.#endPastMinute();
    const samples = (isLast ? [...this.#waiting, this.#sample()] : this.#waiting).slice(0, this.#perPollMax);
    return samples.length ? samples : undefined;
  }

  /** Drops the acknowledged samples, and notes whether the cluster accepts any. */
  applyResponse(response: PollResponse): void {
    this.#perPollMax = response.limits?.samples_per_poll_max ?? 0;
    if (this.#waiting.length) this.#waiting = this.#waiting.filter(({ number }) => number > (response.samples_acknowledged ?? 0));
  }

  #currentMinute(): number {
    return Math.floor((this.clock() - this.#offsetMs) / MINUTE_MS);
  }

  #endPastMinute(): void {
    const minute = this.#currentMinute();
    if (minute <= this.#minute) return;
    this.#waiting = [...this.#waiting, this.#sample()].slice(-WAITING_MAX);
    this.#number += 1;
    this.#minute = minute;
    this.#counts = {};
    this.#runningMs = 0;
    this.#cpuBefore = process.cpuUsage();
  }

  #sample(): Sample {
    const { user, system } = process.cpuUsage(this.#cpuBefore);
    return {
      number: this.#number,
      minute: new Date(this.#minute * MINUTE_MS).toISOString(),
      running_time: formatDuration(this.#runningMs),
      cpu: formatDuration((user + system) / 1000),
      memory_bytes: process.memoryUsage.rss(),
      threads: countEntries("/proc/self/task"),
      open_files: countEntries("/proc/self/fd"),
      ...this.#counts,
      ...this.gauges(),
    };
  }
}

/** Returns 0 on a system without /proc. */
function countEntries(directory: string): number {
  try {
    return readdirSync(directory).length;
  } catch {
    return 0;
  }
}
