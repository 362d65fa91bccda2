import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { describe, it } from "node:test";
import * as esm from "raftsman";
import { runJob, startCluster } from "raftsman/testing";
import { run } from "./support.js";

const { PROJECTS_DIRECTORY, SDK_DIRECTORY } = process.env;

describe("the package", { concurrency: true }, () => {
  for (const type of ["module", "commonjs"]) {
    it(`runs in a project of type ${type}, which exits after closing`, async () => {
      const { stdout } = await run(process.execPath, [`${PROJECTS_DIRECTORY}/${type}/application.js`]);
      assert.deepEqual(JSON.parse(stdout), { result: 42, feedback: 42, unit: 42, timers: 0, signalListeners: 0 });
    });
  }

  it("has no dependencies, and no driver or tests", () => {
    const modules = `${PROJECTS_DIRECTORY}/commonjs/node_modules`;
    assert.deepEqual(readdirSync(modules).sort(), [".package-lock.json", "raftsman"]);
    const files = readdirSync(`${modules}/raftsman`, { recursive: true, encoding: "utf8" });
    assert.deepEqual(
      files.filter((file) => /driver|conformance|\.test\./.test(file)),
      [],
    );
  });

  it("recognizes errors, steps and the current job across its two builds", async () => {
    const cjs: typeof esm = createRequire(import.meta.url)("raftsman");
    assert.notEqual(cjs.Failed, esm.Failed);
    const job = cjs.defineJob("mixed");
    const failed = await runJob(job, () => Promise.reject(new cjs.Failed(cjs.currentJob()?.kind)), undefined);
    assert.deepEqual([failed.outcome, failed.error], ["EXECUTE_FAILED", "mixed"]);
    assert.equal((await runJob(job, () => cjs.continueWith([cjs.step("next", job)]), undefined)).steps.length, 1);
    class Special extends esm.Failed {}
    assert.deepEqual([new Special() instanceof cjs.Failed, new esm.Failed() instanceof Special], [true, false]);
  });

  it("explains a missing server binary", async () => {
    await assert.rejects(startCluster({ binary: `${PROJECTS_DIRECTORY}/missing` }), /set RAFTSMAN_BINARY/);
  });

  it("shows the tested NestJS application in its guide", () => {
    const guide = readFileSync(`${SDK_DIRECTORY}/docs/nestjs.md`, "utf8");
    const blocks = [...guide.matchAll(/```ts\n(\/\/ (\S+).*?)```/gs)];
    assert.equal(blocks.length, guide.split("```ts").length - 1);
    for (const [, code, file] of blocks) assert.equal(code, readFileSync(`${SDK_DIRECTORY}/tests/nestjs/${file}`, "utf8"));
  });

  it("shows the tested recipes in its guide", () => {
    const guide = readFileSync(`${SDK_DIRECTORY}/docs/recipes.md`, "utf8");
    for (const file of readdirSync(`${SDK_DIRECTORY}/tests/recipes`)) {
      assert.ok(guide.includes(readFileSync(`${SDK_DIRECTORY}/tests/recipes/${file}`, "utf8")), `docs/recipes.md differs from ${file}`);
    }
  });
});
