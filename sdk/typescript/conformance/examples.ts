/** Jobs that together set every field of the API's `Job` through the typed API. */
import { defineJob, type JobClient, type JobOptions, step } from "../src/index.js";

export async function submitExamples(client: JobClient, nodeGroup: string): Promise<void> {
  const job = defineJob<{ id: number }, { id: number }>("example", { nodeGroup });
  const inDays = (days: number) => new Date(Date.now() + days * 86_400_000);
  const limits = { concurrency: 2, totalConcurrency: 4, rate: "10/s", burst: 2, totalRate: "100/s", totalBurst: 20 };
  const breaker = { failures: 5, probe: { initial: "1s", max: "1m" }, giveUpAfter: "1h" };
  const ordered = { name: "ordered", ordered: true, haltOnFailure: true, hold: "RUN" } as const;
  const exponential = { initial: "1s", max: "1m", jitterPercent: 20 };
  const maySpawn = [{ kind: "child", nodeGroup }];

  const first = step("first", job, {
    ...{ payload: { id: 1 }, params: { a: "b" }, priority: 5, retries: 2, backoff: "5s", timeout: "1m", startDeadline: "1h" },
    ...{ labels: { zone: "a" }, maySpawn, needFeedback: true, gate: { name: "steps", ...limits, breaker, hold: "RUN" }, gateKey: "acme" },
  });
  const steps = [
    first,
    step("second", job, { payloadFrom: first, retries: 2, backoff: exponential, gate: ordered }),
    step("items", job, { itemsFrom: first, parallel: 2, tolerate: 1, sticky: true, gate: { name: "items" }, gateKeyFromItem: true }),
    step("wait", null, { after: [first], when: "ALWAYS", delay: "1m", approvers: ["ann"] }),
    step("announce", job, { onlyIf: { param: "env", notEquals: "test" }, optional: true, secrets: ["key"] }),
    step("migrate", job, { onlyIf: { resultOf: first, field: "changed", equals: "true" } }),
    step("packed", null, { signal: "packed" }),
    step("pay", job, { atMostOnce: true }),
    step("shards", job, { shards: 2 }),
    step("auto", job, { shards: "auto" }),
    step("all", job, { broadcast: true }),
    step("nested", null, { steps: [step("inner", job)], onFailure: "STOP" }),
  ];

  const examples: JobOptions[] = [
    {
      ...{ taskId: "plain", onConflict: "REPLACE", params: { a: "b" }, secretParams: { password: "example" }, priority: 5 },
      ...{
        retries: 3,
        failureHandler: "example.failed",
        reclaimsMax: 1,
        backoff: "10s",
        timeout: "1m",
        startDeadline: "1h",
        feedbackGroup: "shop",
        labels: { zone: "a" },
        stickyKey: "acme",
      },
      ...{
        description: "An example.",
        owner: "billing",
        tags: ["eu"],
        maySpawn,
        gate: { name: "limited", ...limits, breaker },
        gateKey: "acme",
      },
      trace: { traceparent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", tracestate: "shop=1" },
    },
    { at: inDays(1), retries: 3, backoff: exponential, gate: ordered },
    { taskId: "delay", delay: "1h", secretPayload: true },
    { taskId: "debounced", debounce: { delay: "1m", maxWait: "5m" } },
    {
      cron: { expression: "0 0 2 * * ?", timeZone: "Asia/Shanghai", dst: "SKIP_FIRST", calendar: "office", shift: 1 },
      ...{ startTime: inDays(1), endTime: inDays(60), spread: "5m", allowOverlap: true, misfire: 3, misfireAfter: "5m" },
      notify: {
        onFailure: false,
        failuresInARow: 3,
        onRecovery: false,
        runningLongerThan: "1h",
        noSuccessFor: "26h",
        finishWithin: "4h",
        reportOn: "OUTPUT",
      },
    },
    { every: { interval: "1h", count: 5, firstTime: inDays(1) }, misfire: "SKIP" },
    { every: "1h", misfire: "RUN_ONCE_LATE" },
    { every: { interval: "1h", fixedDelay: true, countRuns: true }, atMostOnce: true, closeFailures: "ON_SUCCESS" },
    { shards: 4, parallel: 2, tolerate: 1 },
    { onDemand: true },
    { shards: "auto" },
    { broadcast: true },
    { steps, onFailure: "STOP", feedbackGroup: "shop", secretParams: { key: "example" } },
  ];
  for (const options of examples) await client.submit(job, { id: 7 }, options);
}
