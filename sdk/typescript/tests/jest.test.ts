/** Runs the NestJS tests in a typical older project, which check.sh installs: CommonJS, NestJS 10, TypeScript 5 with node10, and Jest. */
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { it } from "node:test";
import { startCluster } from "raftsman/testing";
import { run, temporaryDirectory } from "./support.js";

const { JEST_MODULES, PROJECTS_DIRECTORY, SDK_DIRECTORY } = process.env;

const FAKE_TIMERS = `
  it("a worker runs a job and closes under Jest's fake timers", async () => {
    jest.useFakeTimers();
    const { defineJob, JobClient, Worker } = require("raftsman");
    const greet = defineJob("greet", { nodeGroup: "fake-timers" });
    const worker = new Worker().handle(greet, (job) => job.once("text", () => "hello"));
    await worker.start();
    expect(await (await new JobClient().submit(greet)).result()).toBe("hello");
    await worker.close();
    expect(jest.getTimerCount()).toBe(0);
  });`;

it("the NestJS module works in CommonJS with NestJS 10 and Jest", async (t) => {
  const root = temporaryDirectory(t);
  const cwd = `${root}/project`;
  symlinkSync(String(JEST_MODULES), `${root}/node_modules`);
  cpSync(`${PROJECTS_DIRECTORY}/commonjs/node_modules/raftsman`, `${cwd}/node_modules/raftsman`, { recursive: true });
  for (const name of ["nestjs", "nestjs.test.ts", "support.ts"]) cpSync(`tests/${name}`, `${cwd}/${name}`, { recursive: true });
  writeFileSync(`${cwd}/package.json`, JSON.stringify({ jest: { testRegex: "test\\.js$", transform: {}, testTimeout: 60_000 } }));
  const compilerOptions = {
    ...{ strict: true, module: "commonjs", moduleResolution: "node10", target: "es2021", esModuleInterop: true, skipLibCheck: true },
    ...{ experimentalDecorators: true, emitDecoratorMetadata: true, types: ["node"], typeRoots: [`${SDK_DIRECTORY}/node_modules/@types`] },
  };
  writeFileSync(`${cwd}/tsconfig.json`, JSON.stringify({ compilerOptions }));
  // The guide's application has a fixed node group, which the other run uses in the shared cluster.
  const cluster = await startCluster();
  t.after(() => cluster.close());
  const options = { cwd, env: { ...process.env, RAFTSMAN_ADDR: cluster.connection.addresses } };
  await run(`${JEST_MODULES}/.bin/tsc`, [], options).catch((error) => Promise.reject(new Error(error.stdout)));
  writeFileSync(`${cwd}/nestjs.test.js`, readFileSync(`${cwd}/nestjs.test.js`, "utf8").replace('require("node:test")', "globalThis"));
  writeFileSync(`${cwd}/timers.test.js`, FAKE_TIMERS);
  await run(`${JEST_MODULES}/.bin/jest`, ["--runInBand", "--cacheDirectory", `${root}/cache`], options);
});
