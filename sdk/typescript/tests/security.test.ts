import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer as createHttpsServer } from "node:https";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { it, type TestContext } from "node:test";
import { inspect } from "node:util";
import { type ClientOptions, defineJob, JobClient, Worker } from "raftsman";
import { fixture, listen, run, temporaryDirectory, until } from "./support.js";

const binary = process.env.RAFTSMAN_BINARY ?? "raftsman";
const task = defineJob("task");

/** Returns a free address. An open connection to the closed listener keeps other tests from getting its port. */
async function reserveAddress(t: TestContext): Promise<string> {
  const server = createServer();
  const address = await listen(server);
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
  t.after(() => client.destroy());
  await once(server, "connection");
  server.close();
  return address;
}

it("TLS and tokens on a real JobTracker", async (t) => {
  const cwd = temporaryDirectory(t);
  const file = (name: string) => join(cwd, name);
  const cli = async (command: string) => (await run(binary, command.split(" "), { cwd })).stdout.trim();
  await cli("tls ca create");
  await cli("tls cert create node 127.0.0.1");
  const [address, peer] = [await reserveAddress(t), await reserveAddress(t)];
  const settings = [
    "tls.client_mode=require",
    "tls.ca_file=ca.pem",
    "tls.cert_file=node.pem",
    "tls.key_file=node-key.pem",
    "auth.mode=token",
    "limits.disk_free_min_percent=0",
  ];
  const flags = `jobtracker --node-name n1 --data-dir data --listen-client ${address} --listen-peer ${peer} --join ${peer}`.split(" ");
  const server = spawn(binary, [...flags, ...settings.flatMap((setting) => ["--set", setting])], { cwd, stdio: "ignore" });
  const exited = once(server, "exit");
  try {
    const remote = `--addr https://${address} --ca-file ca.pem --request-timeout 60s`;
    writeFileSync(file("admin"), /rft_\w+/.exec(await cli(`cluster init ${remote}`))?.[0] ?? "");
    const auth = (command: string) => cli(`auth ${command} ${remote} --token-file admin`);
    const token = await auth("create shop --role submitter -g trade -o id");
    const workerToken = await auth("create first --role tasktracker -g trade -o id");
    const secure = { addresses: address, caFile: file("ca.pem"), nodeGroup: "trade" };
    const submit = (options: ClientOptions) => new JobClient({ ...secure, ...options }).submit(task);

    await t.test("a worker keeps running when its token is rotated", async (t) => {
      const { client, newWorker } = fixture(t, { ...secure, token });
      writeFileSync(file("worker"), `${workerToken}\n`);
      const worker = newWorker({ ...secure, tokenFile: file("worker") }).handle(task, () => "ok");
      await worker.start();
      assert.equal(await (await client.submit(task)).result(), "ok");
      await auth(`revoke ${workerToken.split("_")[1]}`);
      await assert.rejects(submit({ token: workerToken }), { reason: "UNAUTHENTICATED" });
      writeFileSync(file("worker"), await auth("create second --role tasktracker -g trade -o id"));
      assert.equal(await (await client.submit(task)).result(), "ok");
      await until(() => worker.healthy);
    });

    await t.test("a submitter token can look up a task id", async (t) => {
      const { client } = fixture(t, { ...secure, token });
      const job = await client.submit(task, undefined, { taskId: "row", delay: "1h" });
      assert.equal((await client.task("row")).id, job.id);
      await assert.rejects(client.task("missing"), { reason: "JOB_NOT_FOUND" });
    });

    await t.test("a missing token, a wrong scope and an unknown CA are clear errors", async () => {
      await assert.rejects(submit({}), { reason: "UNAUTHENTICATED", maybeDone: false });
      await assert.rejects(submit({ token, nodeGroup: "other" }), { reason: "PERMISSION_DENIED" });
      await assert.rejects(submit({ token, caFile: undefined, tls: "prefer" }), /not trusted.*RAFTSMAN_CA_FILE/);
    });

    await t.test("a token without the role fails the start", async (t) => {
      const { newWorker } = fixture(t);
      await assert.rejects(
        newWorker({ ...secure, token })
          .handle(task, () => {})
          .start(),
        { reason: "PERMISSION_DENIED" },
      );
      const worker = newWorker({ ...secure, tokenFile: file("worker") })
        .handle(task, () => {})
        .schedule("s", defineJob<number>("count"), 1, { every: "1h" });
      await assert.rejects(worker.start(), { reason: "PERMISSION_DENIED", message: /schedule "s".*submitter/ });
    });

    await t.test("the token appears in no string form or error", () => {
      assert.ok(!inspect([new JobClient({ token }), new Worker({ token })], { depth: null, showHidden: true }).includes(token));
      for (const options of [{ tokenFile: token }, { addresses: token }, { token: `${token}\n${token}` }]) {
        assert.throws(
          () => new JobClient(options),
          (error) => !inspect(error).includes(token),
        );
      }
    });

    await t.test("a client certificate is presented to a proxy that requires one", async (t) => {
      const [ca, cert, key] = ["ca.pem", "node.pem", "node-key.pem"].map((name) => readFileSync(file(name)));
      const proxy = createHttpsServer({ ca, cert, key, requestCert: true }, (_, response) =>
        response.end('{"job_id":"1.0","outcome":"ACCEPTED"}'),
      );
      t.after(() => proxy.close());
      const addresses = await listen(proxy);
      assert.equal((await submit({ addresses, certFile: file("node.pem"), keyFile: file("node-key.pem") })).id, "1.0");
      await assert.rejects(submit({ addresses }), /client certificate/);

      // A renewal replaces the certificate before its key.
      const client = new JobClient({ ...secure, addresses, certFile: file("node.pem"), keyFile: file("node-key.pem") });
      await cli("tls cert create renewed 127.0.0.1");
      writeFileSync(file("node.pem"), readFileSync(file("renewed.pem")));
      const now = performance.now.bind(performance);
      t.mock.method(performance, "now", () => now() + 60_000);
      assert.equal((await client.submit(task)).id, "1.0");
    });
  } finally {
    server.kill("SIGKILL");
    await exited;
  }
});

it("only the mode prefer falls back to plain text", async (t) => {
  await assert.rejects(fixture(t, { tls: "require" }).client.submit(task), /does not use TLS/);
  assert.equal((await fixture(t, { tls: "prefer" }).client.submit(task)).outcome, "ACCEPTED");
});

it("a token is sent in plain text only to a loopback name", async (t) => {
  // The short form 127.1 still reaches the test's own cluster, but the SDK does not count it as a loopback name.
  const addresses = process.env.RAFTSMAN_ADDR?.replace("127.0.0.1", "127.1");
  await assert.rejects(fixture(t, { addresses, token: "secret" }).client.submit(task), /cannot send a token .* in plain text/);
});
