/**
 * The SDK for Raftsman. Start with {@link defineJob}, {@link Worker} and {@link JobClient}.
 *
 * @module raftsman
 */
export type { CallOptions, ChangeOptions, PageOptions } from "./client/api.js";
export type { Calendar, CalendarDay, CalendarDays, Calendars } from "./client/calendars.js";
export {
  type ClientOptions,
  type ClientTransport,
  JobClient,
  type JobFilter,
  prepareJob,
  type SubmitOptions,
  type SubmittedJob,
} from "./client/client.js";
export type { Feedback, FeedbackHandler, Listener, ListenOptions } from "./client/feedback.js";
export type { BreakerStatus, GateDetails, GateKeyStatus, GateStatus, Gates, KeyLimits } from "./client/gates.js";
export type { GroupCounts, GroupInfo, NodeGroup, WorkerInfo } from "./client/groups.js";
export type { JobChanges, JobHandle, OperationOptions, RunOption, WaitOptions } from "./client/handle.js";
export type { TransactionOptions } from "./client/outbox.js";
export type {
  Cause,
  Checkpoint,
  CheckpointList,
  Child,
  Explanation,
  FinalState,
  FinishedJob,
  JobInfo,
  JobState,
  LogEntry,
  LogLevel,
  LogPage,
  Page,
  ParkedWait,
  Progress,
  RunFailure,
  RunInfo,
  StepStatus,
  UnreadSignal,
} from "./client/records.js";
export type { CronPreview, PutOptions, ScheduleInfo, Schedules } from "./client/schedules.js";
export type { PreparedJob } from "./client/submit.js";
export { bytesCodec, type Codec, jsonCodec, type StandardSchema, textCodec, type Validator } from "./codecs.js";
export { type AnyJobDefinition, type DefinitionOptions, defineJob, type JobDefinition, type PayloadArguments } from "./definition.js";
export { CallError, Failed, InvalidValueError, JobFailedError, Later, Parked, SignalTimeout, type StopCode, Stopped } from "./errors.js";
export type { ConnectionOptions } from "./http/access.js";
export type { Logger } from "./logger.js";
export type { ExecutionMiddleware, Submission, SubmitMiddleware, SubmitResult } from "./middleware.js";
export type {
  Breaker,
  CronSchedule,
  ExponentialBackoff,
  GateLimits,
  JobOptions,
  NotifyPolicy,
  RepeatSchedule,
  TraceContext,
} from "./options.js";
export {
  type Condition,
  type Continuation,
  continueWith,
  type Step,
  type StepLinks,
  type StepOptions,
  type StepRef,
  step,
} from "./steps.js";
export type { Duration } from "./time.js";
export type { CheckpointOptions, CleanupOptions, RaceOptions, ReceiveOptions } from "./worker/checkpoints.js";
export { currentJob, type FailureHandler, type JobContext, type JobHandler, type StepInput } from "./worker/context.js";
export type { FailureHook, JobFailure } from "./worker/failures.js";
export { type Health, healthHandler } from "./worker/health.js";
export type { Action } from "./worker/protocol.js";
export type { Received } from "./worker/receive-any.js";
export {
  type ExecutionEvent,
  type FallbackOptions,
  type ScheduleOptions,
  Worker,
  type WorkerEvents,
  type WorkerOptions,
} from "./worker/worker.js";
