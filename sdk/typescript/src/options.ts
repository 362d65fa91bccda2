/** The options of a job. `encode.ts` converts them to the API's fields. */
import type { AnyJobDefinition } from "./definition.js";
import type { Step } from "./steps.js";
import type { Duration } from "./time.js";

/** The settings of a job, other than its kind and payload. */
export interface JobOptions {
  /** The node group whose workers may run the job. Defaults to the client's node group. */
  nodeGroup?: string;
  /** Your own id for the job, of at most 256 characters and unique among the active jobs of its node group. By default, a time-ordered UUID is generated. */
  taskId?: string;
  /** The behaviour if an active job has the same task id: keep that job (the default), replace it, or fail the call. */
  onConflict?: "IGNORE" | "REPLACE" | "REJECT";
  /** String parameters. Unlike the payload, they are shown in lists and logs. */
  params?: Record<string, string>;
  /** Parameters that only the executing worker receives, merged into `params`. Reads never return them. */
  secretParams?: Record<string, string>;
  /**
   * Whether only the executing worker receives the payload. Reads never return it, but results, errors and logs stay visible. Steps
   * inherit the option, and a workflow gets it if the definition of one of its steps has it.
   */
  secretPayload?: boolean;
  /** Jobs with a smaller number run first. Defaults to 100. */
  priority?: number;
  /** The payload's media type. Defaults to that of the codec. */
  contentType?: string;

  /** Runs the job once, no earlier than this time. A job has at most one of `at`, `delay`, `cron` and `every`. */
  at?: Date;
  /** Runs the job once, after this delay. A negative one means now. */
  delay?: Duration;
  /** Runs the job on a cron schedule, such as `0 30 2 * * ?`. */
  cron?: string | CronSchedule;
  /** Runs the job repeatedly at this interval. */
  every?: Duration | RepeatSchedule;
  /** A periodic job has no occurrence before this time. */
  startTime?: Date;
  /** A periodic job has no occurrence at or after this time, and ends after its last run. */
  endTime?: Date;
  /** Delays every occurrence of a periodic job by a fixed offset below this duration. At most 24 hours. */
  spread?: Duration;
  /** Stores the job without a schedule. Each `JobHandle.startRun` starts a run, and runs may overlap. */
  onDemand?: boolean;
  /** Whether a scheduled run may start while an earlier run is still active. Defaults to false. */
  allowOverlap?: boolean;
  /** The policy for missed occurrences: run the latest one (the default), skip them all, or run the latest N. */
  misfire?: "RUN_ONCE_LATE" | "SKIP" | number;
  /** How late an occurrence must be to count as missed. Defaults to 60 seconds. */
  misfireAfter?: Duration;
  /** With `ON_SUCCESS`, the success of a scheduled run closes the failures of earlier ones. Defaults to `MANUALLY`. */
  closeFailures?: "MANUALLY" | "ON_SUCCESS";

  /** The maximum number of retries after the first attempt. Defaults to 0. */
  retries?: number;
  /** A fixed delay before each retry, or one that doubles. Defaults to a fixed 30 seconds. */
  backoff?: Duration | ExponentialBackoff;
  /** The time after which an attempt's signal is aborted. By default, there is no limit. */
  timeout?: Duration;
  /** A run that has not started this long after its due time is skipped. */
  startDeadline?: Duration;
  /**
   * Gives each run at most one execution. If that is lost or interrupted, the run becomes `DEAD` with `outcomeUnknown`. The job can
   * neither have retries nor wait. Steps and shards inherit the option.
   */
  atMostOnce?: boolean;
  /**
   * The kind of the job that the cluster creates when a run fails for good, even with a crashed worker. `Worker.handleFailure`
   * registers its function. Steps and shards get none.
   */
  failureHandler?: string;
  /** How often a run may lose its worker and start again, from 0 to 1,000. It can only lower the cluster's limit. */
  reclaimsMax?: number;

  /** The name of an existing gate, or a name with limits, which declares the gate. */
  gate?: string | (GateLimits & { name: string });
  /** The value to which the gate's limits per key apply, such as a customer id. */
  gateKey?: string;
  /** Merges submits with the same `taskId`, which is required, into one run that is due this long after the latest. */
  debounce?: Duration | { delay: Duration; maxWait?: Duration };
  /** The labels that a worker must have to run the job. */
  labels?: Record<string, string>;
  /** Jobs with the same key and labels run on the same worker while it is online. */
  stickyKey?: string;

  /** The node group whose listeners receive the result of each run. See `JobClient.listen`. */
  feedbackGroup?: string;
  /** Whether the job's runs produce feedback. Defaults to true if `feedbackGroup` is set. */
  needFeedback?: boolean;
  /** The W3C trace context. Inside a job, it defaults to that job's context. */
  trace?: TraceContext;
  /** What the job is for, in at most 1,024 bytes. */
  description?: string;
  /** The person or team that is responsible for the job. */
  owner?: string;
  /** At most 16 tags for searching and for routing notifications. */
  tags?: readonly string[];
  /** The conditions that raise an alarm. */
  notify?: NotifyPolicy;

  /** Makes the job a workflow: each run executes these steps as child jobs. */
  steps?: readonly Step[];
  /** Whether the other steps continue (the default) or are cancelled when a step fails. */
  onFailure?: "CONTINUE" | "STOP";
  /** Splits each run into this many child jobs, or into as many as there are eligible workers. */
  shards?: number | "auto";
  /** Whether each eligible worker runs one child job. */
  broadcast?: boolean;
  /** The maximum number of active children. Defaults to 1,024. */
  parallel?: number;
  /** How many children may end without success. Defaults to 0. */
  tolerate?: number | "all";
  /** The jobs that may appear in the steps that this job returns. */
  maySpawn?: readonly (AnyJobDefinition | { kind: string; nodeGroup?: string })[];
}

/** A cron expression with its time zone and calendar. */
export interface CronSchedule {
  /** Quartz syntax (6 or 7 fields), Vixie syntax (5 fields), or an alias such as `@hourly`. */
  expression: string;
  /** An IANA time zone, such as `Asia/Shanghai`. Defaults to UTC. */
  timeZone?: string;
  /** The handling of local times that a daylight saving time change skips or repeats. Defaults to `AUTO`. */
  dst?: "AUTO" | "SKIP_SECOND" | "SKIP_FIRST" | "SHIFT_FIRST" | "SHIFT_BOTH";
  /** A business calendar. Occurrences on its non-working days are left out, unless `shift` is set. */
  calendar?: string;
  /** Moves each occurrence to the Nth working day on or after its date, or on or before it if N is negative. */
  shift?: number;
}

/** A schedule with a fixed rate or a fixed delay. */
export interface RepeatSchedule {
  interval: Duration;
  /** The total number of runs; see `countRuns`. By default, the job repeats indefinitely. */
  count?: number;
  /** The time of the first run. Defaults to the submission time. */
  firstTime?: Date;
  /** Whether the interval counts from the end of the previous run. Defaults to false. */
  fixedDelay?: boolean;
  /**
   * By default, only runs use up `count`. If false, so does an occurrence that gets no run, because of an overlap, a misfire or a
   * suspension. If true, each run is also told how many came before it.
   */
  countRuns?: boolean;
}

/** A retry delay that doubles with each retry. */
export interface ExponentialBackoff {
  initial: Duration;
  /** The maximum delay. Defaults to one hour. */
  max?: Duration;
  /** The maximum random reduction of each delay, from 0 (the default) to 100. */
  jitterPercent?: number;
}

/** The rules of a gate. A limit that is not set does not restrict runs. */
export interface GateLimits {
  /** The maximum number of permits of one key. */
  concurrency?: number;
  /** The maximum number of permits of all keys together. 0 pauses the gate. */
  totalConcurrency?: number;
  /** The maximum rate of starts of one key, such as `100/s` or `10/15s`. Retries count. */
  rate?: string;
  /** How many starts of one key may happen at once. Defaults to 100 ms of `rate`, and at least 1. */
  burst?: number;
  /** The maximum rate of starts of all keys together. */
  totalRate?: string;
  /** The burst of `totalRate`. */
  totalBurst?: number;
  /** Whether a permit is held during each execution (the default), or until the run ends (the default if `ordered`). */
  hold?: "EXECUTION" | "RUN";
  /** Whether the runs of a key start one at a time, by due time and then id. */
  ordered?: boolean;
  /** Only with `ordered`: whether a failed run closes its key until the run is retried or the key is released. */
  haltOnFailure?: boolean;
  /** The circuit breaker of each key, or its number of failures. If it is not set, the gate keeps its breaker, and 0 removes it. */
  breaker?: number | Breaker;
}

/** A circuit breaker, which holds back the runs of a gate's key while its executions keep failing. */
export interface Breaker {
  /** How many executions of a key must fail in a row to trip it. 0 removes the breaker. */
  failures: number;
  /** The delay between probes, which doubles from `initial` (10 seconds by default) to `max` (5 minutes). One duration fixes it. */
  probe?: Duration | { initial?: Duration; max?: Duration };
  /** How long after the trip the key's runs start and use their retries again. Defaults to 24 hours. */
  giveUpAfter?: Duration;
}

/** The conditions that raise an alarm for a job. */
export interface NotifyPolicy {
  /** Whether a run that ends as failed or dead notifies. Defaults to true. */
  onFailure?: boolean;
  /** How many runs of a periodic job must fail in a row before it notifies. Defaults to 1. */
  failuresInARow?: number;
  /** Whether the end of the job's alarms notifies. Defaults to true. */
  onRecovery?: boolean;
  /** Notifies when an execution runs for longer than this, without stopping it. */
  runningLongerThan?: Duration;
  /** Notifies when a periodic job has not succeeded for this long. */
  noSuccessFor?: Duration;
  /** Notifies when a run has not finished this long after its scheduled time. */
  finishWithin?: Duration;
  /** Which runs send the end of their log to the targets that ask for reports. Defaults to `NEVER`. */
  reportOn?: "NEVER" | "SUCCESS" | "OUTPUT";
}

/** A W3C trace context. */
export interface TraceContext {
  traceparent: string;
  tracestate?: string;
}

/** Whether a step of the job, at any depth, has a definition with `secretPayload`. */
export function hasSecretSteps({ steps }: { steps?: readonly Step[] | null }): boolean {
  return steps?.some((step) => step.hasSecretPayload) ?? false;
}

/** Options that exclude each other. Setting one of them replaces a default for any other. */
export const EXCLUSIVE_OPTIONS = [
  ["at", "delay", "cron", "every", "onDemand"],
  ["shards", "broadcast", "itemsFrom", "eachItem"],
];

const MERGED_OPTIONS = ["params", "secretParams", "labels", "notify"];

/** Applies options to defaults. Maps and `notify` are merged by key, and `undefined` keeps the default. */
export function withDefaults<Options extends object>(defaults: Options, options: Options): Options {
  const merged: Record<string, unknown> = { ...(defaults as object) };
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  for (const group of EXCLUSIVE_OPTIONS) {
    if (given.some(([name, value]) => value !== false && group.includes(name))) for (const name of group) delete merged[name];
  }
  for (const [name, value] of given) merged[name] = MERGED_OPTIONS.includes(name) ? { ...(merged[name] as object), ...value } : value;
  return merged as Options;
}
