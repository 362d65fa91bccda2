/** The state and the management of node groups. */
import * as is from "../checks/values.js";
import { path, query } from "../http/json.js";
import { type Api, CALL_CHECKS, type CallOptions, CHANGE_CHECKS, type ChangeOptions } from "./api.js";
import type { OperationOptions } from "./handle.js";

/** The numbers of a node group's runs. Those of the final states are cumulative. */
export interface GroupCounts {
  /** The runs that are not due yet, or are waiting for a retry. */
  waiting: number;
  /** The runs that are due and have not started. */
  ready: number;
  executing: number;
  suspended: number;
  succeeded: number;
  failed: number;
  dead: number;
  cancelled: number;
  skipped: number;
}

/** A node group in a list. */
export interface GroupInfo {
  name: string;
  /** Set while the group is paused. */
  paused?: { sinceTime: Date; by: string; reason: string };
  /** The number of workers that are online. */
  workers: number;
  /** Their total concurrency. */
  slots: number;
  counts: GroupCounts;
}

/** A worker that is online. */
export interface WorkerInfo {
  identity: string;
  host: string;
  /** The maximum number of jobs that it runs at a time. */
  slots: number;
  executing: number;
  /** The kinds that it runs. Empty means all kinds. */
  kinds: string[];
  labels: Record<string, string>;
  draining: boolean;
}

export async function listGroups(api: Api, options: CallOptions): Promise<GroupInfo[]> {
  type Stored = Omit<GroupInfo, "workers"> & { tasktrackersOnline: number };
  const { nodeGroups } = await api.read<{ nodeGroups: Stored[] }>(path("groups"), options);
  return nodeGroups.map(({ name, paused, tasktrackersOnline: workers, slots, counts }) => {
    return { name, paused, workers, slots, counts: toCounts(counts) };
  });
}

/** One node group, which need not have any jobs or workers yet. */
export class NodeGroup {
  readonly #api: Api;

  /** @internal */
  constructor(
    api: Api,
    readonly name: string,
  ) {
    this.#api = api;
  }

  /** Returns the number of runs in each state. */
  async counts(options: CallOptions = {}): Promise<GroupCounts> {
    is.checkOptions(options, CALL_CHECKS);
    return toCounts(
      (await this.#api.read<{ total: GroupCounts }>(path("jobs", "counts") + query({ nodeGroup: this.name }), options)).total,
    );
  }

  /** Returns the workers that are online. */
  async workers(options: CallOptions = {}): Promise<WorkerInfo[]> {
    is.checkOptions(options, CALL_CHECKS);
    const filter = { ...options, type: "TASKTRACKER", nodeGroup: this.name, onlineOnly: true };
    const workers: WorkerInfo[] = [];
    for await (const node of this.#api.items<WorkerInfo & { capacity: number }>(path("nodes"), "nodes", filter)) {
      const { identity, host, capacity: slots, executing, kinds, labels = {}, draining } = node;
      workers.push({ identity, host, slots, executing, kinds, labels, draining });
    }
    return workers;
  }

  /** Starts no more jobs of the group, while the running ones finish. `by` names a person. Returns false if it was already paused. */
  async pause(options: OperationOptions & { by?: string } = {}): Promise<boolean> {
    is.checkOptions(options, { reason: is.string, by: is.string, ...CHANGE_CHECKS });
    const { reason, by } = options;
    return (await this.#api.change<{ changed: boolean }>(path("groups", this.name, "pause"), { reason, by }, options)).changed;
  }

  /** Ends a pause. Returns false if the group was not paused. */
  async resume(options: ChangeOptions = {}): Promise<boolean> {
    is.checkOptions(options, CHANGE_CHECKS);
    return (await this.#api.change<{ changed: boolean }>(path("groups", this.name, "resume"), {}, options)).changed;
  }

  /** Cancels the one-shot jobs that have never started, and returns their number. Schedules, parked runs and steps stay. */
  async cancelWaiting(options: CallOptions & { reason?: string } = {}): Promise<number> {
    is.checkOptions(options, { reason: is.string, ...CALL_CHECKS });
    const target = path("groups", this.name, "cancel-waiting");
    let [total, token] = [0, ""];
    do {
      const body = { reason: options.reason, page_token: token || undefined };
      const page = await this.#api.change<{ cancelled: number; nextPageToken?: string }>(target, body, options);
      [total, token] = [total + page.cancelled, page.nextPageToken ?? ""];
    } while (token);
    return total;
  }
}

function toCounts({ waiting, ready, executing, suspended, succeeded, failed, dead, cancelled, skipped }: GroupCounts): GroupCounts {
  return { waiting, ready, executing, suspended, succeeded, failed, dead, cancelled, skipped };
}
