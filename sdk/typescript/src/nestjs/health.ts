/** The health of a NestJS application's workers, for Terminus or a plain controller. */
import { ServiceUnavailableException } from "@nestjs/common";
import type { Health } from "../worker/health.js";
import type { Discovery } from "./discovery.js";
import type { RaftsmanWorkers } from "./workers.js";

/** The result of a check, in the format of Terminus. */
export type HealthResult = Record<string, { status: "up" | "down"; message?: string }>;

/** Checks all workers of the process. Pass a check to Terminus if the application has it, or else return it from a controller. */
export class RaftsmanHealthIndicator {
  readonly #workers: RaftsmanWorkers;
  readonly #discovery: Discovery;

  /** @internal */
  constructor(workers: RaftsmanWorkers, discovery: Discovery) {
    this.#discovery = discovery;
    this.#workers = workers;
  }

  /** The combined state of the workers. A process that runs none is live and ready. */
  get health(): Health {
    const states = this.#workers.active.map(([nodeGroup, worker]) => ({ nodeGroup, ...worker.health }));
    const reasons = states.filter(({ ready }) => !ready).map(({ nodeGroup, reason }) => `${nodeGroup}: ${reason}`);
    return { live: states.every(({ live }) => live), ready: reasons.length === 0, reason: reasons.join("; ") };
  }

  /** Fails unless every worker receives jobs, so it fails while the cluster is unreachable. */
  async isReady(key = "raftsman"): Promise<HealthResult> {
    return this.#check(key, "ready");
  }

  /** Fails once a worker has ended with an error. An unreachable cluster does not affect it. */
  async isLive(key = "raftsman"): Promise<HealthResult> {
    return this.#check(key, "live");
  }

  #check(key: string, property: "live" | "ready"): HealthResult {
    const { health } = this;
    if (health[property]) return { [key]: { status: "up" } };
    const causes: HealthResult = { [key]: { status: "down", message: health.reason } };
    // Terminus has had this provider since version 11, and since then expects a failure to be returned.
    if (this.#discovery.hasProvider("HealthIndicatorService")) return causes;
    // Terminus 10 recognizes a failed check by these two members. Without Terminus, Nest responds with 503.
    throw Object.assign(new ServiceUnavailableException(causes), { isHealthCheckError: true, causes });
  }
}
