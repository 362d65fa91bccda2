/** Warns about a handler whose definition sends its jobs to a node group in which no worker of the process runs them. */
import type { AnyJobDefinition } from "../definition.js";
import type { Log } from "../logger.js";
import { shared } from "../process.js";
import { clearTimeout, setTimeout } from "../timers.js";
import { OTHER_KINDS } from "./execute.js";

interface Served {
  nodeGroup: string;
  definitions: AnyJobDefinition[];
  log: Log;
}

/** An application starts its workers one after the other, so the check waits until none has connected for this long. */
const QUIET_MS = 1000;

const state = shared("servedKinds", () => ({
  workers: new Set<Served>(),
  warned: new Set<string>(),
  timer: undefined as NodeJS.Timeout | undefined,
}));

/** Records the handlers of a worker that is starting. The returned function removes them. */
export function addServedKinds(worker: Served): () => void {
  state.workers.add(worker);
  return () => {
    state.workers.delete(worker);
    if (state.workers.size === 0) clearTimeout(state.timer);
  };
}

/** Call this when a worker has connected. */
export function checkServedKindsSoon(): void {
  clearTimeout(state.timer);
  state.timer = setTimeout(check, QUIET_MS).unref();
}

function check(): void {
  const workers = [...state.workers];
  const served = new Set(workers.flatMap(({ nodeGroup, definitions }) => definitions.map(({ kind }) => `${nodeGroup} ${kind}`)));
  for (const { nodeGroup, definitions, log } of workers) {
    for (const { kind, defaults } of definitions) {
      const key = `${defaults.nodeGroup || nodeGroup} ${kind}`;
      if (served.has(key) || served.has(`${defaults.nodeGroup} ${OTHER_KINDS}`) || state.warned.has(key)) continue;
      state.warned.add(key);
      const problem = `the job "${kind}" belongs to the node group "${defaults.nodeGroup}", but its worker serves "${nodeGroup}"`;
      log.write("warn", `${problem}, so this process will not run it; handle it in new Worker({ nodeGroup: "${defaults.nodeGroup}" })`);
    }
  }
}
