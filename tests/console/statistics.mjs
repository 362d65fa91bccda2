// Checks that the charts of a Java and a Python worker count what those workers ran. The part needs Python, a JDK and Maven.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { homedir } from 'node:os'
import { promisify } from 'node:util'
import { visit } from './browser.mjs'
import { devCluster, scratchFile } from './cluster.mjs'
import { until } from './until.mjs'

const run = promisify(execFile)
const JAVA_CACHE = process.env.RAFTSMAN_JAVA_CACHE ?? `${homedir()}/.cache/raftsman/java`

// Each program runs its jobs and exits, which reports the unfinished minute.
const PYTHON = `
import contextlib
from raftsman import JobClient, RaftsmanError, TaskTracker

tracker = TaskTracker("python", identity="python-worker")

@tracker.job("divide")
def divide(divisor: int) -> int:
    return 60 // divisor

with tracker:
    for divisor in (1, 0, 2, 0, 3):
        with contextlib.suppress(RaftsmanError):
            JobClient().submit(divide, divisor).result()
`
const JAVA = `
import io.github.raftsman.*;

public class Worker {
    public static void main(String[] args) {
        JobDefinition<String, String> divide = JobDefinition.of("divide", String.class, String.class);
        TaskTracker.Builder worker = TaskTracker.builder("default").identity("java-worker");
        worker.runner(divide, (divisor, job) -> "" + 60 / Integer.parseInt(divisor));
        try (TaskTracker tracker = worker.start(); JobClient client = JobClient.connect()) {
            for (String divisor : "1 2 0 3 4".split(" ")) {
                try {
                    client.submit(divide, divisor).get();
                } catch (JobFailedException e) {
                    System.out.println(e.getMessage());
                }
            }
        }
    }
}
`

async function clusterAfterWorkers() {
  const cluster = await devCluster('statistics')
  const env = { ...process.env, RAFTSMAN_ADDR: new URL(cluster.url).host, PYTHONPATH: 'sdk/python/src' }
  await run('python3', [scratchFile('worker.py', PYTHON)], { env })
  await run('java', ['-XX:TieredStopAtLevel=1', '-cp', `${JAVA_CACHE}/driver:${JAVA_CACHE}/driver-libraries/*`, scratchFile('Worker.java', JAVA)], { env })
  return cluster
}

await run('sdk/java/conformance/build.sh')

visit('the charts of a Java and a Python worker count what they ran', clusterAfterWorkers, async ({ page }) => {
  for (const [identity, counts] of [['python-worker', '3 0 2 0'], ['java-worker', '4 0 1 0']]) {
    await page.goto(`/monitor?of=TASKTRACKER&name=${identity}`)
    const legend = (chart) => page.locator('figure.chart').nth(chart).locator('.key b')
    await until(`the outcomes of ${identity} are ${counts}`, async () => (await legend(0).allInnerTexts()).join(' ') === counts)
    assert.match(await legend(2).first().innerText(), /^[1-9][\d.]* MiB$/, `the memory of ${identity}`)
  }
})
