/** The workers of a NestJS application, and their part in its lifecycle. */
import type { JobClient } from "../client/client.js";
import { invalidArgument } from "../errors.js";
import { Log } from "../logger.js";
import { Worker } from "../worker/worker.js";
import type { Discovery } from "./discovery.js";
import type { Settings } from "./options.js";

/** The application's workers, one for each node group that has a handler. `RecordingTransport.run` accepts it. */
export class RaftsmanWorkers implements Iterable<Worker> {
  readonly #settings: Settings;
  readonly #discovery: Discovery;
  readonly #client: JobClient;
  readonly #workers = new Map<string, Worker>();
  #hasDiscovered = false;
  #drained?: Promise<void>;

  /** @internal */
  constructor(settings: Settings, discovery: Discovery, client: JobClient) {
    this.#settings = settings;
    this.#discovery = discovery;
    this.#client = client;
  }

  /** Returns the worker of a node group, and creates it if necessary. In `onModuleInit`, you can still add handlers and schedules. */
  get(nodeGroup: string = this.#settings.nodeGroup): Worker {
    return this.#workers.getOrInsertComputed(nodeGroup, () => new Worker(this.#settings.worker(nodeGroup)));
  }

  /** Iterates over the workers. */
  [Symbol.iterator](): Iterator<Worker> {
    this.#discover();
    return this.#workers.values();
  }

  /** @internal The workers that this process runs, by node group. */
  get active(): [string, Worker][] {
    this.#discover();
    return this.#settings.startsWorkers ? [...this.#workers] : [];
  }

  /** @internal Starts the workers without waiting for the cluster, unless the application is already shutting down. */
  start(): void {
    const { active } = this;
    if (!this.#settings.startsWorkers || this.#drained) return;
    for (const [nodeGroup, worker] of active) {
      if (worker.served.runners.size === 0)
        throw invalidArgument("handlers", `the node group "${nodeGroup}" has none; decorate a method of a provider with @Handle`);
    }
    for (const nodeGroup of this.#settings.configuredGroups.filter((name) => !this.#workers.has(name)))
      new Log(this.#settings.logger).write(
        "warn",
        `groups has settings for "${nodeGroup}", but no provider handles jobs of that node group`,
      );
    this.#discovery.precedeDestroyHooks(() => this.#drain());
    for (const [, worker] of active) worker.startInBackground();
  }

  /** @internal */
  onModuleDestroy(): Promise<void> {
    return this.#drain();
  }

  /** @internal The client closes in the last phase, because requests can submit jobs until the HTTP server has closed. */
  onApplicationShutdown(): Promise<void> {
    return this.#client.close();
  }

  /** This waits until first use, when all providers exist. A testing module needs it without `init`. */
  #discover(): void {
    if (this.#hasDiscovered) return;
    this.#hasDiscovered = true;
    for (const { nodeGroup, register, invoke } of this.#discovery.handlers()) register(this.get(nodeGroup), invoke);
  }

  #drain(): Promise<void> {
    this.#drained ??= Promise.all(this.#workers.values().map((worker) => worker.close())).then(() => {});
    return this.#drained;
  }
}
