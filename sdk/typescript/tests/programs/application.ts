/** An application that is compiled as ESM and as CommonJS. It must exit by itself once it has closed its worker and client. */
import { defineJob, JobClient, Worker } from "raftsman";
import { runJob } from "raftsman/testing";

async function main(): Promise<void> {
  const nodeGroup = `application-${process.pid}`;
  const double = defineJob<number, number>("double", { nodeGroup, timeout: "1h", feedbackGroup: nodeGroup });
  const worker = new Worker().handle(double, (job) => {
    job.log("doubling");
    return 2 * job.payload;
  });
  const running = worker.run();
  const client = new JobClient();
  const heard = new Promise((resolve) => client.listen(nodeGroup, (feedback) => resolve(feedback.resultOf(double))));
  const result: number = await (await client.submit(double, 21)).result({ timeout: "1h" });
  const feedback = await heard;
  const unit = await runJob(double, (job) => job.payload, 42);
  await Promise.all([worker.close(), client.close(), running]);
  const timers = process.getActiveResourcesInfo().filter((resource) => resource === "Timeout").length;
  console.log(JSON.stringify({ result, feedback, unit: unit.result, timers, signalListeners: process.listenerCount("SIGTERM") }));
}

void main();
