/** Recognizes JobTrackers that are too old for a worker of this SDK, which happens if workers are upgraded first. */
import { CallError, type Violation } from "../errors.js";

/** The feature level that the leader's release must support. */
export const LEADER_LEVEL_MIN = 21;

export const UPGRADE_ADVICE = "upgrade the JobTrackers first";
export const OLD_LEADER = `the leader is older than this SDK, so this worker takes no jobs; ${UPGRADE_ADVICE}`;

const WORKER_PATHS = ["/v1/poll", "/v1/report", "/v1/complete", "/v1/return"];

/** A JobTracker has rejected a field that the worker itself has written. Another one, or the same after its upgrade, accepts it. */
export class OldJobTracker extends CallError {
  constructor(path: string, field: string) {
    super("INVALID_ARGUMENT", `a JobTracker is older than this SDK, and does not know the field ${field} of ${path}`, true, false);
  }

  /** Released servers have no code for an unknown field, so only the description shows it. */
  static find(path: string, violations: Violation[]): OldJobTracker | undefined {
    const unknown = violations.find(({ description }) => description?.startsWith("is unknown"));
    return unknown && WORKER_PATHS.includes(path) ? new OldJobTracker(path, unknown.field) : undefined;
  }
}
