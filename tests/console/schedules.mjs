// Tests the morning after: finding a failed schedule, reading its log and alarm, and running it again.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { faultsOf, scenario, submit } from './browser.mjs'
import { until } from './until.mjs'

/** A schedule that never fires during a test, whatever the date. */
const DISTANT = { cron: { expression: '0 0 2 1 1 ? 2099' } }
const FAILURE = 'echo the oven is cold >&2; exit 3'

const summaryOf = async (call, id) => (await call('GET', `/v1/jobs/${id}`)).job.summary
const rowOf = (page, task) => page.getByRole('row').filter({ has: page.getByRole('link', { name: task, exact: true }) })

/** Runs a periodic job once, optionally with another payload, and returns the run's id when it has ended. */
async function runOnce(call, id, payload) {
  const { run_id } = await call('POST', `/v1/jobs/${id}/trigger`, payload ? { overrides: { payload } } : {})
  await until(`${run_id} has ended`, async () => (await summaryOf(call, id)).recent_runs[0].run_id === run_id)
  return run_id
}

scenario('one click shows which schedules failed last night and why, and one more retries a run', async (reader, call) => {
  const { page, click, sees } = reader
  const names = ['morning-a-healthy', 'morning-b-recovered', 'morning-c-failing']
  const [healthy, recovered, failing] = await Promise.all(names.map((name) => submit(call, name, { ...DISTANT, owner: 'bakery', tags: ['bread'] })))
  await Promise.all([runOnce(call, healthy.id), runOnce(call, recovered.id, FAILURE).then(() => runOnce(call, recovered.id)), runOnce(call, failing.id, FAILURE)])
  await click(page.getByRole('link', { name: 'Schedules that failed since last night' }))
  for (const [job, health] of [[failing, 'Failed'], [recovered, 'Healthy']]) {
    const row = rowOf(page, job.task)
    await sees(health, row.locator('.health-cell'))
    for (const text of [(await summaryOf(call, job.id)).last_error, 'bakery', 'bread']) await sees(text, row)
  }
  const listed = (await page.locator('a.row').allInnerTexts()).filter((task) => task.startsWith('morning-'))
  assert.deepEqual(listed, [failing.task, recovered.task])
  assert.deepEqual(await rowOf(page, recovered.task).locator('.strip a').evaluateAll((runs) => runs.map((run) => run.className)), ['dead', 'succeeded'])
  assert.deepEqual(await faultsOf(page), [])

  await click(`Retry ${failing.task}`)
  await until('the retry has ended', async () => (await summaryOf(call, failing.id)).recent_runs.length === 2)

  await click('Clear')
  await page.getByLabel('Search', { exact: true }).fill('NING-A-')
  await until('only the match is left', async () => (await page.locator('a.row').allInnerTexts()).join() === healthy.task)
  await page.getByText('More filters').click()
  await click('Last night')
  await sees('No matching results')
  await page.getByRole('button', { name: 'Last night', pressed: true }).waitFor()
  await click('Last 7 days')
  await page.getByRole('button', { name: 'Last 7 days', pressed: true }).waitFor()
  assert.equal(await page.getByRole('button', { pressed: true }).count(), 1)
})

scenario('a failing job says so, and its alarm and notification link open the run with its log', async ({ page, click, sees }, call) => {
  const { id, task } = await submit(call, 'cold-oven', { ...DISTANT, payload: FAILURE })
  const run = await runOnce(call, id)
  const showsRun = async () => {
    const log = page.getByRole('region', { name: `Log of run ${run}` })
    await sees('the oven is cold', log)
    await until('the log is in view', async () => (await log.boundingBox()).y < page.viewportSize().height - 20)
    assert.equal(new URL(page.url()).pathname, `/jobs/${run.replace('/', '/runs/')}`)
  }
  await page.goto('/alarms')
  await sees('Job failed', rowOf(page, task))
  await click(`Run ${run}`, rowOf(page, task))
  await showsRun()
  assert.deepEqual(await page.locator('.heading .state').allInnerTexts(), ['Failed'])
})

scenario('a schedule shows its run in progress, and why that run waits', async ({ page, click, sees }, call) => {
  const hanging = await submit(call, 'unfinished-hanging', { ...DISTANT, payload: 'echo still kneading; sleep 600' })
  const unserved = await submit(call, 'unfinished-unserved', { ...DISTANT, node_group: 'unserved' })
  try {
    const [{ run_id }] = await Promise.all([hanging, unserved].map(({ id }) => call('POST', `/v1/jobs/${id}/trigger`, {})))
    await page.goto('/schedules?search=unfinished-')
    await sees('no TaskTracker of node group unserved is online', rowOf(page, unserved.task))
    await sees('Executing', rowOf(page, hanging.task))
    assert.equal(await page.getByText('No runs yet.').count(), 0)
    await click(rowOf(page, hanging.task).getByRole('link', { name: 'Executing' }))
    await page.waitForURL(`**/jobs/${run_id.replace('/', '/runs/')}`)
    await sees('still kneading', page.getByRole('log'))
  } finally {
    for (const { id } of [hanging, unserved]) await call('POST', `/v1/jobs/${id}/cancel`, {})
  }
})

scenario('a log shows dates and colours, and markup and other escapes have no effect', async ({ page }, call) => {
  const payload = String.raw`printf '\033[1;31m<b>red</b>\033[0m \033[2J\033]0;title\007\033[38;5;46mgreen\033[m \033[33;44mtinted\033[m plain\n'`
  const { id } = await submit(call, 'coloured', { payload })
  await page.goto(`/jobs/${id}`)
  const line = page.locator('.entry.biz', { hasText: 'plain' })
  assert.equal(await line.locator('.text').innerText(), '<b>red</b> green tinted plain')
  assert.equal(await line.locator('.ansi-bold.ansi-text-red').innerText(), '<b>red</b>')
  assert.equal(await line.locator('.ansi-text-green').innerText(), 'green')
  assert.equal(await line.locator('b').count(), 0)
  const inShanghai = new Date(Date.parse(await line.locator('time').getAttribute('datetime')) + 8 * 3_600_000)
  assert.equal(await line.locator('time').innerText(), inShanghai.toISOString().slice(0, 19).replace('T', ' '))
  assert.match(await page.locator('.zone').innerText(), /Asia\/Shanghai \(UTC\+08:00\)/)
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme })
    assert.deepEqual(await faultsOf(page), [], colorScheme)
  }
}, { timezoneId: 'Asia/Shanghai' })

scenario('times are shown and entered in the time zone of the browser, until the user chooses another', async ({ page, click, agree, sees }, call) => {
  const { id } = await submit(call, 'patient', { ...DISTANT, end_time: '2099-07-01T00:00:00Z' })
  await page.goto(`/jobs/${id}`)
  await sees(/Jan 1, 2099.*10:00:00/)
  await page.goto(`/jobs/new?edit=${id}`)
  await page.getByLabel('Starts at').fill('2098-07-01T08:00')
  await click('Add secret')
  await page.getByLabel('Name of secret 1').fill('KEY')
  await page.getByLabel('Value of secret 1').fill('typed')
  await click(page.locator('.zone'))
  await page.getByRole('dialog').getByLabel('Time zone').selectOption('America/New_York')
  await agree('Save')
  await until('the form follows', async () => (await page.getByLabel('Ends before').inputValue()) === '2099-06-30T20:00')
  assert.equal(await page.getByLabel('Value of secret 1').inputValue(), 'typed')
  for (const [entered, meant] of [['2098-03-09T02:30', '2098-03-09 03:30:00 UTC-04:00'], ['2098-11-02T01:30', '2098-11-02 01:30:00 UTC-04:00']]) {
    await page.getByLabel('Starts at').fill(entered)
    await sees(`It means ${meant}`)
  }
  await page.getByLabel('Starts at').fill('2098-07-01T08:00')
  await page.getByText('It means').waitFor({ state: 'detached' })
  await click('Save')
  await page.waitForURL(`**/jobs/${id}`)
  const { start_time, end_time } = (await call('GET', `/v1/jobs/${id}`)).job.spec
  assert.deepEqual([start_time, end_time].map(Date.parse), ['2098-07-01T12:00Z', '2099-07-01T00:00Z'].map(Date.parse))
  await page.reload()
  await sees(/Dec 31, 2098.*21:00:00/)
  await page.goto('/logs?from=2098-03-09T02:30')
  await sees('The clocks skip this time')
}, { timezoneId: 'Asia/Shanghai' })

scenario('a long log reads oldest first across pages, and its download is complete', async ({ page, click }, call) => {
  const written = Array.from({ length: 300 }, (_, i) => String(i + 1))
  const { id } = await submit(call, 'talkative', { payload: `seq 1 ${written.length}` })
  await until('all lines are stored', async () => (await call('GET', `/v1/logs?filter.job_id=${id}&filter.types=BIZ&page_size=1000`)).entries.length === written.length)
  const shows = (lines) => until(`the page starts at line ${lines[0]}`, async () => (await page.locator('.entry .text').allInnerTexts()).join() === lines.join())
  await page.goto(`/logs?job=${id}&type=BIZ`)
  await shows(written.slice(0, 200))
  await click('Newer entries')
  await shows(written.slice(200))
  await click('Go to the end')
  await shows(written.slice(100))
  await click('Older entries')
  await shows(written.slice(0, 100))
  // Smaller pages make the download follow several page tokens.
  await page.route(/\/v1\/logs\?.*page_size=1000/, (route) => route.continue({ url: route.request().url().replace('page_size=1000', 'page_size=70') }))
  const [file] = await Promise.all([page.waitForEvent('download'), click('Download log')])
  assert.deepEqual(readFileSync(await file.path(), 'utf8').trimEnd().split('\n').map((line) => line.split(' ').at(-1)), written)
})

scenario('a bulk selection follows the search, owner and tag filters, and a long name does not widen the table', async ({ page, click, sees }, call) => {
  const job = { node_group: 'filtered', kind: 'sh', trigger_delay: '1h', owner: 'bakery', tags: ['rye'] }
  const matching = Array.from({ length: 51 }, (_, i) => ({ ...job, task_id: `a-loaf-${i}`.padEnd(64, 'w'), kind: 'k'.repeat(64) }))
  const others = [{ ...job, task_id: 'a-roll' }, { ...job, task_id: 'b-loaf', owner: 'mill' }, { ...job, task_id: 'c-loaf', tags: ['wheat'] }]
  await call('POST', '/v1/jobs/batch', { jobs: [...matching, ...others] })
  await page.goto('/jobs?group=filtered&task=LOAF&owner=bakery&tag=rye')
  await page.locator('tbody tr').nth(49).waitFor()
  assert.ok(await page.locator('main .scroll').evaluate((box) => box.scrollWidth <= box.clientWidth))
  await page.getByLabel('Select all on this page').check()
  await click(page.getByRole('button', { name: /^Select all matching/ }))
  await sees('51 selected')
  const task = await page.locator('a.row').first().innerText()
  await click(`Suspend ${task}`)
  await click('Suspend', page.getByRole('dialog'))
  await page.getByRole('button', { name: `Resume ${task}` }).waitFor()
}, { viewport: { width: 1600, height: 900 } })

scenario('Jobs and Schedules use the same word for the same job', async ({ page, sees }, call) => {
  const jobs = {
    Healthy: await submit(call, 'worded', DISTANT),
    Failed: await submit(call, 'worded', DISTANT),
    Suspended: await submit(call, 'worded', DISTANT),
    'Group paused': await submit(call, 'worded', { ...DISTANT, node_group: 'worded' }),
    'No TaskTracker': await submit(call, 'worded', { ...DISTANT, node_group: 'unserved' }),
  }
  await runOnce(call, jobs.Failed.id, FAILURE)
  await call('POST', `/v1/jobs/${jobs.Suspended.id}/suspend`, {})
  await call('POST', '/v1/groups/worded/pause', {})
  try {
    for (const at of ['/schedules?search=worded-', '/jobs?task=worded-']) {
      await page.goto(at)
      await sees(jobs.Healthy.task)
      for (const [word, { task }] of Object.entries(jobs)) assert.equal(await rowOf(page, task).locator('.state').first().innerText(), word, at)
    }
  } finally {
    await call('POST', '/v1/groups/worded/resume', {})
  }
})

scenario('a schedule shows its command, its error and all buttons on a laptop, and takes two lines on a phone', async ({ page, sees }, call) => {
  const cause = 'connection to server at "db1" failed: Connection refused'
  const { id, task } = await submit(call, 'backup-of-orders', { ...DISTANT, owner: 'platform', payload: 'pg_dump --format=custom orders --file /backup/orders.dump' })
  await runOnce(call, id, `echo 'pg_dump: error: ${cause}' >&2; exit 1`)
  await page.goto(`/schedules?search=${task}`)
  const row = rowOf(page, task)
  await sees(cause, row)
  assert.ok((await row.locator('.input-preview').boundingBox()).width >= 200)
  const isWhole = (part) => part.scrollWidth <= part.clientWidth && part.scrollHeight <= part.clientHeight
  for (const part of [row.locator('.health-cell p'), row.locator('.row-actions'), page.locator('main .scroll')]) assert.ok(await part.evaluate(isWhole))
  await page.setViewportSize({ width: 390, height: 800 })
  assert.ok((await row.boundingBox()).height < 60)
  for (const text of ['Failed', cause]) await sees(text, row)
}, { viewport: { width: 1440, height: 900 } })
