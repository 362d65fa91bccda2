/**
 * The messages between a worker and its child processes, which Node copies with the structured clone algorithm.
 *
 * The worker decodes the payload, runs the middleware and encodes the result, as for any job. The child has its own `JobContext`, whose
 * log lines and requests go through the worker.
 */
import type { LogLevel, Progress } from "../../client/records.js";
import { ERROR_TYPES, messageOf, type StopCode } from "../../errors.js";
import type { Fields } from "../../http/json.js";
import type { Member } from "../../member.js";
import type { Limits, Push } from "../protocol.js";
import type { StepCall } from "../step-channel.js";

/** The descriptor of a second pipe. The child ends when it closes, and writes its `LastWords` to it. */
export const LIFELINE = 4;

export interface Run {
  type: "run";
  /** The URL of the module. */
  module: string;
  /** It has no payload. */
  push: Push;
  payload: unknown;
  /** Whether the result is encoded as JSON in the child, where its `toJSON` methods exist. */
  hasJsonResult: boolean;
  limits: Limits;
  member?: Member;
  isDraining: boolean;
}

export type ToChild =
  | Run
  | { type: "stop"; code: StopCode; message: string }
  | { type: "draining"; isDraining: boolean }
  | { type: "response"; id: number; fields?: Fields; error?: ErrorCopy };

/** How a handler has ended. */
export type Ending =
  | { json: string }
  | { value: unknown }
  | { steps: { name: string; fields: Fields }[]; continuationFields: Fields; hasSecretPayload?: boolean }
  | { error: ErrorCopy; isHalt: boolean; wasTold: boolean };

export type FromChild =
  | { type: "started" }
  | { type: "log"; level: LogLevel; text: string }
  | { type: "progress"; progress: Progress }
  | { type: "request"; id: number; route: Parameters<StepCall>[0]; fields: Fields }
  | { type: "abort"; id: number }
  | { type: "ended"; ending: Ending; isReusable: boolean };

/** Why a child is about to exit, as a line of JSON. */
export interface LastWords {
  problem: string;
  error?: ErrorCopy;
}

/** A thrown value as JSON. Structured cloning would drop the class and the properties of an error. */
export interface ErrorCopy {
  message: string;
  /** Whether it is the reason of the job's signal. */
  isStop?: boolean;
  /** It is undefined unless the value is an `Error`. */
  name?: string;
  stack?: string;
  /** The SDK's class that the error belongs to. */
  type?: keyof typeof ERROR_TYPES;
  properties?: Fields;
  cause?: ErrorCopy;
  errors?: ErrorCopy[];
}

/** These bound a chain of causes, which can have a cycle. */
const DEPTH_MAX = 4;
const MEMBERS_MAX = 4;

export function copyError(thrown: unknown, signal?: AbortSignal, depth = 0): ErrorCopy {
  const message = messageOf(thrown);
  if (signal?.aborted && thrown === signal.reason) return { message, isStop: true };
  if (!(thrown instanceof Error)) return { message };
  const copy = (inner: unknown) => copyError(inner, signal, depth + 1);
  const isPlain = (value: unknown) => ["string", "number", "boolean"].includes(typeof value);
  const names = Object.keys(ERROR_TYPES) as (keyof typeof ERROR_TYPES)[];
  return {
    message,
    // A subclass inherits the name "Error" unless it sets its own.
    name: String((thrown.name === "Error" && thrown.constructor?.name) || thrown.name),
    stack: String(thrown.stack ?? message),
    type: names.findLast((name) => thrown instanceof ERROR_TYPES[name]),
    properties: Object.fromEntries(Object.entries(thrown).filter(([, value]) => [value].flat().every(isPlain))),
    cause: thrown.cause !== undefined && depth < DEPTH_MAX ? copy(thrown.cause) : undefined,
    errors: thrown instanceof AggregateError && depth < DEPTH_MAX ? [thrown.errors].flat().slice(0, MEMBERS_MAX).map(copy) : undefined,
  };
}

export function restoreError({ message, isStop, name, stack, type, properties, cause, errors }: ErrorCopy, signal?: AbortSignal): unknown {
  if (isStop && signal?.aborted) return signal.reason;
  if (name === undefined) return message;
  const restore = (inner: ErrorCopy) => restoreError(inner, signal);
  const options = cause && { cause: restore(cause) };
  const error = errors ? new AggregateError(errors.map(restore), message, options) : new Error(message, options);
  if (type) Object.setPrototypeOf(error, ERROR_TYPES[type].prototype);
  Object.defineProperty(error, "name", { value: name, writable: true, configurable: true });
  return Object.assign(error, properties, { stack });
}
