/** The conformance suite checks when an origin is sent. These tests cover the stacks of V8. */
import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { setTimeout } from "node:timers/promises";
import { defineJob, type JobContext } from "raftsman";
import { type Body, fakeJobTracker, fixture, until } from "./support.js";

/** Returns the origin that a worker reports for this function. */
async function originOf(t: TestContext, work: (job: JobContext) => unknown, bytesMax = 256) {
  const results: NonNullable<Body["results"]> = [];
  const addresses = await fakeJobTracker(t, async (_, body) => {
    results.push(...(body.results ?? []));
    await setTimeout(10);
    const jobs = [{ execution: "1", run_id: "1.0/0", kind: "task" }];
    return {
      stop_working_after: "3600s",
      limits: { error_origin_bytes_max: bytesMax },
      jobs,
      answers: [{ execution: "1", outcome: "ACCEPTED" }],
    };
  });
  await fixture(t).newWorker({ addresses }).handle(defineJob("task"), work).start();
  await until(() => results.length);
  return results[0]?.error_origin;
}

function throwWithFrames(message: string, ...frames: string[]): () => never {
  const stack = [`TypeError: ${message}`, ...frames].join("\n    at ");
  return () => {
    throw Object.assign(new TypeError(message), { stack });
  };
}

describe("the error origin", { concurrency: true }, () => {
  const skipped = ["JSON.parse (<anonymous>)", "read (node:fs:1:2)", "query (/srv/node_modules/pg/client.js:3:4)"];
  const frames = {
    "async Mailer.send (file:///srv/v7/mail.js?update=1:42:9)": "Mailer.send",
    "send (C:\\Program Files (x86)\\shop\\mail.js:42:9)": "send",
    "/srv/shop (old)/mail.js:42:9": "",
  };
  for (const [frame, name] of Object.entries(frames)) {
    it(`is the application's frame ${frame}`, async (t) => {
      const work = throwWithFrames("quotes\n    at other (/srv/other.js:1:1)", ...skipped, frame, "main (/srv/main.js:5:6)");
      assert.deepEqual(await originOf(t, work), { type: "TypeError", file: "mail.js", function: name, line: 42 });
    });
  }

  it("is the innermost frame if the application has none", async (t) => {
    assert.deepEqual(await originOf(t, throwWithFrames("", ...skipped)), { type: "TypeError", file: "node:fs", function: "read", line: 1 });
  });

  it("is cut between characters", async (t) => {
    assert.equal((await originOf(t, throwWithFrames("", "发送 (/srv/mail.js:1:1)"), 5))?.function, "发");
  });

  it("names a subclass that has no name of its own", async (t) => {
    class AddressError extends Error {}
    const origin = await originOf(t, () => Promise.reject(new AddressError("bad address")));
    assert.deepEqual([origin?.type, origin?.file], ["AddressError", "error-origin.test.js"]);
  });

  it("is the caller if the SDK throws", async (t) => {
    assert.equal((await originOf(t, (job) => job.checkpointKey("")))?.file, "error-origin.test.js");
  });

  it("is absent for a value without a stack, and for the SDK's own failure", async (t) => {
    assert.equal(await originOf(t, () => Promise.reject("bad address")), undefined);
    assert.equal(await originOf(t, () => "x".repeat(70_000)), undefined);
  });
});
