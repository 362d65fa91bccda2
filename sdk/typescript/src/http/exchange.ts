/** One HTTP request to one JobTracker, and the conversion of its failures to errors. */
import type { Agent, ClientRequest, IncomingHttpHeaders, IncomingMessage } from "node:http";
import { CallError, messageOf } from "../errors.js";
import { PROCESS_HEADER, processNumber } from "../process.js";
import { onAbort, type Signal } from "../time.js";
import { performance } from "../timers.js";
import type { Address, Credentials } from "./access.js";
import { http, https } from "./modules.js";
import { type AttemptLimits, ProgressTimer } from "./progress-timer.js";

/** Pass it on as it is, because each copy by a spread measurably delays a lone job. */
export interface Exchange extends AttemptLimits {
  address: Address;
  method: string;
  path: string;
  body?: Buffer;
  requestId?: string;
  isShared?: boolean;
  submitter?: string;
  signal: Signal;
  stream?: EventStream;
  /** The exchange does not keep Node alive. */
  isBackground?: boolean;
  /** Called at intervals while a slow response makes progress. */
  onSlowDownload?: () => void;
}

/** Reads a successful response line by line. `timeoutMs` then limits only the wait for its headers. */
export interface EventStream {
  readTimeoutMs: number;
  /** An exception ends the exchange. */
  onLine(line: string, headers: IncomingHttpHeaders): void;
}

/** Names the leader in a follower's responses. */
export const LEADER_HEADER = "x-raftsman-leader";

export interface HttpResponse {
  status: number;
  headers: IncomingHttpHeaders;
  text: string;
}

/** A TLS or token problem that prevents the connection. Retrying at once does not help. */
export class SetupError extends CallError {
  constructor(
    message: string,
    readonly isPlaintextPeer = false,
  ) {
    super("NO_JOBTRACKER", message, false, false);
  }
}

/** An attempt that made no progress, or reached its caller's deadline. */
export class AttemptTimeout extends CallError {}

/** A larger body is written in pieces of this size, each of which counts as progress. */
const PIECE_BYTES = 64 << 10;
/** It is short because the leader may close a worker's session after three silent seconds. */
const SLOW_DOWNLOAD_INTERVAL_MS = 500;

/** Sends the request. It rejects with a `CallError` if there is no complete response. */
export function exchange(message: Exchange, credentials: Credentials, agent: Agent): Promise<HttpResponse> {
  const { address, method, path, body, requestId, isShared, submitter, signal, stream, isBackground, onSlowDownload } = message;
  const isTls = agent instanceof https.Agent;
  if (credentials.token && !isTls && !address.isLoopback) {
    return Promise.reject(new SetupError(`cannot send a token to ${address.name} in plain text; use TLS (https://, RAFTSMAN_CA_FILE)`));
  }
  const headers: Record<string, string> = {};
  if (body !== undefined) Object.assign(headers, { "content-type": "application/json", "content-length": String(body.length) });
  if (requestId) headers["idempotency-key"] = requestId;
  if (isShared) headers["x-raftsman-shared"] = "1";
  if (submitter) headers["x-raftsman-submitter"] = submitter;
  if (path === "/v1/poll" || path === "/v1/polls") headers[PROCESS_HEADER] = processNumber();
  if (credentials.token) headers.authorization = `Bearer ${credentials.token}`;
  let cleanUp = () => {};
  return new Promise<HttpResponse>((resolve, reject) => {
    let wasSent = false;
    const options = { host: address.host, port: address.port, agent, method, path, headers };
    const request = isTls ? https.request({ ...options, ...credentials.tls }) : http.request(options);
    const fail = (error: Error) => {
      reject(connectionError(address, error, wasSent));
      request.destroy();
    };
    request.on("error", fail);
    request.on("socket", (socket) => {
      if (isBackground) socket.unref();
      wasSent = request.reusedSocket || !socket.connecting;
      if (!wasSent) socket.once(isTls ? "secureConnect" : "connect", () => (wasSent = true));
    });
    request.on("response", (response) => {
      const chunks: Buffer[] = [];
      timer.noteReceived();
      if (stream && response.statusCode === 200) {
        timer.stop();
        request.setTimeout(stream.readTimeoutMs, () => fail(new Error("the stream is silent")));
        readLines(response, stream, fail);
      } else {
        let reportedAt = performance.now();
        response.on("data", (chunk) => {
          chunks.push(chunk);
          timer.noteReceived();
          if (!onSlowDownload || performance.now() - reportedAt < SLOW_DOWNLOAD_INTERVAL_MS) return;
          reportedAt = performance.now();
          onSlowDownload();
        });
      }
      response.on("error", fail);
      response.on("end", () =>
        resolve({ status: response.statusCode ?? 0, headers: response.headers, text: Buffer.concat(chunks).toString() }),
      );
    });
    const onTimeout = (silentMs: number) => {
      const problem = `no response from ${address.name} (timed out after ${Math.round(silentMs)} ms)`;
      reject(new AttemptTimeout("NO_JOBTRACKER", problem, true, wasSent));
      request.destroy();
      dropIdleConnections(agent, address);
    };
    const timer = new ProgressTimer(message, onTimeout, { keepsNodeAlive: !isBackground });
    writeBody(request, body, timer);
    const detach = onAbort(signal, () => fail(new Error("aborted")));
    cleanUp = () => {
      timer.stop();
      detach();
    };
  }).finally(() => cleanUp());
}

function writeBody(request: ClientRequest, body: Buffer | undefined, timer: ProgressTimer): void {
  if (!body || body.length <= PIECE_BYTES) {
    request.end(body);
    return;
  }
  request.write(body.subarray(0, PIECE_BYTES), (error) => {
    timer.noteSent();
    if (!error) writeBody(request, body.subarray(PIECE_BYTES), timer);
  });
}

/** If the server behind an address has vanished, each of its pooled connections would cost another timeout. */
export function dropIdleConnections(agent: Agent, { host, port }: Address): void {
  for (const [name, sockets = []] of Object.entries(agent.freeSockets)) {
    if (name.startsWith(`${host}:${port}:`)) for (const socket of [...sockets]) socket.destroy();
  }
}

function readLines(response: IncomingMessage, stream: EventStream, fail: (error: Error) => void): void {
  let unfinished = "";
  response.setEncoding("utf8").on("data", (chunk: string) => {
    const lines = (unfinished + chunk).split("\n");
    unfinished = lines.pop() ?? "";
    try {
      for (const line of lines) stream.onLine(line, response.headers);
    } catch (error) {
      fail(error as Error);
    }
  });
}

function connectionError(address: Address, error: NodeJS.ErrnoException, wasSent: boolean): CallError {
  const code = error.code ?? "";
  const handshake = `the TLS handshake with ${address.name} failed`;
  if (/wrong version number|packet length too long/.test(error.message))
    return new SetupError(`${handshake}: the server does not use TLS`, true);
  if (/ALERT/.test(code) || /ssl.*alert/i.test(error.message)) {
    return new SetupError(`${handshake} (${code}); if the server requires a client certificate, set certFile and keyFile`);
  }
  if (/CERT|UNABLE_TO_/.test(code)) {
    return new SetupError(`${handshake}: its certificate is not trusted (${error.message}); set caFile or RAFTSMAN_CA_FILE to its CA`);
  }
  return new CallError("NO_JOBTRACKER", `no response from ${address.name} (${messageOf(error) || code})`, true, wasSent);
}
