/**
 * Helpers for testing jobs, with or without a cluster.
 *
 * @module raftsman/testing
 */
export { type ClusterOptions, startCluster, type TestCluster } from "./cluster.js";
export { type RecordedJob, RecordingTransport } from "./recording.js";
export type { RecordedRun } from "./replay.js";
export { type JobRun, type RunJobOptions, runJob } from "./run-job.js";
