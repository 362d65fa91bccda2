import type { ClientBase } from "pg";
import { type AnyJobDefinition, CallError, InvalidValueError, type JobClient, type JobDefinition, jsonCodec } from "raftsman";

export const OUTBOX_TABLE = `CREATE TABLE outbox (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  created timestamptz NOT NULL DEFAULT clock_timestamp(),
  due timestamptz NOT NULL DEFAULT now(),
  kind text NOT NULL,
  payload bytea NOT NULL,
  key_number integer NOT NULL DEFAULT 0,
  error text
)`;

/** The key has stored a rejection, so it created no job and never will. After any other error it may have, and must stay the same. */
const KEY_IS_SPENT = ["GATE_NOT_FOUND", "GATE_CONFLICT", "CALENDAR_NOT_FOUND", "IDEMPOTENCY_MISMATCH"];

/** Call this inside the business transaction. */
export async function enqueue<P, R>(db: ClientBase, job: JobDefinition<P, R>, payload: NoInfer<P>): Promise<void> {
  await db.query("INSERT INTO outbox (kind, payload) VALUES ($1, $2)", [job.kind, jsonCodec.encode(payload)]);
}

/** Submits or postpones the oldest due rows of one kind, and returns their number. Several relays may run at once. */
export async function relay(db: ClientBase, client: JobClient, job: AnyJobDefinition): Promise<number> {
  const { rows } = await db.query(
    `SELECT * FROM outbox WHERE kind = $1 AND due <= now()
     AND NOT EXISTS (SELECT FROM outbox WHERE kind = $1 AND due > now() AND error = 'BUSY') ORDER BY created LIMIT 100`,
    [job.kind],
  );
  for (const [index, { id, payload, key_number: keyNumber }] of rows.entries()) {
    try {
      await client.submit(job, jsonCodec.decode(payload, ""), { taskId: id, requestId: `${id}-${keyNumber}`, requestTimeout: "10s" });
    } catch (error) {
      if (error instanceof CallError && error.reason === "BUSY") {
        // A full node group pauses this kind, so that the relay has time for the others. The row keeps its key and its position.
        await db.query("UPDATE outbox SET due = now() + '1 minute', error = 'BUSY' WHERE id = $1", [id]);
        return index + 1;
      }
      if (!(error instanceof InvalidValueError || (error instanceof CallError && !error.retryable))) throw error;
      const reason = error instanceof CallError ? error.reason : error.name;
      if (reason !== "IDEMPOTENCY_MISMATCH" || !(await jobExists(client, job, id))) {
        await db.query("UPDATE outbox SET due = now() + '1 minute', error = $3, key_number = $4 WHERE id = $1 AND key_number = $2", [
          id,
          keyNumber,
          `${reason}: ${error.message}`,
          KEY_IS_SPENT.includes(reason) ? keyNumber + 1 : keyNumber,
        ]);
        continue;
      }
    }
    await db.query("DELETE FROM outbox WHERE id = $1", [id]);
  }
  return rows.length;
}

async function jobExists(client: JobClient, job: AnyJobDefinition, taskId: string): Promise<boolean> {
  try {
    await client.task(taskId, { nodeGroup: job.defaults.nodeGroup });
    return true;
  } catch (error) {
    if (error instanceof CallError && error.reason === "JOB_NOT_FOUND") return false;
    throw error;
  }
}
