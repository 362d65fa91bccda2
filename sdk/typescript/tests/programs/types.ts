/** Mistakes that must not compile. The compiler fails if a line that is marked as an error is accepted. It is never run. */
import { defineJob, JobClient, prepareJob, step, type Worker } from "raftsman";
import { runJob } from "raftsman/testing";

const ship = defineJob<{ orderId: string }, number>("ship");
const count = defineJob<number>("count");
const sweep = defineJob("sweep");

export async function mistakes(client: JobClient, worker: Worker): Promise<unknown> {
  const job = await client.submit(ship, { orderId: "7" });
  await client.submit(sweep);
  step("count", count, { payloadFrom: step("ship", ship) });
  // @ts-expect-error The payload has the wrong type.
  await client.submit(ship, { orderId: 7 });
  // @ts-expect-error The payload is missing.
  await client.submit(ship);
  // @ts-expect-error A field of the payload is missing.
  await client.submit(ship, {});
  // @ts-expect-error The job takes no payload.
  await client.submit(sweep, "now");
  // @ts-expect-error The option does not exist.
  await client.submit(count, 1, { attempts: 3 });
  // @ts-expect-error Batches are checked too.
  prepareJob(ship, "7");
  // @ts-expect-error Schedules are checked too.
  worker.schedule("nightly", ship, 7, { cron: "@daily" });
  // @ts-expect-error Steps are checked too.
  step("ship", ship, { payload: 7 });
  // @ts-expect-error The result of the first step is not a payload for the second.
  step("again", ship, { payloadFrom: step("ship", ship) });
  // @ts-expect-error Triggers are checked too.
  await job.trigger({ payload: 7 });
  // @ts-expect-error Updates are checked too.
  await job.update({ payload: 7 });
  // @ts-expect-error The handler returns the wrong type.
  worker.handle(ship, async () => "shipped");
  // @ts-expect-error The payload has no such field.
  worker.handle(ship, (context) => context.payload.total);
  // @ts-expect-error Unit tests are checked too.
  await runJob(ship, () => 1, 7);
  // @ts-expect-error A submit with a transaction returns no handle.
  (await client.submit(sweep, undefined, { transaction: {} })).result();
  // @ts-expect-error Neither does a batch.
  (await client.submitMany([], { transaction: {} })).length;
  // @ts-expect-error A row has no idempotency key.
  await client.submit(count, 1, { transaction: {}, requestId: "r" });
  // @ts-expect-error The transaction is missing.
  await client.submit(count, 1, { transaction: null });
  const typed = new JobClient({ outbox: async (rows: string[], row) => rows.push(row) });
  await typed.submit(count, 1, { transaction: [] });
  // @ts-expect-error The outbox function takes another type of transaction.
  await typed.submit(count, 1, { transaction: 7 });
  // @ts-expect-error The outbox function does not return its promise, so the commit could overtake the insert.
  new JobClient({ outbox: () => {} });
  // @ts-expect-error The result is a number.
  const text: string = await job.result();
  return text;
}
