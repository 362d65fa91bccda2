/** The requests that register and declare schedules. A registration never runs an unchanged schedule again. */
import { isDeepStrictEqual } from "node:util";
import { jsonCodec } from "../codecs.js";
import { CallError } from "../errors.js";
import { type Fields, path, toRecord } from "../http/json.js";
import { POSITIONS } from "../http/levels.js";
import { warningsOf } from "../http/plans.js";
import { findRoundedNumber } from "../numbers.js";
import { type Duration, formatDuration, milliseconds } from "../time.js";
import type { Api } from "./api.js";
import type { PreparedJob, Submitter } from "./submit.js";

export interface TaskKey {
  nodeGroup: string;
  taskId: string;
}

export interface Registration {
  /** The schedule's key after the client's middleware. */
  task?: TaskKey;
  /** Why the schedule has no occurrence left, if it was skipped. */
  skipped?: string;
  /** The job set whose files also define the schedule. */
  jobSet?: string;
}

export interface Declaration {
  pruned?: TaskKey[];
  missing?: TaskKey[];
  renewAfter: string;
}

/** What a job and a step have in common. */
interface Work {
  contentType?: string;
  payload?: Buffer;
  params?: Record<string, string>;
  steps?: StepSpec[];
}

interface StepSpec extends Work, Fields {
  after?: string[];
  when?: string;
  onlyIf?: Fields;
}

interface Spec extends TaskKey, Work {
  kind: string;
  repeat?: { interval: string; count?: number; firstTime?: Date; fixedDelay?: boolean; countRuns?: boolean };
  endTime?: Date;
}

interface StoredJob {
  spec: Spec;
  jobSet?: string;
  endTime?: Date;
  run?: { runId: string };
  counts?: Record<string, number>;
}

/** The fields of a step that say what runs and that the cluster stores as given. It rewrites others, such as retries and gates. */
const STEP_FIELDS = [
  "kind",
  "nodeGroup",
  "payloadFrom",
  "approval",
  "signal",
  "optional",
  "itemsFrom",
  "shards",
  "autoShards",
  "broadcast",
];

class ScheduleFinished extends Error {}

export class Registrations {
  constructor(
    private readonly api: Api,
    private readonly submitter: Submitter,
  ) {}

  async register(job: PreparedJob, signal: AbortSignal): Promise<Registration> {
    let task: TaskKey | undefined;
    let jobSet: string | undefined;
    const reconcile = async (fields: Fields) => {
      const spec = toRecord<Spec>(JSON.parse(JSON.stringify(fields)));
      task = { nodeGroup: spec.nodeGroup, taskId: spec.taskId };
      const stored = await this.#read(spec, signal);
      jobSet = stored?.jobSet;
      if (!dependsOnStoredJob(spec)) return fields;
      const kept =
        stored && haveSamePayload(stored.spec, spec) ? { ...fields, payload_base64: stored.spec.payload?.toString("base64") } : fields;
      if (await this.#hasFinished(kept, spec, stored, signal)) throw new ScheduleFinished("it has reached its count or end time");
      // A changed repeat job keeps its next time and its count.
      const continues = stored && spec.repeat && (await this.api.supports(POSITIONS, { signal }));
      return continues ? { ...kept, on_conflict: "CONTINUE" } : kept;
    };
    try {
      await this.submitter.one(job, { signal }, reconcile);
      return { task, jobSet };
    } catch (error) {
      if (error instanceof ScheduleFinished || hasNoOccurrence(error)) return { skipped: error.message };
      throw error;
    }
  }

  async declare(set: string, keys: TaskKey[], pruneAfter: Duration | undefined, signal: AbortSignal): Promise<Declaration> {
    const tasks = keys.map(({ nodeGroup, taskId }) => ({ node_group: nodeGroup, task_id: taskId }));
    const body = { tasks, prune_after: pruneAfter && formatDuration(pruneAfter) };
    return this.api.ask(path("job-sets", set, "declare"), body, { signal });
  }

  /** Whether a new token file would solve the problem. A missing role is a mistake in the deployment, which waiting would hide. */
  mayBeRotation(error: CallError): boolean {
    return this.api.transport.hasTokenFile && error.reason === "UNAUTHENTICATED";
  }

  /** Whether a submit would start a repeat job again that has had all its occurrences. The cluster itself rejects such a cron job. */
  async #hasFinished(fields: Fields, spec: Spec, stored: StoredJob | undefined, signal: AbortSignal): Promise<boolean> {
    if (!spec.repeat || (stored && !stored.endTime)) return false;
    if (spec.endTime && spec.endTime.getTime() < Date.now()) return true;
    if (!stored) return false;
    const planned = await this.api.planSubmit(fields, { signal });
    return planned ? warningsOf(planned).some(({ code }) => code === "REPEATS_FINISHED_SCHEDULE") : hasFinishedAs(spec, stored);
  }

  /** A failure is ignored if the stored job matters only for a warning. */
  async #read(spec: Spec, signal: AbortSignal): Promise<StoredJob | undefined> {
    const { nodeGroup, taskId, kind } = spec;
    try {
      return (await this.api.read<{ job: StoredJob }>(path("groups", nodeGroup, "tasks", taskId), { signal })).job;
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      if (error.reason === "JOB_NOT_FOUND" || !dependsOnStoredJob(spec)) return undefined;
      // The cluster's message lists the roles that may read a job, which are not enough.
      if (error.reason === "PERMISSION_DENIED")
        error.message = `registering schedules needs the submitter role, and a scope that includes the node group "${nodeGroup}" and the kind "${kind}"`;
      throw error;
    }
  }
}

function dependsOnStoredJob({ payload, repeat }: Spec): boolean {
  return Boolean(payload?.length || repeat);
}

/** Ignores the order of keys and the layout of JSON. */
function haveSamePayload(...specs: [Work, Work]): boolean {
  const [first = Buffer.alloc(0), second = Buffer.alloc(0)] = specs.map(({ payload }) => payload);
  if (first.equals(second)) return true;
  try {
    const areJson = specs.every(({ contentType }) => contentType === jsonCodec.contentType);
    const areEqual = areJson && isDeepStrictEqual(jsonCodec.decode(first, ""), jsonCodec.decode(second, ""));
    return areEqual && ![first, second].some((json) => findRoundedNumber(json.toString(), "decimals"));
  } catch {
    // A payload that cannot be read exactly counts as changed.
    return false;
  }
}

/** Compares the work of the steps of two jobs or steps, in any order. */
function haveSameSteps({ steps: first = [] }: Work, { steps: second = [] }: Work): boolean {
  const essence = ({ params = {}, after = [], when = "", onlyIf = {}, ...step }: StepSpec) => [
    STEP_FIELDS.map((field) => step[field] || undefined),
    params,
    new Set(after),
    /FAILURE|ALWAYS/.exec(when.toUpperCase())?.[0],
    { field: "", ...onlyIf },
  ];
  const isSame = (a: StepSpec, b: StepSpec) =>
    a.name === b.name && isDeepStrictEqual(essence(a), essence(b)) && haveSamePayload(a, b) && haveSameSteps(a, b);
  return first.length === second.length && first.every((a) => second.some((b) => isSame(a, b)));
}

/** Whether an ended job is this schedule after its last occurrence, on a cluster that has no dry runs. */
function hasFinishedAs(spec: Spec, stored: StoredJob): boolean {
  const { repeat, endTime } = spec;
  if (!repeat || !stored.spec.repeat || !haveSamePayload(stored.spec, spec) || !haveSameSteps(stored.spec, spec)) return false;
  const essence = ({
    kind,
    params = {},
    repeat: { interval, count = 0, firstTime, fixedDelay = false, countRuns = false } = repeat,
  }: Spec) => [{ kind, params, count, fixedDelay, countRuns }, milliseconds(interval), repeat.firstTime && firstTime];
  // The job's state does not show whether it was cancelled early, because it is that of the last run.
  const reachedCount = occurrencesOf(stored) >= (repeat.count || Infinity);
  const reachedEnd =
    Number(stored.spec.endTime) === Number(endTime) && Number(stored.endTime) + milliseconds(repeat.interval) >= Number(endTime);
  return (reachedCount || reachedEnd) && isDeepStrictEqual(essence(stored.spec), essence(spec));
}

/** Also uses the number of the last run, because the counts cover only the runs that are still retained. */
function occurrencesOf({ counts = {}, run }: StoredJob): number {
  const retained = Object.values(counts).reduce((sum, count) => sum + count, 0);
  return Math.max(retained, run ? Number(run.runId.split("/")[1]) + 1 + (counts.skipped ?? 0) : 0);
}

/** An older cluster sends no reasons, so its texts are matched. Any further violation is still an error. */
function hasNoOccurrence(error: unknown): error is CallError {
  if (!(error instanceof CallError) || error.reason !== "INVALID_ARGUMENT") return false;
  if (error.fieldReasons.some(Boolean)) return error.fieldReasons.every((reason) => reason === "NO_OCCURRENCE");
  return error.message.match(/leaves no occurrence|never fires after/g)?.length === error.fields.length;
}
