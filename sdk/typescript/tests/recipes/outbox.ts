import type { ClientBase } from "pg";
import { defineJob, JobClient } from "raftsman";
import { RecordingTransport } from "raftsman/testing";

export const client = new JobClient({
  outbox: (db: ClientBase, row) => db.query("INSERT INTO raftsman_outbox (job) VALUES ($1)", [row]),
});

export async function shipOnCommit(client: JobClient, db: ClientBase, orderId: string) {
  await client.submit(defineJob<string>("ship"), orderId, { transaction: db });
}

export async function recordInTest(db: ClientBase) {
  const transport = new RecordingTransport();
  await shipOnCommit(new JobClient({ transport }), db, "7");
  return transport.jobs[0]?.transaction === db;
}
