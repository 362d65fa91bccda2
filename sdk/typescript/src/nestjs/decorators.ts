/** The decorators with which providers declare handlers and schedules. */
import { checkDefinition } from "../checks/jobs.js";
import type { JobDefinition } from "../definition.js";
import { shared } from "../process.js";
import type { FailureHandler, JobContext, JobHandler } from "../worker/context.js";
import type { FallbackOptions, ScheduleOptions, Worker } from "../worker/worker.js";

/** A decorator for a method that must have the type `Handler`. It needs the compiler option `experimentalDecorators`. */
export type HandlerDecorator<Handler> = <Method extends Handler>(
  target: object,
  name: string | symbol,
  descriptor: TypedPropertyDescriptor<Method>,
) => void;

/** Calls a decorated method on its provider. */
export type Invoker = (job: JobContext, ...rest: unknown[]) => Promise<never>;

/** What one decorator adds to the worker of a node group. */
export interface Declaration {
  nodeGroup?: string;
  register(worker: Worker, invoke: Invoker): void;
}

/** The keys are prototypes and names, because another decorator may replace the method itself. */
const declarations = shared("nestDeclarations", () => new WeakMap<object, Map<string | symbol, Declaration[]>>());

/** Makes a method of a provider the handler of a definition, like `Worker.handle`. */
export function Handle<Payload, Result, Input>(
  definition: JobDefinition<Payload, Result, Input>,
): HandlerDecorator<JobHandler<Payload, Result>> {
  checkDefinition(definition, "definition");
  return declare({ nodeGroup: definition.defaults.nodeGroup, register: (worker, invoke) => worker.handle(definition, invoke) });
}

/** Makes a method of a provider the failure handler of a definition, like `Worker.handleFailure`. */
export function HandleFailure<Payload, Result, Input>(
  definition: JobDefinition<Payload, Result, Input>,
): HandlerDecorator<FailureHandler<Payload>> {
  checkDefinition(definition, "definition");
  return declare({ nodeGroup: definition.defaults.nodeGroup, register: (worker, invoke) => worker.handleFailure(definition, invoke) });
}

/** Makes a method of a provider the handler of all other kinds of a node group, like `Worker.handleFallback`. */
export function HandleFallback(
  options: FallbackOptions & { nodeGroup?: string } = {},
): HandlerDecorator<(job: JobContext<never>) => unknown> {
  if (typeof options !== "object") throw new TypeError('HandleFallback takes options; write @HandleFallback({ nodeGroup: "mail" })');
  const { nodeGroup, ...rest } = options;
  return declare({ nodeGroup, register: (worker, invoke) => worker.handleFallback(invoke, rest) });
}

/** Declares a periodic job, like `Worker.schedule`. Put it beside the decorator of the job's handler. */
export function Schedule<Payload, Result, Input>(
  name: string,
  definition: JobDefinition<Payload, Result, Input>,
  payload: NoInfer<Input>,
  options: ScheduleOptions = {},
): HandlerDecorator<unknown> {
  checkDefinition(definition, "definition");
  return declare({ nodeGroup: definition.defaults.nodeGroup, register: (worker) => worker.schedule(name, definition, payload, options) });
}

/** Returns the declarations of a class by method. Those of a subclass replace the inherited ones of the same method. */
export function declarationsOf(prototype: object | null): Map<string | symbol, Declaration[]> {
  if (!prototype) return new Map();
  return new Map([...declarationsOf(Object.getPrototypeOf(prototype)), ...(declarations.get(prototype) ?? [])]);
}

function declare(declaration: Declaration): HandlerDecorator<unknown> {
  return (target, name, descriptor) => {
    if (typeof target !== "object" || typeof descriptor?.value !== "function")
      throw new TypeError("the decorators of raftsman/nestjs belong on instance methods, and need the option experimentalDecorators");
    declarations.getOrInsert(target, new Map()).getOrInsert(name, []).push(declaration);
  };
}
