/**
 * Resolves host names, and uses a host's last good addresses while its lookup fails or is slow.
 *
 * Every connection starts a lookup or joins the one in flight, so a new answer takes effect as soon as DNS gives it. All clients share
 * the answers, which never expire.
 */
import dns, { type LookupAddress } from "node:dns";
import { isIP, type LookupFunction } from "node:net";
import { clearTimeout, performance, setTimeout } from "../timers.js";

/** A lookup that takes longer is slow, and its callers use the last answer. */
const FRESH_ANSWER_WAIT_MS = 100;
/** `lookUpAhead` repeats a lookup after this time. */
const REFRESH_AFTER_MS = 30_000;

interface Lookup {
  startedAt: number;
  isInFlight: boolean;
  /** Resolves with the error, if there is one. */
  ended: Promise<Error | null>;
}

const answers = new Map<string, LookupAddress[]>();
const latestLookups = new Map<string, Lookup>();

/** The `lookup` option of a socket. */
export const lookup: LookupFunction = (host, options, callback) => {
  void waitForLookup(host).then((error) => {
    const found = answers.get(host) ?? [];
    const [first] = found;
    if (!first) callback(error ?? new Error(`${host} has no address`), []);
    else if (options.all) callback(null, found);
    else callback(null, first.address, first.family);
  });
};

/** Looks a host up in the background, so that a failover to it does not depend on DNS. */
export function lookUpAhead(host: string): void {
  const latest = latestLookups.get(host);
  if (!isIP(host) && (!latest || performance.now() - latest.startedAt > REFRESH_AFTER_MS)) startOrJoin(host);
}

/** Returns the last good addresses of a host. */
export function lastAnswer(host: string): LookupAddress[] | undefined {
  return answers.get(host);
}

function waitForLookup(host: string): Promise<Error | null> {
  const { startedAt, ended } = startOrJoin(host);
  if (!answers.has(host)) return ended;
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, Math.max(0, startedAt + FRESH_ANSWER_WAIT_MS - performance.now()), null);
    void ended.then(resolve).then(() => clearTimeout(timer));
  });
}

function startOrJoin(host: string): Lookup {
  const latest = latestLookups.get(host);
  if (latest?.isInFlight) return latest;
  // These are the hints that Node's sockets use.
  const hints = process.platform === "win32" ? 0 : dns.ADDRCONFIG;
  const ended = new Promise<Error | null>((resolve) => {
    dns.lookup(host, { all: true, hints }, (error, found) => {
      if (!error && found.length > 0) answers.set(host, found);
      resolve(error);
    });
  });
  const started = { startedAt: performance.now(), isInFlight: true, ended };
  void ended.then(() => (started.isInFlight = false));
  latestLookups.set(host, started);
  return started;
}
