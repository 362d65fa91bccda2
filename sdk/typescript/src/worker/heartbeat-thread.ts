/** The program of the thread that heartbeats.ts describes. It is a string, because bundlers drop separate files and rewrite functions. */
import { LONG_POLL_TIMEOUT_MS } from "../http/transport.js";
import { PROCESS_HEADER } from "../process.js";

const CHECK_INTERVAL_MS = 200;
/** The event loop counts as blocked once it has missed a few ticks. */
const BLOCKED_MS_MIN = 300;

export const HEARTBEAT_THREAD = `
const { workerData: { loopTick, port, origin, processNumber }, receiveMessageOnPort } = require("node:worker_threads");
const now = () => Number(process.hrtime.bigint()) / 1e6 - origin;
const read = (shared) => Number(Atomics.load(shared, 0));
const leases = new Map();
let sending = 0;

// The thread sleeps outside its event loop. Otherwise each announced poll would wake it, just when a job is about to start.
(function loop() {
  while (sending === 0) {
    const tick = Atomics.load(loopTick, 0);
    Atomics.wait(loopTick, 0, tick, Math.max(Number(tick) + ${BLOCKED_MS_MIN} - now(), ${CHECK_INTERVAL_MS}));
    check();
  }
  setTimeout(() => (check(), loop()), ${CHECK_INTERVAL_MS});
})();

function check() {
  for (let next; (next = receiveMessageOnPort(port)); ) {
    const { id, until, pollNumber, blockMsMax, announced } = next.message;
    if (until) leases.set(id, { until, pollNumber, blockMsMax, failures: 0, isSending: false });
    else if (announced) leases.get(id).announced = announced;
    else leases.delete(id);
  }
  const blockedMs = now() - read(loopTick);
  if (blockedMs < ${BLOCKED_MS_MIN}) return;
  for (const lease of leases.values()) if (lease.announced && !lease.isSending && blockedMs <= lease.blockMsMax) void extend(lease);
}

async function extend(lease) {
  const { poll, leaseMs, endpoints, credentials } = JSON.parse(lease.announced);
  const until = Math.floor(now() + leaseMs);
  // A lease that has expired stays expired, because the cluster may have reclaimed the jobs.
  const canExtend = () => now() < read(lease.until) && read(lease.until) < until;
  if (poll.leave || !canExtend() || read(lease.until) - now() > (leaseMs * 2) / 3) return;
  lease.isSending = true;
  sending++;
  const usesLastAnswer = Math.floor(lease.failures / endpoints.length) % 2 === 0;
  // With "full", the cluster gives new jobs to other processes.
  const body = { ...poll, poll_number: Math.max(poll.poll_number, read(lease.pollNumber)), full: true };
  const status = await send(endpoints[lease.failures % endpoints.length], credentials, body, usesLastAnswer).catch(() => 0);
  lease.isSending = false;
  sending--;
  if (status !== 200) lease.failures++;
  else if (canExtend()) Atomics.store(lease.until, 0, BigInt(until));
}

async function send({ scheme, host, port, ips }, { token, tls }, poll, usesLastAnswer) {
  const headers = { "content-type": "application/json", "${PROCESS_HEADER}": processNumber, ...(token && { authorization: "Bearer " + token }) };
  const options = { host, port, ...tls, method: "POST", path: "/v1/poll", headers, agent: false, timeout: ${LONG_POLL_TIMEOUT_MS} };
  // The last good addresses need no DNS. After they have all failed, the next round looks the names up.
  if (ips && usesLastAnswer) options.lookup = (_, { all }, done) => setImmediate(done, null, ...(all ? [ips] : [ips[0].address, ips[0].family]));
  const response = await new Promise((resolve, reject) => {
    const request = require("node:" + scheme).request(options, resolve);
    request.on("error", reject).on("timeout", () => request.destroy()).end(JSON.stringify(poll));
  });
  const body = await require("node:stream/consumers").json(response);
  return response.statusCode === 200 && !body.stop_working_after ? 0 : response.statusCode;
}
`;
