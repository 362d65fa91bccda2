/** The errors that calls throw, and those with which a job controls its outcome. */
import { inspect } from "node:util";
import type { FinalState } from "./client/records.js";
import { type Duration, formatDuration } from "./time.js";

/** A request that the cluster rejected, or that no JobTracker responded to in time. */
export class CallError extends Error {
  /** The invalid fields of the request, such as `cron.expression`. */
  fields: string[] = [];
  /** For `PERMISSION_DENIED`: the roles that may make the call, if the cluster names them. */
  requiredRoles?: string[];
  /** How long the cluster asked the caller to wait, in milliseconds. */
  retryAfter = 0;
  /** The HTTP status, or 0 if the error has no response of its own. */
  status = 0;
  /** Whether the response came from something other than the cluster, such as a proxy. */
  foreign = false;

  constructor(
    /** A stable code, such as `JOB_NOT_FOUND`. The manual's error reference lists them. */
    readonly reason: string,
    message: string,
    /** Whether the same request may succeed later. */
    readonly retryable: boolean,
    /** Whether the request may have taken effect. If so, retry it with the same `requestId`. */
    public maybeDone: boolean,
  ) {
    super(message);
  }
}

export interface Violation {
  field: string;
  description?: string;
}

/** Thrown by `JobHandle.result` if the job finished without success. */
export class JobFailedError extends Error {
  constructor(
    readonly jobId: string,
    readonly state: FinalState,
    /** The error of the job's last run. */
    readonly error: string,
  ) {
    super(`job ${jobId} ended as ${state}${error && `: ${error}`}`);
  }
}

/** A payload or result that cannot be encoded or decoded, or that its validator rejects. */
export class InvalidValueError extends Error {}

/** Throw this to fail the job permanently. The outcome is EXECUTE_FAILED, and the run is not retried. */
export class Failed extends Error {}

/** Throw this to retry the job later, if it has retries left. The outcome is EXECUTE_LATER. */
export class Later extends Error {
  /** The delay before the retry, such as `30s`. If it is undefined, the job's backoff applies. */
  readonly after?: string;

  constructor(why: string, after?: Duration) {
    super(why);
    this.after = typeof after === "number" ? formatDuration(after) : after;
  }
}

/** Thrown by a wait or a snooze to end the execution. Let it pass: the function starts again when the wait has ended. */
export class Parked extends Error {}

/** Thrown by `JobContext.receive` if no signal arrived in time. Unless the job catches it, the run fails without a retry. */
export class SignalTimeout extends Failed {}

/** Why a job is asked to stop. `TERMINATED` includes cancellation. */
export type StopCode = "TERMINATED" | "TIMED_OUT" | "DISCONNECTED" | "DRAINING";

const STOP_MESSAGES: Record<StopCode, string> = {
  TERMINATED: "terminated",
  TIMED_OUT: "ran longer than its run timeout",
  DISCONNECTED: "stopped: the worker lost contact with the cluster",
  DRAINING: "stopped: the worker's drain timeout expired",
};

/** The `reason` of a job's aborted signal. */
export class Stopped extends Error {
  constructor(
    readonly code: StopCode,
    detail = "",
  ) {
    // The detail of a disconnection is a cause other than lost contact.
    super(detail ? `${code === "DISCONNECTED" ? "stopped" : STOP_MESSAGES[code]}: ${detail}` : STOP_MESSAGES[code]);
  }
}

/** Returns the error for a setting or argument that is invalid before any request is sent. */
export function invalidArgument(field: string, problem: string): CallError {
  const error = new CallError("INVALID_ARGUMENT", redact(`${field}: ${problem}`), false, false);
  error.fields = [field];
  return error;
}

/** Whether the cluster rejected the token. This can be temporary, because token files are read again. */
export function isDenied(error: unknown): error is CallError {
  return error instanceof CallError && ["UNAUTHENTICATED", "PERMISSION_DENIED"].includes(error.reason);
}

/** Returns the message of any thrown value. It never throws. */
export function messageOf(thrown: unknown): string {
  try {
    return textOf((thrown as Error | undefined)?.message ?? thrown);
  } catch {
    return "a value that cannot be converted to text";
  }
}

/** Like `String`, but shows the members of an object that has no text form of its own. */
export function textOf(value: unknown): string {
  if (typeof value !== "object" || value === null) return String(value);
  const text = "toString" in value ? String(value) : "[object Object]";
  return text.includes("[object Object]") && !(value instanceof Error)
    ? redact(inspect(withoutCredentials(value, 0), { breakLength: Infinity, depth: SHOWN_DEPTH_MAX }))
    : text;
}

/** The depth also ends a cycle. */
const SHOWN_DEPTH_MAX = 3;
const SHOWN_MEMBERS_MAX = 20;
const CREDENTIAL_NAME = /pass|pwd|secret|token|auth|cookie|credential|key|session|header/i;

function withoutCredentials(value: unknown, depth: number): unknown {
  if (typeof value !== "object" || value === null || value instanceof Date) return value;
  if (value instanceof Error) return String(value);
  if (depth === SHOWN_DEPTH_MAX || ArrayBuffer.isView(value)) return "...";
  const members = Object.entries(value)
    .slice(0, SHOWN_MEMBERS_MAX)
    .map(([name, member]) => [name, CREDENTIAL_NAME.test(name) ? "[hidden]" : withoutCredentials(member, depth + 1)]);
  return Array.isArray(value) ? members.map(([, member]) => member) : Object.fromEntries(members);
}

/** Removes API tokens, which users sometimes put where a file name or address belongs. */
export function redact(text: string): string {
  return text.replace(/rft_[a-z0-9]+_[0-9a-f]{64}/g, "[token]");
}

/** A subclass follows its parent. */
export const ERROR_TYPES = { CallError, JobFailedError, InvalidValueError, Failed, Later, Parked, SignalTimeout, Stopped };

// An application can load both the ESM and the CommonJS build. These brands make `instanceof` work across the two.
for (const [name, type] of Object.entries(ERROR_TYPES)) {
  Object.defineProperty(type.prototype, "name", { value: name, writable: true, configurable: true });
  const brand = Symbol.for(`raftsman.${name}`);
  Object.defineProperty(type.prototype, brand, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: object, value: unknown): boolean {
      return this === type ? brand in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value);
    },
  });
}
