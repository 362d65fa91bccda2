/** Node's own timers and clock. An application's tests may fake the global ones, which must not stop a worker or a client. */
import * as timers from "node:timers";

export { performance } from "node:perf_hooks";

/** These are read once, because some test runners also replace the members of the module. */
export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } = timers;

/** The time since 1970, in milliseconds. The cluster rejects a worker that reports some of the dates that tests fake. */
export const wallClock = Date.now;
