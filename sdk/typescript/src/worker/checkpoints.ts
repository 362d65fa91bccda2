/**
 * The checkpoints of one execution. Once it has parked or broken a rule, every further call throws the same error, which also becomes
 * the outcome even if the job catches it. After a stop or a failure no `once` starts its function, but one that has started still stores
 * its result.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { checkCodec, checkValidator } from "../checks/jobs.js";
import * as is from "../checks/values.js";
import type { Checkpoint } from "../client/records.js";
import { type Codec, type Validator, ValueType } from "../codecs.js";
import { Failed, messageOf, Parked, SignalTimeout } from "../errors.js";
import { type Fields, toRecord } from "../http/json.js";
import { CHECKPOINTS, explainOldCluster } from "../http/levels.js";
import { type Duration, formatDuration, onAbort } from "../time.js";
import type { JobLog } from "./job-log.js";
import { OpenCalls, pauseWhile, RACE_ADVICE } from "./open-calls.js";
import type { StepCall } from "./step-channel.js";

/** The encoding and validation of a checkpoint's value. */
export interface CheckpointOptions<Value> {
  /** Defaults to JSON. */
  codec?: Codec<Value>;
  /** Checks the stored value each time it is decoded. An invalid value fails the run without a retry. */
  validate?: Validator<Value, unknown>;
}

/** The options of `JobContext.receive`. */
export interface ReceiveOptions<Value> extends CheckpointOptions<Value> {
  /** The name of the checkpoint, which must differ in each pass of a loop. Defaults to the name of the signal. */
  name?: string;
  /** The limit of the wait. Defaults to 366 days. */
  timeout?: Duration;
}

interface Entry {
  kind: Checkpoint["kind"];
  stored?: Checkpoint;
  isUsed?: boolean;
  /** The highest sequence number that is stored or was sent. */
  sequence: number;
}

/** The cluster's limits. */
const NAMES_MAX = 1000;
const NAME_BYTES_MAX = 128;
const VALUE_BYTES_MAX = 65_536;
/** How long finished work may take to be stored after a stop request. It is shorter than the grace period of a drain. */
const STORE_GRACE_MS = 1000;

const VALUE_CHECKS: is.Checks<CheckpointOptions<unknown>> = { codec: checkCodec, validate: checkValidator };
const checkName = is.satisfying(
  `1 to ${NAME_BYTES_MAX} bytes of printable text`,
  (name) => typeof name === "string" && /^[^\p{Cc}\p{Surrogate}]+$/u.test(name) && Buffer.byteLength(name) <= NAME_BYTES_MAX,
);

/** The name of the `once` whose function is calling. */
const enclosingOnce = new AsyncLocalStorage<string>();

export class Checkpoints {
  /** The error that has ended the execution. */
  halt?: Parked | Failed;
  readonly #entries = new Map<string, Entry>();
  readonly #open: OpenCalls;
  /** What calls throw after the job's function has failed. */
  #closed?: Error;
  /** Whether a stop has kept work from starting. */
  #hasSkippedWork = false;
  /** Calls take turns, so that no `once` starts while a wait may be parking the run. A `once` needs its turn only to start. */
  #turn: Promise<unknown> = Promise.resolve();

  constructor(
    private needsRead: boolean,
    private readonly call: StepCall,
    private readonly log: JobLog,
    private readonly signal: AbortSignal,
  ) {
    this.#open = new OpenCalls(log);
  }

  async once<Value>(name: string, work: () => Value | PromiseLike<Value>, options: CheckpointOptions<Value>): Promise<Value> {
    const subject = subjectOf(name);
    const claimed = await this.#inTurn(subject, async () => {
      is.callable(work, "work");
      is.checkOptions(options, VALUE_CHECKS);
      const entry = await this.#claim(name, "RESULT");
      if (entry.stored) this.#checkCanStart();
      else this.#reserve(name);
      return entry;
    });
    if (!claimed.stored) {
      try {
        this.#checkCanStart();
        const value = await enclosingOnce.run(name, work);
        claimed.stored = await this.#haltOnError(subject, () => this.#store(subject, { name, result: encode(value, options) }));
      } catch (error) {
        this.#entries.delete(name);
        throw error;
      } finally {
        this.#open.onces.delete(name);
      }
    }
    return this.#decode(claimed.stored, options);
  }

  async save<Value>(name: string, value: Value, options: CheckpointOptions<Value>): Promise<void> {
    const subject = subjectOf(name);
    await this.#guard(subject, async () => {
      is.checkOptions(options, VALUE_CHECKS);
      // The caller may change the value before this call has its turn.
      const encoded = encode(value, options);
      await this.#inTurn(subject, async () => {
        const entry = await this.#claim(name, "CURSOR");
        entry.stored = await this.#store(subject, { name, cursor: { ...encoded, sequence: ++entry.sequence } });
      });
    });
    this.signal.throwIfAborted();
  }

  async load<Value>(name: string, options: CheckpointOptions<Value>): Promise<Value | undefined> {
    const { stored } = await this.#inTurn(subjectOf(name), () => {
      is.checkOptions(options, VALUE_CHECKS);
      return this.#claim(name, "CURSOR");
    });
    return stored && this.#decode(stored, options);
  }

  async wait(name: string, duration: Duration): Promise<void> {
    await this.#waitFor(name, "WAIT", () => ({ wait: formatWait(duration, "duration") }));
  }

  async waitUntil(name: string, time: Date): Promise<void> {
    await this.#waitFor(name, "WAIT", () => {
      is.date(time, "time");
      return { wait_until: new Date(Math.max(time.getTime(), 0)).toISOString() };
    });
  }

  async receive<Value>(signal: string, options: ReceiveOptions<Value>): Promise<Value> {
    const { name = signal, timeout = Infinity } = Object(options) as ReceiveOptions<Value>;
    const stored = await this.#waitFor(name, "SIGNAL", () => {
      checkName(signal, "signal");
      is.checkOptions(options, { name: is.string, timeout: is.anything, ...VALUE_CHECKS });
      return { receive: { signal, timeout: timeout === Infinity ? undefined : formatWait(timeout, "timeout") } };
    });
    if (stored.timedOut) throw new SignalTimeout(`${subjectOf(name)}: timed out waiting for the signal "${signal}"`);
    return this.#decode(stored, options);
  }

  snooze(delay: Duration): Promise<never> {
    return this.#afterOnces("snooze", async () => {
      await this.#write("snooze", { snooze: formatWait(delay, "delay") });
      throw new Error("the cluster did not park the run");
    });
  }

  async atMostOnce(): Promise<void> {
    await this.#inTurn("atMostOnce", () => {
      this.#checkCanStart();
      return this.#write("atMostOnce", { at_most_once: true });
    });
  }

  /** Throws if the job has returned although its calls are incomplete. */
  checkCanSucceed(): void {
    if (this.halt) throw this.halt;
    if (this.#hasSkippedWork) throw this.signal.reason;
    if (this.#open.hasReceiveLost) throw new Failed(`the job left a receive unfinished after a timer; ${RACE_ADVICE}`);
  }

  /** Lets the open `once` calls of a job that has failed store their results. */
  async settle(graceMs: number): Promise<void> {
    this.#closed = new Error("the job's function has failed");
    await pauseWhile(() => this.#open.onces.size > 0, graceMs);
  }

  /** Items do not survive an execution, so those of a `once` would be lost when a later execution skips it. */
  checkEmit(): void {
    const name = enclosingOnce.getStore();
    if (name === undefined || !this.#open.onces.has(name)) return;
    this.halt ??= new Failed(`${subjectOf(name)}: cannot emit inside once, which a later execution skips; emit after it`);
    throw this.halt;
  }

  #reserve(name: string): void {
    const { onces } = this.#open;
    const count = () => [...this.#entries].filter(([other, { stored }]) => stored || onces.has(other)).length;
    if (this.#entries.size > NAMES_MAX && count() >= NAMES_MAX)
      throw new Error(`the run already has the maximum of ${NAMES_MAX} checkpoints; keep a cursor instead of one for each item`);
    onces.add(name);
  }

  #checkCanStart(): void {
    if (this.#closed) throw this.#closed;
    this.#hasSkippedWork ||= this.signal.aborted;
    this.signal.throwIfAborted();
  }

  async #waitFor(name: string, kind: "WAIT" | "SIGNAL", encodeOperation: () => Fields): Promise<Checkpoint> {
    let operation: Fields;
    let entry: Entry | undefined;
    const lookUp = async () => {
      operation ??= encodeOperation();
      entry ??= await this.#claim(name, kind);
      return entry.stored?.pending ? undefined : entry.stored;
    };
    const write = () => this.#write(subjectOf(name), { name, ...operation });
    const stored = await this.#open.waiting(kind, () => this.#afterOnces(subjectOf(name), write, lookUp));
    if (entry) entry.stored = stored;
    if (this.halt) throw this.halt;
    return stored;
  }

  /** Calls `park` when no `once` is running, because a parked run cannot store a result. A wait that `lookUp` finds is over. */
  async #afterOnces<T extends object>(subject: string, park: () => Promise<T>, lookUp?: () => Promise<T | undefined>): Promise<T> {
    const { onces } = this.#open;
    let blocking = enclosingOnce.getStore();
    for (;;) {
      const outcome = await this.#inTurn<T | string>(subject, async () => {
        if (blocking && onces.has(blocking))
          throw new Error(`cannot wait while once is running for "${blocking}"; wait after it has returned`);
        const finished = await lookUp?.();
        if (finished) return finished;
        this.#checkCanStart();
        return [...onces][0] ?? park();
      });
      if (typeof outcome !== "string") return outcome;
      if (!(await this.#open.pauseForOnce(outcome, this.signal))) blocking = outcome;
    }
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

  async #read(): Promise<void> {
    let token: string | undefined;
    do {
      const page: { checkpoints?: Checkpoint[]; nextPageToken?: string } = toRecord(
        await this.call("checkpoints/read", { page_token: token }),
      );
      for (const stored of page.checkpoints ?? [])
        this.#entries.set(stored.name, { kind: stored.kind, stored, sequence: stored.sequence ?? 0 });
      token = page.nextPageToken;
    } while (token);
    this.needsRead = false;
  }

  /** Writes finished work, which is worth storing even after a stop request. */
  async #store(subject: string, fields: Fields): Promise<Checkpoint> {
    const extended = new AbortController();
    let timer: NodeJS.Timeout | undefined;
    const detach = onAbort(this.signal, () => {
      timer = setTimeout(() => extended.abort(this.signal.reason), STORE_GRACE_MS);
    });
    try {
      return await this.#write(subject, fields, extended.signal);
    } finally {
      detach();
      clearTimeout(timer);
    }
  }

  async #write(subject: string, fields: Fields, signal = this.signal): Promise<Checkpoint> {
    signal.throwIfAborted();
    const { done, total } = this.log.lastProgress ?? {};
    const { checkpoint, park } = await this.call("checkpoints/write", { ...fields, progress_done: done, progress_total: total }, signal);
    if (!park) return toRecord(checkpoint);
    // This replaces the failure of a concurrent call, because the cluster parks the run whatever its outcome is.
    this.halt = new Parked(`${subject}: the run is parked`);
    throw this.halt;
  }

  #decode<Value>({ name, value }: Checkpoint, { codec, validate }: CheckpointOptions<Value>): Promise<Value> {
    // The copy protects the cached value from a caller that changes its bytes.
    const type = new ValueType<unknown, Value>("value", codec, validate, { allowRounding: false });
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
      if ((this.#closed && error === this.#closed) || (this.signal.aborted && error === this.signal.reason)) throw error;
      const cause = explainOldCluster(CHECKPOINTS, error);
      this.halt ??= new Failed(`${subject}: ${messageOf(cause)}`, { cause });
      throw this.halt;
    }
  }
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

/** A computed duration may be negative, and then counts as 0. */
function formatWait(duration: Duration, field: string): string {
  const wait = typeof duration === "number" ? Math.max(duration, 0) : duration;
  is.duration(wait, field);
  return formatDuration(wait);
}
