/** A worker's long-poll session: accepts executions, tracks them and enforces their deadlines. All times are monotonic. */
import { setMaxListeners } from "node:events";
import { CallError, Failed, isDenied, messageOf, type StopCode, Stopped } from "../errors.js";
import { type Fields, path } from "../http/json.js";
import { LEADER_LEVEL_MIN, OLD_LEADER } from "../http/old-servers.js";
import { exceedsProxyLimit, isOutage } from "../http/response.js";
import { persist } from "../http/retry.js";
import { isCredentialError, LONG_POLL_TIMEOUT_MS, type Response, type Transport } from "../http/transport.js";
import type { Log } from "../logger.js";
import { LEAVE_TIMEOUT_MS, type Member, Recent } from "../member.js";
import { abortable, milliseconds, moveToBackground } from "../time.js";
import { clearTimeout, performance, setImmediate, setTimeout, wallClock } from "../timers.js";
import { Attempts } from "./attempts.js";
import { type Completion, ExecutionScope, execute, OTHER_KINDS, type Runner, runnerFor } from "./execute.js";
import type { FailStore } from "./fail-store.js";
import type { WorkerState } from "./health.js";
import type { JobLog } from "./job-log.js";
import { Lease } from "./lease.js";
import { DEFAULT_LIMITS, mergeLimits, type PollResponse, type Push, type ReturnReason } from "./protocol.js";
import { Reporter } from "./reporter.js";
import { Samples } from "./samples.js";
import { SharedPolls } from "./shared-polls.js";
import { type StepCall, StepChannel } from "./step-channel.js";
import { isReturning } from "./stops.js";

export interface SessionSettings {
  transport: Transport;
  member: Member;
  /** Whether the identity outlasts the process. */
  hasFixedIdentity: boolean;
  runners: ReadonlyMap<string, Runner>;
  concurrency: number;
  labels?: Record<string, string>;
  blockedMax: number;
  eventLoopBlockMsMax: number;
  store?: FailStore;
  log: Log;
  onConnected(): void;
  /** The drain is over, but the session continues in the background for the functions that are still pending. */
  onDetached(): void;
  onCompleted(scope: ExecutionScope, completion: Completion): void;
  /** The cluster has ended the run for its timeout, but the function is still pending. */
  onDead(scope: ExecutionScope, completion: Completion): void;
  onFailure(error: Error): void;
}

interface Execution {
  push: Push;
  scope: ExecutionScope;
  stop: AbortController;
  log: JobLog;
  startTime: string;
  timeoutAt: number;
  /** When the worker noticed the timeout. A blocked event loop delays that. */
  timedOutAt?: number;
  /** True once it is so far past its run timeout that it no longer occupies a slot. */
  isBlocked: boolean;
  isDead?: boolean;
  /** False while it waits for an earlier attempt of its run. */
  hasStarted: boolean;
  isIsolated?: boolean;
}

interface Poll {
  poll_number: number;
  running: string[];
  owed: string[];
  draining: boolean;
  leave: boolean;
  samples?: object[];
}

const POLL_PATH = path("poll");
/** How long jobs have to stop after the drain timeout. The session then keeps the rest in the background. */
const DRAIN_GRACE_MS = 2000;
/** How long a drain waits for the first poll, whose response may have jobs to return. */
const FIRST_POLL_WAIT_MS = 1200;
/** How long to wait for an identity that is in use. The cluster may consider a killed predecessor online for this long. */
const IDENTITY_WAIT_MS = 15_000;
/** The cluster ends a run as DEAD this many grace periods after its timeout. */
const GRACES_UNTIL_DEAD = 3;
/** The cluster then sends other work, so the slot is freed before that. */
const GRACES_UNTIL_FREE = 2;
/** A new leader does not watch earlier timeouts, so the run is also failed from here. Normally it is already DEAD by then. */
const GRACES_UNTIL_FAILED = 4;

export class Session {
  readonly #closed = new AbortController();
  /** Aborts the first poll, for which a drain waits only briefly unless its response is downloading. */
  readonly #connecting = new AbortController();
  readonly #reporter: Reporter;
  readonly #lease: Lease;
  readonly #samples: Samples;
  readonly #sharedPolls: SharedPolls;
  readonly #attempts = new Attempts();
  readonly #running = new Map<string, Execution>();
  /** Executions whose functions are still pending although the cluster no longer counts them. */
  readonly #abandoned = new Set<Execution>();
  /** Recently ended executions, each with its reason if it was returned. */
  readonly #ended = new Recent<ReturnReason | undefined>();
  /** Completed executions that the cluster has delivered again. It counts one as lost after a poll has listed it and later ones do not. */
  readonly #redelivered: string[] = [];
  #limits = DEFAULT_LIMITS;
  /** The concurrency, which an operator can override. */
  #slots = 0;
  /** Whether the last poll succeeded and had no jobs. */
  #wasIdle = false;
  /** Why the credentials of the last poll were rejected, until a poll succeeds. */
  #rejection?: string;
  /** The poll in flight, until its wait has been ended. */
  #waitingPoll?: Poll;
  #hasConnected = false;
  /** Whether the last poll came from a leader that may not understand this SDK's results. */
  #hasOldLeader = false;
  #hasSeenSlowDownload = false;
  #isDraining = false;
  /** An operator's drain need not end the worker, and can be undone. */
  #isDrainedByOperator = false;
  #drainUntil = Infinity;
  #idleSince = Infinity;
  #isDetached = false;
  /** Keeps Node alive while a detached session reports a function that has ended. */
  #reportTimer?: NodeJS.Timeout;

  constructor(private readonly settings: SessionSettings) {
    const { member, log, store, transport } = settings;
    const { signal } = this.#closed;
    const send = async <T>(route: string, fields: Fields) =>
      (await transport.call<T>({ method: "POST", path: path(route), body: { ...member, ...fields }, signal, isSingleRound: true })).value;
    const receiver = {
      onAcknowledged: (execution: string, outcome: string) => this.#attempts.acknowledge(execution, outcome),
      acceptsJobs: () => this.#lease.isHeld && !this.#isDraining && !this.#isDrainedByOperator && !this.#hasOldLeader,
      onJobs: (jobs: Push[]) => this.#acceptAll(jobs),
    };
    this.#reporter = new Reporter(send, signal, log, receiver, store);
    this.#sharedPolls = SharedPolls.join(transport);
    this.#lease = new Lease(transport, log, settings.eventLoopBlockMsMax, () => this.#enforceDeadlines());
    this.#samples = new Samples(() => ({ running: this.#running.size, slots: settings.concurrency, fail_store_bytes: store?.size() ?? 0 }));
  }

  get state(): WorkerState {
    const [oldest] = this.#reporter.unacknowledged.values();
    const lease = this.#hasConnected ? { until: this.#lease.until, ms: this.#lease.ms } : undefined;
    const isDraining = this.#isDraining || this.#closed.signal.aborted;
    return { isDraining, rejection: this.#rejection, hasOldLeader: this.#hasOldLeader, lease, owedSince: oldest?.since };
  }

  /** Polls until the session has drained. Rejects if the cluster rejects the worker. */
  async run(): Promise<void> {
    this.#lease.open();
    try {
      this.#reporter.resendStored();
      for (let poll: Poll | undefined = this.#nextPoll(1); poll;) poll = await this.#poll(poll);
    } catch (error) {
      if (!this.#closed.signal.aborted) throw error;
      const cause = this.#rejection ?? "no JobTracker responded";
      if (this.#hasConnected) this.settings.log.write("error", `${cause} during shutdown, so results may be unreported`);
    } finally {
      clearTimeout(this.#reportTimer);
      this.#lease.close();
      this.#sharedPolls.leave();
      this.#closed.abort();
      for (const execution of this.#running.values()) stop(execution, "DISCONNECTED");
    }
  }

  /** Stops accepting executions, and ends the session once the running ones have finished. */
  drain(timeoutMs: number): void {
    this.#drainUntil = Math.min(this.#drainUntil, performance.now() + timeoutMs);
    this.#isDraining = true;
    this.#lease.watchDrain();
    this.#endOutdatedWait();
  }

  /** Makes the poll in flight return if the next one would announce the drain or leave. */
  #endOutdatedWait(): void {
    const poll = this.#waitingPoll;
    if (!poll || (poll.draining === this.#isDraining && poll.leave === this.#isDrained())) return;
    this.#waitingPoll = undefined;
    this.#heartbeatsFor({ ...poll, no_wait: true })();
  }

  /** A job can block before the poll is sent, so the heartbeat thread must get it before any new job's function starts. */
  #nextPoll(number: number): Poll {
    const { member, runners, concurrency, labels } = this.settings;
    const running = [...this.#running.keys(), ...this.#reporter.returning.keys()];
    const owed = [...this.#reporter.unacknowledged.keys(), ...this.#redelivered.splice(0)];
    const [kinds, draining, leave] = [[...runners.keys()], this.#isDraining, this.#isDrained()];
    const secretKinds = kinds.filter((kind) => runners.get(kind)?.definition.defaults.secretPayload);
    const hasFallback = runners.has(OTHER_KINDS);
    const { node_group, identity, start_number } = member;
    const poll = {
      node_group,
      identity,
      start_number,
      kinds: hasFallback ? [] : kinds,
      capacity: concurrency,
      labels,
      poll_number: number,
      running,
      owed,
      draining,
      leave,
      full: this.#hasOldLeader || undefined,
      continues_at_most_once: true,
      fixed_identity: this.settings.hasFixedIdentity || undefined,
      secret_kinds: secretKinds.length > 0 ? secretKinds : undefined,
      excludes_commands: (hasFallback && !runners.has("sh")) || undefined,
      failure_handler_kinds: hasFallback ? kinds.filter((kind) => runners.get(kind)?.isFailureHandler) : undefined,
    };
    this.#lease.announce(poll);
    const samples = this.#samples.forPoll(leave);
    return samples ? { ...poll, samples } : poll;
  }

  /** Sends one poll, which is also the heartbeat. Returns the next one if the session continues. */
  async #poll(poll: Poll): Promise<Poll | undefined> {
    const { concurrency, transport } = this.settings;
    this.#waitingPoll = this.#hasConnected ? poll : undefined;
    // A busy worker would make the others poll again for each job, and must not risk its lease on their request.
    const isIdle = this.#wasIdle && !poll.running.length && !poll.owed.length && !poll.draining;
    let response = isIdle ? await abortable(this.#sharedPolls.send(transport, poll), this.#closed.signal) : undefined;
    response ??= await this.#sendPoll(this.#hasConnected ? poll : { ...poll, no_wait: true });
    this.#waitingPoll = undefined;
    if (poll.leave) return undefined;
    // An aborted poll may have opened a session, which the next one leaves.
    if (!response) return this.#nextPoll(poll.poll_number + 1);
    const { value, sentAt } = response;
    if (this.#rejection) this.settings.log.write("warn", "the worker's credentials are accepted again");
    this.#rejection = undefined;
    this.#lease.renew(sentAt, milliseconds(value.stop_working_after));
    this.#limits = mergeLimits(this.#limits, value.limits);
    this.#reporter.setLimits(value.limits);
    this.#samples.applyResponse(value);
    this.#noteLeaderLevel(value.limits?.leader_level ?? 0);
    this.#isDrainedByOperator = Boolean(value.drain?.draining);
    if (value.drain?.leave) this.drain(Infinity);
    if (!this.#hasConnected) this.settings.onConnected();
    this.#hasConnected = true;
    this.#slots = value.slots || concurrency;
    this.#wasIdle = !value.jobs?.length;
    this.#acceptAll(value.jobs ?? []);
    this.#terminate(value);
    const next = this.#nextPoll(poll.poll_number + 1);
    // The new jobs' functions start in promise callbacks, which must not wait while Node prepares a request.
    if (value.jobs?.length) await new Promise((resolve) => setImmediate(resolve));
    return next;
  }

  #noteLeaderLevel(level: number): void {
    const isOld = level < LEADER_LEVEL_MIN;
    if (isOld && !this.#hasOldLeader) this.settings.log.write("error", OLD_LEADER);
    this.#hasOldLeader = isOld;
  }

  #terminate(response: PollResponse): void {
    for (const request of response.stop ?? []) {
      const execution = this.#running.get(request.execution);
      // After a block, this response can arrive before the timer has noticed the timeout.
      if (execution && performance.now() >= execution.timeoutAt) stop(execution, "TIMED_OUT");
      else stop(execution, "TERMINATED", request.reason);
    }
  }

  /** Returns a function that sends a copy of a poll in flight to renew the lease, unless such a heartbeat is in flight or was rejected. */
  #heartbeatsFor(poll: object): () => void {
    let isPaused = false;
    return async () => {
      if (isPaused) return;
      isPaused = true;
      const request = { method: "POST", path: POLL_PATH, body: { ...poll, heartbeat_only: true } } as const;
      const limits = { attemptTimeoutMs: LONG_POLL_TIMEOUT_MS, isSingleRound: true, signal: this.#closed.signal };
      try {
        const { value, sentAt } = await this.settings.transport.call<PollResponse>({ ...request, ...limits });
        this.#lease.renew(sentAt, milliseconds(value.stop_working_after));
        this.#terminate(value);
        isPaused = false;
      } catch (error) {
        // The session may have ended. The next poll reports any lasting problem.
        isPaused = !isOutage(error);
      }
    };
  }

  /** Only the first poll gives up on a foreign response or on credentials. If the identity is in use, it waits for the previous holder. */
  async #sendPoll(body: object): Promise<Response<PollResponse> | undefined> {
    const isFirstPoll = !this.#hasConnected;
    const { signal } = isFirstPoll && !this.#isDraining ? this.#connecting : this.#closed;
    const onRetry = (error: unknown) => this.#warn("poll", error);
    let identityDeadline = Infinity;
    const onError = (error: unknown) => {
      if (error instanceof CallError && error.reason === "IDENTITY_IN_USE") {
        identityDeadline = Math.min(identityDeadline, performance.now() + IDENTITY_WAIT_MS);
        if (performance.now() > identityDeadline) throw error;
      } else if (!isFirstPoll && isCredentialError(error)) this.#noteRejection(error);
      else if (isFirstPoll || !isOutage(error)) throw error;
      onRetry(error);
    };
    const heartbeat = this.#heartbeatsFor(body);
    const onSlowDownload = () => {
      // A drain waits for the response, to return its jobs.
      this.#hasSeenSlowDownload = true;
      this.#idleSince = Infinity;
      heartbeat();
    };
    const request = {
      method: "POST",
      path: POLL_PATH,
      body,
      attemptTimeoutMs: LONG_POLL_TIMEOUT_MS,
      isFirstPoll,
      signal,
      onRetry,
      onSlowDownload,
    } as const;
    try {
      return await persist(() => this.settings.transport.call<PollResponse>(request), onError, signal);
    } catch (error) {
      if (signal.aborted && !this.#closed.signal.aborted) return undefined;
      throw error;
    }
  }

  #warn(route: string, error: unknown): void {
    this.settings.log.retrying(`/v1/${route} failed: ${messageOf(error)}`);
  }

  /** The entry bypasses the limit on retry warnings, which an earlier and unrelated warning may have used up. */
  #noteRejection(error: CallError): void {
    const rejection = isDenied(error) ? "the cluster rejected the worker's token" : "the worker's TLS settings did not work";
    if (rejection === this.#rejection) return;
    this.#rejection = rejection;
    const fix = isDenied(error) ? "replace the token in tokenFile, or restart with a valid one" : "check the certificates";
    this.settings.log.write("error", `${rejection} (${error.message}), so it gets no jobs; ${fix}`);
  }

  #acceptAll(jobs: Push[]): void {
    if (this.#lease.isHeld && !this.#closed.signal.aborted) for (const push of jobs) this.#accept(push);
  }

  /** Starts an execution or returns it to the cluster. A redelivered execution is not started again. */
  #accept(push: Push): void {
    const id = push.execution;
    if (this.#running.has(id) || this.#reporter.unacknowledged.has(id) || this.#reporter.returning.has(id)) return;
    const runner = runnerFor(this.settings.runners, push);
    if (this.#ended.has(id)) {
      const reason = this.#ended.get(id);
      if (reason) this.#return(id, reason);
      else this.#redelivered.push(id);
    } else if (!runner) this.#return(id, "UNKNOWN_KIND");
    else if (this.#isDraining) this.#return(id, "DRAINING");
    else if (this.#hasOldLeader || !this.#hasFreeSlot()) this.#return(id, "NO_SLOT");
    else void this.#execute(push, runner);
  }

  #hasFreeSlot(): boolean {
    return this.#running.size < this.#slots || [...this.#running.values()].filter((other) => !other.isBlocked).length < this.#slots;
  }

  async #execute(push: Push, runner: Runner): Promise<void> {
    this.#lease.watchEventLoop();
    const log = this.#reporter.openLog(push.execution, this.#limits.biz_log_bytes_max);
    const timeoutAt = performance.now() + milliseconds(push.run_timeout || Infinity);
    const stop = new AbortController();
    const { signal } = stop;
    // A job may make any number of concurrent calls.
    setMaxListeners(0, signal);
    const channel = new StepChannel(this.#stepCall(push.execution, signal));
    const isDraining = () => this.#isDraining || this.#isDrainedByOperator;
    const scope = new ExecutionScope(push, { signal, log, channel, limits: this.#limits, member: this.settings.member, isDraining });
    const execution = {
      push,
      scope,
      log,
      timeoutAt,
      stop,
      startTime: new Date(wallClock()).toISOString(),
      isBlocked: false,
      hasStarted: false,
      isIsolated: runner.isIsolated,
    };
    this.#running.set(push.execution, execution);
    const start = () => {
      execution.hasStarted = true;
      return execute(runner, scope);
    };
    const completion = await this.#attempts.run(scope, start).catch(unstartedCompletion);
    if (this.#abandoned.delete(execution)) return;
    if (this.#isDetached && !this.#closed.signal.aborted) {
      clearTimeout(this.#reportTimer);
      this.#reportTimer = setTimeout(() => {}, LEAVE_TIMEOUT_MS);
    }
    if (isReturning(signal) && completion.outcome.action === "EXECUTE_EXCEPTION") this.#interrupt(execution);
    else this.#complete(execution, this.#isDead(execution) ? { ...completion, hasIgnoredTimeout: true } : completion);
  }

  /** Whether the cluster has already ended the run for its timeout, which a function that blocks the event loop does not notice. */
  #isDead({ timeoutAt }: Execution): boolean {
    return timeoutAt < Infinity && performance.now() >= timeoutAt + GRACES_UNTIL_DEAD * milliseconds(this.#limits.terminate_grace);
  }

  #stepCall(execution: string, jobSignal: AbortSignal): StepCall {
    const { node_group, identity } = this.settings.member;
    const send: StepCall = async (route, fields, signal) => {
      const request = { method: "POST", path: `/v1/${route}`, body: { node_group, identity, execution, ...fields }, signal } as const;
      const { value } = await this.settings.transport.call<Fields>({ ...request, isSingleRound: true });
      return value;
    };
    return (route, fields, signal = jobSignal) => {
      const onError = (error: unknown) => {
        const canSplit = exceedsProxyLimit(error) && Array.isArray(fields.items) && fields.items.length > 1;
        if (canSplit || !(isOutage(error) || isCredentialError(error))) throw error;
        this.#warn(route, error);
      };
      return persist(() => send(route, fields, signal), onError, signal);
    };
  }

  #complete({ push, scope, log, startTime }: Execution, completion: Completion): void {
    const { execution, run_id } = push;
    this.#running.delete(execution);
    this.#ended.set(execution, undefined);
    this.#samples.count(completion.outcome.action, Math.max(wallClock() - Date.parse(startTime), 0));
    this.#reporter.queueResult(
      { execution, run_id, start_time: startTime, end_time: new Date(wallClock()).toISOString(), ...completion.outcome },
      completion.origin,
      log,
    );
    this.settings.onCompleted(scope, completion);
  }

  #interrupt({ push, log, stop, hasStarted }: Execution): void {
    this.settings.log.write("warn", `${push.kind} ${push.run_id} is returned to the cluster (${stop.signal.reason.message})`);
    this.#running.delete(push.execution);
    // The other reasons requeue even an at-most-once run.
    const unstartedReason = this.#isDraining ? "DRAINING" : "NO_SLOT";
    this.#return(push.execution, hasStarted ? "INTERRUPTED" : unstartedReason, log);
  }

  #return(execution: string, reason: ReturnReason, log?: JobLog): void {
    this.#ended.set(execution, reason);
    this.#reporter.queueReturn(execution, reason, log);
  }

  /** Returns whether the session has any deadline. */
  #enforceDeadlines(): boolean {
    if (this.#running.size === 0 && !this.#isDraining) return false;
    const now = performance.now();
    const grace = milliseconds(this.#limits.terminate_grace);
    for (const execution of this.#running.values()) {
      if (now >= this.#lease.until && needsLease(execution)) stop(execution, "DISCONNECTED", this.#rejection);
      else if (now >= this.#drainUntil) stop(execution, "DRAINING");
      else if (now >= execution.timeoutAt) stop(execution, "TIMED_OUT");
      execution.isBlocked ||= now >= execution.timeoutAt + GRACES_UNTIL_FREE * grace;
      if (now >= execution.timeoutAt) execution.timedOutAt ??= now;
      if (!execution.isDead && this.#isDead(execution)) {
        execution.isDead = true;
        this.settings.onDead(execution.scope, blockedCompletion());
      }
      if (now >= (execution.timedOutAt ?? Infinity) + GRACES_UNTIL_FAILED * grace) this.#failBlocked(execution);
      else if (execution.isIsolated && now >= this.#drainUntil + DRAIN_GRACE_MS) {
        this.#abandoned.add(execution);
        this.#interrupt(execution);
      }
    }
    this.#endOutdatedWait();
    this.#idleSince = this.#isDrained() ? Math.min(this.#idleSince, now) : Infinity;
    if (now >= this.#idleSince + FIRST_POLL_WAIT_MS && !this.#hasSeenSlowDownload) this.#connecting.abort();
    const graceEnd = this.#drainUntil + DRAIN_GRACE_MS;
    if (this.#running.size > 0 && now >= graceEnd + (this.#hasUnreported() ? LEAVE_TIMEOUT_MS : 0)) this.#detach();
    if (now >= Math.min(this.#idleSince, this.#isDetached ? Infinity : graceEnd) + LEAVE_TIMEOUT_MS) this.#closed.abort();
    return true;
  }

  /** A pending function may still commit its work, so no other worker must get its run while this process lives. */
  #detach(): void {
    if (this.#isDetached) return;
    this.#isDetached = true;
    this.#lease.keepsNodeAlive = false;
    moveToBackground(this.#closed.signal);
    for (const { push } of this.#running.values())
      this.settings.log.write("warn", `${push.kind} ${push.run_id} did not stop; the worker keeps it until it ends or the process exits`);
    this.settings.onDetached();
  }

  #failBlocked(execution: Execution): void {
    this.#abandoned.add(execution);
    this.#complete(execution, blockedCompletion());
    const { blockedMax, onFailure } = this.settings;
    if (this.#abandoned.size <= blockedMax || this.#isDraining) return;
    const problem = `${this.#abandoned.size} jobs are blocked past their run timeout (blockedMax = ${blockedMax})`;
    onFailure(new CallError("TOO_MANY_BLOCKED_JOBS", `${problem}; restart the process, and pass job.signal to slow calls`, false, false));
  }

  #isDrained(): boolean {
    return this.#isDraining && !this.#running.size && !this.#hasUnreported();
  }

  #hasUnreported(): boolean {
    return this.#reporter.unacknowledged.size > 0 || this.#reporter.returning.size > 0;
  }
}

/** No other worker repeats an at-most-once run, so its job may continue while the cluster is unreachable. */
function needsLease({ push, scope, hasStarted }: Execution): boolean {
  return !(hasStarted && (push.at_most_once || scope.environment.channel.isMarked));
}

/** The end of an execution that was stopped while it waited for an earlier attempt. */
function unstartedCompletion(thrown: unknown): Completion {
  return { outcome: { action: "EXECUTE_EXCEPTION", error: messageOf(thrown) }, thrown };
}

/** The run gets no retry, because that would run concurrently with the blocked function. */
function blockedCompletion(): Completion {
  const thrown = new Failed("did not stop after its run timeout");
  return { outcome: { action: "EXECUTE_FAILED", error: thrown.message }, thrown, hasIgnoredTimeout: true };
}

/** Only the first request has an effect. */
function stop(execution: Execution | undefined, code: StopCode, detail?: string): void {
  if (execution && !execution.stop.signal.aborted) execution.stop.abort(new Stopped(code, detail));
}
