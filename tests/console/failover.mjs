// Kills JobTrackers while the console is open.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { leaderOf, processes } from './cluster.mjs'
import { open } from './browser.mjs'
import { until } from './until.mjs'

/** How long a leader may be dead before the page says so. */
const TOLD_WITHIN_MS = 2000

const MANY = 10_000

let started
/** What one test has killed is back before the next begins. */
const three = () => (started ??= processes())
const allUp = (node) => until('all are up', async () => (await node.call('GET', '/v1/cluster')).nodes.every((one) => one.health === 'UP'))

test('an act on many goes on though the leader dies and the page is loaded again, and is done once to each', { timeout: 300_000 }, async () => {
  const nodes = await three()
  const leader = await leaderOf(nodes[0])
  const first = nodes.find((node) => node.name === leader)
  const mine = nodes.find((node) => node !== first)
  const jobs = Array.from({ length: MANY }, (_, i) => ({ task_id: `many-${i}`, node_group: 'many', kind: 'sh', trigger_delay: '1h' }))
  await mine.call('POST', '/v1/jobs/batch', { jobs })
  const reader = await open({ baseURL: mine.url })
  const { page, click, agree, sees } = reader
  try {
    let steps = 0
    const killed = new Promise((resume) => page.route('**/v1/jobs/bulk', (route) => {
      if (!route.request().postDataJSON().dry_run && ++steps === 5) resume(first.process.stop('SIGKILL'))
      return route.continue()
    }))
    await page.goto('/jobs?queue=WAITING')
    await page.getByLabel('Select all on this page').check()
    await click(page.getByRole('button', { name: /^Select all matching/ }))
    await sees('10,000 selected')
    // What comes now is not meant.
    await mine.call('POST', '/v1/jobs', { ...jobs[0], task_id: 'later' })
    await click('Cancel job', page.getByRole('region', { name: 'Bulk actions' }))
    await sees('Cancel job (10,000 selected)?')
    await agree('Cancel job')
    await killed
    await page.goto('/groups')
    // Each wait covers a tenth of the work, so that the test fails if progress stops and not if the host is slow.
    for (let done = MANY / 10; done <= MANY; done += MANY / 10) {
      await until(`${done} jobs are cancelled`, async () => (await mine.call('GET', '/v1/jobs/counts?node_group=many')).total.cancelled >= done)
    }
    await sees('Cancel job: 10,000 of 10,000 done', page.getByRole('region', { name: 'Progress' }))
    const { total } = await mine.call('GET', '/v1/jobs/counts?node_group=many')
    assert.deepEqual([total.cancelled, total.waiting], [MANY, 1])
    assert.deepEqual(reader.faults, [])
  } catch (error) {
    await reader.failed('many')
    throw error
  } finally {
    await reader.close()
  }
  first.start()
  await allUp(mine)
})

test('the leader dies, then the JobTracker of the page: it says so, loses no click and goes on', { timeout: 120_000 }, async () => {
  const nodes = await three()
  const leader = await leaderOf(nodes[0])
  const first = nodes.find((node) => node.name === leader)
  const [mine, third] = nodes.filter((node) => node !== first)
  const reader = await open({ baseURL: mine.url })
  const { page, click } = reader
  try {
    await page.goto('/jobs/new')
    await page.locator('.leader.has-leader', { hasText: leader }).waitFor()
    await page.getByLabel('Command', { exact: true }).fill('echo survived')
    // Both are seen by the page itself, whose clock does not wait for this test.
    await page.evaluate(() => {
      const seen = (window.seen = {})
      new MutationObserver(() => {
        if (document.querySelector('.outage.leaderless, .leader.leaderless')) seen.told ??= performance.now()
      }).observe(document.body, { subtree: true, childList: true, attributes: true })
    })
    const killed = await page.evaluate(() => performance.now())
    await first.process.stop('SIGKILL')
    await click('Submit')
    await page.waitForURL(/\/jobs\/\d+\.\d+$/)
    await page.getByRole('log').getByText('survived').first().waitFor()
    await page.locator('.leader.has-leader').filter({ hasNotText: leader }).waitFor()
    const told = await page.evaluate(() => window.seen.told)
    assert.ok(told - killed < TOLD_WITHIN_MS, `told after ${Math.round(told - killed)} ms`)
    const { jobs } = await mine.call('GET', '/v1/jobs?node_group=default')
    assert.equal(jobs.length, 1, 'the click was done once')

    first.start()
    await allUp(mine)
    await page.goto('/jobs?queue=FINISHED&group=default')
    await page.locator('tbody a.row').first().waitFor()
    await mine.process.stop('SIGKILL')
    await page.getByRole('alert').filter({ hasText: 'This JobTracker is unreachable' }).first().waitFor()
    await page.getByRole('link', { name: third.name, exact: true }).click()
    await page.waitForURL(`${third.url}/jobs?queue=FINISHED&group=default`)
    await page.locator('tbody a.row').first().waitFor()
    assert.deepEqual(reader.faults, [])
  } catch (error) {
    await reader.failed('failover')
    throw error
  } finally {
    await reader.close()
  }
})
