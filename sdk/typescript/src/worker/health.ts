/** A worker's liveness and readiness, by sdk/conformance/rules/health.json. */
import type { IncomingMessage, ServerResponse } from "node:http";
import * as is from "../checks/values.js";
import { messageOf } from "../errors.js";
import { OLD_LEADER } from "../http/old-servers.js";
import { performance } from "../timers.js";

/** The state of a worker for probes. */
export interface Health {
  /** False once the worker has ended with an error. An unreachable cluster does not affect it, because a restart would not help. */
  live: boolean;
  /** True while the worker receives jobs and can report their results. */
  ready: boolean;
  /** Why the worker is not ready. It is empty otherwise. */
  reason: string;
}

/** Returns a request listener for `node:http` that serves `/livez` and `/readyz` with 200, or with 503 and the reason. */
export function healthHandler(worker: { readonly health: Health }): (request: IncomingMessage, response: ServerResponse) => void {
  is.satisfying("a Worker", (value) => "health" in Object(value))(worker, "worker");
  return (request, response) => {
    const { live, ready, reason } = worker.health;
    const probe = /^[^?]*\/(livez|readyz)(\?|$)/.exec(request.url ?? "")?.[1];
    const [status, text] = !probe ? [404, "use /livez or /readyz"] : (probe === "livez" ? live : ready) ? [200, "ok"] : [503, reason];
    response.writeHead(status, { "content-type": "text/plain; charset=utf-8" }).end(`${text}\n`);
  };
}

/** The facts that determine a worker's health. Times are monotonic. */
export interface WorkerState {
  /** The error with which the worker has ended. */
  failure?: unknown;
  isDraining?: boolean;
  /** Why the worker's credentials do not work. */
  rejection?: string;
  hasOldLeader?: boolean;
  /** The lease of the last successful poll. */
  lease?: { until: number; ms: number };
  /** When the oldest unacknowledged result was produced. */
  owedSince?: number;
}

export function healthOf(state: WorkerState): Health {
  const reason = whyNotReady(state);
  return { live: !state.failure, ready: !reason, reason };
}

function whyNotReady({ failure, isDraining, rejection, hasOldLeader, lease, owedSince = Infinity }: WorkerState): string {
  const now = performance.now();
  if (failure) return `the worker has failed: ${messageOf(failure)}`;
  if (isDraining) return "the worker is draining or closed";
  if (!lease) return "the worker has not connected yet";
  if (rejection) return rejection;
  if (now >= lease.until) return `no poll has succeeded for ${lease.ms} ms`;
  if (hasOldLeader) return OLD_LEADER;
  return now - owedSince >= lease.ms ? `a result has been undeliverable for ${lease.ms} ms` : "";
}
