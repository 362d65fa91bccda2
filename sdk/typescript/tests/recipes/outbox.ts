import type { ClientBase } from "pg";
import type { AnyJobDefinition, JobClient, JobDefinition } from "raftsman";

export const OUTBOX_TABLE = `CREATE TABLE outbox (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  created timestamptz NOT NULL DEFAULT clock_timestamp(),
  kind text NOT NULL,
  payload json NOT NULL
)`;

/** Call this inside the business transaction. */
export async function enqueue<P, R>(db: ClientBase, job: JobDefinition<P, R>, payload: NoInfer<P>): Promise<void> {
  await db.query("INSERT INTO outbox (kind, payload) VALUES ($1, $2)", [job.kind, JSON.stringify(payload)]);
}

/** Submits the oldest rows of one kind, and returns their number. Several relays may run at once. */
export async function relay(db: ClientBase, client: JobClient, job: AnyJobDefinition): Promise<number> {
  const { rows } = await db.query("SELECT id, payload FROM outbox WHERE kind = $1 ORDER BY created LIMIT 100", [job.kind]);
  for (const { id, payload } of rows) {
    await client.submit(job, payload, { requestId: id });
    await db.query("DELETE FROM outbox WHERE id = $1", [id]);
  }
  return rows.length;
}
