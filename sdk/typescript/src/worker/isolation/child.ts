/** The worker's side of one child process. It starts the process, relays the messages of its current job, and explains its death. */
import { type ChildProcess, fork } from "node:child_process";
import { randomUUID } from "node:crypto";
import * as fs from "node:fs";
import type { Readable } from "node:stream";
import type { Stopped } from "../../errors.js";
import type { Fields } from "../../http/json.js";
import { milliseconds, onAbort } from "../../time.js";
import { clearInterval, clearTimeout, setInterval, setTimeout } from "../../timers.js";
import type { Environment } from "../execute.js";
import { isReturning } from "../stops.js";
import { killDescendants, MARKER_VARIABLE } from "./descendants.js";
import { copyError, type Ending, type FromChild, type LastWords, LIFELINE, type Run, restoreError, type ToChild } from "./messages.js";

/** The death of a child process. It has no stack, because the place where the worker noticed it explains nothing. */
export class ChildCrashed extends Error {
  override name = "ChildCrashed";

  constructor(problem: string, options?: ErrorOptions) {
    super(`the job's child process ${problem}`, options);
    this.stack = `${this.name}: ${this.message}`;
  }
}

interface Job {
  environment: Environment;
  /** The requests in flight. */
  requests: Map<number, AbortController>;
  resolve(ending: Ending): void;
  reject(error: unknown): void;
}

/** How long a job has to end after the drain timeout or a lost lease. The cluster gives it to another worker soon after. */
const INTERRUPT_GRACE_MS = 1500;
const DRAINING_INTERVAL_MS = 100;
/** The limit of the wait for the last messages of a process that has exited. */
const PIPES_WAIT_MS = 1000;

const SIGNAL_CAUSES: Record<string, string> = {
  SIGABRT: "; it probably ran out of heap memory or native code failed, which the worker's stderr shows",
  SIGKILL: "; the system may have run out of memory",
  SIGSEGV: ", which is a fault in native code",
};

/** Node's options that select another program, or that two processes cannot share. Some take the next argument as their value. */
const OWN_OPTION = /^(-e|-p|-pe|-i|--(eval|print|interactive|input-type|inspect[\w-]*|watch[\w-]*|test[\w-]*))(=|$)/;

export class Child {
  /** Resolves when the process has ended, with the cause unless the worker has killed it. */
  readonly ended: Promise<ChildCrashed | undefined>;
  /** Whether it can take another job. */
  isReusable = true;
  /** Whether its latest job has begun. */
  hasStarted = false;
  readonly #process: ChildProcess;
  readonly #marker = randomUUID();
  #job?: Job;
  #wasKilled = false;
  #hasExited = false;

  constructor(program: string, memoryMaxMiB: number) {
    // V8 collects garbage in time only if it knows the limit.
    const execArgv = [...inheritedOptions(), `--max-old-space-size=${memoryMaxMiB}`];
    // In its own process group, the child does not get the terminal's Ctrl-C, and can be killed together with its descendants.
    const detached = process.platform !== "win32";
    const stdio = ["ignore", "inherit", "inherit", "ipc", "pipe"] as const;
    const env = { ...process.env, [MARKER_VARIABLE]: this.#marker };
    this.#process = fork(program, [String(memoryMaxMiB)], { execArgv, env, detached, stdio: [...stdio], serialization: "advanced" });
    this.#process.on("message", (message: FromChild) => this.#receive(Object(message)));
    this.ended = this.#watch().then((crash) => {
      this.#job?.reject(crash ?? this.#job.environment.signal.reason ?? new ChildCrashed("was killed because the worker has closed"));
      return crash;
    });
  }

  /** Rejects only after the process has ended. A job that ignores its signal is killed. */
  async run(order: Run, environment: Environment): Promise<Ending> {
    const { signal, limits, log } = environment;
    const requests = new Map<number, AbortController>();
    const ending = new Promise<Ending>((resolve, reject) => {
      this.#job = { environment, requests, resolve, reject };
    });
    this.hasStarted = false;
    this.#send(order);
    let { isDraining } = order;
    const drainWatch = setInterval(() => {
      if (isDraining === environment.isDraining()) return;
      isDraining = !isDraining;
      this.#send({ type: "draining", isDraining });
    }, DRAINING_INTERVAL_MS);
    let killTimer: NodeJS.Timeout | undefined;
    const detach = onAbort(signal, () => {
      const { code, message } = signal.reason as Stopped;
      const graceMs = isReturning(signal) ? INTERRUPT_GRACE_MS : milliseconds(limits.terminate_grace);
      // The job's unfinished work would run beside the next job.
      this.isReusable = false;
      this.#send({ type: "stop", code, message });
      killTimer = setTimeout(() => {
        log.add("WARN", `the job did not stop within ${graceMs} ms, so its child process is killed`);
        this.kill();
      }, graceMs);
    });
    try {
      return await ending;
    } finally {
      this.#job = undefined;
      detach();
      clearInterval(drainWatch);
      clearTimeout(killTimer);
      for (const request of requests.values()) request.abort();
    }
  }

  kill(): void {
    if (this.#hasExited) return;
    this.#wasKilled = true;
    this.#killAll();
  }

  #killAll(): void {
    this.isReusable = false;
    const { pid } = this.#process;
    killDescendants(fs, this.#marker);
    try {
      if (pid) process.kill(process.platform === "win32" ? pid : -pid, "SIGKILL");
    } catch {
      // No process is left in the group.
    }
  }

  async #watch(): Promise<ChildCrashed | undefined> {
    const child = this.#process;
    let lastWords = "";
    const lifeline = child.stdio?.[LIFELINE] as Readable | undefined;
    lifeline?.setEncoding("utf8").on("data", (text) => (lastWords += text));
    lifeline?.on("error", () => {});
    const closed = new Promise((resolve) => child.on("close", resolve));
    const problem = await new Promise<string>((resolve) => {
      child.on("error", (error) => child.pid === undefined && resolve(`could not be started: ${error.message}`));
      child.on("exit", (code, name) => resolve(name ? `was killed by ${name}${SIGNAL_CAUSES[name] ?? ""}` : `exited with code ${code}`));
    });
    this.#hasExited = true;
    this.#killAll();
    let timer: NodeJS.Timeout | undefined;
    await Promise.race([closed, new Promise((resolve) => (timer = setTimeout(resolve, PIPES_WAIT_MS)))]);
    clearTimeout(timer);
    lifeline?.destroy();
    if (this.#wasKilled) return undefined;
    const words = parseLastWords(lastWords) ?? { problem };
    return new ChildCrashed(words.problem, words.error && { cause: restoreError(words.error) });
  }

  /** An error means that the process has died, which `ended` reports. */
  #send(message: ToChild): void {
    if (this.#process.connected) this.#process.send(message, () => {});
  }

  #receive(message: FromChild): void {
    const job = this.#job;
    if (!job) return;
    if (message.type === "started") this.hasStarted = true;
    else if (message.type === "log") job.environment.log.add(message.level, message.text);
    else if (message.type === "progress") job.environment.log.setProgress(message.progress);
    else if (message.type === "request") void this.#respond(job, message);
    else if (message.type === "abort") job.requests.get(message.id)?.abort();
    else if (message.type === "ended") {
      this.isReusable &&= message.isReusable;
      job.resolve(message.ending);
    }
  }

  async #respond({ environment, requests }: Job, { id, route, fields }: Extract<FromChild, { type: "request" }>): Promise<void> {
    const { channel, signal } = environment;
    const request = new AbortController();
    requests.set(id, request);
    // The worker's channel numbers the items, because middleware can emit too.
    const emit = async () => {
      for (const { payload_base64, key } of fields.items as { payload_base64: string; key: string }[])
        await channel.add(() => Buffer.from(payload_base64, "base64"), key);
      return {} as Fields;
    };
    const response = await (route === "emit" ? emit() : channel.call(route, fields, request.signal)).then(
      (fields) => ({ fields }),
      (error) => ({ error: copyError(error, signal) }),
    );
    requests.delete(id);
    this.#send({ type: "response", id, ...response });
  }
}

/** Loaders and preloaded modules apply to the child too, so that it can import what the worker can. */
function inheritedOptions(): string[] {
  return process.execArgv.filter((argument, index, all) => {
    const previous = all[index - 1] ?? "";
    const isValue = OWN_OPTION.test(previous) && !previous.includes("=") && !argument.startsWith("-");
    return !OWN_OPTION.test(argument) && !isValue;
  });
}

function parseLastWords(text: string): LastWords | undefined {
  try {
    return JSON.parse(text.split("\n")[0] ?? "");
  } catch {
    return undefined;
  }
}
