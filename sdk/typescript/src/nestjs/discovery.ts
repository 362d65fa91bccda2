/** Finds the decorated methods and the shutdown hooks among an application's providers and controllers. */
import { ContextIdFactory, type DiscoveryService, type ModuleRef } from "@nestjs/core";
import type { JobContext } from "../worker/context.js";
import { type Declaration, declarationsOf, type Invoker } from "./decorators.js";

type Wrapper = ReturnType<DiscoveryService["getProviders"]>[number];

export class Discovery {
  constructor(
    private readonly service: DiscoveryService,
    private readonly moduleRef: ModuleRef,
  ) {}

  /** A class counts once, even if it has an alias or several modules provide it. */
  *handlers(): Generator<Declaration & { invoke: Invoker }> {
    const seen = new Set<object>();
    for (const wrapper of this.#wrappers()) {
      const prototype = wrapper.instance ? Object.getPrototypeOf(wrapper.instance) : wrapper.metatype?.prototype;
      if (seen.has(prototype)) continue;
      seen.add(prototype);
      for (const [name, declarations] of declarationsOf(prototype)) {
        const invoke: Invoker = async (job, ...rest) => (await this.#instance(wrapper, job))[name](job, ...rest) as never;
        for (const declaration of declarations) yield { ...declaration, invoke };
      }
    }
  }

  /**
   * Makes every `onModuleDestroy` wait for `action`. Providers close their connections in that hook, Nest has no earlier one, and the
   * order in which it destroys modules depends on the imports and on its version.
   */
  precedeDestroyHooks(action: () => Promise<void>): void {
    const instances = this.#wrappers().flatMap((wrapper) =>
      wrapper.isTransient ? wrapper.getStaticTransientInstances().map((host) => host?.instance) : [wrapper.instance],
    );
    for (const instance of new Set(instances)) {
      const hook = instance?.onModuleDestroy;
      if (typeof hook !== "function") continue;
      Reflect.set(instance, "onModuleDestroy", async (...given: unknown[]) => {
        await action();
        return hook.apply(instance, given);
      });
    }
  }

  hasProvider(name: string): boolean {
    return this.service.getProviders().some((wrapper) => wrapper.name === name);
  }

  #wrappers(): Wrapper[] {
    return [...this.service.getProviders(), ...this.service.getControllers()];
  }

  /** A scoped provider is created for each execution, with the job as its `REQUEST`. */
  #instance(wrapper: Wrapper, job: JobContext): Wrapper["instance"] {
    if (wrapper.isDependencyTreeStatic() && !wrapper.isTransient) return wrapper.instance;
    const contextId = ContextIdFactory.create();
    this.moduleRef.registerRequestByContextId(job, contextId);
    return this.moduleRef.resolve(wrapper.token, contextId, { strict: false });
  }
}
