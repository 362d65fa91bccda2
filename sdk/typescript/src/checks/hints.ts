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
    maxStalledCount: "use the job option reclaimsMax",
    useWorkerThreads: "use handleIsolated, which runs the handler in a child process",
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

const DURATION = 'in milliseconds or as a string such as "30s"';

/**
 * What the other Raftsman SDKs, RQ, Dramatiq, BullMQ, River and Celery call our options. An entry applies only where its option exists,
 * and the first such entry wins. The spellings are in lower case, without separators.
 */
const SPELLINGS: [option: string, advice: string, spellings: string][] = [
  ["nodeGroup", "nodeGroup", "queue queues queuename group"],
  ["taskId", "taskId, or requestId for an idempotent submit", "id jobid key messageid unique uniqueopts uniquekey"],
  ["requestId", "requestId", "idempotencykey"],
  ["retries", "retries, which does not count the first attempt", "retry maxretries retriesmax maxretrytimes attempts maxattempts"],
  ["backoff", `backoff, ${DURATION}`, "retrydelay retryinterval retrybackoff retrypolicy"],
  ["backoff", `backoff: { initial, max }, each ${DURATION}`, "minbackoff maxbackoff retrydelaymax"],
  ["backoff", "backoff: { initial, jitterPercent }", "retryjitterpercent jitter"],
  ["drainTimeout", `drainTimeout, ${DURATION}`, "shutdowntimeout softstoptimeout stoptimeout"],
  ["requestTimeout", `requestTimeout, ${DURATION}`, "patience timeout"],
  ["timeout", `timeout, ${DURATION}`, "runtimeout jobtimeout timelimit softtimelimit timeoutms"],
  ["startDeadline", `startDeadline, ${DURATION}`, "ttl maxage expires"],
  ["delay", `delay, ${DURATION}`, "triggerdelay countdown runin enqueuein delayms"],
  ["at", "at, which is a Date", "runat triggertime scheduledat enqueueat eta"],
  ["every", `every, ${DURATION}`, "interval repeatinterval"],
  ["every", "every: { interval, count, firstTime, fixedDelay, countRuns }", "count firsttime fixeddelay countruns"],
  ["cron", "cron", "schedule cronstring cronexpression expression"],
  ["cron", "cron: { expression, timeZone, dst, calendar, shift }", "timezone dst calendar shift"],
  ["timeZone", "timeZone", "tz"],
  ["debounce", `debounce: { delay, maxWait }, each ${DURATION}`, "debouncemaxwait debounceatmost"],
  ["allowOverlap", "allowOverlap, which means the opposite", "relyonprevcycle relyonpreviouscycle"],
  ["feedbackGroup", "feedbackGroup", "feedback feedbackto submitnodegroup submittergroup"],
  ["params", "params, whose values are strings", "param meta metadata"],
  ["secretParams", "secretParams", "secretparam secrets"],
  ["secretPayload", "secretPayload or secretParams", "secret"],
  ["priority", "priority, where a smaller number runs first", "atfront"],
  ["trace", "trace: { traceparent, tracestate }", "traceparent tracestate"],
  ["notify", "notify, as in notify: { failuresInARow: 3 }", "notifyonfailure notifyfailuresinarow notifyonrecovery notifyreporton"],
  ["notify", `notify, as in notify: { finishWithin }, ${DURATION}`, "notifyrunninglongerthan notifynosuccessfor notifyfinishwithin"],
  ["steps", "steps", "workflow dependson"],
  ["shards", 'shards, which is a number or "auto"', "autoshards fanout"],
  ["gate", "gate: { name, breaker }", "breaker circuitbreaker"],
  ["gate", 'gate: { name, concurrency, totalRate: "10/s" }', "gatelimits ratelimit"],
  ["probe", `probe: { initial, max }, each ${DURATION}`, "probeinitial probemax"],
  ["failures", "failures", "threshold"],
  ["concurrency", "concurrency", "slots capacity threads workers maxworkers workerthreads processes"],
  ["resultsDir", "resultsDir", "failstore datadir"],
  ["identity", "identity", "name"],
  ["childMemoryMaxMiB", "childMemoryMaxMiB", "maxmemoryperchild"],
  ["onFailure", "the worker's onFailure", "onerror errorhandler exceptionhandlers"],
  ["addresses", 'addresses, such as "127.0.0.1:5870"', "address addr url host broker"],
  ["includeFailed", "includeFailed", "failed"],
  ["after", "after", "cursor"],
  ["levelMin", "logPage({ after })", "after cursor"],
];

/** A longer list of options would hide the rest of the message. */
const LISTED_MAX = 20;

export function unknownOptionHint(field: string, known: readonly string[]): string {
  const name = field
    .slice(field.lastIndexOf(".") + 1)
    .replace(/[-_]/g, "")
    .toLowerCase();
  const similar = known.find((option) => option.toLowerCase() === name);
  // Python and its libraries count in seconds.
  if (similar) return /delay|timeout|deadline|.after$|blockmax/.test(name) ? `use ${similar}, ${DURATION}` : `use ${similar}`;
  const equivalent = BULLMQ_EQUIVALENTS.get(field);
  if (equivalent) return `it belongs to BullMQ; ${equivalent}`;
  const [, advice] = SPELLINGS.find(([option, , spellings]) => known.includes(option) && spellings.split(" ").includes(name)) ?? [];
  if (advice) return `use ${advice}`;
  if (field === "transaction") return "pass it to submit or submitMany";
  if (["resultttl", "failurettl"].includes(name)) return RETENTION;
  return known.length <= LISTED_MAX ? `the options are ${known.join(", ")}` : "the API reference lists the options";
}
