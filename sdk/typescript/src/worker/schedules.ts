/** Registers the schedules that a worker declares. */
import type { JobClient } from "../client/client.js";
import type { PreparedJob } from "../client/submit.js";
import { CallError, messageOf } from "../errors.js";
import { REJECTION_DELAY_MS } from "../http/transport.js";
import type { Log } from "../logger.js";
import { pause } from "../time.js";

/** Submits each schedule, and retries while the cluster is unavailable. The cluster ignores a schedule that has not changed. */
export async function registerSchedules(client: JobClient, schedules: Iterable<PreparedJob>, log: Log, signal: AbortSignal): Promise<void> {
  for (const { definition, payload, options } of schedules) {
    for (;;) {
      try {
        await client.submit(definition, payload, { ...options, signal });
        break;
      } catch (cause) {
        signal.throwIfAborted();
        const message = `cannot register the schedule "${options.taskId}": ${messageOf(cause)}`;
        if (!(cause instanceof CallError)) throw new Error(message, { cause });
        if (!cause.retryable && !cause.maybeDone)
          throw Object.assign(new CallError(cause.reason, message, false, false), { fields: cause.fields });
        log.retrying(message);
        await pause(REJECTION_DELAY_MS, signal);
      }
    }
  }
}
