/** Runs a job's function: decodes the payload, applies middleware, and maps the return value or exception to an outcome. */
import { AsyncResource } from "node:async_hooks";
import { bytesCodec } from "../codecs.js";
import type { AnyJobDefinition } from "../definition.js";
import { Failed, InvalidValueError, Later, messageOf, Parked } from "../errors.js";
import { bytes } from "../http/json.js";
import type { Member } from "../member.js";
import type { ExecutionMiddleware } from "../middleware.js";
import { isContinuation } from "../steps.js";
import { milliseconds } from "../time.js";
import { describe, summarize } from "./causes.js";
import { JobContext, jobStorage } from "./context.js";
import { applicationOrigin, originOf } from "./error-origin.js";
import { ChildCrashed } from "./isolation/child.js";
import { type JobLog, truncate } from "./job-log.js";
import type { ErrorOrigin, Limits, Outcome, Push } from "./protocol.js";
import type { StepChannel } from "./step-channel.js";
import { isReturning } from "./stops.js";

export interface Runner {
  definition: AnyJobDefinition;
  /** The application's function must get only the first argument. */
  handler: (job: JobContext, push: Push, environment: Environment) => unknown;
  middleware: readonly ExecutionMiddleware[];
  /** The worker's setting, which the definition can override. */
  retryUndecodable?: boolean;
  enforceAtMostOnce?: boolean;
  isFailureHandler?: boolean;
  /** Its function runs in a child process, which the worker can kill. */
  isIsolated?: boolean;
}

/** The key of the fallback handler among a worker's runners. No job has this kind. */
export const OTHER_KINDS = "";

/** A failure handler's job never goes to the fallback handler, which would take it for the work itself. */
export function runnerFor(runners: ReadonlyMap<string, Runner>, { kind, failure }: Pick<Push, "kind" | "failure">): Runner | undefined {
  return runners.get(kind) ?? (failure ? undefined : runners.get(OTHER_KINDS));
}

export interface Environment {
  signal: AbortSignal;
  log: JobLog;
  channel: StepChannel;
  limits: Limits;
  member?: Member;
  isDraining(): boolean;
}

export interface Completion {
  outcome: Outcome;
  /** The value that the function returned. */
  value?: unknown;
  /** The exception, unless the execution succeeded. */
  thrown?: unknown;
  origin?: ErrorOrigin;
  /** Whether the function outlasted its run timeout by so much that the run has failed, whatever the function returns. */
  hasIgnoredTimeout?: boolean;
}

/** The job of an execution, and the asynchronous context that its middleware has set up, for reporting a failure later. */
export class ExecutionScope {
  #job?: JobContext;
  #innermost?: AsyncResource;

  constructor(
    readonly push: Push,
    readonly environment: Environment,
  ) {}

  /** The job has no payload unless that was decoded. */
  get job(): JobContext {
    return this.#job ?? this.createJob(undefined);
  }

  createJob(payload: unknown): JobContext {
    this.#job = new JobContext(this.push, payload, this.environment.signal, this.environment);
    return this.#job;
  }

  /** Remembers the caller's context. */
  capture(): void {
    this.#innermost = new AsyncResource("raftsman.execution");
  }

  run(action: () => void): void {
    if (this.#innermost) this.#innermost.runInAsyncScope(action);
    else action();
  }
}

const EXPOSED_STEP =
  "a returned step has secretPayload, but steps inherit that option and this job lacks it; submit this job with secretPayload: true";

/** Never rejects, because an execution without an outcome would hang. */
export async function execute(runner: Runner, scope: ExecutionScope): Promise<Completion> {
  const { push, environment } = scope;
  const { definition, handler, middleware } = runner;
  const { signal, channel, limits } = environment;
  let context: JobContext | undefined;
  try {
    if (runner.isFailureHandler && !push.failure)
      throw new Failed(`kind ${push.kind} is a failure handler, but this job was submitted directly`);
    const [data, contentType] = [bytes(push.payload, push.payload_base64), push.content_type || bytesCodec.contentType];
    const payloadType = push.secret_payload ? definition.payloadType.asSecret() : definition.payloadType;
    const decoding = push.parent?.step ? payloadType.decodeForStep(data, contentType) : payloadType.decode(data, contentType);
    const payload = await ((definition.retryUndecodable ?? runner.retryUndecodable ?? true) ? decoding : decoding.catch(failPermanently));
    const job = scope.createJob(payload);
    context = job;
    if (definition.defaults.atMostOnce && !push.at_most_once && runner.enforceAtMostOnce) await job.atMostOnce();
    const dispatch = async (depth: number): Promise<unknown> => {
      const wrapper = middleware[depth];
      scope.capture();
      return wrapper ? callMiddleware(wrapper, job, () => dispatch(depth + 1)) : handler(job, push, environment);
    };
    const value = await jobStorage.run(job, dispatch, 0);
    job.checkCanSucceed();
    if (isContinuation(value) && value.hasSecretPayload && !push.secret_payload) throw new Failed(EXPOSED_STEP);
    const result = isContinuation(value) ? Buffer.alloc(0) : await definition.resultType.encodeValid(value).catch(failPermanently);
    if (result.length > limits.result_bytes_max) {
      throw new Failed(`the result has ${result.length} bytes; at most ${limits.result_bytes_max} are allowed`);
    }
    await channel.finish(isContinuation(value) ? value.continuationFields : undefined);
    return { outcome: { action: "EXECUTE_SUCCESS", result_base64: result.toString("base64") }, value };
  } catch (error) {
    await context?.settle(milliseconds(limits.terminate_grace));
    const thrown = context?.halt ?? error;
    const { origin, ...outcome } = failure(thrown, signal, context);
    // The job may have taken the stop for a permanent failure of its work.
    if (outcome.action === "EXECUTE_FAILED" && context?.stops.wasTold && isReturning(signal)) outcome.action = "EXECUTE_EXCEPTION";
    return { outcome: { ...outcome, error: truncate(outcome.error, limits.error_bytes_max) }, thrown, origin };
  }
}

/** Records whether anything awaits or handles it. Unlike for a plain promise, `await` calls `then` for a subclass. */
class WatchedPromise<T> extends Promise<T> {
  isHandled = false;

  // biome-ignore lint/suspicious/noThenProperty: This class is a promise.
  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isHandled = true;
    return super.then(onValue, onError);
  }
}

const NEXT_NOT_CALLED =
  "execution middleware returned before it called next(); await next(), or return a result such as null to skip the job";

/** Middleware in the style of Express ignores the promise of `next`, which must then still determine the outcome. */
async function callMiddleware(wrapper: ExecutionMiddleware, job: JobContext, next: () => Promise<unknown>): Promise<unknown> {
  let inner: WatchedPromise<unknown> | undefined;
  let innerResult: unknown;
  let running = 0;
  let hasReturned = false;
  const result = await wrapper(job, () => {
    // The outcome is settled by then, so the job would run outside its execution.
    inner = new WatchedPromise((resolve, reject) => (hasReturned ? reject(new Error(NEXT_NOT_CALLED)) : resolve(next())));
    running++;
    const record = (value?: unknown) => {
      running--;
      innerResult = value;
    };
    // This prevents an unhandled rejection, without counting as a handler.
    Promise.prototype.then.call(inner, record, () => record());
    return inner;
  });
  hasReturned = true;
  if (inner && !inner.isHandled) return inner.then((value) => (result === undefined ? value : result));
  if (result !== undefined) return result;
  if (!inner) throw new Error(NEXT_NOT_CALLED);
  return running > 0 ? inner : innerResult;
}

/** A retry would get the same payload, or repeat the work only to return the same kind of result. */
function failPermanently(cause: unknown): never {
  throw new Failed(messageOf(cause), { cause });
}

function failure(thrown: unknown, signal: AbortSignal, job?: JobContext): Outcome & { error: string; origin?: ErrorOrigin } {
  // The SDK throws its own failures from a few shared places, so only their messages distinguish them.
  if (thrown instanceof Failed) return { action: "EXECUTE_FAILED", error: summarize(thrown), origin: applicationOrigin(thrown) };
  if (thrown instanceof InvalidValueError && !job) return { action: "EXECUTE_EXCEPTION", error: summarize(thrown) };
  if (thrown instanceof Parked) return { action: "EXECUTE_LATER", error: thrown.message };
  if (thrown instanceof Later) return { action: "EXECUTE_LATER", error: messageOf(thrown), retry_after: thrown.after };
  // Node's own APIs wrap the signal's reason in an AbortError, whose message hides it.
  const wasStopped = signal.aborted && [thrown, (thrown as Error | undefined)?.cause].includes(signal.reason);
  if (wasStopped) return { action: "EXECUTE_EXCEPTION", error: messageOf(signal.reason) };
  return { action: "EXECUTE_EXCEPTION", error: describe(thrown), origin: originOf(thrown instanceof ChildCrashed ? thrown.cause : thrown) };
}
