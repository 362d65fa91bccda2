/** Converts options to the fields of the API's `Job` and `Step`. `null` is passed on, because it resets a field in an update. */
import { invalidArgument } from "./errors.js";
import { type Fields, snakeCase } from "./http/json.js";
import { type Breaker, EXCLUSIVE_OPTIONS, type GateLimits, hasSecretSteps, type JobOptions } from "./options.js";
import { formatDuration, parseMilliseconds } from "./time.js";

/** One function for each option, which returns the fields that the option sets. */
export type Encoders<Options> = { [Name in keyof Options]-?: (value: NonNullable<Options[Name]>) => Fields };

const DURATION_FIELDS = [
  ...["interval", "initial", "max", "delay", "max_wait", "running_longer_than", "no_success_for", "finish_within"],
  ...["probe_initial", "probe_max", "give_up_after"],
];

const JOB_ENCODERS: Encoders<JobOptions> = {
  nodeGroup: (node_group) => ({ node_group }),
  taskId: (task_id) => ({ task_id }),
  onConflict: (on_conflict) => ({ on_conflict }),
  params: (params) => ({ params }),
  secretParams: (secret_params) => ({ secret_params }),
  secretPayload: (secret_payload) => (secret_payload ? { secret_payload } : {}),
  priority: (priority) => ({ priority }),
  contentType: (content_type) => ({ content_type }),
  at: (time) => ({ trigger_time: timestamp(time) }),
  delay: (delay) => ({ trigger_delay: duration(isNegative(delay) ? 0 : delay) }),
  cron: (cron) => ({ cron: typeof cron === "string" ? { expression: cron } : message(cron) }),
  every: (every) => ({
    repeat: message(
      typeof every === "object"
        ? every && { ...every, fixedDelay: every.fixedDelay || undefined, countRuns: every.countRuns ?? undefined }
        : { interval: every },
    ),
  }),
  startTime: (time) => ({ start_time: timestamp(time) }),
  endTime: (time) => ({ end_time: timestamp(time) }),
  spread: (spread) => ({ spread: duration(spread) }),
  onDemand: (on_demand) => (on_demand ? { on_demand } : {}),
  allowOverlap: (allow) => ({ rely_on_previous_cycle: !allow }),
  misfire: (rule) => ({ misfire: typeof rule === "number" ? { catch_up: rule } : rule && { [rule.toLowerCase()]: {} } }),
  misfireAfter: (after) => ({ misfire_after: duration(after) }),
  closeFailures: (close_failures) => ({ close_failures }),
  retries: (retries_max) => ({ retry: { retries_max } }),
  backoff: (delay) => ({ retry: delay && typeof delay === "object" ? { exponential: message(delay) } : { fixed: duration(delay) } }),
  timeout: (timeout) => ({ run_timeout: duration(timeout) }),
  startDeadline: (deadline) => ({ start_deadline: duration(deadline) }),
  atMostOnce: (at_most_once) => (at_most_once ? { at_most_once } : {}),
  failureHandler: (failure_handler) => ({ failure_handler }),
  reclaimsMax: (reclaims_max) => ({ reclaims_max }),
  gate(gate) {
    // Without the explicit null, an update would declare this gate with the limits of the job's previous gate.
    if (typeof gate === "string") return { gate: { name: gate, limits: null } };
    if (gate === null) return { gate };
    const { name, ...limits } = gate;
    return { gate: { name, limits: encodeGateLimits(limits) } };
  },
  gateKey: (key) => ({ gate: { key } }),
  debounce: (debounce) => ({ debounce: message(typeof debounce === "object" ? debounce : { delay: debounce }) }),
  labels: (labels) => ({ labels }),
  stickyKey: (sticky_key) => ({ sticky_key }),
  feedbackGroup: (submit_node_group) => ({ submit_node_group, need_feedback: Boolean(submit_node_group) }),
  needFeedback: (need_feedback) => ({ need_feedback }),
  trace: (trace) => ({ trace }),
  description: (description) => ({ description }),
  owner: (owner) => ({ owner }),
  tags: (tags) => ({ tags }),
  notify: (notify) => ({ notify: message(notify) }),
  steps(steps) {
    // The cluster would take a job with an empty list for a plain job.
    if (!steps?.length) throw invalidArgument("steps", "the list is empty; a workflow needs at least one step");
    return { steps: steps.map((step) => step.fields) };
  },
  onFailure: (on_failure) => ({ on_failure }),
  shards: (shards) => (shards === "auto" ? { auto_shards: true } : { shards }),
  broadcast: (broadcast) => (broadcast ? { broadcast } : {}),
  parallel: (parallel) => ({ parallel }),
  tolerate: (tolerate) => ({ tolerate: tolerate === "all" ? -1 : tolerate }),
  maySpawn: (targets) => ({ may_spawn: [...new Map(spawnTargets(targets).map((target) => [JSON.stringify(target), target])).values()] }),
};

const JOB_ENCODER_ENTRIES = Object.entries(JOB_ENCODERS);

/** Encodes job options, and further options that `extra` describes. The caller has checked their names and types. */
export function encodeOptions<Extra = object>(options: object, extra?: Encoders<Extra>): Fields {
  const values = options as Fields;
  const encoders: [string, (value: never) => Fields][] = extra ? Object.entries({ ...JOB_ENCODERS, ...extra }) : JOB_ENCODER_ENTRIES;
  for (const group of EXCLUSIVE_OPTIONS) {
    const [first, second] = group.filter((name) => (values[name] ?? false) !== false);
    if (second) throw invalidArgument(second, `cannot be combined with ${first}; pass only one of them`);
  }
  const fields: Fields = {};
  for (const [name, encode] of encoders) {
    if (values[name] === undefined) continue;
    for (const [field, value] of Object.entries(encode(values[name] as never))) {
      // Several options contribute to `retry` and to `gate`.
      fields[field] = fields[field] && typeof value === "object" ? { ...(fields[field] as Fields), ...value } : value;
    }
  }
  return fields;
}

/** Encodes the options of a job, as opposed to those of a step. */
export function encodeJob(options: JobOptions): Fields {
  const fields = encodeOptions(options);
  if (hasSecretSteps(options)) fields.secret_payload = true;
  return fields;
}

/** Encodes an update. Unlike a submit, it also names the options that it switches off. */
export function encodeChanges(changes: { [Name in keyof JobOptions]?: JobOptions[Name] | null }): Fields {
  const fields = encodeJob(changes as JobOptions);
  if (changes.secretPayload !== undefined) fields.secret_payload ??= false;
  const { fixedDelay, countRuns } = Object(changes.every);
  if (changes.atMostOnce !== undefined) fields.at_most_once = Boolean(changes.atMostOnce);
  if (fixedDelay !== undefined) (fields.repeat as Fields).fixed_delay = Boolean(fixedDelay);
  if (countRuns !== undefined) (fields.repeat as Fields).count_runs = countRuns;
  return fields;
}

export function encodeGateLimits({ breaker, ...limits }: GateLimits): Fields {
  return { ...message(limits), breaker: breaker == null ? undefined : encodeBreaker(breaker) };
}

function encodeBreaker(breaker: number | Breaker): Fields {
  if (typeof breaker === "number") return { failures: breaker };
  const { failures, probe, giveUpAfter } = breaker;
  const { initial, max } = typeof probe === "object" ? (probe ?? {}) : { initial: probe, max: probe };
  return { failures, ...message({ probeInitial: initial, probeMax: max, giveUpAfter }) };
}

/** Encodes an object whose members have the names of the API's fields in camel case. */
export function message(value: object): Fields {
  const entries = Object.entries(value ?? {}).map(([name, member]) => {
    const field = snakeCase(name);
    return [field, DURATION_FIELDS.includes(field) && typeof member === "number" ? duration(member) : member];
  });
  return value && Object.fromEntries(entries);
}

function duration(value: number | string): string {
  return value === null ? value : formatDuration(value);
}

/** Text that is not a duration is left for the cluster to reject. */
function isNegative(value: number | string): boolean {
  return typeof value === "string" ? value.startsWith("-") && !Number.isNaN(parseMilliseconds(value.slice(1))) : value < 0;
}

function timestamp(time: Date): string {
  return time === null ? time : time.toISOString();
}

/** A definition adds its own targets, because a descendant can only narrow the list. */
function spawnTargets(targets: JobOptions["maySpawn"], parentGroup?: string): Fields[] {
  return (targets ?? []).flatMap((target) => {
    const { nodeGroup = parentGroup, maySpawn, steps }: JobOptions = "defaults" in target ? target.defaults : target;
    const nested = (steps ?? []).flatMap((step) => stepTargets(step.fields, nodeGroup));
    return [{ kind: target.kind, node_group: nodeGroup }, ...spawnTargets(maySpawn, nodeGroup), ...nested];
  });
}

/** Returns the targets that an encoded step and its descendants need. */
function stepTargets({ kind, node_group, steps = [], may_spawn = [] }: Fields, parentGroup: unknown): Fields[] {
  const group = node_group ?? parentGroup;
  const nested = [...(steps as Fields[]), ...(may_spawn as Fields[])].flatMap((child) => stepTargets(child, group));
  return kind ? [{ kind, node_group: group }, ...nested] : nested;
}
