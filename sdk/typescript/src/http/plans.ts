/** The coded warnings in the plans of the cluster's responses. */
import type { Log } from "../logger.js";
import { performance } from "../timers.js";

interface Warning {
  code: string;
  message: string;
}

/** A response, or one result of a batch. */
export interface Planned {
  plan?: { warnings?: Warning[] };
  results?: Planned[];
}

/** A loop of submits logs at most this many different warnings in each period. */
const WARNINGS_MAX = 20;
const PERIOD_MS = 60_000;

function warningsOf({ plan, results }: Planned): Warning[] {
  return plan?.warnings ?? results?.flatMap(warningsOf) ?? [];
}

export class WarningLog {
  readonly #logged = new Set<string>();
  #periodEnd = 0;

  constructor(private readonly log: Log) {}

  /** Logs the warnings of a response that are new in this period. */
  add(response: Planned): void {
    for (const { code, message } of warningsOf(response)) {
      if (performance.now() >= this.#periodEnd) {
        this.#logged.clear();
        this.#periodEnd = performance.now() + PERIOD_MS;
      }
      const text = `${code}: ${message}`;
      if (this.#logged.has(text) || this.#logged.size >= WARNINGS_MAX) continue;
      this.#logged.add(text);
      this.log.write("warn", text);
    }
  }
}
