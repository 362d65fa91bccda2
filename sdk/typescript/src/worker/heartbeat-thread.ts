/** The program of the thread that lease.ts describes. It is a string, because bundlers drop separate files and rewrite functions. */
import { LONG_POLL_TIMEOUT_MS } from "../http/transport.js";

/** The indexes of the shared times. */
export const LEASE_UNTIL = 0;
export const LOOP_TICK = 1;

const CHECK_INTERVAL_MS = 200;
/** The event loop counts as blocked once it has missed a few ticks. */
const BLOCKED_MS_MIN = 300;
/** An endless chain of promise callbacks must not hold the worker's jobs forever. */
const BLOCKED_MS_MAX = 600_000;

export const HEARTBEAT_THREAD = `
const { workerData: { times, progress, port, origin }, receiveMessageOnPort } = require("node:worker_threads");
const now = () => Number(process.hrtime.bigint()) / 1e6 - origin;
const read = (index) => Number(Atomics.load(times, index));
let announced, progressAt = 0, failures = 0, isSending = false;
const sleeper = new Int32Array(new SharedArrayBuffer(4));

// The thread sleeps outside its event loop. Otherwise each announced poll would wake it, just when a job is about to start.
(function loop() {
  if (!isSending) Atomics.wait(sleeper, 0, 0, ${CHECK_INTERVAL_MS});
  void check();
  setTimeout(loop, isSending ? ${CHECK_INTERVAL_MS} : 0);
})();

async function check() {
  for (let next; (next = receiveMessageOnPort(port)); ) announced = next.message;
  if (Atomics.exchange(progress, 0, 0)) progressAt = now();
  const blockedMs = now() - read(${LOOP_TICK});
  if (!announced || isSending || blockedMs < ${BLOCKED_MS_MIN} || blockedMs > ${BLOCKED_MS_MAX}) return;
  const { poll, leaseMs, endpoints, credentials } = JSON.parse(announced);
  const until = Math.floor(progressAt + leaseMs);
  // A lease that has expired stays expired, because the cluster may have reclaimed the jobs.
  const canExtend = () => now() < read(${LEASE_UNTIL}) && read(${LEASE_UNTIL}) < until;
  if (poll.leave || !canExtend() || read(${LEASE_UNTIL}) - now() > (leaseMs * 2) / 3) return;
  isSending = true;
  const usesLastAnswer = Math.floor(failures / endpoints.length) % 2 === 0;
  const isAcknowledged = await send(endpoints[failures % endpoints.length], credentials, poll, usesLastAnswer).catch(() => false);
  isSending = false;
  if (!isAcknowledged) failures++;
  else if (canExtend()) Atomics.store(times, ${LEASE_UNTIL}, BigInt(until));
}

async function send({ scheme, host, port, ips }, { token, tls }, poll, usesLastAnswer) {
  const headers = { "content-type": "application/json", ...(token && { authorization: "Bearer " + token }) };
  const options = { host, port, ...tls, method: "POST", path: "/v1/poll", headers, agent: false, timeout: ${LONG_POLL_TIMEOUT_MS} };
  // The last good addresses need no DNS. After they have all failed, the next round looks the names up.
  if (ips && usesLastAnswer) options.lookup = (_, { all }, done) => setImmediate(done, null, ...(all ? [ips] : [ips[0].address, ips[0].family]));
  const response = await new Promise((resolve, reject) => {
    const request = require("node:" + scheme).request(options, resolve);
    request.on("error", reject).on("timeout", () => request.destroy()).end(JSON.stringify(poll));
  });
  const body = await require("node:stream/consumers").json(response);
  return response.statusCode === 200 && Boolean(body.stop_working_after);
}
`;
