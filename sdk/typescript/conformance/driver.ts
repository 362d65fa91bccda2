/** The conformance driver. sdk/conformance/README.md describes its commands and events. */
import { AsyncResource } from "node:async_hooks";
import {
  bytesCodec,
  CallError,
  defineJob,
  Failed,
  type Feedback,
  JobClient,
  type JobContext,
  type JobFailure,
  type JobOptions,
  Later,
  prepareJob,
  type RunFailure,
  type SubmittedJob,
  step,
  Worker,
} from "../src/index.js";
import { namedCalls } from "./calls.js";
import { type Command, checkpointCalls, runScript } from "./checkpoints.js";
import { submitExamples } from "./examples.js";
import { PLACES } from "./places.js";
import { addSchedule, serveTypedJobs, typedJob } from "./typed.js";

const client = new JobClient({ outbox: async (rows: string[], row) => rows.push(row) });
const shutdown = new AbortController();
/** The receivers of commands for running jobs and feedback handlers, by execution id or run id. */
const inboxes = new Map<string, (command: Command) => void>();
const runningJobs = new Map<string, JobContext<Uint8Array>>();
let identity: string | undefined;
let latestWorker: Worker;

const write = (line: object) => process.stdout.write(`${JSON.stringify(line)}\n`);
const base64 = (bytes: Uint8Array) => Buffer.from(bytes).toString("base64");
const rawJob = (kind: string, atMostOnce?: boolean, secretPayload?: boolean, failureHandler?: string) =>
  defineJob(kind, { payloadCodec: bytesCodec, resultCodec: bytesCodec, atMostOnce, secretPayload, failureHandler });

function toError(error: unknown): object {
  if (!(error instanceof CallError)) return { error: { message: String(error) } };
  const { reason, message, retryable, maybeDone, fields } = error;
  return { error: { reason, message, retryable, maybe_done: maybeDone, fields } };
}

function chain(message?: string, ...causes: string[]): Error {
  return new Error(message, causes.length ? { cause: chain(...causes) } : {});
}

function toBreaker({ failures, probe_initial: initial, probe_max: max, give_up_after: giveUpAfter }: Command) {
  return { failures, probe: { initial, max }, giveUpAfter };
}

function toArguments(job: Command) {
  const options: JobOptions = {
    taskId: job.task_id,
    nodeGroup: job.node_group,
    params: job.params,
    priority: job.priority,
    delay: job.delay,
    secretPayload: job.secret_payload,
    cron: job.cron && { expression: job.cron, timeZone: job.time_zone },
    gate: job.gate && (job.gate.breaker ? { name: job.gate.name, breaker: toBreaker(job.gate.breaker) } : job.gate.name),
    gateKey: job.gate?.key,
    every: job.every && { interval: job.every, fixedDelay: job.fixed_delay, countRuns: job.count_runs },
    atMostOnce: job.at_most_once,
    failureHandler: job.failure_handler,
    reclaimsMax: job.reclaims_max,
    debounce: job.debounce,
    steps: job.steps?.map(({ name, kind, signal, at_most_once }: Command) =>
      step(name, kind ? rawJob(kind) : null, { signal, atMostOnce: at_most_once }),
    ),
    retries: job.max_retries,
    backoff: job.retry_delay,
    feedbackGroup: job.feedback_group,
    onConflict: job.on_conflict,
    trace: job.traceparent && { traceparent: job.traceparent },
  };
  const payload = job.payload_bytes ? Buffer.alloc(job.payload_bytes, "x") : Buffer.from(job.payload_base64 ?? "", "base64");
  return [rawJob(job.kind ?? "workflow"), payload, options] as const;
}

function submitted(job: Pick<SubmittedJob, "id" | "outcome"> | Error): object {
  return job instanceof Error ? toError(job) : { job_id: job.id, outcome: job.outcome };
}

const calls: Record<string, (command: Command) => Promise<object>> = {
  ...checkpointCalls(client),
  call: async (command) => namedCalls(client, toArguments)[command.name]?.(command) ?? Promise.reject(new Error("unknown call")),
  async submit({ job, timeout, request_id: requestId }) {
    const [definition, payload, options] = toArguments(job);
    return submitted(await client.submit(definition, payload, { ...options, requestId, requestTimeout: timeout }));
  },
  async submit_burst({ job, count, keys = 1, order, close, timeout }) {
    const [definition, payload, options] = toArguments(job);
    const sender = close ? new JobClient() : client;
    const submits = Array.from({ length: count }, (_, index) =>
      sender.submit(definition, payload, {
        ...options,
        taskId: `${job.task_id}-${order === "debounce" ? index % keys : index}`,
        params: { index: String(index) },
        requestTimeout: timeout,
        ...(order === "gate" && { gate: { name: "ordered", ordered: true }, gateKey: String(index % keys) }),
        ...(order === "debounce" && { debounce: "1h" }),
      }),
    );
    write({ event: "burst_started" });
    const [outcomes] = await Promise.all([Promise.allSettled(submits), close && sender.close()]);
    const errors = outcomes.flatMap((outcome) => (outcome.status === "rejected" ? [toError(outcome.reason)] : []));
    return { succeeded: count - errors.length, ...errors[0] };
  },
  async submit_many({ jobs, timeout }) {
    const prepared = jobs.map((job: Command) => prepareJob(...toArguments(job)));
    return { jobs: (await client.submitMany(prepared, { requestTimeout: timeout })).map(submitted) };
  },
  async outbox_json({ job }) {
    const [definition, payload, options] = toArguments(job);
    const transaction: string[] = [];
    await client.submit(definition, payload, { ...options, transaction });
    return { json: transaction[0] };
  },
  async submit_examples({ node_group }) {
    await submitExamples(client, node_group);
    return {};
  },
  async result({ job_id, timeout }) {
    const { state, result, error } = await client.job(job_id).wait({ timeout });
    return { state, result_base64: base64(result), failure: error };
  },
  async submit_typed({ node_group: nodeGroup, task_id: taskId, kind, value }) {
    const { definition, build } = typedJob(kind);
    return submitted(await client.submit(definition, build(value), { nodeGroup, taskId }));
  },
  async result_typed({ job_id, kind, timeout }) {
    const { definition, describe } = typedJob(kind);
    return { value: describe(await client.job(job_id, definition).result({ timeout })) };
  },
  async emit({ execution, items }) {
    await runningJobs.get(execution)?.emit(items);
    return {};
  },
  async inputs({ execution }) {
    // The empty name selects all predecessors, and the step makes their results bytes.
    const all = { ...step("all", rawJob("input")), name: "" };
    const inputs = [];
    for await (const input of runningJobs.get(execution)?.inputs(all) ?? [])
      inputs.push({ step: input.step, result_base64: base64(await input.result()) });
    return { inputs };
  },
  health: async () => latestWorker.health,
  cancel: async ({ job_id, timeout }) => ({ outcome: await client.job(job_id).cancel({ requestTimeout: timeout }) }),
  terminate: async ({ job_id, run_id, reason, timeout }) => ({
    outcome: await client.job(job_id).terminate({ runId: run_id, reason, requestTimeout: timeout }),
  }),
};

/** A job function that follows the suite's commands, even after it has been asked to stop. */
function work(job: JobContext<Uint8Array>, failure?: RunFailure): Promise<Uint8Array> {
  const execution = String(job.fencingToken);
  runningJobs.set(execution, job);
  const details = { run_id: job.runId, task_id: job.taskId, kind: job.kind, params: job.params, attempt: job.attempt };
  write({
    event: "began",
    execution,
    fencing_token: execution,
    ...details,
    node_group: job.nodeGroup,
    retries_left: job.retriesLeft,
    payload_base64: base64(job.payload),
    traceparent: job.trace?.traceparent,
    failure: failure && {
      ...failure,
      run_id: failure.runId,
      job_id: failure.jobId,
      task_id: failure.taskId,
      outcome_unknown: failure.outcomeUnknown,
    },
  });
  if (!job.params.unwatched) {
    const { signal } = job;
    const reportStop = () => write({ event: "asked_to_stop", execution, reason: signal.reason.message });
    if (signal.aborted) reportStop();
    else signal.addEventListener("abort", reportStop);
  }
  return new Promise<Uint8Array>((resolve, reject) => {
    const follow = async (command: Command) => {
      if (command.do === "script") await runScript(job, command.calls, write);
      else if (command.do === "log") job.log(command.text, command.level);
      else if (command.do === "progress") job.progress(command.done ?? command.percent, command.total, command.message);
      else if (command.place) PLACES[command.place]?.(command.error);
      else if (command.do === "throw" || command.action === "EXECUTE_EXCEPTION") reject(chain(command.error, ...(command.causes ?? [])));
      else if (command.action === "EXECUTE_FAILED") reject(new Failed(command.error));
      else if (command.action === "EXECUTE_LATER") reject(new Later(command.error, command.retry_after));
      else resolve(Buffer.from(command.result_base64 ?? "", "base64"));
    };
    const followInJob = AsyncResource.bind(follow);
    let pending = Promise.resolve();
    inboxes.set(execution, (command) => {
      pending = pending.then(() => followInJob(command));
      pending.catch(reject);
    });
  }).finally(() => write({ event: "returned", execution }));
}

function onFailure({ job, error, cause, retriesLeft }: JobFailure): void {
  write({ event: "failed", execution: String(job.fencingToken), cause, error: (error as Error).message, retries_left: retriesLeft });
}

function handleFeedback({ runId, success, attempt, result }: Feedback): Promise<void> {
  write({ event: "feedback", run_id: runId, success, attempt, result_base64: base64(result) });
  return new Promise((resolve, reject) => {
    inboxes.set(runId, (command) => (command.do === "heard" ? resolve() : reject(new Error(command.error))));
  });
}

async function runWorker(command: Command): Promise<void> {
  const { node_group: nodeGroup, identity, slots: concurrency, results_dir: resultsDir, drain_timeout: drainTimeout } = command;
  // The validators of the typed jobs always reject missing fields.
  const { schedule_set: scheduleSet, prune_after: pruneAfter, retry_undecodable: retryUndecodable } = command;
  const options = { scheduleSet, pruneAfter, retryUndecodable, enforceAtMostOnce: command.enforce_at_most_once, onFailure };
  const worker = new Worker({ nodeGroup, identity, concurrency, resultsDir, drainTimeout, ...options });
  latestWorker = worker;
  for (const schedule of command.schedules ?? []) addSchedule(worker, schedule);
  if (command.typed) serveTypedJobs(worker, write);
  else if (!command.kinds?.length) worker.handleFallback(work, { payloadCodec: bytesCodec, resultCodec: bytesCodec });
  else for (const kind of command.kinds) worker.handle(rawJob(kind, command.at_most_once, command.secret_payload), work);
  for (const kind of command.failure_handlers ?? [])
    worker.handleFailure(rawJob(kind, command.at_most_once, command.secret_payload, `${kind}.failed`), work);
  const workers = [worker];
  if (command.also) {
    const second = new Worker({
      nodeGroup: command.also.node_group,
      identity: command.also.identity,
      concurrency,
      drainTimeout,
      onFailure,
    });
    for (const kind of command.kinds) second.handle(rawJob(kind, command.at_most_once), work);
    workers.push(second);
  }
  const ready = Promise.all(workers.map((each) => each.start())).then(() => shutdown.signal.aborted || write({ event: "ready" }));
  try {
    await Promise.all([ready, ...workers.map((each) => each.run({ signal: shutdown.signal, processSignals: [] }))]);
    write({ event: "left" });
  } catch (error) {
    write({ event: "left", ...toError(error) });
  }
  if (shutdown.signal.aborted && !command.outlives_worker) process.exit(0);
}

/** `node:readline` also ends a line at U+2028 and U+2029, which a JSON string may contain unescaped. */
async function* inputLines(): AsyncGenerator<string> {
  let unfinished = "";
  for await (const chunk of process.stdin.setEncoding("utf8")) {
    const lines = (chunk as string).split("\n");
    lines[0] = unfinished + lines[0];
    unfinished = lines.pop() ?? "";
    yield* lines;
  }
}

process.on("SIGTERM", () => shutdown.abort());

for await (const line of inputLines()) {
  const command = JSON.parse(line);
  const call = calls[command.do];
  if (call)
    void call(command)
      .catch(toError)
      .then((response) => write({ answer: command.call, ...response }));
  else if (command.do === "client") identity = command.identity;
  else if (command.do === "listen") client.listen(command.group, handleFeedback, { identity });
  else if (command.do === "tasktracker") void runWorker(command);
  else inboxes.get(command.execution ?? command.run_id)?.(command);
}
process.exit(0);
