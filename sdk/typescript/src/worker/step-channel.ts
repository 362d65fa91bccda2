/** The requests of one execution that concern workflows: it sends items and returned steps, and reads inputs. */
import { CallError, Failed, InvalidValueError, messageOf } from "../errors.js";
import type { Fields } from "../http/json.js";
import { exceedsProxyLimit } from "../http/response.js";

/** Sends a request on behalf of an execution, and retries it until `signal` is aborted, which defaults to that of the job. */
export type StepCall = (
  route: "emit" | "inputs" | "checkpoints/read" | "checkpoints/write",
  fields: Fields,
  signal?: AbortSignal,
) => Promise<Fields>;

/** The cluster's limits for one request. The size counts payloads and keys. */
const BATCH_ITEMS_MAX = 1000;
const BATCH_BYTES_MAX = 1 << 20;

export class StepChannel {
  /** Whether the execution, or its child process, has marked the run as at most once. */
  isMarked = false;
  /** Whether the cluster has parked the run. */
  hasParked = false;
  /** Whether the cluster has received items or steps. */
  hasEmitted = false;
  #batch: Fields[] = [];
  #batchBytes = 0;
  #first = 0;
  /** Requests are sent in order. Once one fails this stays rejected, so the execution cannot succeed with items missing. */
  #sent?: Promise<unknown>;
  readonly #producers = new Set<Promise<void>>();

  constructor(private readonly send: StepCall) {}

  readonly call: StepCall = async (route, fields, signal) => {
    const response = await this.send(route, fields, signal);
    if (fields.at_most_once) this.isMarked = true;
    if (response.park) this.hasParked = true;
    if (route === "emit") this.hasEmitted = true;
    return response;
  };

  /** Runs a function that adds items. `finish` waits for it, even if the job does not. */
  track(produce: () => Promise<void>): Promise<void> {
    const producer: Promise<void> = produce().finally(() => this.#producers.delete(producer));
    this.#producers.add(producer);
    return producer;
  }

  /** Buffers an item, and waits while a full batch is sent. */
  async add(encode: () => Buffer, key: string): Promise<void> {
    let payload: Buffer;
    try {
      payload = encode();
    } catch (error) {
      return this.#enqueue(() => Promise.reject(error));
    }
    const size = payload.length + Buffer.byteLength(key);
    const isFull = this.#batch.length === BATCH_ITEMS_MAX || this.#batchBytes + size > BATCH_BYTES_MAX;
    const sent = isFull ? this.#flush() : undefined;
    this.#batch.push({ payload_base64: payload.toString("base64"), key });
    this.#batchBytes += size;
    await sent;
  }

  /** Sends the last items and the returned steps. */
  async finish(steps?: Fields): Promise<void> {
    while (this.#producers.size) await Promise.all(this.#producers);
    if (this.#sent || this.#batch.length) await this.#flush();
    if (steps) await this.#enqueue(() => this.call("emit", { first: this.#first, ...steps }));
  }

  #flush(): Promise<void> {
    const request = { first: this.#first, items: this.#batch.splice(0) };
    this.#first += request.items.length;
    this.#batchBytes = 0;
    return this.#enqueue(async () => request.items.length && this.#emit(request));
  }

  /** Splits a batch that is too large for a proxy. */
  async #emit({ first, items }: { first: number; items: Fields[] }): Promise<void> {
    try {
      await this.call("emit", { first, items });
    } catch (error) {
      if (!exceedsProxyLimit(error)) throw error;
      const half = Math.floor(items.length / 2);
      await this.#emit({ first, items: items.slice(0, half) });
      await this.#emit({ first: first + half, items: items.slice(half) });
    }
  }

  async #enqueue(send: () => Promise<unknown>): Promise<void> {
    this.#sent = (this.#sent ?? Promise.resolve()).then(send);
    try {
      await this.#sent;
    } catch (cause) {
      const isPermanent = cause instanceof InvalidValueError || cause instanceof CallError;
      throw isPermanent ? new Failed(`cannot emit items or steps: ${messageOf(cause)}`, { cause }) : cause;
    }
  }
}
