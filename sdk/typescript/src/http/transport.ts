/** Retries each request on the next JobTracker, with the same body and idempotency key, until one responds. */
import type { LookupAddress } from "node:dns";
import type { LookupFunction } from "node:net";
import { CallError, isDenied } from "../errors.js";
import { Log, type Logger } from "../logger.js";
import { Cancellation, isInBackground, moveToBackground, onAbort, pause, type Signal } from "../time.js";
import { clearTimeout, performance } from "../timers.js";
import { Access, type Address, type ConnectionOptions, type Credentials } from "./access.js";
import { type Cluster, ElectionWatch, SUBSCRIBE_TIMEOUT_MS } from "./election.js";
import { AttemptTimeout, dropIdleConnections, type Exchange, exchange, type HttpResponse, LEADER_HEADER, SetupError } from "./exchange.js";
import { http, https } from "./modules.js";
import { OldJobTracker, UPGRADE_ADVICE } from "./old-servers.js";
import { type Planned, WarningLog } from "./plans.js";
import { lastAnswer, lookUpAhead, lookup } from "./resolver.js";
import { type Call, isOutage, readResponse } from "./response.js";
import { BACKOFF_MS_MAX, BACKOFF_MS_MIN, delayAfter } from "./retry.js";

export interface Request extends Call, Pick<Exchange, "onSlowDownload"> {
  method: "GET" | "POST" | "DELETE";
  /** The body, if it is already encoded. */
  json?: string;
  /** The idempotency key. Only requests that change state have one. */
  requestId?: string;
  /** The time limit, including retries. By default, there is none. */
  timeoutMs?: number;
  attemptTimeoutMs?: number;
  signal?: Signal;
  /** Ends the call once every JobTracker has been tried. */
  isSingleRound?: boolean;
  /** The request has several callers. No rejection replaces an unknown outcome. */
  isShared?: boolean;
  /** The execution that makes this submit. */
  submitter?: string;
  /** Waits until an attempt may start, and can change the request. The returned function is called when the attempt has ended. */
  admit?(): Promise<(error?: CallError) => void>;
  onRetry?: (error: CallError) => void;
}

export interface Response<T> {
  value: T;
  /** The monotonic time at which the successful attempt was sent. */
  sentAt: number;
}

/** What a client needs of a transport. */
export type Caller = Pick<Transport, "call" | "close" | "hasTokenFile">;

/** After this time without progress, the next JobTracker is tried. */
export const ATTEMPT_TIMEOUT_MS = 5000;
/** Long polls return within one second. Their limit is short, so that a frozen leader is detected quickly. */
export const LONG_POLL_TIMEOUT_MS = 2500;
/** A JobTracker that gave no response is not chosen for being the leader for this long. Only its peers may be able to reach it. */
const UNREACHABLE_MS = 300_000;
/** The extra time for a large request, which may share the link with a full window. It doubles after each timeout of a call. */
const UPLOAD_MS = 5000;
const UPLOAD_DOUBLINGS_MAX = 5;
/** A request's size adds more time. The limit leaves time for a failover within the default deadline. */
const UPLOAD_BYTES_PER_SECOND = 128 << 10;
const TRANSFER_SECONDS_MAX = 10;
/** The advice to upgrade is repeated at most this often. */
const ADVICE_INTERVAL_MS = 60_000;
/** A request of at most this size gets no extra time, and does not wait for the bytes of larger ones. */
export const SMALL_BYTES_MAX = 16 << 10;
export const IDLE_CONNECTIONS_MAX = 16;
const AGENT_OPTIONS = { keepAlive: true, maxFreeSockets: IDLE_CONNECTIONS_MAX, noDelay: true };

export class Transport {
  readonly #access: Access;
  /** Each new connection also looks up the other JobTrackers, in preparation for a failover. */
  readonly #lookup: LookupFunction = (...request) => {
    lookup(...request);
    for (const { host } of this.#access.addresses) lookUpAhead(host);
  };
  readonly #plain = new http.Agent({ ...AGENT_OPTIONS, lookup: this.#lookup });
  readonly #secure = new https.Agent({ ...AGENT_OPTIONS, lookup: this.#lookup });
  readonly #calls = new Set<Cancellation>();
  readonly #unreachableUntil = new Map<string, number>();
  /** The attempts in flight, each with the index of its address. */
  readonly #attempts = new Map<Cancellation, number>();
  readonly #elections: ElectionWatch;
  /** The addresses at which the mode `prefer` has fallen back to plain text. */
  readonly #plaintextPeers = new Set<Address>();
  #current = 0;
  readonly #log: Log;
  readonly #warnings: WarningLog;
  #nextAdviceAt = 0;
  #isClosed = false;

  constructor(options: ConnectionOptions & { logger?: Logger }) {
    this.#log = new Log(options.logger);
    this.#warnings = new WarningLog(this.#log);
    this.#access = new Access(options);
    const { addresses } = this.#access;
    this.#elections = new ElectionWatch({
      count: addresses.length,
      subscribe: (index, stream, signal) => {
        const address = addresses[index] as Address;
        const message = {
          address,
          method: "GET",
          path: "/v1/leadership",
          timeoutMs: SUBSCRIBE_TIMEOUT_MS,
          stream,
          signal,
          isBackground: true,
        };
        return this.#send(message, this.#access.credentials());
      },
      onLeader: (event) => this.#onLeader(event),
    });
  }

  get hasTokenFile(): boolean {
    return this.#access.hasTokenFile;
  }

  get settings(): string {
    return this.#access.settings;
  }

  /** Turns to the JobTracker that a transport with the same settings has found. */
  follow(other: Transport): void {
    this.#current = other.#current;
  }

  dropIdleConnections(): void {
    for (const address of this.#access.addresses) for (const agent of [this.#plain, this.#secure]) dropIdleConnections(agent, address);
  }

  /** Returns what another thread needs to reach the JobTrackers, starting with the current one. None of them exposes the token. */
  endpoints(): { endpoints: (Address & { scheme: string; ips?: LookupAddress[] })[]; credentials: Credentials } {
    const { addresses, mode } = this.#access;
    const credentials = this.#access.credentials();
    const endpoints = [...addresses.slice(this.#current), ...addresses.slice(0, this.#current)]
      .map((address) => ({ ...address, scheme: mode === "off" || this.#plaintextPeers.has(address) ? "http" : "https" }))
      .map((endpoint) => ({ ...endpoint, ips: lastAnswer(endpoint.host) }))
      .filter(({ scheme, isLoopback }) => scheme === "https" || isLoopback || !credentials.token);
    return { endpoints, credentials };
  }

  /** Rejects with a `CallError`, or with the reason of the request's signal. */
  async call<T>(request: Request): Promise<Response<T>> {
    if (this.#isClosed) throw closedError(false);
    const call = new Cancellation();
    const detach = onAbort(request.signal, () => call.abort(request.signal?.reason));
    this.#calls.add(call);
    try {
      return await this.#retry<T>(request, call);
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

  async #retry<T>(request: Request, signal: Signal): Promise<Response<T>> {
    const { addresses } = this.#access;
    const deadline = performance.now() + (request.timeoutMs ?? Infinity);
    const encoded = request.json ?? (request.body && JSON.stringify(request.body));
    const timeoutMs = request.attemptTimeoutMs ?? ATTEMPT_TIMEOUT_MS;
    let [maybeDone, backoff, setupFailures, timeouts] = [false, BACKOFF_MS_MIN, 0, 0];
    let lastResponse: CallError | undefined;
    let isIndivisible = false;
    let firstUnknown: CallError | undefined;
    for (let attempts = 1; ; attempts++) {
      const onEnd = request.admit && (await request.admit());
      const { method, path, requestId, submitter, onSlowDownload, json = encoded } = request;
      const isShared: boolean | undefined = request.isShared && !isIndivisible;
      const body = json === undefined ? undefined : Buffer.from(json);
      const index = this.#current;
      const sentAt = performance.now();
      const [address, uploadMs] = [addresses[index] as Address, uploadAllowanceMs(request, body?.length ?? 0, timeouts)];
      const attempt = new Cancellation();
      // This can change between the attempts of a call.
      const isBackground = isInBackground(request.signal);
      if (isBackground) moveToBackground(signal);
      try {
        signal.throwIfAborted();
        const response = await this.#watched(index, signal, {
          address,
          method,
          path,
          body,
          requestId,
          isShared,
          submitter,
          timeoutMs,
          deadline,
          uploadMs,
          onSlowDownload,
          isBackground,
          signal: attempt,
        });
        const value = readResponse(request, response) as T;
        this.#current = this.#findLeader(String(response.headers[LEADER_HEADER])) ?? this.#current;
        if (requestId !== undefined) this.#warnings.add(value as Planned);
        onEnd?.();
        return { value, sentAt };
      } catch (error) {
        onEnd?.(error instanceof CallError ? error : undefined);
        signal.throwIfAborted();
        if (!(error instanceof CallError)) throw error;
        maybeDone ||= requestId !== undefined && error.maybeDone;
        error.maybeDone = maybeDone;
        if (maybeDone) firstUnknown ??= error;
        if (error instanceof AttemptTimeout) timeouts++;
        if (error instanceof OldJobTracker) this.#adviseUpgrade(error);
        if (attempt.aborted && error.retryable && performance.now() < deadline) {
          attempts--;
          continue;
        }
        // A rate limit rejects a large shared batch, but this one may not split any more. Without the header, it can have any size.
        if (isShared && maybeDone && error.reason === "REQUEST_TOO_LARGE") {
          isIndivisible = true;
          continue;
        }
        // Even if this call ends here, the next one should not start at an address that has failed.
        if (index === this.#current && (isOutage(error) || error instanceof SetupError)) this.#current = (index + 1) % addresses.length;
        if (error instanceof SetupError ? ++setupFailures === addresses.length : !error.retryable)
          throw (request.isShared && firstUnknown) || error;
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

  #adviseUpgrade(error: OldJobTracker): void {
    if (performance.now() < this.#nextAdviceAt) return;
    this.#nextAdviceAt = performance.now() + ADVICE_INTERVAL_MS;
    this.#log.write("error", `${error.message}, so the request is retried; ${UPGRADE_ADVICE}`);
  }

  /** Makes an attempt, which an election or the signal of its call can abort. */
  async #watched(index: number, call: Signal, message: Exchange & { signal: Cancellation }): Promise<HttpResponse> {
    const attempt = message.signal;
    const detach = onAbort(call, () => attempt.abort());
    const timer = this.#elections.startTimer(index);
    if (message.isBackground) timer?.unref();
    this.#attempts.set(attempt, index);
    try {
      return await this.#attempt(message);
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

  async #attempt(message: Exchange): Promise<HttpResponse> {
    const credentials = this.#access.credentials();
    let response = await this.#send(message, credentials);
    if (response.status === 401) {
      const rotated = this.#access.reload();
      if (rotated.token !== credentials.token) response = await this.#send(message, rotated);
    }
    return response;
  }

  async #send(attempt: Exchange, credentials: Credentials): Promise<HttpResponse> {
    const { mode } = this.#access;
    try {
      const response = await exchange(attempt, credentials, mode === "off" ? this.#plain : this.#secure);
      this.#plaintextPeers.delete(attempt.address);
      return response;
    } catch (error) {
      if (mode === "prefer" && error instanceof SetupError && error.isPlaintextPeer) {
        this.#plaintextPeers.add(attempt.address);
        return exchange(attempt, credentials, this.#plain);
      }
      if (!attempt.signal.aborted && !attempt.stream) this.#unreachableUntil.set(attempt.address.name, performance.now() + UNREACHABLE_MS);
      throw error;
    }
  }
}

/** Whether replacing a token file or certificate would fix the error. A running worker waits for that. */
export function isCredentialError(error: unknown): error is CallError {
  return isDenied(error) || error instanceof SetupError;
}

/** A poll gets none, because it must try another connection within the lease. */
function uploadAllowanceMs(request: Request, bytes: number, timeouts: number): number {
  const isUpload = bytes > SMALL_BYTES_MAX && request.attemptTimeoutMs !== LONG_POLL_TIMEOUT_MS;
  const transferMs = 1000 * Math.min(Math.floor(bytes / UPLOAD_BYTES_PER_SECOND), TRANSFER_SECONDS_MAX);
  return isUpload ? UPLOAD_MS * 2 ** Math.min(timeouts, UPLOAD_DOUBLINGS_MAX) + transferMs : 0;
}

export function closedError(maybeDone: boolean): CallError {
  return new CallError("CLIENT_CLOSED", "the client is closed; create a new one", false, maybeDone);
}
