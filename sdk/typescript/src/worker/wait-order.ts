/**
 * Decides when the open waits of one execution are sent, and when they return. Concurrent waits are sent together, and return in the order
 * in which the cluster ended them. After one has returned, the others park the run only when the job is idle, because a job that races
 * them continues without them.
 */
import type { Checkpoint } from "../client/records.js";
import type { Fields } from "../http/json.js";
import { performance } from "../timers.js";

export const RACE_ADVICE = "waits race only if they begin together; otherwise use receive with a timeout";
export const IDLE_WARNING =
  "the run parks for its remaining waits; if they have lost a race, cancel them with abortSignal, or do the later work in once";

/** How often a pause checks its condition, and how long concurrent waits have to begin. */
export const TICK_MS = 10;
/** How long the branch of a call that has ended may continue before a wait does. It can fail the job or win a race. */
export const HEAD_START_MS = 50;
/** A job without a checkpoint call for this long, or for a quarter of its timeout, needs its remaining waits. */
const IDLE_MS = 5000;
/** How often waits that must not park the run yet are sent again. */
const POLL_MS = 1000;

/** The fields of a request. A snooze has an empty name. A `receiveAny` is one wait, which also ends with any of its `alternatives`. */
export type Wait = Fields & { name: string; alternatives?: Wait[] };

/** Returns the waits as the cluster takes them. */
export function flatten(waits: Wait[]): Wait[] {
  return waits.flatMap(({ alternatives = [], ...wait }) => [wait, ...alternatives]);
}

export class WaitOrder {
  readonly ended = new Map<string, Checkpoint>();
  readonly precededBy = new Map<string, string>();
  readonly open = new Set<Wait>();
  /** Whether the run is marked at most once, so that an attempt to park it would fail it. */
  isMarked = false;
  readonly #returned = new Map<string, number>();
  #activeAt = 0;
  #sendAt = 0;
  #pollAt = 0;
  #hasTimerEnded = false;
  #hasCancelledReceive = false;

  constructor(private readonly runTimeoutMs: number) {}

  /** Whether a job that returns now has preferred a timer to a signal, which may have arrived first. */
  get hasReceiveLost(): boolean {
    return this.#hasCancelledReceive || [...this.open].some((wait) => this.#wouldLoseSignal(wait));
  }

  get isIdle(): boolean {
    return performance.now() - this.#activeAt >= Math.min(IDLE_MS, this.runTimeoutMs / 4);
  }

  remember(stored: Checkpoint): void {
    if (stored.precededBy) this.precededBy.set(stored.name, stored.precededBy);
    if (!stored.pending) this.ended.set(stored.name, stored);
  }

  /** Makes the stored checkpoints of a `receiveAny` count as one wait with this name. */
  combine(name: string, members: Checkpoint[]): void {
    const winner = members.find(({ pending }) => !pending);
    if (winner) this.ended.set(name, winner);
    const earlier = this.precededBy.get(winner?.name ?? name);
    if (earlier === undefined || earlier === name || members.some((member) => member.name === earlier)) this.precededBy.delete(name);
    else this.precededBy.set(name, earlier);
  }

  /** Records that the job is not idle, and that no wait is sent before the delay has passed. */
  noteActivity(delayMs: number): void {
    this.#activeAt = performance.now();
    this.#sendAt = Math.max(this.#sendAt, this.#activeAt + delayMs);
    this.#pollAt = 0;
  }

  cancel(wait: Wait): void {
    this.#hasCancelledReceive ||= this.#wouldLoseSignal(wait);
    this.open.delete(wait);
  }

  noteReturn(wait: Wait, stored: Checkpoint): void {
    this.#returned.set(stored.name, performance.now());
    this.#hasTimerEnded ||= !wait.receive;
    this.noteActivity(this.open.size > 1 ? HEAD_START_MS : 0);
  }

  /** Whether the wait that precedes this one has had its head start, or is no longer expected. */
  hasTurn(name: string): boolean {
    const earlier = this.precededBy.get(name);
    if (earlier === undefined) return true;
    const returned = this.#returned.get(earlier);
    return returned === undefined ? this.isIdle : performance.now() - returned >= HEAD_START_MS;
  }

  /** Returns the waits to send now, if any. */
  due(): Wait[] {
    if (performance.now() < Math.max(this.#sendAt, this.#pollAt)) return [];
    const pending = [...this.open].filter(({ name }) => !this.ended.has(name));
    return pending.length === this.open.size || this.isIdle ? pending : [];
  }

  /** Records which of the waits that the cluster has compared was over first, if any. */
  record(compared: Wait[], first: Checkpoint | undefined): void {
    if (!first) {
      this.#pollAt = performance.now() + POLL_MS;
      return;
    }
    const ended = compared.find(({ alternatives }) => alternatives?.some(({ name }) => name === first.name))?.name ?? first.name;
    for (const { name } of compared) if (name && name !== ended) this.precededBy.set(name, first.name);
    this.ended.set(ended, first);
  }

  #wouldLoseSignal(wait: Wait): boolean {
    return this.#hasTimerEnded && Boolean(wait.receive) && !this.precededBy.has(wait.name);
  }
}
