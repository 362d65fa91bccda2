/** Runs the typed jobs of the conformance driver with the released SDK, one command at a time. */
import { createInterface } from "node:readline";
import { JobClient, Worker } from "../src/index.js";
import { serveTypedJobs, typedJob } from "./typed.js";

const emit = (fields: object) => console.log(JSON.stringify(fields));
const client = new JobClient();

for await (const text of createInterface({ input: process.stdin })) {
  const line = JSON.parse(text);
  if (line.do === "tasktracker") {
    const worker = new Worker({ nodeGroup: line.node_group });
    serveTypedJobs(worker, emit);
    await worker.start();
    continue;
  }
  const { definition, build, describe } = typedJob(line.kind);
  try {
    if (line.do === "submit_typed") {
      const job = await client.submit(definition, build(line.value), { nodeGroup: line.node_group, taskId: line.task_id });
      emit({ answer: line.call, job_id: job.id });
    } else {
      emit({ answer: line.call, value: describe(await client.job(line.job_id, definition).result()) });
    }
  } catch (error) {
    emit({ answer: line.call, error: { message: String(error) } });
  }
}
