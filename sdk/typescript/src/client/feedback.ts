/** Receives the results of finished runs on behalf of a node group. */
import type { JobDefinition } from "../definition.js";
import { messageOf } from "../errors.js";
import { path, toRecord } from "../http/json.js";
import { isOutage } from "../http/response.js";
import { persist } from "../http/retry.js";
import { type Caller, isCredentialError, LONG_POLL_TIMEOUT_MS } from "../http/transport.js";
import type { Log } from "../logger.js";
import { checkCloseOptions, DRAIN_TIMEOUT_MS, generateIdentity, LEAVE_TIMEOUT_MS, type Member, newMember, Recent } from "../member.js";
import { type Duration, milliseconds, onAbort, TIMER_MS_MAX } from "../time.js";
import { clearInterval, clearTimeout, setInterval, setTimeout } from "../timers.js";
import { truncate } from "../worker/job-log.js";
import type { FinalState } from "./records.js";

/** The result of one finished run. */
export interface Feedback {
  runId: string;
  jobId: string;
  taskId: string;
  nodeGroup: string;
  kind: string;
  params: Record<string, string>;
  state: FinalState;
  success: boolean;
  /** The encoded result. */
  result: Buffer;
  error: string;
  plannedTime?: Date;
  endTime?: Date;
  /** The fencing token of the run's last execution. */
  fencingToken: bigint;
  /** The number of the delivery attempt, starting at 1. */
  attempt: number;
  /** Decodes the result of a successful run as that of `definition`. */
  resultOf<Payload, Result, Input>(definition: JobDefinition<Payload, Result, Input>): Promise<Result>;
}

/** Handles feedback. Delivery is at least once, so it must be idempotent. */
export type FeedbackHandler = (feedback: Feedback) => unknown;

/** The settings of a {@link Listener}. */
export interface ListenOptions {
  /** The maximum number of handlers that run at a time. Defaults to 8. */
  concurrency?: number;
  /** The listener's name in the cluster. By default, one is generated. */
  identity?: string;
  /** Closes the listener. */
  signal?: AbortSignal;
}

/** A poll can block for a second, and acknowledgements must not wait for it, so several polls may be in flight. */
const POLLS_MAX = 3;
const ERROR_BYTES_MAX = 1000;

/** A member of a feedback group. Create it with `JobClient.listen`. */
export class Listener {
  /** Resolves when the listener has closed, and rejects if the cluster rejected it. That failure is also logged. */
  readonly closed: Promise<void>;
  readonly #transport: Caller;
  readonly #log: Log;
  readonly #handler: FeedbackHandler;
  readonly #member: Member;
  readonly #concurrency: number;
  readonly #end = new AbortController();
  /** Runs whose feedback was accepted, and whose outcome the cluster has not confirmed. */
  readonly #handling = new Set<string>();
  /** The last handled attempt of recent runs, with the error if the handler failed. */
  readonly #handled = new Recent<{ attempt: number; error?: string; lastPoll: number }>();
  #unreported: string[] = [];
  #polls = 0;
  #lastPoll = 0;
  #hasConnected = false;
  #isClosing = false;
  #failure?: unknown;

  /** @internal */
  constructor(transport: Caller, log: Log, handler: FeedbackHandler, options: ListenOptions & { group: string }) {
    this.#transport = transport;
    this.#log = log;
    this.#handler = handler;
    this.#member = newMember(options.group, options.identity ?? generateIdentity());
    this.#concurrency = options.concurrency ?? 8;
    this.closed = new Promise((resolve, reject) => onAbort(this.#end.signal, () => (this.#failure ? reject(this.#failure) : resolve())));
    const detach = onAbort(options.signal, () => void this.close());
    this.closed.then(detach, detach);
    this.#pump();
  }

  /**
   * Stops accepting feedback, and waits up to `timeout` (25 seconds by default) for running handlers. Feedback whose handler
   * takes longer goes to another member of the group. Aborting `signal` ends the wait.
   */
  async close(options: { timeout?: Duration; signal?: AbortSignal } = {}): Promise<void> {
    checkCloseOptions(options);
    this.#isClosing = true;
    const end = () => this.#end.abort();
    const timer = setTimeout(end, Math.min(milliseconds(options.timeout ?? DRAIN_TIMEOUT_MS), TIMER_MS_MAX));
    const idleTimer = setInterval(() => this.#handling.size === 0 && end(), LEAVE_TIMEOUT_MS);
    const detach = onAbort(options.signal, end);
    await this.closed.catch(() => {});
    clearTimeout(timer);
    clearInterval(idleTimer);
    detach();
  }

  /** Keeps one poll waiting for feedback, and sends further polls to report outcomes. */
  #pump(): void {
    if (this.#end.signal.aborted || this.#polls >= (this.#unreported.length ? POLLS_MAX : 1)) return;
    this.#poll().catch((error) => {
      if (this.#end.signal.aborted) return;
      this.#log.write("error", `the feedback listener of ${this.#member.node_group} stopped: ${messageOf(error)}`);
      this.#failure = error;
      this.#end.abort();
    });
  }

  async #poll(): Promise<void> {
    const reported = this.#unreported.splice(0);
    const outcomes = reported.map((run_id) => ({ run_id, ...this.#handled.get(run_id) }));
    const handling = [...this.#handling].filter((runId) => !reported.includes(runId));
    // A poll that is still in flight would register the listener again after it has left.
    const leave = this.#isClosing && handling.length === 0 && this.#polls === 0;
    // While closing, the window shrinks so that the cluster sends no more feedback.
    const window = this.#isClosing ? Math.max(handling.length, 1) : this.#concurrency;
    const heard = outcomes.filter(({ error }) => error === undefined).map(({ run_id }) => run_id);
    const failed = outcomes.filter(({ error }) => error !== undefined).map(({ run_id, attempt, error }) => ({ run_id, attempt, error }));
    this.#polls++;
    const pollNumber = ++this.#lastPoll;
    const items = await this.#send({ ...this.#member, window, handling, heard, failed, leave });
    this.#polls--;
    if (leave) return this.#end.abort();
    for (const runId of reported) this.#handling.delete(runId);
    for (const item of this.#isClosing ? [] : items) this.#accept(toFeedback(item), pollNumber);
    this.#pump();
  }

  async #send(body: object): Promise<unknown[]> {
    const { signal } = this.#end;
    const onRetry = (error: unknown) => this.#log.retrying(`cannot receive feedback: ${messageOf(error)}`);
    const onError = (error: unknown) => {
      if (!this.#hasConnected || !(isOutage(error) || isCredentialError(error))) throw error;
      onRetry(error);
    };
    const request = { method: "POST", path: path("poll-feedback"), body, attemptTimeoutMs: LONG_POLL_TIMEOUT_MS, signal, onRetry } as const;
    const send = () => this.#transport.call<{ feedback: unknown[] }>({ ...request, isFirstPoll: !this.#hasConnected });
    const { value } = await persist(send, onError, signal);
    this.#hasConnected = true;
    return value.feedback;
  }

  /** Feedback that was already handled is delivered again if its acknowledgement was lost. The outcome is then repeated. */
  #accept(feedback: Feedback, pollNumber: number): void {
    if (this.#handling.has(feedback.runId)) return;
    this.#handling.add(feedback.runId);
    const earlier = this.#handled.get(feedback.runId);
    // A poll that began after the handler had failed repeats that attempt only if an operator has retried it.
    const isStale = earlier && earlier.attempt >= feedback.attempt && pollNumber <= earlier.lastPoll;
    if (earlier && (earlier.error === undefined || isStale)) this.#unreported.push(feedback.runId);
    else void this.#handle(feedback);
  }

  async #handle(feedback: Feedback): Promise<void> {
    const { runId, attempt } = feedback;
    let error: string | undefined;
    try {
      await Promise.resolve(feedback).then(this.#handler);
    } catch (thrown) {
      this.#log.write("error", `the feedback handler for run ${runId} failed`, { runId, attempt, error: thrown });
      error = truncate(messageOf(thrown), ERROR_BYTES_MAX);
    }
    this.#handled.set(runId, { attempt, error, lastPoll: this.#lastPoll });
    this.#unreported.push(runId);
    this.#pump();
  }
}

function toFeedback(item: unknown): Feedback {
  const { execution, ...fields } = toRecord<Feedback & { execution?: string }>(item);
  const result = fields.result ?? Buffer.alloc(0);
  return {
    ...fields,
    params: fields.params ?? {},
    success: fields.success ?? false,
    error: fields.error ?? "",
    result,
    fencingToken: BigInt(execution ?? 0),
    resultOf: (definition) => definition.resultType.decode(result),
  };
}
