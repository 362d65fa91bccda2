/** The child's side of an isolated job. It runs one handler at a time. */
import { setMaxListeners } from "node:events";
import { serialize } from "node:v8";
import type { LogLevel, Progress } from "../../client/records.js";
import { ValueType } from "../../codecs.js";
import { Failed, messageOf, Stopped } from "../../errors.js";
import type { Fields } from "../../http/json.js";
import { isContinuation } from "../../steps.js";
import { abortable, milliseconds } from "../../time.js";
import { JobContext, type JobHandler, jobStorage } from "../context.js";
import type { LogWriter } from "../job-log.js";
import { type StepCall, StepChannel } from "../step-channel.js";
import { copyError, type Ending, type FromChild, type Run, restoreError, type ToChild } from "./messages.js";
import { thisProcess } from "./pool.js";

type Import = (url: string) => Promise<{ default?: unknown }>;

/** A child is replaced once it retains this share of its limit, so that a job does not fail for the leaks of earlier ones. */
const REUSABLE_MEMORY_SHARE = 0.5;

export function serve(importModule: Import, memoryMaxMiB: number): void {
  thisProcess.isChild = true;
  let current: Execution | undefined;
  process.on("message", async (message: ToChild) => {
    if (message.type !== "run") return current?.receive(message);
    const execution = new Execution(message);
    current = execution;
    // The worker gives the job to another child if this one dies before it has said so.
    await new Promise<void>((resolve) => send({ type: "started" }, resolve));
    const ending = await execution.run(importModule);
    const hasRoom = process.memoryUsage.rss() <= REUSABLE_MEMORY_SHARE * memoryMaxMiB * 2 ** 20;
    // Node would keep repeating the error of a failed import.
    send({ type: "ended", ending, isReusable: execution.hasLoaded && hasRoom });
  });
}

/** An error means that the parent has gone, which ends this process. */
function send(message: FromChild, onSent = () => {}): void {
  process.send?.(message, undefined, undefined, onSent);
}

let lastRequestId = 0;

class Execution implements LogWriter {
  lastProgress?: Progress;
  hasLoaded = false;
  readonly #stop = new AbortController();
  readonly #requests = new Map<number, { resolve(fields: Fields): void; reject(error: unknown): void }>();
  /** Code that outlasts its job must not write to the log or the checkpoints of the next one. */
  #hasEnded = false;

  constructor(private readonly order: Run) {
    setMaxListeners(0, this.#stop.signal);
  }

  /** Never rejects. */
  async run(importModule: Import): Promise<Ending> {
    const { push, payload, member, limits, module } = this.order;
    const { signal } = this.#stop;
    const channel = new StepChannel(this.#call);
    const job = new JobContext(push, payload, signal, { log: this, channel, limits, member, isDraining: () => this.order.isDraining });
    try {
      const handler = handlerOf(await importModule(module), module);
      this.hasLoaded = true;
      const value = await jobStorage.run(job, handler, job);
      job.checkCanSucceed();
      await channel.finish();
      return this.#returning(value);
    } catch (error) {
      await job.settle(milliseconds(limits.terminate_grace));
      return { error: copyError(job.halt ?? error, signal), isHalt: Boolean(job.halt), wasTold: job.stops.wasTold };
    } finally {
      this.#hasEnded = true;
    }
  }

  receive(message: Exclude<ToChild, Run>): void {
    if (message.type === "stop") this.#stop.abort(Object.assign(new Stopped(message.code), { message: message.message }));
    else if (message.type === "draining") this.order.isDraining = message.isDraining;
    else if (message.error) this.#requests.get(message.id)?.reject(restoreError(message.error, this.#stop.signal));
    else this.#requests.get(message.id)?.resolve(message.fields ?? {});
  }

  add(level: LogLevel, text: string): void {
    if (!this.#hasEnded) send({ type: "log", level, text });
  }

  setProgress(progress: Progress): void {
    this.lastProgress = progress;
    if (!this.#hasEnded) send({ type: "progress", progress });
  }

  readonly #call: StepCall = async (route, fields, signal = this.#stop.signal) => {
    if (this.#hasEnded) throw new Error("the job's function has ended");
    signal.throwIfAborted();
    const id = ++lastRequestId;
    const response = new Promise<Fields>((resolve, reject) => this.#requests.set(id, { resolve, reject }));
    send({ type: "request", id, route, fields });
    try {
      return await abortable(response, signal);
    } finally {
      this.#requests.delete(id);
      if (signal.aborted) send({ type: "abort", id });
    }
  };

  #returning(value: unknown): Ending {
    if (isContinuation(value)) {
      const { steps, continuationFields, hasSecretPayload } = value;
      return { steps: steps.map(({ name, fields }) => ({ name, fields })), continuationFields, hasSecretPayload };
    }
    try {
      if (this.order.hasJsonResult) return { json: new ValueType(`result of ${this.order.push.kind}`).encode(value).toString() };
      serialize(value);
      return { value };
    } catch (cause) {
      throw new Failed(messageOf(cause), { cause });
    }
  }
}

/** A module that TypeScript has compiled to CommonJS has its default export one level deeper. */
function handlerOf(module: { default?: unknown }, url: string): JobHandler<unknown, unknown> {
  const handler = [module.default, Object(module.default).default].find((candidate) => typeof candidate === "function");
  if (!handler) throw new Error(`the default export of ${url} is not a function; write export default async (job) => { ... }`);
  return handler;
}
