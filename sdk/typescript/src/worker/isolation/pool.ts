/** The child processes of a worker. Each runs one job at a time and is reused, so there are at most as many as the worker has slots. */
import { existsSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { deserialize, serialize } from "node:v8";
import * as is from "../../checks/values.js";
import type { AnyJobDefinition } from "../../definition.js";
import { Failed, invalidArgument, type Parked } from "../../errors.js";
import type { Log } from "../../logger.js";
import { shared } from "../../process.js";
import { toContinuation } from "../../steps.js";
import { describe } from "../causes.js";
import type { JobContext } from "../context.js";
import { SDK_DIRECTORY } from "../error-origin.js";
import type { Environment, Runner } from "../execute.js";
import { Child } from "./child.js";
import { type Ending, type Run, restoreError } from "./messages.js";

export const thisProcess = shared("isolation", () => ({ isChild: false }));

const checkModule = is.satisfying(
  "the URL or path of a module",
  (module) => typeof module === "string" || is.classOf(module) === "URL",
  'write new URL("./handler.js", import.meta.url)',
);

export class ChildPool {
  readonly #children = new Set<Child>();
  #idle: Child[] = [];

  constructor(
    private readonly memoryMaxMiB: number,
    private readonly log: Log,
  ) {}

  /** Returns a handler that runs the default export of a module in a child. */
  handler(definition: AnyJobDefinition, given: string | URL): Runner["handler"] {
    checkModule(given, "module");
    const path = toPath(given);
    if (!existsSync(path))
      throw invalidArgument("module", `${path} does not exist; give the file that Node can import, with its extension`);
    const [module, program] = [pathToFileURL(path).href, findProgram()];
    return async (job, push, environment) => {
      const { payload } = job;
      const { limits, member, signal } = environment;
      if (!definition.payloadType.isPlainJson) checkCopy(job);
      const hasJsonResult = definition.resultType.isJson;
      const identity = { ...push, payload: undefined, payload_base64: undefined };
      const order = { module, push: identity, payload, hasJsonResult, limits, member, isDraining: environment.isDraining() };
      signal.throwIfAborted();
      return conclude(job, await this.#run(program, { type: "run", ...order }, environment));
    };
  }

  /** Kills all children, and resolves when they have ended. */
  async close(): Promise<void> {
    for (const child of this.#children) child.kill();
    await Promise.all([...this.#children].map((child) => child.ended));
  }

  async #run(program: string, order: Run, environment: Environment): Promise<Ending> {
    for (;;) {
      this.#idle = this.#idle.filter((child) => child.isReusable);
      const reused = this.#idle.pop();
      const child = reused ?? this.#start(program);
      try {
        const ending = await child.run(order, environment);
        if (child.isReusable) this.#idle.push(child);
        else child.kill();
        return ending;
      } catch (error) {
        // A child that died while it was idle must not fail the next job.
        if (!reused || child.hasStarted || environment.signal.aborted) throw error;
      }
    }
  }

  #start(program: string): Child {
    const child = new Child(program, this.memoryMaxMiB);
    this.#children.add(child);
    void child.ended.then((crash) => {
      if (crash && this.#idle.includes(child)) this.log.write("warn", `an idle child process has ended: ${describe(crash)}`);
      this.#idle = this.#idle.filter((other) => other !== child);
      this.#children.delete(child);
    });
    return child;
  }
}

function toPath(module: string | URL): string {
  return fileURLToPath(typeof module === "string" && !module.startsWith("file:") ? pathToFileURL(module) : module);
}

function findProgram(): string {
  const program = SDK_DIRECTORY && toPath(`${SDK_DIRECTORY}worker/isolation/main.mjs`);
  if (program && existsSync(program)) return program;
  throw new Error("cannot find the program of the SDK's child processes; mark the package raftsman as external in your bundler");
}

/** A codec or validator can produce values that a copy would silently change. */
function checkCopy({ kind, payload }: JobContext): void {
  try {
    if (isDeepStrictEqual(deserialize(serialize(payload)), payload)) return;
  } catch {
    // The value cannot be copied at all.
  }
  const problem = `the decoded payload of ${kind} has functions or instances of classes, which cannot be sent to a child process`;
  throw new Failed(`${problem}; convert the payload in the handler instead`);
}

/** Returns or throws as the handler did. */
function conclude(job: JobContext, ending: Ending): unknown {
  if ("json" in ending) return ending.json ? JSON.parse(ending.json) : undefined;
  if ("value" in ending) return ending.value;
  if ("steps" in ending) return toContinuation(ending);
  const error = restoreError(ending.error, job.stops.request);
  if (ending.wasTold) job.stops.noteReported();
  if (ending.isHalt) job.haltWith(error as Parked | Failed);
  throw error;
}
