/**
 * Queues submits and combines them into batches.
 *
 * The submits of one turn of the event loop share a request, so a lone submit waits for no timer. A submit is sent only when each earlier
 * one with the same order key has ended, or precedes it in the same batch.
 */
import type { Fields } from "../http/json.js";
import type { Caller } from "../http/transport.js";
import { setImmediate } from "../timers.js";
import { BatchSender } from "./batch-sender.js";
import { orderKeys } from "./order.js";
import { type Content, type Limits, PendingSubmit, type Queue } from "./pending-submit.js";

/** While a queue has this many unfinished batches, further submits wait and form a larger one. */
const BATCHES_MAX = 2;
/** A batch with the maximum number of jobs cannot grow, so it has a higher limit. */
const FULL_BATCHES_MAX = 4;
/** Larger batches save almost nothing more, and two of them fit into the window. */
const JOBS_MAX = 256;
const CHARS_MAX = 256 << 10;

export class Batcher {
  readonly #queues = new Map<string, Queue>();
  /** The latest unfinished submit of each order key. */
  readonly #latest = new Map<string, PendingSubmit>();
  readonly #sender: BatchSender;
  #submits = 0;

  constructor(transport: Caller) {
    this.#sender = new BatchSender(transport);
  }

  /** Submits an encoded job or a list of them, and returns the API's response. */
  submit(given: Fields | Fields[], { requestId, submitter }: { requestId?: string; submitter?: string }, limits: Limits): Promise<Fields> {
    const isList = Array.isArray(given);
    const jobs = isList ? given : [given];
    const number = ++this.#submits;
    const json = isList ? `{"jobs":[${given.map(encode).join(",")}]}` : encode(given);
    const content: Content = { number, json, requestId, list: isList ? given : undefined, keys: jobs.flatMap(orderKeys) };
    // The cluster stores one response under an idempotency key, and rejects a whole request for a node group that is full or forbidden.
    const name = isList || requestId !== undefined ? `${number}` : `${given.node_group} ${given.submit_node_group} ${submitter}`;
    const queue = this.#queues.get(name) ?? { name, submitter, ready: [], submits: 0, batches: 0, isScheduled: false };
    this.#queues.set(name, queue);
    queue.submits++;
    return new Promise((resolve, reject) => this.#add(new PendingSubmit(content, queue, limits, { resolve, reject })));
  }

  #add(submit: PendingSubmit): void {
    for (const key of submit.content.keys) {
      const previous = this.#latest.get(key);
      if (previous && previous !== submit && previous.successors.at(-1) !== submit) {
        previous.successors.push(submit);
        submit.predecessors++;
      }
      this.#latest.set(key, submit);
    }
    if (submit.predecessors === 0) this.#makeReady(submit);
  }

  #makeReady(submit: PendingSubmit): void {
    submit.queue.ready.push(submit);
    this.#schedule(submit.queue);
  }

  #schedule(queue: Queue): void {
    if (queue.isScheduled || queue.ready.length === 0) return;
    queue.isScheduled = true;
    // Callers that submit in a loop have queued their next jobs by then.
    setImmediate(() => {
      queue.isScheduled = false;
      while (canStartBatch(queue)) void this.#send(queue, takeBatch(queue));
    });
  }

  async #send(queue: Queue, batch: PendingSubmit[]): Promise<void> {
    queue.batches++;
    await this.#sender.send(queue, batch);
    queue.batches--;
    for (const submit of batch) {
      for (const key of submit.content.keys) if (this.#latest.get(key) === submit) this.#latest.delete(key);
      for (const next of submit.successors) if (--next.predecessors === 0 && !next.isTaken) this.#makeReady(next);
    }
    queue.submits -= batch.length;
    if (queue.submits === 0) this.#queues.delete(queue.name);
    this.#schedule(queue);
  }
}

function canStartBatch({ ready, batches }: Queue): boolean {
  return ready.length > 0 && batches < (ready.length >= JOBS_MAX ? FULL_BATCHES_MAX : BATCHES_MAX);
}

/** Removes the oldest ready submits, each with the successors that wait only for this batch. Returns them in call order. */
function takeBatch(queue: Queue): PendingSubmit[] {
  const batch: PendingSubmit[] = [];
  const predecessorsTaken = new Map<PendingSubmit, number>();
  let chars = 0;
  const take = (submit: PendingSubmit): boolean => {
    const { length } = submit.content.json;
    if (batch.length === JOBS_MAX || (batch.length > 0 && chars + length > CHARS_MAX)) return false;
    batch.push(submit);
    chars += length;
    submit.isTaken = true;
    for (const next of submit.successors) {
      const taken = (predecessorsTaken.get(next) ?? 0) + 1;
      predecessorsTaken.set(next, taken);
      if (taken === next.predecessors && next.queue === queue) take(next);
    }
    return true;
  };
  const firstLeft = queue.ready.findIndex((submit) => !take(submit));
  queue.ready.splice(0, firstLeft < 0 ? Infinity : firstLeft);
  return batch.sort((a, b) => a.content.number - b.content.number);
}

/** `JSON.stringify` would spend most of its time on the payload, which needs no escaping. */
function encode(job: Fields): string {
  const { payload_base64: payload = "", ...fields } = job;
  return `${JSON.stringify(fields).slice(0, -1)},"payload_base64":"${payload}"}`;
}
