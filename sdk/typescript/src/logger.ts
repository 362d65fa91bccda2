/** The SDK's output to the application's log. */
import { performance } from "./timers.js";

/** The application's logger. `console`, which is the default, and winston fit as they are. */
export interface Logger {
  /** Logs a condition that the SDK is retrying. */
  warn(message: string, details?: object): void;
  /** Logs a failed execution, or a failure of the worker. */
  error(message: string, details?: object): void;
}

/** A retry loop repeats its warning at most this often. */
const WARNING_INTERVAL_MS = 10_000;

/** Wraps a logger, so that an exception in it cannot lose a result. */
export class Log {
  readonly #logger: Logger;
  #quietUntil = 0;

  constructor(logger: Logger = console) {
    this.#logger = logger;
  }

  write(level: keyof Logger, message: string, details?: object): void {
    try {
      this.#logger[level](`raftsman: ${message}`, ...(details ? [details] : []));
    } catch {
      // There is no other place to report that the logger is broken.
    }
  }

  retrying(message: string): void {
    if (performance.now() < this.#quietUntil) return;
    this.#quietUntil = performance.now() + WARNING_INTERVAL_MS;
    this.write("warn", `${message}; retrying`);
  }
}
