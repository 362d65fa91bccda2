/** What all workers of a process have in common, whichever build of the package (ESM or CommonJS) has created them. */
import { createHash } from "node:crypto";
import { hostname } from "node:os";
import { performance } from "node:perf_hooks";

/** Tells the cluster in each poll which workers a crash would take down together. */
export const PROCESS_HEADER = "x-raftsman-process";

let number: string | undefined;

/** Returns a nonzero number of 63 bits. It is a hash, because threads could not agree on a random one. */
export function processNumber(): string {
  if (number) return number;
  const hash = createHash("sha256").update(`${hostname()} ${process.pid} ${performance.timeOrigin}`).digest();
  number = String((hash.readBigUInt64BE() >> 1n) | 1n);
  return number;
}

/** Returns the value of this name that both builds share, and creates it if it is the first call. */
export function shared<Value>(name: string, create: () => Value): Value {
  const globals = globalThis as Record<symbol, Value>;
  const key = Symbol.for(`raftsman.${name}`);
  globals[key] ??= create();
  return globals[key];
}
