/** Retries each request on the next JobTracker, with the same body and idempotency key, until one responds. */
import * as http from "node:http";
import * as https from "node:https";
import { CallError, isDenied } from "../errors.js";
import { Log, type Logger } from "../logger.js";
import { onAbort, pause } from "../time.js";
import { Access, type Address, type ConnectionOptions } from "./access.js";
import { type Cluster, ElectionWatch, SUBSCRIBE_TIMEOUT_MS } from "./election.js";
import { type Exchange, exchange, type HttpResponse, LEADER_HEADER, SetupError } from "./exchange.js";
import { type Planned, WarningLog } from "./plans.js";
import { type Call, isOutage, readResponse } from "./response.js";
import { BACKOFF_MS_MAX, BACKOFF_MS_MIN, delayAfter } from "./retry.js";

export interface Request extends Call {
  method: "GET" | "POST" | "DELETE";
  /** The body, if it is already encoded. */
  json?: string;
  /** The idempotency key. Only requests that change state have one. */
  requestId?: string;
  /** The time limit, including retries. By default, there is none. */
  timeoutMs?: number;
  attemptTimeoutMs?: number;
  signal?: AbortSignal;
  /** Ends the call once every JobTracker has been tried. */
  isSingleRound?: boolean;
  /** The request has several callers. It is retried only while its outcome is unknown, and no rejection replaces that outcome. */
  isShared?: boolean;
  onRetry?: (error: CallError) => void;
}

export interface Response<T> {
  value: T;
  /** The monotonic time at which the successful attempt was sent. */
  sentAt: number;
}

/** The time that a JobTracker has to respond before the next one is tried. */
export const ATTEMPT_TIMEOUT_MS = 5000;
/** Long polls return within one second. Their limit is short, so that a frozen leader is detected quickly. */
export const LONG_POLL_TIMEOUT_MS = 2500;
/** A JobTracker that gave no response is not chosen for being the leader for this long. Only its peers may be able to reach it. */
const UNREACHABLE_MS = 300_000;
const AGENT_OPTIONS = { keepAlive: true, maxFreeSockets: 16, noDelay: true };

export class Transport {
  readonly #access: Access;
  readonly #plain = new http.Agent(AGENT_OPTIONS);
  readonly #secure = new https.Agent(AGENT_OPTIONS);
  readonly #calls = new Set<AbortController>();
  readonly #unreachableUntil = new Map<string, number>();
  /** The attempts in flight, each with the index of its address. */
  readonly #attempts = new Map<AbortController, number>();
  readonly #elections: ElectionWatch;
  #current = 0;
  readonly #warnings: WarningLog;
  #isClosed = false;

  constructor(options: ConnectionOptions & { logger?: Logger }) {
    this.#warnings = new WarningLog(new Log(options.logger));
    this.#access = new Access(options);
    const { addresses } = this.#access;
    this.#elections = new ElectionWatch({
      count: addresses.length,
      subscribe: (index, stream, signal) => {
        const request = { method: "GET", path: "/v1/leadership", timeoutMs: SUBSCRIBE_TIMEOUT_MS, stream, signal };
        return this.#send({ ...request, address: addresses[index] as Address, credentials: this.#access.credentials() });
      },
      onLeader: (event) => this.#onLeader(event),
    });
  }

  get hasTokenFile(): boolean {
    return this.#access.hasTokenFile;
  }

  /** Rejects with a `CallError`, or with the reason of the request's signal. */
  async call<T>(request: Request): Promise<Response<T>> {
    if (this.#isClosed) throw closedError(false);
    const call = new AbortController();
    const detach = onAbort(request.signal, () => call.abort(request.signal?.reason));
    this.#calls.add(call);
    try {
      return await this.#retry<T>(request, call.signal);
    } finally {
      detach();
      this.#calls.delete(call);
    }
  }

  /** Aborts the calls in flight and closes all connections. */
  close(): void {
    this.#isClosed = true;
    for (const call of this.#calls) call.abort(closedError(true));
    this.#elections.stop();
    this.#plain.destroy();
    this.#secure.destroy();
  }

  async #retry<T>(request: Request, signal: AbortSignal): Promise<Response<T>> {
    const { addresses } = this.#access;
    const { method, path, requestId, isShared } = request;
    const deadline = performance.now() + (request.timeoutMs ?? Infinity);
    const json = request.json ?? (request.body && JSON.stringify(request.body));
    const body = json === undefined ? undefined : Buffer.from(json);
    let [maybeDone, backoff, setupFailures] = [false, BACKOFF_MS_MIN, 0];
    let lastResponse: CallError | undefined;
    let firstFailure: CallError | undefined;
    for (let attempts = 1; ; attempts++) {
      signal.throwIfAborted();
      const index = this.#current;
      const sentAt = performance.now();
      const timeoutMs = Math.min(Math.max(deadline - sentAt, 1), request.attemptTimeoutMs ?? ATTEMPT_TIMEOUT_MS);
      const attempt = new AbortController();
      try {
        const response = await this.#watched(index, attempt, { method, path, body, requestId, isShared, timeoutMs, signal });
        const value = readResponse(request, response) as T;
        this.#current = this.#findLeader(String(response.headers[LEADER_HEADER])) ?? this.#current;
        if (requestId !== undefined) this.#warnings.add(value as Planned);
        return { value, sentAt };
      } catch (error) {
        signal.throwIfAborted();
        if (!(error instanceof CallError)) throw error;
        maybeDone ||= requestId !== undefined && error.maybeDone;
        error.maybeDone = maybeDone;
        if (attempt.signal.aborted && error.retryable && performance.now() < deadline) {
          attempts--;
          continue;
        }
        // Even if this call ends here, the next one should not start at an address that has failed.
        if (index === this.#current && (isOutage(error) || error instanceof SetupError)) this.#current = (index + 1) % addresses.length;
        firstFailure ??= error;
        if (isShared && !(maybeDone && error.retryable)) throw Object.assign(firstFailure, { maybeDone });
        if (error instanceof SetupError ? ++setupFailures === addresses.length : !error.retryable) throw error;
        if (error.status) lastResponse = error;
        const triedAll = attempts % addresses.length === 0;
        const wait = delayAfter(error, triedAll ? backoff : 0);
        // An attempt without enough time for a response would turn a certain "not applied" into an unknown outcome.
        if (performance.now() + wait + BACKOFF_MS_MIN >= deadline) throw Object.assign(lastResponse ?? error, { maybeDone });
        if (triedAll) {
          if (request.isSingleRound) throw error;
          request.onRetry?.(error);
          [backoff, setupFailures] = [Math.min(2 * backoff, BACKOFF_MS_MAX), 0];
        }
        await pause(wait, signal);
      }
    }
  }

  /** Makes an attempt that an election can abort through `attempt`. */
  async #watched(
    index: number,
    attempt: AbortController,
    request: Omit<Exchange, "address" | "agent" | "credentials">,
  ): Promise<HttpResponse> {
    const detach = onAbort(request.signal, () => attempt.abort());
    const timer = this.#elections.startTimer(index);
    this.#attempts.set(attempt, index);
    try {
      return await this.#attempt({ ...request, address: this.#access.addresses[index] as Address, signal: attempt.signal });
    } finally {
      this.#attempts.delete(attempt);
      clearTimeout(timer);
      detach();
    }
  }

  /** Moves the waiting attempts to the leader or, after an election, at least to the JobTracker that reported it. */
  #onLeader({ leader, witness, isElection }: Parameters<Cluster["onLeader"]>[0]): void {
    const target = this.#findLeader(leader) ?? (isElection ? witness : undefined);
    if (target === undefined) return;
    this.#current = target;
    // After an election, even the new leader may still be waiting for a request that it forwarded to the old one.
    for (const [attempt, index] of this.#attempts) if (isElection || index !== target) attempt.abort();
  }

  /** Returns the index of the configured address that equals an advertised one, unless that JobTracker was unreachable. */
  #findLeader(leader: string): number | undefined {
    const index = this.#access.addresses.findIndex((address) => address.name === leader);
    const isReachable = index === this.#current || performance.now() >= (this.#unreachableUntil.get(leader) ?? 0);
    return index >= 0 && isReachable ? index : undefined;
  }

  async #attempt(attempt: Omit<Exchange, "agent" | "credentials">): Promise<HttpResponse> {
    const credentials = this.#access.credentials();
    let response = await this.#send({ ...attempt, credentials });
    if (response.status === 401) {
      const rotated = this.#access.reload();
      if (rotated.token !== credentials.token) response = await this.#send({ ...attempt, credentials: rotated });
    }
    return response;
  }

  async #send(attempt: Omit<Exchange, "agent">): Promise<HttpResponse> {
    const { mode } = this.#access;
    try {
      return await exchange({ ...attempt, agent: mode === "off" ? this.#plain : this.#secure });
    } catch (error) {
      if (mode === "prefer" && error instanceof SetupError && error.isPlaintextPeer) return exchange({ ...attempt, agent: this.#plain });
      if (!attempt.signal.aborted && !attempt.stream) this.#unreachableUntil.set(attempt.address.name, performance.now() + UNREACHABLE_MS);
      throw error;
    }
  }
}

/** Whether replacing a token file or certificate would fix the error. A running worker waits for that. */
export function isCredentialError(error: unknown): error is CallError {
  return isDenied(error) || error instanceof SetupError;
}

function closedError(maybeDone: boolean): CallError {
  return new CallError("CLIENT_CLOSED", "the client is closed; create a new one", false, maybeDone);
}
