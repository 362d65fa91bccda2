/** What workers and feedback listeners have in common as members of a node group. */

import { randomBytes, randomInt } from "node:crypto";
import { hostname } from "node:os";
import * as is from "./checks/values.js";

/** The fields that identify a member in each of its requests. */
export interface Member {
  node_group: string;
  identity: string;
  /** The incarnation id, which distinguishes restarts under one identity. */
  start_number: number;
}

export const DRAIN_TIMEOUT_MS = 25_000;
/** How long a member that has finished its work waits for an unresponsive cluster before it shuts down anyway. */
export const LEAVE_TIMEOUT_MS = 4000;
/** A response that was already in flight can deliver finished work again, so this many ids are remembered. */
const REMEMBERED_MAX = 16_384;

/** Checks the options of `close`. */
export function checkCloseOptions(options: unknown): void {
  is.checkOptions(options, { timeout: is.timeLimit, signal: is.signal }, "to close without waiting, pass { timeout: 0 }");
}

export function newMember(nodeGroup: string, identity: string): Member {
  return { node_group: nodeGroup, identity, start_number: randomInt(1, 2 ** 48) };
}

export function generateIdentity(): string {
  return `${hostname().slice(0, 40)}-${process.pid}-${randomBytes(3).toString("hex")}`;
}

/** A map that keeps at least the latest `REMEMBERED_MAX` entries. It evicts in bulk, because deleting a `Map`'s oldest entries is slow. */
export class Recent<Value> {
  #newer = new Map<string, Value>();
  #older = new Map<string, Value>();

  has(key: string): boolean {
    return this.#newer.has(key) || this.#older.has(key);
  }

  get(key: string): Value | undefined {
    return (this.#newer.has(key) ? this.#newer : this.#older).get(key);
  }

  set(key: string, value: Value): void {
    if (this.#newer.size >= REMEMBERED_MAX) [this.#older, this.#newer] = [this.#newer, new Map()];
    this.#newer.set(key, value);
  }
}
