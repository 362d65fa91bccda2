/** The management of gates, which limit the concurrency and the rate of runs per key. */

import { GATE_CHECKS } from "../checks/jobs.js";
import * as is from "../checks/values.js";
import { encodeGateLimits } from "../encode.js";
import { invalidArgument } from "../errors.js";
import { type Fields, path, query } from "../http/json.js";
import type { GateLimits } from "../options.js";
import { type Api, CALL_CHECKS, type CallOptions, CHANGE_CHECKS, type ChangeOptions } from "./api.js";

/** A gate and its current use. */
export interface GateStatus {
  name: string;
  nodeGroup: string;
  limits?: GateLimits;
  revision: number;
  /** True if a job declared the limits, and false if an operator set them. */
  declared: boolean;
  permits: number;
  readyRuns: number;
  activeRuns: number;
  activeKeys: number;
  /** The number of keys whose breaker has tripped. */
  trippedKeys?: number;
}

/** The limits of one key that differ from those of its gate. */
export interface KeyLimits extends Pick<GateLimits, "concurrency" | "rate" | "burst"> {
  /** The key's share of the permits when keys compete, from 1 (the default) to 1,000. */
  weight?: number;
}

/** The state of one key of a gate. */
export interface GateKeyStatus {
  key: string;
  permits: number;
  readyRuns: number;
  /** The limit that applies to the key. */
  concurrency?: number;
  holderRunIds?: string[];
  haltedByRunId?: string;
  /** The key's override. */
  limits?: KeyLimits;
  /** Set while the key's breaker is tripped. */
  breaker?: BreakerStatus;
}

/** The state of a breaker that has tripped. */
export interface BreakerStatus {
  tripTime: Date;
  /** The earliest start of the next probe. It is undefined while a probe executes, and after the breaker has given up. */
  nextProbeTime?: Date;
  /** The run that executes as a probe, if there is one. */
  probeRunId?: string;
  gaveUp?: boolean;
  lastError?: string;
}

/** A gate with its most notable keys. */
export interface GateDetails {
  gate: GateStatus;
  /** The key that the call asked for. */
  key?: GateKeyStatus;
  busiestKeys?: GateKeyStatus[];
  mostDelayedKeys?: GateKeyStatus[];
  haltedKeys?: GateKeyStatus[];
  trippedKeys?: GateKeyStatus[];
  overriddenKeys?: GateKeyStatus[];
}

const KEY_CHECKS: is.Checks<KeyLimits> = { concurrency: is.integer, rate: is.string, burst: is.integer, weight: is.integer };

/** The gates of one node group. Changes require the operator role. */
export class Gates {
  readonly #api: Api;
  readonly #path: (...segments: string[]) => string;

  /** @internal */
  constructor(api: Api, nodeGroup: string) {
    this.#api = api;
    this.#path = (...segments) => path("groups", nodeGroup, "gates", ...segments);
  }

  /** Returns the gates, sorted by name. */
  async list(options: CallOptions = {}): Promise<GateStatus[]> {
    is.checkOptions(options, CALL_CHECKS);
    const { gates = [] } = await this.#api.read<{ gates?: GateStatus[] }>(this.#path(), options);
    return gates.map(withBreakerOption);
  }

  /** Returns a gate with up to `keysMax` keys in each list, and with the state of `key`. */
  async get(name: string, options: CallOptions & { key?: string; keysMax?: number } = {}): Promise<GateDetails> {
    is.nonEmptyString(name, "name");
    is.checkOptions(options, { ...CALL_CHECKS, key: is.string, keysMax: is.integer });
    const details = await this.#api.read<GateDetails>(this.#path(name) + query({ key: options.key, keysMax: options.keysMax }), options);
    return { ...details, gate: withBreakerOption(details.gate) };
  }

  /** Creates a gate or replaces its limits, and returns whether that changed it. An omitted breaker stays. Jobs' declarations are then ignored. */
  async set(name: string, limits: GateLimits, options: ChangeOptions & { expectedRevision?: number } = {}): Promise<boolean> {
    is.nonEmptyString(name, "name");
    is.checkOptions(limits, GATE_CHECKS);
    is.checkOptions(options, { ...CHANGE_CHECKS, expectedRevision: is.integer });
    const body = { limits: encodeGateLimits(limits), expected_revision: options.expectedRevision };
    return this.#change(this.#path(name), body, options);
  }

  /** Replaces the override of one key, or removes it if `limits` is `null`. Returns whether that changed it. */
  async setKey(name: string, key: string, limits: KeyLimits | null, options: ChangeOptions = {}): Promise<boolean> {
    is.nonEmptyString(name, "name");
    is.string(key, "key");
    if (limits === undefined) throw invalidArgument("limits", "they are missing; pass null to remove the override");
    if (limits !== null) is.checkOptions(limits, KEY_CHECKS);
    is.checkOptions(options, CHANGE_CHECKS);
    return this.#change(this.#path(name, "override"), { key, limits }, options);
  }

  /** Reopens a key that a failed run has halted. Returns false if it was not halted. */
  async release(name: string, key: string, options: ChangeOptions = {}): Promise<boolean> {
    is.nonEmptyString(name, "name");
    is.string(key, "key");
    is.checkOptions(options, CHANGE_CHECKS);
    return this.#change(this.#path(name, "release"), { key }, options);
  }

  /** Resets the tripped breaker of a key, which is empty in a gate without keys. Returns false if it had not tripped. */
  async reset(name: string, key: string, options: ChangeOptions = {}): Promise<boolean> {
    is.nonEmptyString(name, "name");
    is.string(key, "key");
    is.checkOptions(options, CHANGE_CHECKS);
    return this.#change(this.#path(name, "release"), { key, breaker: true }, options);
  }

  /** Deletes a gate that has no active runs and no halted keys. */
  async delete(name: string, options: ChangeOptions = {}): Promise<void> {
    is.nonEmptyString(name, "name");
    is.checkOptions(options, CHANGE_CHECKS);
    await this.#change(this.#path(name), undefined, options);
  }

  async #change(target: string, body: Fields | undefined, options: ChangeOptions): Promise<boolean> {
    return (await this.#api.change<{ changed?: boolean }>(target, body, options)).changed ?? false;
  }
}

/** Gives the API's breaker the form of the option, so that the limits can be passed back to `set`. */
function withBreakerOption(gate: GateStatus): GateStatus {
  const stored = gate.limits?.breaker as { failures: number; probeInitial?: string; probeMax?: string; giveUpAfter?: string } | undefined;
  if (!stored) return gate;
  const { failures, probeInitial: initial, probeMax: max, giveUpAfter } = stored;
  return { ...gate, limits: { ...gate.limits, breaker: { failures, probe: { initial, max }, giveUpAfter } } };
}
