/** The settings of the NestJS module, and how they divide among the client and the workers. */
import { Logger as NestLogger } from "@nestjs/common";
import * as is from "../checks/values.js";
import type { ClientOptions } from "../client/client.js";
import { CONNECTION_CHECKS, type ConnectionOptions } from "../http/access.js";
import type { Logger } from "../logger.js";
import type { WorkerOptions } from "../worker/worker.js";

/** The settings of a `RaftsmanModule`. The connection applies to the client and to all workers. */
export interface RaftsmanOptions extends ConnectionOptions {
  /** The node group of the definitions that name none. Defaults to `default`. */
  nodeGroup?: string;
  /** Defaults to the application's Nest logger. */
  logger?: Logger;
  /** Inserts a row into the table `raftsman_outbox`, for a submit that has a `transaction`. */
  outbox?: ClientOptions["outbox"];
  /** Further settings of the client, such as its middleware. */
  client?: Omit<ClientOptions, "nodeGroup" | "outbox">;
  /** Further settings of every worker. */
  worker?: Omit<WorkerOptions, "nodeGroup" | "resultsDir">;
  /** The settings of single workers, by node group. They override `worker`. */
  groups?: Record<string, Omit<WorkerOptions, "nodeGroup">>;
  /** Whether this process runs jobs and registers schedules. Defaults to true. */
  startWorkers?: boolean;
}

const checkSettings = is.satisfying(
  "an object without nodeGroup",
  (value) => is.classOf(value) === "Object" && Object(value).nodeGroup === undefined,
);

const checkUnset = is.satisfying("nothing", (value) => value === undefined, "each worker needs its own, so set it in groups");

const MODULE_CHECKS: is.Checks<RaftsmanOptions> = {
  ...CONNECTION_CHECKS,
  nodeGroup: is.nonEmptyString,
  logger: is.logger,
  outbox: is.callable,
  client: checkSettings,
  worker(value, field) {
    checkSettings(value, field);
    checkUnset(Object(value).resultsDir, `${field}.resultsDir`);
  },
  groups(value, field) {
    for (const [name, settings] of Object.entries(Object(value))) checkSettings(settings, `${field}.${name}`);
  },
  startWorkers: is.boolean,
};

export class Settings {
  readonly nodeGroup: string;
  readonly client: ClientOptions;
  readonly startsWorkers: boolean;
  readonly configuredGroups: string[];
  readonly logger: Logger;
  readonly worker: (nodeGroup: string) => WorkerOptions;

  constructor(options: RaftsmanOptions, replacedTransport: ClientOptions["transport"] | null) {
    is.checkOptions(options, MODULE_CHECKS);
    const {
      nodeGroup = "default",
      logger = nestLogger(),
      outbox,
      client,
      worker,
      groups = {},
      startWorkers = true,
      ...connection
    } = options;
    this.nodeGroup = nodeGroup;
    this.logger = logger;
    this.client = { ...connection, logger, outbox, ...client, nodeGroup, transport: replacedTransport ?? client?.transport };
    this.startsWorkers = startWorkers && !this.client.transport;
    this.configuredGroups = Object.keys(groups);
    this.worker = (name) => ({ ...connection, logger, ...worker, ...groups[name], nodeGroup: name });
  }
}

/** Nest would print the details as a second message, and the text already has them. */
function nestLogger(): Logger {
  const logger = new NestLogger("Raftsman");
  return { warn: (message) => logger.warn(message), error: (message) => logger.error(message) };
}
