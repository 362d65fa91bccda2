/** Suggests what to use in place of an unknown option. */

const RETENTION = "retention is a setting of the cluster";
const STALLED = "the cluster reclaims the jobs of a silent worker by itself";
const BACKOFF = 'use a duration for a fixed backoff, or { initial: "1s" } for an exponential one';
const RATE = 'use totalRate, such as "10/s"';
const STEPS = "submit a workflow with steps";

/** The equivalents of BullMQ's options. A member of an option is listed with its path. */
const BULLMQ_EQUIVALENTS = new Map(
  Object.entries({
    connection: 'use addresses, such as "127.0.0.1:5870"',
    prefix: "use nodeGroup to keep applications apart",
    queueName: "use nodeGroup",
    defaultJobOptions: "pass default options to defineJob",
    limiter: 'give the job a gate, such as gate: { name: "api", totalRate: "10/s" }',
    autorun: "a worker runs only after start or run is called",
    lockDuration: STALLED,
    lockRenewTime: STALLED,
    stalledInterval: STALLED,
    maxStalledCount: STALLED,
    useWorkerThreads: "start a thread inside the handler",
    settings: "throw Later for a custom backoff",
    telemetry: "use middleware",
    attempts: "use retries, which does not count the first attempt",
    jobId: "use taskId, or requestId for an idempotent submit",
    deduplication: "use taskId, with debounce if submits should be merged",
    repeat: "use cron or every",
    pattern: "use cron",
    tz: "use cron.timeZone",
    limit: "use every.count for a schedule, or pageSize for a list",
    startDate: "use startTime",
    endDate: "use endTime",
    lifo: "there is no LIFO order, but priority changes the order",
    removeOnComplete: RETENTION,
    removeOnFail: RETENTION,
    keepLogs: RETENTION,
    parent: STEPS,
    children: STEPS,
    "backoff.type": BACKOFF,
    "backoff.delay": BACKOFF,
    "backoff.jitter": "use jitterPercent",
    "cron.pattern": "use expression",
    "cron.tz": "use timeZone",
    "every.limit": "use count",
    "gate.max": RATE,
    "gate.duration": RATE,
    "debounce.id": "use taskId",
    "debounce.ttl": "use delay",
  }),
);

/** A longer list of options would hide the rest of the message. */
const LISTED_MAX = 20;

export function unknownOptionHint(field: string, known: readonly string[]): string {
  const name = field.slice(field.lastIndexOf(".") + 1);
  const similar = known.find((option) => option.toLowerCase() === name.replace(/[-_]/g, "").toLowerCase());
  if (similar) return `use ${similar}`;
  const equivalent = BULLMQ_EQUIVALENTS.get(field);
  if (equivalent) return `it belongs to BullMQ; ${equivalent}`;
  return known.length <= LISTED_MAX ? `the options are ${known.join(", ")}` : "the API reference lists the options";
}
