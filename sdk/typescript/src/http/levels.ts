/** Feature levels. During an upgrade, a JobTracker may forward a request to an older leader, which ignores newer fields. */
import { CallError, isDenied } from "../errors.js";
import { type Fields, path } from "./json.js";
import type { Caller, Request } from "./transport.js";

export interface Feature {
  level: number;
  name: string;
  /** Whether a request must not be sent unless the level is known. */
  isStrict?: boolean;
}

export const OVERRIDES: Feature = { level: 8, name: "run overrides" };
export const WORKFLOWS: Feature = { level: 9, name: "workflows and routing" };
export const GATES: Feature = { level: 10, name: "gates, debounce, calendars, start and end times, and spread" };
export const COMPOSITION: Feature = { level: 13, name: "on-demand jobs, step options and stopping with cleanup" };
export const HEALTH: Feature = { level: 15, name: "approvers and notify.finishWithin" };
export const CHECKPOINTS: Feature = { level: 16, name: "checkpoints, waits, signals, atMostOnce and fixedDelay" };
export const PLANS: Feature = { level: 17, name: "dry runs" };
const REPORTS: Feature = { level: 18, name: "notify.reportOn" };
export const POSITIONS: Feature = { level: 18, name: "declared schedules that keep their position" };
const COUNT_RUNS: Feature = { level: 18, name: "countRuns" };
const URL_JOBS: Feature = { level: 18, name: "jobs that call a URL" };
const SECRET_PAYLOADS: Feature = { level: 19, name: "secret payloads", isStrict: true };
const CLOSE_FAILURES: Feature = { level: 19, name: "closeFailures" };
export const BREAKERS: Feature = { level: 19, name: "breakers" };
export const EDITED_SCHEDULES: Feature = { level: 19, name: "calls of schedules.put" };
export const CANCEL_WAITING: Feature = { level: 19, name: "calls of cancelWaiting" };
export const LOG_CURSORS: Feature = { level: 19, name: "log pages" };
export const FAILED_RUNS: Feature = { level: 19, name: "retries with includeFailed" };

export const UPGRADE = "upgrade all JobTrackers, then run `raftsman cluster finish-upgrade`";
const WORKFLOW_FIELDS = ["steps", "shards", "auto_shards", "broadcast", "parallel", "tolerate", "labels", "sticky_key", "may_spawn"];
const GATE_FIELDS = ["gate", "debounce", "start_time", "end_time", "spread"];

/** Returns the newest feature that encoded jobs or steps use. */
export function featureOf(jobs: readonly Fields[]): Feature | undefined {
  if (jobs.some((job) => job.secret_payload !== undefined)) return SECRET_PAYLOADS;
  if (jobs.some((job) => job.close_failures !== undefined)) return CLOSE_FAILURES;
  if (jobs.some(hasBreaker)) return BREAKERS;
  if (jobs.some(callsUrl)) return URL_JOBS;
  if (jobs.some(sendsReports)) return REPORTS;
  if (jobs.some((job) => (job.repeat as Fields | undefined)?.count_runs !== undefined)) return COUNT_RUNS;
  if (jobs.some(usesCheckpoints)) return CHECKPOINTS;
  if (jobs.some(usesHealth)) return HEALTH;
  if (jobs.some(usesComposition)) return COMPOSITION;
  if (jobs.some(usesGates)) return GATES;
  return jobs.some((job) => WORKFLOW_FIELDS.some((field) => field in job)) ? WORKFLOWS : undefined;
}

function hasBreaker(job: Fields): boolean {
  return Boolean((job.gate as { limits?: Fields } | undefined)?.limits?.breaker || (job.steps as Fields[] | undefined)?.some(hasBreaker));
}

/** An older leader gives such a job to any worker. */
function callsUrl(job: Fields): boolean {
  return job.kind === "raftsman.http" || Boolean((job.steps as Fields[] | undefined)?.some(callsUrl));
}

function sendsReports(job: Fields): boolean {
  return ((job.notify as Fields | undefined)?.report_on ?? "NEVER") !== "NEVER";
}

function usesCheckpoints(job: Fields): boolean {
  const option = job.at_most_once ?? job.signal ?? (job.repeat as Fields | undefined)?.fixed_delay;
  return option !== undefined || Boolean((job.steps as Fields[] | undefined)?.some(usesCheckpoints));
}

function usesHealth(job: Fields): boolean {
  const notify = job.notify as Fields | undefined;
  return Boolean(job.approvers || notify?.finish_within || (job.steps as Fields[] | undefined)?.some(usesHealth));
}

function usesComposition(job: Fields): boolean {
  return Boolean(job.on_demand || job.only_if || job.optional || job.secrets || (job.steps as Fields[] | undefined)?.some(usesComposition));
}

function usesGates(job: Fields): boolean {
  const cron = job.cron as Fields | undefined;
  return Boolean(
    GATE_FIELDS.some((field) => job[field]) || cron?.calendar || cron?.shift || (job.steps as Fields[] | undefined)?.some(usesGates),
  );
}

export class FeatureLevel {
  #level = 0;

  constructor(private readonly transport: Caller) {}

  /** Returns whether the feature needs no further check. */
  has(feature: Feature | undefined): boolean {
    return !feature || this.#level >= feature.level;
  }

  /** Returns whether the cluster is known to support the feature. */
  async supports(feature: Feature, limits: Pick<Request, "signal" | "timeoutMs">): Promise<boolean> {
    await this.require(feature, limits).catch((error) => {
      if (!lacksCall(error)) throw error;
    });
    return this.#level >= feature.level;
  }

  /** Throws unless the cluster supports the feature. The level never decreases, so it is read again only while it is too low. */
  async require(feature: Feature | undefined, limits: Pick<Request, "signal" | "timeoutMs">): Promise<void> {
    if (!feature || this.#level >= feature.level) return;
    const read = (request: Request) => this.transport.call<{ feature_level?: number }>({ ...limits, ...request });
    try {
      const { value } = await read({ method: "GET", path: path("cluster") }).catch((error) => {
        if (!isDenied(error)) throw error;
        // A scoped token may not read the cluster, but it learns the level when it opens a client session.
        return read({ method: "POST", path: path("clients"), body: { identity: "typescript-sdk" } });
      });
      this.#level = Math.max(this.#level, value.feature_level ?? 0);
    } catch (error) {
      // A worker's token may do neither. The JobTracker still rejects a field that it does not support.
      if (isDenied(error) && !feature.isStrict) return;
      throw error;
    }
    checkLevel(feature, this.#level);
  }
}

/** Throws if the level is too low for the feature. */
export function checkLevel(feature: Feature, level: number): void {
  if (level >= feature.level) return;
  const problem = `${feature.name} need feature level ${feature.level}, but the cluster has ${level}`;
  throw new CallError("NODE_BEHIND", `${problem}; ${UPGRADE}`, false, false);
}

/** Replaces the error of a cluster that is too old for the feature's calls. */
export function explainOldCluster(feature: Feature, error: unknown): unknown {
  if (!lacksCall(error)) return error;
  return new CallError("NODE_BEHIND", `${feature.name} need feature level ${feature.level}; ${UPGRADE}`, false, false);
}

/** Whether the JobTracker or its leader is too old for a call. An old leader restricts unknown calls to admins. */
export function lacksCall(error: unknown): boolean {
  if (isDenied(error) && error.requiredRoles) return error.requiredRoles.join() === "admin";
  if (isDenied(error)) return error.message.includes("requires a token that has the role admin");
  return error instanceof CallError && ["PATH_UNKNOWN", "UNSUPPORTED", "NODE_BEHIND"].includes(error.reason);
}
