/** The records that reads return. They have the fields of the HTTP API in camel case, with times as `Date`. */

/** The state of a finished job. `DEAD` means that it exhausted its retries. */
export type FinalState = "SUCCEEDED" | "FAILED" | "DEAD" | "SKIPPED" | "CANCELLED";

/** The state of a job or run. */
export type JobState = "WAITING" | "READY" | "EXECUTING" | "SUSPENDED" | FinalState;

/** The severity of a job log line. */
export type LogLevel = "DEBUG" | "INFO" | "WARN" | "ERROR";

/** A job as the cluster stores it. */
export interface JobInfo {
  jobId: string;
  state: JobState;
  /** A counter that starts at 1 and increases with each change. */
  revision: number;
  jobType: "REAL_TIME" | "TRIGGER_TIME" | "CRON" | "REPEAT";
  /** The specification. Its other members are the fields of the API's `Job` in camel case. A secret payload is left out. */
  spec: { taskId: string; nodeGroup: string; kind: string; params?: Record<string, string>; payload?: Buffer; [field: string]: unknown };
  secretParamNames?: string[];
  createTime: Date;
  /** The time of the next occurrence or retry. */
  nextTime?: Date;
  endTime?: Date;
  suspendTime?: Date;
  /** Whether a cancellation is waiting for an execution to stop. */
  cancelRequested?: boolean;
  /** Set for the child of a workflow. */
  parent?: { rootRunId: string; runId: string; step: string; index: number };
  /** Set for a failure handler. */
  failure?: RunFailure;
  /** The active run, or otherwise the last one. */
  run?: RunInfo;
  /** The latest progress of `run`, if it has reported any. */
  progress?: Progress;
  /** A sentence that explains why the job is not running. */
  whyWaiting?: string;
  /** Why the job is not running. `gate` is set if a gate holds it back. */
  waiting?: { reason: string; gate?: { name: string; key: string; code: string; runIds: string[] } };
}

/** The failed run for which the cluster has created a failure handler. */
export interface RunFailure {
  runId: string;
  jobId: string;
  taskId: string;
  kind: string;
  plannedTime?: Date;
  /** A newer cluster can have further causes. */
  cause: "FAILED" | "RETRIES_EXHAUSTED" | "WORKER_LOST" | "TIMED_OUT" | "TERMINATED" | "START_DEADLINE" | "STEP_FAILED" | (string & {});
  /** The whole error, which can include a stack. */
  error: string;
  /** The error in one line, such as `TypeError: bad address`. It is empty if the cluster is older than 0.3.0. */
  message: string;
  /** Whether the work may have happened. */
  outcomeUnknown: boolean;
}

/** What a job has reported with `JobContext.progress`. */
export interface Progress {
  done: number;
  total: number;
  message?: string;
}

/** Adds the members that the API has elsewhere, or omits. */
export function withProgress(job: JobInfo): JobInfo {
  const { progress, progressMessage } = job.run ?? {};
  if (job.failure) job.failure.message ??= "";
  if (progress || progressMessage) job.progress = { done: 0, total: 0, ...progress, ...(progressMessage && { message: progressMessage }) };
  return job;
}

/** One occurrence of a job, with its attempts. */
export interface RunInfo {
  runId: string;
  state: JobState;
  plannedTime?: Date;
  endTime?: Date;
  error?: string;
  result?: Buffer;
  retries: number;
  /** How often the run was taken from a lost worker. */
  reclaims: number;
  /** The payload and params that a trigger gave to this run. */
  overrides?: Record<string, unknown>;
  progress?: { done: number; total: number };
  progressMessage?: string;
  /** Set while the run snoozes or waits. */
  parked?: ParkedWait;
  /** How many executions ended with a wait. They count as neither retries nor reclaims. */
  parks?: number;
  /** Whether the run has checkpoints or unread signals. */
  hasCheckpoints?: boolean;
  /** Whether the execution of an at-most-once run was lost or interrupted. Its work may or may not have happened. */
  outcomeUnknown?: boolean;
  /** The job that the cluster has created because the run failed. */
  failureHandlerJobId?: string;
  /** `execution` is the attempt's fencing token in decimal. */
  attempts?: { execution: string; tasktracker: string; action?: string; error?: string; startTime?: Date; endTime?: Date }[];
}

/** What a run waits for. A snooze has no `name`, and only a wait for a signal has `signal`. */
export interface ParkedWait {
  name?: string;
  signal?: string;
  sinceTime: Date;
  untilTime: Date;
}

/** A named value that a run keeps for its later executions. */
export interface Checkpoint {
  name: string;
  /** The call that created it: `once`, `save`, a timed wait or `receive`. */
  kind: "RESULT" | "CURSOR" | "WAIT" | "SIGNAL";
  /** The encoded result, cursor or signal payload. */
  value: Buffer;
  /** The size of the whole value. */
  valueBytes: number;
  /** For a cursor: the number of the save. */
  sequence: number;
  /** Whether it is a wait that has not ended. */
  pending: boolean;
  /** Whether the deadline passed before a signal arrived. */
  timedOut: boolean;
  /** The name of the awaited signal. */
  signal?: string;
  /** The last concurrent wait that ended while this one was pending. */
  precededBy?: string;
  /** When a wait ends or times out. */
  deadline?: Date;
  updateTime: Date;
}

/** A signal that its run has not received yet. */
export interface UnreadSignal {
  name: string;
  payload: Buffer;
  /** The size of the whole payload. */
  payloadBytes: number;
  sendTime: Date;
}

/** The checkpoints and unread signals of a run, oldest first. */
export interface CheckpointList {
  /** The run, unless the job has none yet. */
  run?: RunInfo;
  checkpoints: Checkpoint[];
  signals: UnreadSignal[];
  /** The id of the retry that has taken over the checkpoints, if any. */
  continuedBy?: string;
}

/** The final state of a job, with the result or error of its last run. */
export interface FinishedJob {
  state: FinalState;
  /** The encoded result. `JobHandle.result` decodes it. */
  result: Buffer;
  error: string;
  attempts: number;
}

/** An entry of the job log. */
export interface LogEntry {
  time: Date;
  level: LogLevel;
  /** `BIZ` for a line that the job's code logged. The other types are events, such as `SENT` and `FINISHED`. */
  type: string;
  text: string;
  runId?: string;
}

/** The entries of a job log that follow a cursor. */
export interface LogPage {
  lines: LogEntry[];
  /** Pass it as `after` in the next call, even if there were no lines. */
  cursor: string;
  /** Whether the job has finished and all its entries have been returned. */
  ended: boolean;
}

/** The progress of a workflow's step. The numbers count its children. */
export interface StepStatus {
  step: { name: string; kind?: string; approval?: boolean };
  state: "PENDING" | "RUNNING" | "SUCCEEDED" | "FAILED" | "BLOCKED" | "NOT_NEEDED" | "SKIPPED" | "CANCELLED";
  total: number;
  active: number;
  succeeded: number;
  failed: number;
  /** Why the step is waiting or did not run. */
  why?: string;
  awaitingApproval?: boolean;
  error?: string;
}

/** A child job of a step. */
export interface Child {
  jobId: string;
  index: number;
  key?: string;
  /** Whether it has started steps of its own. */
  hasSteps?: boolean;
  state: JobState;
  result?: Buffer;
  error?: string;
}

/** Why a run is waiting, was skipped, started late or failed. */
export interface Explanation {
  summary: string;
  causes: Cause[];
}

/** One reason of an explanation. */
export interface Cause {
  code: string;
  description: string;
  remedy?: string;
  step?: string;
  /** Another run to look at, such as a waiting child. */
  relatedRunId?: string;
}

/** One page of a list. */
export interface Page<Item> {
  items: Item[];
  /** Pass it as `pageToken`, with the same filters. It is undefined on the last page. */
  nextPageToken?: string;
}
