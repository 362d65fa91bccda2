import { statSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { join } from "node:path";
import { it } from "node:test";
import { setTimeout } from "node:timers/promises";
import { defineJob } from "raftsman";
import { fakeJobTracker, fixture, temporaryDirectory, until } from "./support.js";

it("syncs a result that stays unacknowledged, and its directory", async (t) => {
  const resultsDir = temporaryDirectory(t);
  const synced = new Set<number>();
  const handle = await open(resultsDir);
  t.mock.method(Object.getPrototypeOf(handle), "sync", async function (this: FileHandle) {
    synced.add((await this.stat()).ino);
  });
  await handle.close();
  const jobs = [{ execution: "7", run_id: "1.0/0", kind: "task", attempt: 1 }];
  const addresses = await fakeJobTracker(t, (_, { results }) =>
    results ? 503 : setTimeout(20, { stop_working_after: "1h", jobs: jobs.splice(0) }),
  );
  await fixture(t)
    .newWorker({ addresses, resultsDir, identity: "w1" })
    .handle(defineJob("task"), () => "done")
    .start();
  const paths = [resultsDir, join(resultsDir, "results-w1"), join(resultsDir, "results-w1", "7.json")];
  await until(() => paths.every((path) => synced.has(statSync(path, { throwIfNoEntry: false })?.ino ?? -1)));
});
