/** The calls of the command `call`, by name. */
import { JobClient, type JobDefinition, type JobOptions, type PutOptions } from "../src/index.js";
import { RecordingTransport } from "../src/testing/index.js";
import type { Command } from "./checkpoints.js";

type ToArguments = (job: Command) => readonly [JobDefinition<Uint8Array, Uint8Array>, Buffer, JobOptions];

export function namedCalls(client: JobClient, toArguments: ToArguments): Record<string, (command: Command) => Promise<object>> {
  const limit = ({ timeout }: Command) => ({ requestTimeout: timeout });
  const group = (command: Command) => client.group(command.node_group);
  const job = (command: Command) => client.job(command.job_id);
  return {
    async groups(command) {
      const groups = await client.groups(limit(command));
      return {
        groups: groups.map(({ name, paused, workers, counts }) => ({ name, paused: Boolean(paused), workers, ready: counts.ready })),
      };
    },
    "group.counts": (command) => group(command).counts(limit(command)),
    "group.workers": async (command) => ({ workers: await group(command).workers(limit(command)) }),
    "group.pause": async (command) => ({ changed: await group(command).pause({ reason: command.reason, ...limit(command) }) }),
    "group.resume": async (command) => ({ changed: await group(command).resume(limit(command)) }),
    "group.cancel_waiting": async (command) => ({
      cancelled: await group(command).cancelWaiting({ reason: command.reason, ...limit(command) }),
    }),
    async "schedules.put"(command) {
      const [definition, payload, options] = toArguments(command.job);
      const { id, created } = await client.schedules.put(definition, payload, { ...options, ...limit(command) } as PutOptions);
      return { job_id: id, created };
    },
    async "schedules.list"(command) {
      const schedules = await client.schedules.list({ nodeGroup: command.node_group, ...limit(command) });
      return {
        schedules: schedules.map(({ taskId, kind, cron = "", every = 0, timeZone = "", suspended, nextTime }) => {
          return { task_id: taskId, kind, cron, every_ms: every, time_zone: timeZone, suspended, next_time_ms: nextTime?.getTime() ?? 0 };
        }),
      };
    },
    async "schedules.delete"(command) {
      return { deleted: await client.schedules.delete(command.task_id, { nodeGroup: command.node_group, ...limit(command) }) };
    },
    async "schedules.preview"(command) {
      const { cron, time_zone: timeZone, count, after_ms } = command;
      const after = after_ms === undefined ? undefined : new Date(after_ms);
      const { times, description } = await client.schedules.preview(cron, { timeZone, count, after, ...limit(command) });
      return { times_ms: times.map(Number), description };
    },
    async "job.info"(command) {
      const { state, spec, progress } = await job(command).get(limit(command));
      return { state, secret_payload: Boolean(spec.secretPayload), progress: progress ? { message: "", ...progress } : null };
    },
    async "job.logs"(command) {
      const { lines, cursor, ended } = await job(command).logPage({ after: command.after, ...limit(command) });
      return { lines: lines.map(({ text }) => text), cursor, ended };
    },
    "job.retry": async (command) => ({ outcome: await job(command).retry({ includeFailed: command.include_failed, ...limit(command) }) }),
    "job.dismiss": async (command) => ({ outcome: await job(command).dismiss(limit(command)) }),
    "job.delete": async (command) => ({ outcome: await job(command).delete(limit(command)) }),
    "gate.reset": async (command) => ({ changed: await client.gates(command.node_group).reset(command.gate, command.key, limit(command)) }),
    async record({ jobs }) {
      const transport = new RecordingTransport();
      const recording = new JobClient({ transport });
      let rejected = 0;
      for (const each of jobs) await (async () => recording.submit(...toArguments(each)))().catch(() => rejected++);
      const recorded = transport.jobs.map(({ taskId, nodeGroup, kind, spec }) => {
        return { task_id: taskId, node_group: nodeGroup, kind, payload_base64: spec.payload?.toString("base64") };
      });
      return { recorded, rejected };
    },
  };
}
