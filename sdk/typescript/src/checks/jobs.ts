/** Checks of job options and definitions. They cover names and types; the cluster checks ranges and the words of enumerations. */
import type {
  Breaker,
  CronSchedule,
  ExponentialBackoff,
  GateLimits,
  JobOptions,
  NotifyPolicy,
  RepeatSchedule,
  TraceContext,
} from "../options.js";
import * as is from "./values.js";

/** These look at the structure, because the value may come from the other build (ESM or CommonJS) of the package. */
export const isDefinition = (value: unknown): boolean => is.hasMethods(Object(value).payloadType, "encodeValid");
const isStep = (value: unknown): boolean => typeof Object(value).name === "string" && "fields" in Object(value);

export const checkDefinition = is.satisfying("a job definition", isDefinition, "create one with defineJob(kind)");
export const checkStepRef = is.satisfying("a step or its name", (value) => typeof value === "string" || isStep(value));
export const checkCodec = is.satisfying("a codec, such as textCodec", (value) => is.hasMethods(value, "encode", "decode"));
export const checkValidator = is.satisfying(
  "a Standard Schema or a function",
  (value) => typeof value === "function" || "~standard" in Object(value),
);
export const checkHandler = is.satisfying("a function", (value) => typeof value === "function", "import the function and pass it");

const checkBreaker = is.objectOf<Breaker>(
  { failures: is.integer, probe: is.objectOf({ initial: is.duration, max: is.duration }, is.duration), giveUpAfter: is.duration },
  is.integerFrom(0),
);

export const GATE_CHECKS: is.Checks<GateLimits> = {
  concurrency: is.integer,
  totalConcurrency: is.integer,
  rate: is.string,
  burst: is.integer,
  totalRate: is.string,
  totalBurst: is.integer,
  hold: is.string,
  ordered: is.boolean,
  haltOnFailure: is.boolean,
  breaker(value, field) {
    checkBreaker(value, field);
    if (typeof value === "object") is.integerFrom(0)((value as Breaker).failures, `${field}.failures`);
  },
};

const spawnTarget = is.objectOf({ kind: is.string, nodeGroup: is.string }, checkDefinition);

/** `null` selects the cluster's default. */
export const JOB_CHECKS: is.Checks<JobOptions> = is.allNullable({
  nodeGroup: is.string,
  taskId: is.string,
  onConflict: is.string,
  params: is.stringMap,
  secretParams: is.stringMap,
  secretPayload: is.boolean,
  priority: is.integer,
  contentType: is.string,
  at: is.date,
  delay: is.delay,
  cron: is.objectOf<CronSchedule>(
    { expression: is.string, timeZone: is.string, dst: is.string, calendar: is.string, shift: is.integer },
    is.string,
  ),
  every: is.objectOf<RepeatSchedule>(
    { interval: is.duration, count: is.integer, firstTime: is.date, fixedDelay: is.boolean, countRuns: is.boolean },
    is.duration,
  ),
  startTime: is.date,
  endTime: is.date,
  spread: is.duration,
  onDemand: is.boolean,
  allowOverlap: is.boolean,
  misfire: is.integerOr("RUN_ONCE_LATE", "SKIP"),
  misfireAfter: is.duration,
  closeFailures: is.string,
  retries: is.integer,
  backoff: is.objectOf<ExponentialBackoff>({ initial: is.duration, max: is.duration, jitterPercent: is.integer }, is.duration),
  timeout: is.duration,
  startDeadline: is.duration,
  atMostOnce: is.boolean,
  failureHandler: is.string,
  reclaimsMax: is.integer,
  gate: is.objectOf({ name: is.string, ...GATE_CHECKS }, is.string),
  gateKey: is.string,
  debounce: is.objectOf({ delay: is.duration, maxWait: is.duration }, is.duration),
  labels: is.stringMap,
  stickyKey: is.string,
  feedbackGroup: is.string,
  needFeedback: is.boolean,
  trace: is.objectOf<TraceContext>({ traceparent: is.string, tracestate: is.string }),
  description: is.string,
  owner: is.string,
  tags: is.listOf(is.string),
  notify: is.objectOf<NotifyPolicy>({
    onFailure: is.boolean,
    failuresInARow: is.integer,
    onRecovery: is.boolean,
    runningLongerThan: is.duration,
    noSuccessFor: is.duration,
    finishWithin: is.duration,
    reportOn: is.string,
  }),
  steps: is.listOf(is.satisfying("a step", isStep, "create one with step(name, definition)")),
  onFailure: is.string,
  shards: is.integerOr("auto"),
  broadcast: is.boolean,
  parallel: is.integer,
  tolerate: is.integerOr("all"),
  maySpawn: is.listOf((target, field) => isDefinition(target) || spawnTarget(target, field)),
});

/** Returns the checks of some job options. */
export function jobChecks<Name extends keyof JobOptions>(names: readonly Name[]): Record<Name, is.Check> {
  return Object.fromEntries(names.map((name) => [name, JOB_CHECKS[name]])) as Record<Name, is.Check>;
}
