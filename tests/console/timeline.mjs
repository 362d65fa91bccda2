// Tests the timeline: real and usual durations, slow runs, pauses, the keyboard, a phone, and 1,000 schedules.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { SHOTS, faultsOf, submit, visit } from './browser.mjs'
import { devCluster } from './cluster.mjs'
import { until } from './until.mjs'

/** A schedule that never fires during a test, whatever the date. */
const DISTANT = { cron: { expression: '0 0 2 1 1 ? 2099' } }
const MINUTE_MS = 60_000
const PHONE = { viewport: { width: 390, height: 800 } }

let started
const cluster = () => (started ??= devCluster('timeline'))

const inMinutes = (minutes) => new Date(Date.now() + minutes * MINUTE_MS).toJSON()
/** A schedule that is first due in half an hour. */
const every = (interval, repeat = {}) => ({ repeat: { interval, count: -1, ...repeat }, start_time: inMinutes(30) })
const rowOf = (page, task) => page.getByRole('group', { name: task, exact: true })
const marksOf = (row, look) => row.locator(`a.mark.as-${look}`)

/** Runs a periodic job once, and returns the run's id when it has ended. */
async function runOnce(call, id, payload = 'true') {
  const { run_id } = await call('POST', `/v1/jobs/${id}/trigger`, { overrides: { payload } })
  await until(`${run_id} has ended`, async () => (await call('GET', `/v1/jobs/${id}`)).job.summary.recent_runs[0].run_id === run_id)
  return run_id
}

visit('the timeline shows a failure and the planned runs, and the keyboard opens a run', cluster, async ({ page, sees }, { call }) => {
  const [bread, dough] = [await submit(call, 'oven-a', every('2h')), await submit(call, 'oven-b', every('2h', { fixed_delay: true }))]
  await submit(call, 'oven-idle', DISTANT)
  const failed = await runOnce(call, bread.id, 'echo the oven is cold >&2; exit 3')
  await page.goto('/timeline?search=oven-')
  await sees('the oven is cold', rowOf(page, bread.task))
  await sees('Schedules shown: 2. Not shown: 1 without a run in these hours')
  assert.equal(await marksOf(rowOf(page, bread.task), 'planned').count(), 3)
  assert.equal(await marksOf(rowOf(page, dough.task), 'estimated').count(), 2)
  await sees('Estimated (fixed delay)', page.getByRole('list', { name: 'Legend' }))
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme })
    assert.deepEqual(await faultsOf(page), [], colorScheme)
  }

  await page.getByRole('link', { name: dough.task }).focus()
  for (const key of ['End', 'ArrowLeft']) await page.keyboard.press(key)
  await sees('With a fixed delay', page.locator('.timeline-tip'))
  for (const key of ['ArrowUp', 'Home', 'ArrowRight']) await page.keyboard.press(key)
  await sees('the oven is cold', page.locator('.timeline-tip'))
  await page.keyboard.press('Enter')
  await page.waitForURL(`**/jobs/${failed.replace('/', '/runs/')}`)
})

visit('a bar is as long as its run, and a planned bar as long as usual', cluster, async ({ page }, { call }) => {
  const { task } = await submit(call, 'measured', every('2h'))
  // No test can wait for runs that are long enough to measure.
  await page.route('**/v1/timeline?*', async (route) => {
    const json = await (await route.fetch()).json()
    const run = { run_id: '1.0/0', state: 'SUCCEEDED', start_time: inMinutes(-180), end_time: inMinutes(-120) }
    Object.assign(json.rows[0], { runs: [run], usual_duration: '1800s', usual_duration_runs: 1 })
    await route.fulfill({ json })
  })
  await page.goto(`/timeline?search=${task}`)
  const row = rowOf(page, task)
  const track = await row.locator('.timeline-track').boundingBox()
  const minutesOf = async (look) => {
    const { x, width } = await marksOf(row, look).first().boundingBox()
    return [x - track.x, width].map((pixels) => Math.round((pixels / track.width) * 72) * 10)
  }
  assert.deepEqual([await minutesOf('succeeded'), await minutesOf('planned')], [[180, 60], [390, 30]])
})

visit('a row counts all its failures at every width', cluster, async ({ page, sees }, { call }) => {
  const { task } = await submit(call, 'burnt', every('2h'))
  const failure = (minutes, at) => ({ run_id: `1.0/${at}`, state: 'DEAD', start_time: inMinutes(minutes), end_time: inMinutes(minutes) })
  await page.route('**/v1/timeline?*', async (route) => {
    const json = await (await route.fetch()).json()
    json.rows[0].runs = [-300, -66, -61, -60].map(failure)
    await route.fulfill({ json })
  })
  for (const width of [1440, 390]) {
    await page.setViewportSize({ width, height: 800 })
    await page.goto(`/timeline?search=${task}`)
    await sees('Failed × 4', rowOf(page, task))
    assert.equal(await page.locator('.mark-note', { hasText: '×' }).count(), 1)
  }
})

visit('a run that is still executing is marked as slow in the timeline and in Schedules', cluster, async ({ page, sees }, { call }) => {
  const [slow, unknown] = [await submit(call, 'rising', DISTANT), await submit(call, 'rising', DISTANT)]
  // One earlier success is too few for a usual duration.
  for (const { id } of [slow, slow, unknown]) await runOnce(call, id)
  try {
    for (const { id } of [unknown, slow]) await call('POST', `/v1/jobs/${id}/trigger`, { overrides: { payload: 'sleep 600' } })
    await page.goto('/schedules?search=rising-')
    await sees(/× usual so far/, page.getByRole('row').filter({ hasText: slow.task }))
    await page.goto('/schedules?search=rising-&health=slower')
    await sees(slow.task)
    assert.deepEqual(await page.locator('a.row').allInnerTexts(), [slow.task])
    await page.goto('/timeline?search=rising-')
    await sees(/Running for .*× usual/, rowOf(page, slow.task))
    assert.equal(await marksOf(rowOf(page, unknown.task), 'executing').count(), 1)
  } finally {
    for (const { id } of [slow, unknown]) await call('POST', `/v1/jobs/${id}/cancel`, {})
  }
})

visit('a row that omits earlier runs says so, and keeps its failure', cluster, async ({ page, sees }, { call }) => {
  const { id, task } = await submit(call, 'crowded', DISTANT)
  for (const payload of ['exit 3', 'true', 'true', 'true']) await runOnce(call, id, payload)
  await page.route('**/v1/timeline?*', (route) => route.continue({ url: route.request().url().replace(/runs_max=\d+/, 'runs_max=2') }))
  await page.goto(`/timeline?search=${task}`)
  await sees('Earlier runs are not drawn', rowOf(page, task))
  assert.equal(await marksOf(rowOf(page, task), 'failed').count(), 1)
})

visit('pauses appear with their ends, also on a phone and in Chinese', cluster, async ({ page, sees }, { call }) => {
  const [held, suspended] = [await submit(call, 'shelf', { ...every('3h'), node_group: 'cellar' }), await submit(call, 'shelf', every('3h'))]
  const end = { after: '2h' }
  await call('POST', '/v1/groups/cellar/pause', { by: 'dana', reason: 'new shelves', end })
  await call('POST', `/v1/jobs/${suspended.id}/suspend`, { end })
  await page.goto('/timeline?search=shelf-')
  await sees(/Group paused until \d\d:\d\d · new shelves · dana/)
  await sees('Delayed from', rowOf(page, held.task))
  await sees(/Suspended until \d\d:\d\d/, rowOf(page, suspended.task))
  assert.equal(await marksOf(rowOf(page, suspended.task), 'planned').count(), 1)
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth))
  await page.goto('/schedules?search=shelf-')
  await sees(/^Until .*\d\d:\d\d/, page.getByRole('row').filter({ hasText: suspended.task }))

  await call('POST', '/v1/pauses/all', {})
  try {
    await page.evaluate(() => localStorage.setItem('raftsman.language', 'zh-CN'))
    await page.goto('/timeline?search=shelf-')
    await sees('所有节点组已暂停，没有结束时间')
    await page.screenshot({ path: join(SHOTS, 'timeline on a phone.png') })
    assert.deepEqual(await faultsOf(page), [])
  } finally {
    await call('POST', '/v1/pauses/all/resume', {})
  }
}, PHONE)

visit('the timeline of 1,000 schedules stays small, and says what it omits', cluster, async ({ page, click, sees }, { call }) => {
  const intervals = ['2s', '1m', '5m', '1h']
  const jobs = Array.from({ length: 1000 }, (_, i) => ({ task_id: `many-${1000 + i}`, node_group: 'many', kind: 'sh', ...every(intervals[i % intervals.length]) }))
  await call('POST', '/v1/jobs/batch', { jobs })
  await page.goto('/timeline?group=many')
  await sees('Schedules shown: 50 of 1,000.')
  await sees(/Planned runs that are not drawn: 9,\d{3}/, rowOf(page, 'many-1000'))
  assert.equal(await marksOf(rowOf(page, 'many-1001'), 'planned').count(), 1)
  assert.ok((await page.locator('.mark').count()) < 2000)
  await page.screenshot({ path: join(SHOTS, 'timeline among 1000.png') })
  await click('Next page')
  await rowOf(page, 'many-1050').waitFor()
  await page.getByLabel('Search', { exact: true }).fill('many-1999')
  await sees('Schedules shown: 1.')
})
