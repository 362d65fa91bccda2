/** Starts the workers after all `onApplicationBootstrap` hooks, in which providers such as the CQRS event bus become usable. */
import type { DynamicModule } from "@nestjs/common";
import { ModulesContainer } from "@nestjs/core";
import { RaftsmanWorkers } from "./workers.js";

class RaftsmanStarterModule {}

/**
 * Nest has no later hook. It bootstraps one module at a time, from the farthest to the root, so this module claims to be nearer than the
 * root. `RaftsmanModule` cannot do that itself, because global modules come first.
 */
export function starterModule(): DynamicModule {
  const useFactory = (modules: ModulesContainer, workers: RaftsmanWorkers) => {
    for (const module of modules.values()) if (module.metatype === RaftsmanStarterModule) module.distance = -1;
    return { onApplicationBootstrap: () => workers.start() };
  };
  return {
    module: RaftsmanStarterModule,
    providers: [{ provide: "RAFTSMAN_STARTER", inject: [ModulesContainer, RaftsmanWorkers], useFactory }],
  };
}
