/**
 * The cluster's limits for a job. An outbox row is checked against them before its insert, because the cluster sees it only after the
 * commit. A rule must never reject what the cluster accepts; tests/outbox.test.ts compares the two.
 */
import { invalidArgument } from "../errors.js";
import type { Fields } from "../http/json.js";
import { parseMilliseconds } from "../time.js";

/** Returns the problem, if there is one. The text shows no value that could be secret. */
type Rule = (value: never, job: Fields) => string | false | undefined;

const ROW_BYTES_MAX = 12 << 20;
const DAY_MS = 86_400_000;
const BACKOFF_MS_MAX = 30 * DAY_MS;
const SPAN_MS_MAX = 10 * 366 * DAY_MS;
const SCHEDULE_FIELDS = ["trigger_time", "trigger_delay", "cron", "repeat", "on_demand"];

const atMost = (count: number, max: number, unit: string) => count > max && `has ${count} ${unit}; at most ${max} are allowed`;
const wellFormed = (text: string) => !text.isWellFormed() && "contains half of a surrogate pair; cut text only between characters";
const bytes = (max: number) => (text: string) => atMost(Buffer.byteLength(text), max, "bytes") || wellFormed(text);
const printable = (text: string) => (/\p{Cc}/u.test(text) ? "contains a control character; remove it" : wellFormed(text));
const optionalName = (max: number) => (text: string) => atMost([...text].length, max, "characters") || printable(text);
const name = (text: string) => (text ? optionalName(64)(text) : "is empty; give 1 to 64 printable characters");
const between = (min: number, max: number, value: number, unit = "") =>
  (value < min || value > max) && `is ${value}${unit}; must be between ${min}${unit} and ${max}${unit}`;
const integer = (min: number, max: number) => (value: number) => between(min, max, value);

const duration =
  (min: number, max = SPAN_MS_MAX) =>
  (text: string) => {
    const ms = wholeMs(text);
    return Number.isNaN(ms) ? `"${text}" is not a duration; use milliseconds, or a string such as "30s"` : between(min, max, ms, "ms");
  };

/** The rules by the path of their field, in the order of checking. A field that is not set passes. */
const RULES = Object.entries<Rule>({
  payload: ({ length }: Buffer) => atMost(length, 1 << 20, "bytes"),
  task_id: optionalName(256),
  node_group: name,
  kind: name,
  content_type: optionalName(64),
  owner: optionalName(64),
  submit_node_group: optionalName(64),
  description: bytes(1024),
  sticky_key: bytes(256),
  "trace.traceparent": bytes(1024),
  "trace.tracestate": bytes(1024),
  priority: integer(-(2 ** 31), 2 ** 31 - 1),
  params: (params: string[][]) => atMost(params.length, 128, "entries") || bytes(64 << 10)(params.flat().join("")),
  labels: (labels: object) => atMost(Object.keys(labels).length, 8, "entries"),
  tags: (tags: string[]) => atMost(new Set(tags).size, 16, "entries"),
  "gate.name": name,
  "gate.key": (key: string) => bytes(256)(key) || printable(key),
  debounce: (_, job) => SCHEDULE_FIELDS.some((field) => job[field]) && "applies only to real-time jobs; remove it or the schedule",
  on_conflict: (policy, job) => policy === "REJECT" && Boolean(job.debounce) && "is REJECT, but debounce replaces the job; remove it",
  "debounce.delay": duration(1),
  "debounce.max_wait": (text, job) => duration(wholeMs(at(job, "debounce.delay")))(text),
  "retry.retries_max": integer(0, 10_000),
  "retry.fixed": duration(0, BACKOFF_MS_MAX),
  "retry.exponential.initial": duration(1),
  "retry.exponential.max": (text, job) => duration(wholeMs(at(job, "retry.exponential.initial")), BACKOFF_MS_MAX)(text),
  "retry.exponential.jitter_percent": integer(0, 100),
  at_most_once: (_, job) => Boolean(at(job, "retry.retries_max")) && "cannot be combined with retries; remove one of them",
  reclaims_max: integer(0, 1000),
  failure_handler: (kind: string, job) =>
    [job.kind, "sh", "raftsman.http"].includes(kind) ? `is ${kind}; name the kind of a separate function` : optionalName(64)(kind),
  trigger_delay: duration(0, Infinity),
  run_timeout: duration(1),
  start_deadline: duration(1),
  misfire_after: duration(0),
  spread: duration(1, DAY_MS),
  "repeat.interval": duration(1),
  "notify.running_longer_than": duration(1),
  "notify.no_success_for": duration(1),
  "notify.finish_within": duration(1),
});

/** Throws for the first invalid field of an encoded job, whose payload is a `Buffer`. */
export function checkRowFields(fields: Fields): void {
  const job = asChecked(fields);
  for (const [field, rule] of RULES) {
    const value = at(job, field);
    if (value != null) report(field, rule(value as never, job));
  }
  for (const [index, tag] of ((job.tags ?? []) as string[]).entries()) report(`tags[${index}]`, name(tag));
}

export function checkRowSize(text: string): void {
  report("job", bytes(ROW_BYTES_MAX)(text));
}

/** Adds the values that the cluster derives before it checks them. */
function asChecked(fields: Fields): Fields {
  const { gate, retry, params, secret_params } = fields as Record<string, Fields | undefined>;
  const backoff = retry?.exponential as Fields | undefined;
  return {
    ...fields,
    params: [...Object.entries(params ?? {}), ...Object.entries(secret_params ?? {})],
    gate: gate && { ...gate, name: gate.name ?? "" },
    retry: { ...retry, exponential: backoff && { ...backoff, max: backoff.max ?? backoff.initial } },
  };
}

function at(job: Fields, path: string): unknown {
  return path.split(".").reduce<unknown>((value, member) => Object(value)[member], job);
}

/** The addition corrects the rounding error of a decimal fraction. */
function wholeMs(text: unknown): number {
  return Math.trunc(parseMilliseconds(text) + 0.001);
}

function report(field: string, problem: ReturnType<Rule>): void {
  if (problem) throw invalidArgument(field, problem);
}
