/** Runs the recipe of the guide with the real Sentry SDK, which check.sh installs, against a mock of Sentry. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { it } from "node:test";
import { gunzipSync } from "node:zlib";
import { defineJob } from "raftsman";
import { fixture, listen, run } from "./support.js";

const { SDK_DIRECTORY, SENTRY_MODULES } = process.env;

const APPLICATION = `
  import * as Sentry from "@sentry/node";
  import { defineJob, Worker } from "raftsman";
  import { sentryOptions } from "./recipe.mjs";

  const worker = new Worker({ nodeGroup: process.argv[2], ...sentryOptions });
  worker.handleIsolated(defineJob("act"), new URL("../tests/isolated/handlers.js", import.meta.url));
  worker.handle(defineJob("inline"), async (job) => {
    if (job.params.user) Sentry.setUser({ id: job.params.user });
    if (job.payload === "closes") return void worker.close();
    if (job.payload === "throws") throw new RangeError("no such order");
    if (job.payload === "hangs") await new Promise((_, reject) => job.signal.addEventListener("abort", () => reject(job.signal.reason)));
  });
  await worker.run();
  await Sentry.close();`;

it("the Sentry recipe sends one event for each exception, timeout and crash, with only that job's user", async (t) => {
  const events: { tags: Record<string, string>; user?: { id: string }; exception: { values: { type: string }[] } }[] = [];
  const sentry = createServer(async (request, response) => {
    const body = await buffer(request);
    const lines = String(request.headers["content-encoding"] === "gzip" ? gunzipSync(body) : body).split("\n");
    for (let item = 1; item + 1 < lines.length; item += 2)
      if (JSON.parse(lines[item] ?? "").type === "event") events.push(JSON.parse(lines[item + 1] ?? ""));
    response.end("{}");
  });
  const dsn = `http://key@${await listen(sentry)}/1`;
  t.after(() => sentry.close());

  const guide = readFileSync(`${SDK_DIRECTORY}/docs/recipes.md`, "utf8");
  const [instrument = "", recipe = ""] = [...guide.slice(guide.indexOf("## Sentry")).matchAll(/```js\n(.*?)```/gs)].map(([, code]) => code);
  mkdirSync("sentry/node_modules", { recursive: true });
  symlinkSync(`${SENTRY_MODULES}/@sentry`, "sentry/node_modules/@sentry");
  writeFileSync("sentry/recipe.mjs", recipe);
  writeFileSync("sentry/application.mjs", APPLICATION);
  // The child processes preload this file too.
  writeFileSync("sentry/instrument.mjs", instrument);

  const { client, nodeGroup } = fixture(t);
  const env = { ...process.env, SENTRY_DSN: dsn };
  const application = run(process.execPath, ["--import", "./sentry/instrument.mjs", "sentry/application.mjs", nodeGroup], { env });
  t.after(() => application.child.kill("SIGKILL"));
  const [inline, act] = [defineJob<string>("inline"), defineJob<string>("act")];
  for (const [definition, payload, options] of [
    [inline, "succeeds", { params: { user: "ann" } }],
    [inline, "throws", { params: { user: "bob" } }],
    [inline, "throws", { retries: 1, backoff: 1 }],
    [inline, "hangs", { timeout: 50, params: { user: "cy" } }],
    [act, "throws", {}],
    [act, "obeys", { timeout: 50 }],
    [act, "uncaught", {}],
    [act, "segfaults", {}],
    [inline, "closes", {}],
  ] as const)
    await Promise.race([application, (await client.submit(definition, payload, options)).wait()]);
  await application;
  assert.deepEqual(
    events.map(({ tags, user, exception }) => `${tags.kind} ${tags.cause} ${exception.values.at(-1)?.type} ${user?.id}`).sort(),
    [
      "act crash ChildCrashed undefined",
      "act crash ChildCrashed undefined",
      "act error OrderError undefined",
      "act timeout Stopped undefined",
      "inline error RangeError bob",
      "inline error RangeError undefined",
      "inline error RangeError undefined",
      "inline timeout Stopped cy",
    ],
  );
});
