/** The NestJS module and its providers. */
import type { DynamicModule, FactoryProvider, ModuleMetadata } from "@nestjs/common";
import { DiscoveryModule, DiscoveryService, ModuleRef } from "@nestjs/core";
import { type ClientTransport, JobClient } from "../client/client.js";
import { Discovery } from "./discovery.js";
import { RaftsmanHealthIndicator } from "./health.js";
import { type RaftsmanOptions, Settings } from "./options.js";
import { starterModule } from "./starter.js";
import { RaftsmanWorkers } from "./workers.js";

/** Override this provider with a `RecordingTransport` in a testing module. The client then records its submits, and no worker starts. */
export const RAFTSMAN_TRANSPORT = "RAFTSMAN_TRANSPORT";

const OPTIONS = "RAFTSMAN_OPTIONS";

/** A factory for the module's settings, with the providers that it needs. */
export interface RaftsmanAsyncOptions
  extends Pick<ModuleMetadata, "imports">,
    Pick<FactoryProvider<RaftsmanOptions>, "inject" | "useFactory"> {}

/** A global module that provides `JobClient`, `RaftsmanWorkers` and `RaftsmanHealthIndicator`, and runs the decorated handlers. */
// biome-ignore lint/complexity/noStaticOnlyClass: Nest identifies a module by its class.
export class RaftsmanModule {
  /** Import the result once, in the root module. */
  static forRoot(options: RaftsmanOptions = {}): DynamicModule {
    return RaftsmanModule.forRootAsync({ useFactory: () => options });
  }

  /** Like `forRoot`, for settings that come from other providers. */
  static forRootAsync({ imports = [], inject, useFactory }: RaftsmanAsyncOptions): DynamicModule {
    return {
      module: RaftsmanModule,
      global: true,
      imports: [DiscoveryModule, starterModule(), ...imports],
      providers: [
        { provide: OPTIONS, inject, useFactory },
        { provide: RAFTSMAN_TRANSPORT, useValue: null },
        {
          provide: Settings,
          inject: [OPTIONS, RAFTSMAN_TRANSPORT],
          useFactory: (options: RaftsmanOptions, transport: ClientTransport | null) => new Settings(options, transport),
        },
        { provide: JobClient, inject: [Settings], useFactory: (settings: Settings) => new JobClient(settings.client) },
        {
          provide: Discovery,
          inject: [DiscoveryService, ModuleRef],
          useFactory: (service: DiscoveryService, moduleRef: ModuleRef) => new Discovery(service, moduleRef),
        },
        {
          provide: RaftsmanWorkers,
          inject: [Settings, Discovery, JobClient],
          useFactory: (settings: Settings, discovery: Discovery, client: JobClient) => new RaftsmanWorkers(settings, discovery, client),
        },
        {
          provide: RaftsmanHealthIndicator,
          inject: [RaftsmanWorkers, Discovery],
          useFactory: (workers: RaftsmanWorkers, discovery: Discovery) => new RaftsmanHealthIndicator(workers, discovery),
        },
      ],
      exports: [JobClient, RaftsmanWorkers, RaftsmanHealthIndicator],
    };
  }
}
