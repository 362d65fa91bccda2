/** The messages of the TaskTracker protocol over HTTP. */
import type { LogLevel } from "../client/records.js";
import type { TraceContext } from "../options.js";

/** The outcome of an execution. `EXECUTE_LATER` and `EXECUTE_EXCEPTION` are retried if the job has retries left. */
export type Action = "EXECUTE_SUCCESS" | "EXECUTE_FAILED" | "EXECUTE_LATER" | "EXECUTE_EXCEPTION";

export type ReturnReason = "UNKNOWN_KIND" | "DRAINING" | "NO_SLOT" | "INTERRUPTED";

export interface Push {
  execution: string;
  run_id: string;
  job_id: string;
  task_id: string;
  node_group: string;
  kind: string;
  attempt: number;
  params?: Record<string, string>;
  content_type?: string;
  payload?: unknown;
  payload_base64?: string;
  planned_time?: string;
  run_timeout?: string;
  trace?: TraceContext;
  parent?: { step?: string };
  has_checkpoints?: boolean;
  at_most_once?: boolean;
  checkpoint_scope?: string;
  retries_left?: number;
  secret_payload?: boolean;
  failure?: object;
}

export interface Outcome {
  action: Action;
  result_base64?: string;
  error?: string;
  retry_after?: string;
}

/** The type of an error, and the place where it was thrown. */
export interface ErrorOrigin {
  type: string;
  file: string;
  function: string;
  line: number;
}

export interface ExecutionResult extends Outcome {
  execution: string;
  run_id: string;
  start_time: string;
  end_time: string;
  resent?: boolean;
  error_origin?: ErrorOrigin;
  lines?: Line[];
}

export interface Line {
  number: number;
  time: string;
  level: LogLevel;
  text: string;
}

export interface Limits {
  result_bytes_max: number;
  error_bytes_max: number;
  biz_log_bytes_max: number;
  terminate_grace: string;
}

/** The limits that apply until the cluster has sent its own. */
export const DEFAULT_LIMITS: Limits = {
  result_bytes_max: 65_536,
  error_bytes_max: 8192,
  biz_log_bytes_max: 65_536,
  terminate_grace: "10s",
};

/** A limit that is missing or zero keeps its value. */
export function mergeLimits(known: Limits, reported?: Partial<Limits>): Limits {
  return {
    result_bytes_max: reported?.result_bytes_max || known.result_bytes_max,
    error_bytes_max: reported?.error_bytes_max || known.error_bytes_max,
    biz_log_bytes_max: reported?.biz_log_bytes_max || known.biz_log_bytes_max,
    terminate_grace: reported?.terminate_grace || known.terminate_grace,
  };
}

export interface PollResponse {
  stop_working_after: string;
  jobs?: Push[];
  stop?: { execution: string; reason?: string }[];
  drain?: { draining?: boolean; leave?: boolean };
  slots?: number;
  limits?: Partial<Limits> & {
    error_origin_bytes_max?: number;
    samples_per_poll_max?: number;
    result_lines_bytes_max?: number;
    progress_message_bytes_max?: number;
    leader_level?: number;
  };
  samples_acknowledged?: number;
}
