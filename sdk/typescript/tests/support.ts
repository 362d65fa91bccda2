/** Fixtures for the tests. Each test has its own node group in the shared cluster. */
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo, Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { type ClientOptions, JobClient, Worker, type WorkerOptions } from "raftsman";

export const run = promisify(execFile);

export function fixture(t: TestContext, clientOptions: ClientOptions = {}) {
  const nodeGroup = `test-${randomUUID()}`;
  const logged: string[] = [];
  const logger = { warn: (line: string) => logged.push(line), error: (line: string) => logged.push(line) };
  const client = new JobClient({ nodeGroup, logger, ...clientOptions });
  const workers: Worker[] = [];
  t.after(() => Promise.all([client.close(), ...workers.map((worker) => worker.close({ timeout: 0 }))]));
  const newWorker = (options: WorkerOptions = {}) => {
    const worker = new Worker({ nodeGroup, logger, concurrency: 4, ...options });
    workers.push(worker);
    return worker;
  };
  return { nodeGroup, client, newWorker, logged };
}

/** Waits for a condition. The test runner's timeout ends a wait that never succeeds. */
export async function until(condition: () => unknown): Promise<void> {
  while (!(await condition())) await setTimeout(25);
}

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}

/** Rejects with the signal's reason when it is aborted. */
export async function untilAborted(signal: AbortSignal): Promise<never> {
  if (!signal.aborted) await once(signal, "abort");
  throw signal.reason;
}

export function temporaryDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), "raftsman-test-"));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

export async function listen(server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** The members of a request body that tests look at. */
export interface Body {
  task_id?: string;
  jobs?: Body[];
  poll_number?: number;
  results?: { action: string; error: string; error_origin?: Record<string, unknown> }[];
  logs?: { lines: { text: string }[] }[];
  executions?: string[];
}

const REVOKED = { message: "the token was revoked", details: [{ domain: "raftsman", reason: "UNAUTHENTICATED" }] };
const NO_JOB = { message: "the job does not exist", details: [{ domain: "raftsman", reason: "JOB_NOT_FOUND" }] };

/** A worker takes no jobs from a leader with a lower level. */
const LEADER_LEVEL = 21;

function withLeaderLevel(reply: { stop_working_after?: string; limits?: object }): object {
  return reply.stop_working_after ? { ...reply, limits: { leader_level: LEADER_LEVEL, ...reply.limits } } : reply;
}

/** Starts a scripted JobTracker. A number that `respond` returns is an error status, and `undefined` means no response. */
export async function fakeJobTracker(t: TestContext, respond: (request: IncomingMessage, body: Body) => unknown): Promise<string> {
  const server = createServer(async (request, response) => {
    const reply = await respond(request, JSON.parse((await text(request).catch(() => "")) || "{}"));
    if (reply === 401) response.writeHead(reply).end(JSON.stringify({ error: REVOKED }));
    else if (reply === "JOB_NOT_FOUND") response.writeHead(404).end(JSON.stringify({ error: NO_JOB }));
    else if (typeof reply === "number") response.writeHead(reply).end();
    else if (reply) response.end(JSON.stringify(withLeaderLevel(reply)));
  });
  // The server stays open, because workers still leave through it after the test, but it does not keep Node alive.
  t.after(() => server.unref());
  server.on("connection", (socket) => socket.unref());
  return listen(server);
}
