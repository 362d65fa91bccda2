/** Runs the test files against one shared cluster. check.sh starts it. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { startCluster } from "raftsman/testing";

const names = process.argv.slice(2);
const files = names.length ? names.map((name) => `${name}.test.js`) : readdirSync("tests").filter((file) => file.endsWith(".test.js"));
const cluster = await startCluster();
const env = { ...process.env, RAFTSMAN_ADDR: cluster.connection.addresses };
// A test file that leaves a handle open never exits, and fails at the timeout. It is many times the slowest file's duration.
const options = ["--test", "--test-reporter=spec", "--test-concurrency=3", "--test-timeout=480000"];
const [code] = await once(
  spawn(process.execPath, [...options, ...files.map((file) => `tests/${file}`)], { env, stdio: "inherit" }),
  "exit",
);
await cluster.close();
process.exitCode = code ?? 1;
