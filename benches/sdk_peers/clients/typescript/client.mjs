// The client of the TypeScript SDK and of BullMQ. ../../client.py describes its arguments and commands.
import { AsyncLocalStorage } from "node:async_hooks";
import { randomBytes } from "node:crypto";
import { createInterface } from "node:readline";
import { setImmediate, setTimeout as sleep } from "node:timers/promises";

const [system, address, group, ...numbers] = process.argv.slice(2);
const [producerCount, concurrency, backlog, padBytes, logLines] = numbers.map(Number);

const AWAITS = 500_000;
let client;

/** Each function starts the worker of a queue, and returns the function that submits a job to it. */
const systems = {
  async raftsman(group, handle) {
    const { defineJob, JobClient, Worker } = await import("raftsman");
    const noop = defineJob("noop", { nodeGroup: group });
    const run = async (job) => {
      handle(job.payload);
      for (let line = 0; line < logLines; line++) job.log("a line of the job's log");
    };
    await new Worker({ addresses: address, concurrency }).handle(noop, run).start();
    client ??= new JobClient({ addresses: address });
    return (payload) => client.submit(noop, payload);
  },
  async bullmq(group, handle) {
    const queue = await startBullMq(group, handle);
    return (payload) => queue.add("noop", payload);
  },
  /** WAIT blocks the queue's connection, so the jobs that were added together share one. */
  async "bullmq-wait"(group, handle) {
    const { Redis } = await import("ioredis");
    const redis = new Redis(address);
    const queue = await startBullMq(group, handle, redis);
    let nextWait;
    const wait = () => {
      nextWait = undefined;
      return redis.call("WAIT", 1, 0);
    };
    return async (payload) => {
      await queue.add("noop", payload);
      nextWait ??= setImmediate().then(wait);
      await nextWait;
    };
  },
};

async function startBullMq(group, handle, queueConnection) {
  const { Queue, Worker } = await import("bullmq");
  const [host, port] = address.split(":");
  const connection = { host, port: Number(port) };
  await new Worker(group, async (job) => handle(job.data), { connection, concurrency }).waitUntilReady();
  return new Queue(group, { connection: queueConnection ?? connection });
}

const noise = randomBytes(padBytes ? 6 << 20 : 1).toString("base64");
/** The producers that wait for room in the backlog. */
const waiting = [];
let [submitted, started, idSum, isLoading, producers] = [0, 0, 0, false, []];

const submit = await systems[system](group, handle);

function handle({ id, sent, pad }) {
  if (sent) console.log(performance.now() - sent);
  if (pad.length !== padBytes) throw new Error(`job ${id} has a damaged payload`);
  started++;
  idSum += id;
  waiting.shift()?.();
}

function send(sent, submitToQueue = submit) {
  const id = submitted++;
  const offset = (id * padBytes) % (noise.length - padBytes);
  return submitToQueue({ id, sent, pad: noise.slice(offset, offset + padBytes) });
}

async function produce() {
  while (isLoading) await (submitted - started < backlog ? send(0) : new Promise((resolve) => waiting.push(resolve)));
}

const commands = {
  load() {
    isLoading = true;
    producers = Array.from({ length: producerCount }, produce);
  },
  count: () => console.log(started),
  async drain() {
    isLoading = false;
    await Promise.all(producers);
    while (started < submitted) await sleep(10);
    console.log(submitted, started, idSum);
  },
  probe: () => void send(performance.now()),
  async queues(count) {
    for (let number = 0; number < count; number++) await send(0, number ? await systems[system](`${group}${number}`, handle) : submit);
    console.log(submitted);
  },
  storage: () => new AsyncLocalStorage().enterWith({}),
  async awaits() {
    const before = process.cpuUsage();
    for (let number = 0; number < AWAITS; number++) await (async () => number)();
    const { user, system } = process.cpuUsage(before);
    console.log(Math.round((1000 * (user + system)) / AWAITS));
  },
  heap() {
    globalThis.gc();
    console.log(process.memoryUsage().heapUsed);
  },
};

console.log("ready");
for await (const line of createInterface(process.stdin)) {
  const [command, argument] = line.split(" ");
  await commands[command](Number(argument));
}
process.exit();
