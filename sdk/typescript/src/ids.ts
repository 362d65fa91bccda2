/** Task ids and idempotency keys in the UUIDv7 layout. The cluster deletes expired keys much faster if they are ordered by time. */
import { randomUUID } from "node:crypto";

const COUNTER_MAX = 0xfff;
let latestMs = 0;
let counter = 0;

/** Returns a UUID that sorts after all earlier ones of this thread, even if the clock is set back. Its beginning is not random. */
export function orderedId(): string {
  const now = Date.now();
  if (now > latestMs || counter === COUNTER_MAX) [latestMs, counter] = [Math.max(now, latestMs + 1), 0];
  else counter++;
  const time = latestMs.toString(16).padStart(12, "0");
  // The last two groups of a random UUID hold the variant and 62 random bits.
  return `${time.slice(0, 8)}-${time.slice(8)}-7${counter.toString(16).padStart(3, "0")}${randomUUID().slice(18)}`;
}
