/** Distinguishes the cluster's responses from foreign ones, such as a proxy's error page, by sdk/conformance/rules/responses.json. */
import { CallError, redact, type Violation } from "../errors.js";
import type { HttpResponse } from "./exchange.js";
import { CHECKPOINT_BYTES, type Fields, parseResponse } from "./json.js";
import { OldJobTracker } from "./old-servers.js";

/** The request that a response belongs to. */
export interface Call {
  method: string;
  path: string;
  body?: object;
  /** Makes a web page a final error, because it probably means that the address is wrong. */
  isFirstPoll?: boolean;
}

interface ErrorBody {
  message: string;
  details: ({ domain?: string; reason?: string; metadata?: Record<string, string>; field_violations?: Violation[] } | null)[];
}

const RETRYABLE_STATUSES = [408, 429, 503, 504];
const RETRY_AFTER_MS_MAX = 5000;
const EXCERPT_CHARS_MAX = 200;

const JOB = String.raw`jobs/\d[^/]*`;
const RUN = `${JOB}(/runs/[^/]+)?`;
const GATES = "groups/[^/]+/gates";

/** For each route, a field that is in every success. The most frequent routes come first. */
const REQUIRED_FIELDS = Object.entries({
  "POST poll": "stop_working_after",
  "POST complete": "answers",
  "POST jobs": "outcome",
  "POST polls": "results",
  "POST jobs/batch": "results",
  "POST report": "logs",
  "POST results": "results",
  "POST poll-feedback": "feedback",
  "POST emit": "items",
  "POST inputs": "inputs",
  "POST checkpoints/(read|write)": "execution",
  [`GET ${RUN}/result`]: "done",
  [`GET (${JOB}|groups/[^/]+/tasks/[^/]+)`]: "job",
  [`POST ${RUN}/(cancel|terminate|suspend|resume|retry|dismiss|trigger|update)`]: "outcome",
  [`DELETE ${JOB}`]: "outcome",
  [`POST ${JOB}/backfill`]: "planned_times",
  [`GET ${JOB}/runs`]: "runs",
  [`GET ${RUN}/logs`]: "entries",
  [`GET ${RUN}/explain`]: "causes",
  [`POST ${RUN}/signal`]: "run_id",
  [`GET ${RUN}/checkpoints`]: "checkpoints",
  [`GET ${RUN}/steps`]: "steps",
  [`GET ${RUN}/children`]: "children",
  [`GET (jobs|calendars.*|${GATES}.*)`]: "read",
  [`POST (calendars|${GATES})/.*`]: "changed",
  [`DELETE (calendars|${GATES})/.*`]: "committed",
  "GET (groups|nodes|schedules)": "read",
  "GET jobs/counts": "total",
  "POST groups/[^/]+/(pause|resume)": "changed",
  "POST groups/[^/]+/cancel-waiting": "cancelled",
  "POST schedules": "revision",
  "DELETE groups/[^/]+/schedules/[^/]+": "deleted",
  "POST crons/preview": "instants",
  "POST job-sets/[^/]+/declare": "renew_after",
}).map(([route, field]) => ({ route: new RegExp(`^${route.replace(" ", " /v1/")}$`), field }));

/** Returns the body of the cluster's success, and throws the error of any other response. */
export function readResponse(call: Call, { status, headers, text }: HttpResponse): unknown {
  const body = parseObject(text, call);
  if (status === 200 && body && isComplete(call, body)) return body;
  const rejection = body?.error as ErrorBody | undefined;
  const details = Array.isArray(rejection?.details) ? rejection.details : [];
  // Other products use the same error format, but with their own domain.
  const { reason, metadata } = details.find((detail) => detail?.domain === "raftsman") ?? {};
  const violations = reason ? details.flatMap((detail) => detail?.field_violations ?? []) : [];
  const oldJobTracker = OldJobTracker.find(call.path, violations);
  if (oldJobTracker) throw oldJobTracker;
  const isCut = !body && text.startsWith("{");
  const isProxyFailure = !reason && (status >= 500 || (status < 300 && (isCut || !call.isFirstPoll)));
  const retryable = RETRYABLE_STATUSES.includes(status) || reason === "STREAM_REPLACED" || isProxyFailure;
  const maybeDone = headers["x-raftsman-outcome"] !== "not-applied" && (retryable || status >= 500 || status < 300);
  const message = reason ? String(rejection?.message) : describeForeign(status, text);
  throw Object.assign(new CallError(reason ?? "INTERNAL", message, retryable, maybeDone), {
    status,
    foreign: !reason,
    ...(metadata?.required_roles && { requiredRoles: String(metadata.required_roles).split(",") }),
    fields: violations.map(({ field }) => field),
    retryAfter: Math.min(1000 * Number(headers["retry-after"]) || 0, RETRY_AFTER_MS_MAX),
  });
}

/** Whether an error is unrelated to the request, so that a connected worker sends the request again. */
export function isOutage(error: unknown): boolean {
  return error instanceof CallError && (error.retryable || error.foreign || error.status >= 500);
}

/** Whether a smaller request could pass. */
export function exceedsProxyLimit(error: unknown): boolean {
  return error instanceof CallError && error.foreign && error.status === 413;
}

/** Whether the cluster itself will never accept the request. */
export function rejectsContent(error: unknown): boolean {
  return error instanceof CallError && !error.foreign && [400, 413].includes(error.status);
}

function parseObject(text: string, call: Call): Fields | undefined {
  const fields = call.path.includes("/checkpoints") ? CHECKPOINT_BYTES : undefined;
  try {
    return /^\s*\{/.test(text) ? (parseResponse(text, fields) as Fields) : undefined;
  } catch {
    return undefined;
  }
}

function isComplete(call: Call, response: Fields): boolean {
  const name = `${call.method} ${call.path.split("?")[0]}`;
  const field = REQUIRED_FIELDS.find(({ route }) => route.test(name))?.field;
  if (!field) return call.path !== "/v1/return" || !("error" in response);
  // The response to a batch has one entry for each job, result or poll.
  const { jobs, results, polls } = (call.body ?? {}) as Record<string, unknown[] | undefined>;
  const [batch, value] = [jobs ?? results ?? polls, response[field]];
  return batch ? Array.isArray(value) && value.length === batch.length : value != null;
}

function describeForeign(status: number, text: string): string {
  const excerpt = JSON.stringify(redact(text.trim()).slice(0, EXCERPT_CHARS_MAX));
  return `unexpected response with status ${status}, which is not from a JobTracker: ${excerpt}; check the address and any proxy`;
}
