/** The in-memory checkpoints of `runJob`. No time passes: a pending wait has reached its deadline in the next execution. */
import type { Checkpoint, RunInfo } from "../client/records.js";
import type { Fields } from "../http/json.js";
import { milliseconds } from "../time.js";

/** The fields of the API's `WriteCheckpointRequest`. */
interface Write {
  name?: string;
  result?: { value_base64: string };
  cursor?: { value_base64: string; sequence: number };
  wait?: string;
  wait_until?: string;
  receive?: { signal: string; timeout?: string };
  snooze?: string;
  at_most_once?: boolean;
  concurrent_waits?: Write[];
  keep_running?: boolean;
}

const WAIT_MAX = "366d";

export class LocalCheckpoints {
  readonly stored: Map<string, Checkpoint>;
  readonly inbox: { name: string; payload: Buffer }[];
  /** The run's planned time, which is part of its idempotency keys. */
  readonly plannedTime: Date;
  parked: RunInfo["parked"];
  isAtMostOnce = false;

  constructor(previous?: LocalCheckpoints) {
    this.stored = new Map(previous?.stored);
    this.inbox = [...(previous?.inbox ?? [])];
    this.plannedTime = previous?.plannedTime ?? new Date();
  }

  read(): Fields {
    return { checkpoints: [...this.stored.values()].map(toFields) };
  }

  write(request: Write): Fields {
    const { name = "", result, cursor } = request;
    if (result) return this.#put(name, "RESULT", { value: Buffer.from(result.value_base64, "base64") });
    if (cursor) return this.#put(name, "CURSOR", { value: Buffer.from(cursor.value_base64, "base64"), sequence: cursor.sequence });
    if (!request.at_most_once) return this.#firstOf(request);
    this.isAtMostOnce = true;
    return {};
  }

  /** Continues the wait with the oldest signal, or else the shortest one. */
  #firstOf(request: Write): Fields {
    const now = Date.now();
    const waits = [request, ...(request.concurrent_waits ?? [])];
    const [signalled] = this.inbox.flatMap(({ name }) => waits.filter((wait) => wait.receive?.signal === name));
    const first = signalled ?? waits.reduce((best, wait) => (deadlineOf(wait, now) < deadlineOf(best, now) ? wait : best));
    const response = this.#wait(first, now);
    for (const { name, receive } of response.park ? [] : waits)
      if (name && name !== first.name)
        this.#put(name, receive ? "SIGNAL" : "WAIT", { signal: receive?.signal, pending: true, precededBy: first.name });
    return { ...response, compared_waits: true };
  }

  #wait(request: Write, now: number): Fields {
    const { name = "", receive, snooze } = request;
    const until = deadlineOf(request, now);
    if (this.isAtMostOnce) throw new Error("an at-most-once run cannot wait, because it gets no further execution");
    if (until - now > milliseconds(WAIT_MAX)) throw new Error("a wait lasts at most 366 days");
    const [signal, deadline] = [receive?.signal, new Date(until)];
    const position = this.inbox.findIndex((unread) => unread.name === receive?.signal);
    if (position >= 0) return this.#put(name, "SIGNAL", { signal, deadline, value: this.inbox.splice(position, 1)[0]?.payload });
    const pending = Boolean(snooze) || (until > now && !this.stored.get(name)?.deadline);
    if (pending) this.parked = { name: name || undefined, signal, sinceTime: new Date(now), untilTime: deadline };
    if (snooze) return { park: true };
    return this.#put(name, receive ? "SIGNAL" : "WAIT", { signal, deadline, pending, timedOut: Boolean(receive) && !pending });
  }

  #put(name: string, kind: Checkpoint["kind"], { value = Buffer.alloc(0), ...details }: Partial<Checkpoint>): Fields {
    const defaults = { sequence: 0, pending: false, timedOut: false, updateTime: new Date() };
    const precededBy = this.stored.get(name)?.precededBy;
    const checkpoint = { name, kind, value, valueBytes: value.length, ...defaults, ...(precededBy && { precededBy }), ...details };
    this.stored.set(name, checkpoint);
    return { checkpoint: toFields(checkpoint), park: checkpoint.pending };
  }
}

function deadlineOf({ wait, wait_until, receive, snooze }: Write, now: number): number {
  return wait_until ? Date.parse(wait_until) : now + milliseconds(wait ?? snooze ?? receive?.timeout ?? WAIT_MAX);
}

function toFields({ name, kind, value, sequence, pending, timedOut, signal, precededBy }: Checkpoint): Fields {
  return { name, kind, value, sequence, pending, timed_out: timedOut, signal, preceded_by: precededBy };
}
