/** Sends a batch through the window. A batch is retried whole, and splits only if its content is rejected. */
import { CallError } from "../errors.js";
import { type Fields, path } from "../http/json.js";
import { BACKOFF_MS_MIN } from "../http/retry.js";
import type { Caller, Request } from "../http/transport.js";
import { orderedId } from "../ids.js";
import { Cancellation } from "../time.js";
import { performance } from "../timers.js";
import type { Carrier, PendingSubmit, Queue } from "./pending-submit.js";
import { Window } from "./window.js";

export class BatchSender {
  readonly #window = new Window();

  constructor(private readonly transport: Caller) {}

  /** Settles every submit of the batch. Never rejects. */
  async send(queue: Queue, batch: PendingSubmit[]): Promise<void> {
    const waiting = batch.filter((submit) => !submit.isSettled);
    if (waiting.length === 0) return;
    const request = new BatchRequest(queue, waiting, this.#window);
    try {
      const { value } = await this.transport.call<Fields>(request);
      if (request.isShared) await this.#distribute(queue, request.members, value.results as Fields[]);
      else request.members[0]?.resolve(value);
    } catch (error) {
      // After an unknown outcome, sending a job under another key could create it twice.
      const isRejected = error instanceof CallError && error.status !== 0 && !error.retryable && !error.maybeDone;
      if (isRejected && request.isShared) await this.#split(queue, request.members);
      else for (const submit of request.members) submit.reject(error);
    }
  }

  /** A rejected job is sent again alone to get the complete error, unless it could then be stored after its successor. */
  async #distribute(queue: Queue, members: PendingSubmit[], results: Fields[]): Promise<void> {
    const resent = [];
    for (const [index, submit] of members.entries()) {
      const result = results[index] as Fields;
      if (result.outcome !== "REFUSED" || precedesAnother(submit)) submit.resolve(result);
      else resent.push(this.send(queue, [submit]));
    }
    await Promise.all(resent);
  }

  async #split(queue: Queue, members: PendingSubmit[]): Promise<void> {
    const half = members.length >> 1;
    const first = this.send(queue, members.slice(0, half));
    if (members.some(precedesAnother)) await first;
    await Promise.all([first, this.send(queue, members.slice(half))]);
  }
}

function precedesAnother(submit: PendingSubmit): boolean {
  return submit.successors.some((next) => next.isTaken);
}

/** Until an attempt has an unknown outcome, each attempt leaves out the submits whose callers have gone. */
class BatchRequest implements Request, Carrier {
  readonly method = "POST";
  path = "";
  json = "";
  requestId = "";
  body?: object;
  isShared = false;
  /** It is aborted when all callers have left. */
  readonly signal = new Cancellation();
  readonly #deadline: number;
  #callers: number;
  #isInFlight = false;
  #isInDoubt = false;

  constructor(
    private readonly queue: Queue,
    public members: PendingSubmit[],
    private readonly window: Window,
  ) {
    this.#deadline = Math.max(...members.map((submit) => submit.deadline));
    this.#callers = members.length;
    for (const submit of members) submit.carrier = this;
  }

  get submitter(): string | undefined {
    return this.queue.submitter;
  }

  get timeoutMs(): number {
    return this.#deadline - performance.now();
  }

  get mayBeApplied(): boolean {
    return this.#isInFlight || this.#isInDoubt;
  }

  endsBy(deadline: number): boolean {
    return this.#isInFlight && this.#deadline <= deadline;
  }

  onCallerLeft(): void {
    if (--this.#callers === 0) this.signal.abort();
  }

  async admit(): Promise<(error?: CallError) => void> {
    const { queue } = this;
    const leave = await this.window.enter(this.members.reduce((sum, submit) => sum + submit.content.json.length, 0));
    if (!this.#isInDoubt) this.#compose();
    this.#isInFlight = true;
    return (error) => {
      leave();
      this.#isInFlight = false;
      this.#isInDoubt ||= error?.maybeDone ?? false;
      // A response explains a delay better than a later attempt that got none.
      if (!error?.retryable) queue.lastError = undefined;
      else if (error.status || !queue.lastError?.status) queue.lastError = error;
    };
  }

  #compose(): void {
    // A retry without enough time for a response would turn a certain "not applied" into an unknown outcome.
    const earliest = performance.now() + (this.queue.lastError ? BACKOFF_MS_MIN : 0);
    for (const submit of this.members) if (submit.deadline < earliest) submit.expire();
    const members = this.members.filter((submit) => !submit.isSettled);
    const first = members[0]?.content;
    if (!first || (this.json && members.length === this.members.length)) return;
    this.members = members;
    this.isShared = members.length > 1;
    const jobs = this.isShared ? members : first.list;
    this.path = jobs ? path("jobs", "batch") : path("jobs");
    this.body = { jobs };
    this.json = this.isShared ? `{"jobs":[${members.map((submit) => submit.content.json).join(",")}]}` : first.json;
    this.requestId = first.requestId ?? orderedId();
  }
}
