/**
 * The checkpoints of one execution. Once it has parked or broken a rule, every further call throws the same error, which also becomes
 * the outcome even if the job catches it. After a failure no `once` starts its function. After a stop no `once` starts and no `save`
 * stores, except for cleanup. A `once` that has started still stores its result, unless the stop has interrupted it.
 */
import { checkCodec, checkValidator } from "../checks/jobs.js";
import * as is from "../checks/values.js";
import type { Checkpoint } from "../client/records.js";
import { type Codec, type Validator, ValueType } from "../codecs.js";
import { Failed, messageOf, Parked, SignalTimeout } from "../errors.js";
import { type Fields, toRecord } from "../http/json.js";
import { type Duration, formatDuration, onAbort, pause } from "../time.js";
import { clearTimeout, performance, setTimeout } from "../timers.js";
import type { LogWriter } from "./job-log.js";
import { checkSignals, defaultName, isMember, type Received, toWait } from "./receive-any.js";
import type { StepCall } from "./step-channel.js";
import type { Stops } from "./stops.js";
import { flatten, HEAD_START_MS, IDLE_WARNING, RACE_ADVICE, TICK_MS, WaitOrder } from "./wait-order.js";

/** The encoding and validation of a checkpoint's value. */
export interface CheckpointOptions<Value> {
  /** Defaults to JSON. */
  codec?: Codec<Value>;
  /** Checks the stored value each time it is decoded. An invalid value fails the run without a retry. */
  validate?: Validator<Value, unknown>;
}

/** The marker of the calls that a stop request does not prevent. */
export interface CleanupOptions {
  /** Whether the call works after a stop request. This includes the calls inside such a `once`, whose `job.signal` is never aborted. */
  cleanup?: boolean;
}

/** The options of a wait that may lose a race. */
export interface RaceOptions {
  /** Cancels the wait, which rejects with the reason. It then neither takes a signal nor parks the run. An abort cannot wake a parked run. */
  abortSignal?: AbortSignal;
}

/** The options of `JobContext.receive` and `JobContext.receiveAny`. */
export interface ReceiveOptions<Value> extends CheckpointOptions<Value>, RaceOptions {
  /** The name of the checkpoint, which must differ in each pass of a loop. Defaults to the sorted signal names, joined by `+`. */
  name?: string;
  /** The limit of the wait. Defaults to 366 days. */
  timeout?: Duration;
}

interface Entry {
  kind: Checkpoint["kind"];
  stored?: Checkpoint;
  isUsed?: boolean;
  /** The position of its latest call among the `once` calls, counted from 1. */
  onceNumber?: number;
  /** The highest sequence number that is stored or was sent. */
  sequence: number;
}

/** The cluster's limits. */
const NAMES_MAX = 1000;
const NAME_BYTES_MAX = 128;
const VALUE_BYTES_MAX = 65_536;
/** The least time that finished work has to be stored after a stop request. It is shorter than the grace period of a drain. */
const STORE_GRACE_MS = 1000;
/** The limit of a wait's pause for one `once`. It ends a deadlock. */
const ONCE_PAUSE_MS_MAX = 600_000;

const VALUE_CHECKS: is.Checks<CheckpointOptions<unknown>> = { codec: checkCodec, validate: checkValidator };
const WRITE_CHECKS: is.Checks<CheckpointOptions<unknown> & CleanupOptions> = { ...VALUE_CHECKS, cleanup: is.boolean };
const RACE_CHECKS: is.Checks<RaceOptions> = { abortSignal: is.signal };
const RECEIVE_CHECKS: is.Checks<ReceiveOptions<unknown>> = { name: is.string, timeout: is.anything, ...VALUE_CHECKS, ...RACE_CHECKS };
const checkName = is.satisfying(
  `1 to ${NAME_BYTES_MAX} bytes of printable text`,
  (name) => typeof name === "string" && /^[^\p{Cc}\p{Surrogate}]+$/u.test(name) && Buffer.byteLength(name) <= NAME_BYTES_MAX,
);

export class Checkpoints {
  /** The error that has ended the execution. */
  halt?: Parked | Failed;
  readonly #entries = new Map<string, Entry>();
  /** The `once` calls that have started their function. */
  readonly #onces = new Set<string>();
  /** The numbers of the calls that began while a failed `once` ran. */
  readonly #nested = new Map<string, { after: number; last: number }>();
  #onceCount = 0;
  readonly #order: WaitOrder;
  private readonly signal: AbortSignal;
  #hasJobReturned = false;
  /** What calls throw after the job's function has failed. */
  #closed?: Error;
  /** Calls take turns, so that no `once` starts while a wait may be parking the run. A `once` needs its turn only to start. */
  #turn: Promise<unknown> = Promise.resolve();

  constructor(
    private needsRead: boolean,
    private readonly call: StepCall,
    private readonly log: LogWriter,
    private readonly stops: Stops,
    runTimeoutMs: number,
  ) {
    this.signal = stops.request;
    this.#order = new WaitOrder(runTimeoutMs);
  }

  async once<Value>(
    name: string,
    work: () => Value | PromiseLike<Value>,
    options: CheckpointOptions<Value> & CleanupOptions,
  ): Promise<Value> {
    const [subject, isCleanup] = [subjectOf(name), this.#isCleanup(options)];
    const claimed = await this.#inTurn(subject, async () => {
      is.callable(work, "work");
      is.checkOptions(options, WRITE_CHECKS);
      if (isCleanup) await this.#readForCleanup();
      const entry = await this.#claim(name, "RESULT");
      this.#releaseNested(name);
      entry.onceNumber = ++this.#onceCount;
      if (entry.stored) this.#checkCanStart({ isCleanup });
      else this.#reserve(name);
      return entry;
    });
    if (!claimed.stored) {
      try {
        this.#checkCanStart({ isCleanup });
        const value = await this.stops.runOnce({ name, isCleanup }, work);
        claimed.stored = await this.#haltOnError(subject, () => this.#store(subject, { name, result: encode(value, options) }));
      } catch (error) {
        this.#entries.delete(name);
        this.#nested.set(name, { after: claimed.onceNumber ?? 0, last: this.#onceCount });
        this.stops.noteReported();
        throw error;
      } finally {
        this.#onces.delete(name);
      }
    }
    return this.#decode(claimed.stored, options);
  }

  async save<Value>(name: string, value: Value, options: CheckpointOptions<Value> & CleanupOptions): Promise<void> {
    const [subject, isCleanup] = [subjectOf(name), this.#isCleanup(options)];
    await this.#guard(subject, async () => {
      is.checkOptions(options, WRITE_CHECKS);
      // The caller may change the value before this call has its turn.
      const encoded = encode(value, options);
      await this.#inTurn(subject, async () => {
        if (isCleanup) await this.#readForCleanup();
        else this.stops.throwIfStopped();
        const entry = await this.#claim(name, "CURSOR");
        entry.stored = await this.#store(subject, { name, cursor: { ...encoded, sequence: ++entry.sequence } });
      });
    });
  }

  async load<Value>(name: string, options: CheckpointOptions<Value>): Promise<Value | undefined> {
    const { stored } = await this.#inTurn(subjectOf(name), () => {
      is.checkOptions(options, VALUE_CHECKS);
      return this.#claim(name, "CURSOR");
    });
    return stored && this.#decode(stored, options);
  }

  async wait(name: string, duration: Duration, options: RaceOptions): Promise<void> {
    await this.#waitFor(name, "WAIT", options, () => {
      is.checkOptions(options, RACE_CHECKS);
      return { wait: formatWait(duration, "duration") };
    });
  }

  async waitUntil(name: string, time: Date, options: RaceOptions): Promise<void> {
    await this.#waitFor(name, "WAIT", options, () => {
      is.checkOptions(options, RACE_CHECKS);
      is.date(time, "time");
      return { wait_until: new Date(Math.max(time.getTime(), 0)).toISOString() };
    });
  }

  async receive<Value>(signal: string, options: ReceiveOptions<Value>): Promise<Value> {
    const { name = signal, timeout = Infinity } = Object(options) as ReceiveOptions<Value>;
    const stored = await this.#waitFor(name, "SIGNAL", options, () => {
      checkName(signal, "signal");
      is.checkOptions(options, RECEIVE_CHECKS);
      return { receive: { signal, timeout: formatTimeout(timeout) } };
    });
    if (stored.timedOut) throw new SignalTimeout(`${subjectOf(name)}: timed out waiting for the signal "${signal}"`);
    return this.#decode(stored, options);
  }

  async receiveAny<Value>(signals: readonly string[], options: ReceiveOptions<Value>): Promise<Received<Value>> {
    const { name = defaultName(signals), timeout = Infinity } = Object(options) as ReceiveOptions<Value>;
    const subject = subjectOf(name);
    const wait = await this.#inTurn(subject, async () => {
      checkSignals(signals, checkName);
      is.checkOptions(options, RECEIVE_CHECKS);
      if (this.needsRead) await this.#read();
      const members = [...this.#entries.values()].flatMap(({ stored }) => (stored && isMember(name, stored) ? [stored] : []));
      const planned = toWait(name, signals, formatTimeout(timeout), this.#entries.get(name)?.stored);
      for (const alternative of planned.alternatives ?? []) await this.#claim(alternative.name, "SIGNAL");
      this.#order.combine(name, members);
      // Concurrent waits must not be sent before this one has joined them.
      this.#order.noteActivity(TICK_MS);
      return planned;
    });
    const stored = await this.#waitFor(name, "SIGNAL", options, () => wait);
    if (stored.timedOut) throw new SignalTimeout(`${subject}: timed out waiting for one of the signals ${JSON.stringify(signals)}`);
    return { signal: stored.signal ?? "", payload: await this.#decode(stored, options) };
  }

  async snooze(delay: Duration): Promise<never> {
    await this.#waitFor("", undefined, {}, () => ({ snooze: formatWait(delay, "delay") }));
    throw new Error("the cluster did not park the run");
  }

  async atMostOnce(): Promise<void> {
    await this.#inTurn("atMostOnce", () => {
      this.#checkCanStart();
      this.#order.isMarked = true;
      return this.#write("atMostOnce", { at_most_once: true });
    });
  }

  /** Throws if the job has returned although its calls are incomplete. */
  checkCanSucceed(): void {
    if (this.halt) throw this.halt;
    if (this.#order.hasReceiveLost) throw new Failed(`the job left a receive unfinished after a timer; ${RACE_ADVICE}`);
    this.#hasJobReturned = true;
  }

  /** Lets the open `once` calls of a job that has failed store their results. */
  async settle(graceMs: number): Promise<void> {
    this.#closed = new Error("the job's function has failed");
    await pauseWhile(() => this.#onces.size > 0, graceMs);
  }

  /** Items do not survive an execution, so those of a `once` would be lost when a later execution skips it. */
  checkEmit(): void {
    const name = this.stops.enclosing?.name;
    if (name === undefined) return;
    this.halt ??= new Failed(`${subjectOf(name)}: cannot emit inside once, which a later execution skips; emit after it`);
    throw this.halt;
  }

  /** Lets another attempt at a failed `once` repeat the calls that its last attempt finished. */
  #releaseNested(name: string): void {
    const nested = this.#nested.get(name);
    if (!nested) return;
    this.#nested.delete(name);
    for (const entry of this.#entries.values()) {
      const { stored, onceNumber = 0 } = entry;
      if (stored && nested.after < onceNumber && onceNumber <= nested.last) entry.isUsed = false;
    }
  }

  #reserve(name: string): void {
    const onces = this.#onces;
    const count = () => [...this.#entries].filter(([other, { stored }]) => stored || onces.has(other)).length;
    if (this.#entries.size > NAMES_MAX && count() >= NAMES_MAX)
      throw new Error(`the run already has the maximum of ${NAMES_MAX} checkpoints; keep a cursor instead of one for each item`);
    onces.add(name);
  }

  #isCleanup(options?: CleanupOptions): boolean {
    return Boolean(options?.cleanup || this.stops.enclosing?.isCleanup);
  }

  #checkCanStart({ isCleanup = false } = {}): void {
    if (this.#closed) throw this.#closed;
    if (!isCleanup) this.stops.throwIfStopped();
  }

  /** A snooze has no kind. */
  async #waitFor(name: string, kind: "WAIT" | "SIGNAL" | undefined, race: RaceOptions, encodeFields: () => Fields): Promise<Checkpoint> {
    const [subject, enclosing] = [kind ? subjectOf(name) : "snooze", this.stops.enclosing?.name];
    const wait = await this.#guard(subject, async () => ({ name, ...encodeFields() }));
    this.#order.open.add(wait);
    this.#order.noteActivity(TICK_MS);
    const detach = onAbort(race.abortSignal, () => this.#order.cancel(wait));
    try {
      const entry = await this.#inTurn(subject, async () => {
        if (enclosing && this.#onces.has(enclosing)) throw blockedBy(enclosing);
        return kind && this.#claim(name, kind);
      });
      const stored = await this.#haltOnError(subject, () => this.#finishOrPark(subject, name, race));
      if (!stored) throw race.abortSignal?.reason;
      if (entry) entry.stored = stored;
      this.#order.noteReturn(wait, stored);
      return stored;
    } finally {
      detach();
      this.#order.open.delete(wait);
    }
  }

  /** Returns `undefined` if the wait is cancelled. */
  async #finishOrPark(subject: string, name: string, { abortSignal }: RaceOptions): Promise<Checkpoint | undefined> {
    const order = this.#order;
    while (!this.#hasJobReturned) {
      if (this.halt) throw this.halt;
      if (abortSignal?.aborted) return undefined;
      const [hasTurn, ended] = [order.hasTurn(name), order.ended.get(name)];
      if (hasTurn && ended) return ended;
      this.#checkCanStart();
      const [once] = this.#onces;
      if (once) {
        // A parked run could not store the result. The winner of a race may work for any length of time.
        const isBlocked = () => this.#onces.has(once) && !this.signal.aborted && !abortSignal?.aborted && !order.precededBy.has(name);
        if (!(await pauseWhile(isBlocked, ONCE_PAUSE_MS_MAX))) throw blockedBy(once);
        order.noteActivity(HEAD_START_MS);
      }
      await (hasTurn && order.due().length > 0 ? this.#inTurn(subject, () => this.#sendWaits(subject)) : pause(TICK_MS));
    }
    // The loser of a race never settles, because nothing may be left to handle its rejection.
    return new Promise(() => {});
  }

  async #sendWaits(subject: string): Promise<void> {
    const waits = this.#order.due();
    const [first, ...others] = flatten(waits);
    if (!first || this.#onces.size > 0 || this.#hasJobReturned) return;
    this.#checkCanStart();
    const fields: Fields = { ...first, concurrent_waits: others.length > 0 ? others : undefined };
    if (waits.every(({ name }) => this.#order.precededBy.has(name))) {
      if (this.#order.isIdle && !this.#order.isMarked) this.log.add("WARN", IDLE_WARNING);
      else fields.keep_running = true;
    }
    const { checkpoint, compared_waits } = await this.#send(subject, fields, this.signal);
    this.#order.record(compared_waits ? waits : [], checkpoint ? toRecord(checkpoint) : undefined);
  }

  /** Checks the use of a name, and records it. */
  async #claim(name: string, kind: Entry["kind"]): Promise<Entry> {
    checkName(name, "name");
    if (this.needsRead) await this.#read();
    const entry: Entry = this.#entries.get(name) ?? { kind, sequence: 0 };
    if (entry.kind !== kind) throw new Error(`it has the kind ${entry.kind}, but is used as ${kind}; choose another name`);
    if (entry.isUsed && kind !== "CURSOR") throw new Error("the name was already used in this execution; in a loop, add a key to it");
    entry.isUsed = true;
    this.#entries.set(name, entry);
    return entry;
  }

  async #readForCleanup(): Promise<void> {
    if (this.needsRead) await this.#outlastingStop((signal) => this.#read(signal));
  }

  async #read(signal = this.signal): Promise<void> {
    let token: string | undefined;
    do {
      const page: { checkpoints?: Checkpoint[]; nextPageToken?: string } = toRecord(
        await this.call("checkpoints/read", { page_token: token }, signal),
      );
      for (const stored of page.checkpoints ?? []) {
        this.#order.remember(stored);
        this.#entries.set(stored.name, { kind: stored.kind, stored, sequence: stored.sequence ?? 0 });
      }
      token = page.nextPageToken;
    } while (token);
    this.needsRead = false;
  }

  /** Writes finished work, which is worth storing even after a stop request. */
  #store(subject: string, fields: Fields): Promise<Checkpoint> {
    return this.#outlastingStop((signal) => this.#write(subject, fields, signal));
  }

  async #outlastingStop<T>(request: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const extended = new AbortController();
    let timer: NodeJS.Timeout | undefined;
    const detach = onAbort(this.signal, () => {
      timer = setTimeout(() => extended.abort(this.signal.reason), Math.max(this.stops.shieldMs, STORE_GRACE_MS));
    });
    try {
      return await request(extended.signal);
    } finally {
      detach();
      clearTimeout(timer);
    }
  }

  async #write(subject: string, fields: Fields, signal = this.signal): Promise<Checkpoint> {
    const { checkpoint } = await this.#send(subject, fields, signal);
    this.#order.noteActivity(0);
    return toRecord(checkpoint);
  }

  async #send(subject: string, fields: Fields, signal: AbortSignal): Promise<Fields> {
    signal.throwIfAborted();
    const { done, total } = this.log.lastProgress ?? {};
    const request = { ...fields, progress_done: done, progress_total: total };
    const response = await this.call("checkpoints/write", request, signal);
    if (!response.park) return response;
    // This replaces the failure of a concurrent call, because the cluster parks the run whatever its outcome is.
    this.halt = new Parked(`${subject}: the run is parked`);
    throw this.halt;
  }

  #decode<Value>({ name, value }: Checkpoint, { codec, validate }: CheckpointOptions<Value>): Promise<Value> {
    // The copy protects the cached value from a caller that changes its bytes.
    const type = new ValueType<unknown, Value>("value", codec, validate);
    return this.#haltOnError(subjectOf(name), () => type.decode(Buffer.from(value ?? [])));
  }

  #inTurn<T>(subject: string, action: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(() => this.#guard(subject, action));
    this.#turn = result.catch(() => {});
    return result;
  }

  #guard<T>(subject: string, action: () => Promise<T>): Promise<T> {
    return this.halt ? Promise.reject(this.halt) : this.#haltOnError(subject, action);
  }

  /** Runs the SDK's own part of a call. Outages are retried below, so any error other than a stop request is permanent. */
  async #haltOnError<T>(subject: string, action: () => Promise<T>): Promise<T> {
    try {
      return await action();
    } catch (error) {
      this.stops.noteReported();
      if ((this.#closed && error === this.#closed) || (this.signal.aborted && error === this.signal.reason)) throw error;
      this.halt ??= new Failed(`${subject}: ${messageOf(error)}`, { cause: error });
      throw this.halt;
    }
  }
}

/** Returns whether the condition became false in time. */
async function pauseWhile(condition: () => boolean, msMax: number): Promise<boolean> {
  const deadline = performance.now() + msMax;
  while (condition() && performance.now() < deadline) await pause(TICK_MS);
  return !condition();
}

function blockedBy(once: string): Error {
  return new Error(`cannot wait while once is running for "${once}"; wait after it has returned`);
}

function subjectOf(name: string): string {
  return `checkpoint ${typeof name === "string" ? JSON.stringify(name) : "without a name"}`;
}

function encode<Value>(value: Value, { codec }: CheckpointOptions<Value>): Fields {
  const bytes = new ValueType("value", codec).encode(value);
  if (bytes.length > VALUE_BYTES_MAX)
    throw new Error(`the value has ${bytes.length} bytes, but the limit is ${VALUE_BYTES_MAX}; store a reference to the data instead`);
  return { value_base64: bytes.toString("base64") };
}

function formatTimeout(timeout: Duration): string | undefined {
  return timeout === Infinity ? undefined : formatWait(timeout, "timeout");
}

/** A computed duration may be negative, and then counts as 0. */
function formatWait(duration: Duration, field: string): string {
  const wait = typeof duration === "number" ? Math.max(duration, 0) : duration;
  is.duration(wait, field);
  return formatDuration(wait);
}
