// Tests the overview's list and the Schedules page among 300 schedules. They get their own cluster, where they hide no other test's jobs.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { faultsOf, SHOTS, visit } from './browser.mjs'
import { devCluster, scratchFile } from './cluster.mjs'
import { until } from './until.mjs'

const SCHEDULES = 300
const IDLE = SCHEDULES - 5
const KEY = 'the "acme" account'
const ARCHIVE = 'archive-european-invoices'
const LAPTOP = { viewport: { width: 1440, height: 900 } }
/** A schedule that never fires during a test, whatever the date. */
const DISTANT = { node_group: 'default', cron: { expression: '0 0 2 1 1 ? 2099' } }

const shell = (name, payload, after = []) => ({ name, kind: 'sh', payload, after })
const jobOf = async (call, id) => (await call('GET', `/v1/jobs/${id}`)).job
const rowOf = (page, task) => page.getByRole('row').filter({ has: page.getByRole('link', { name: task, exact: true }) })
const tasksOf = (page) => page.locator('a.row').allInnerTexts()

/** Triggers a job, and returns the run's duration in seconds when it has ended. */
async function runOnce(call, id) {
  const { run_id } = await call('POST', `/v1/jobs/${id}/trigger`, {})
  const started = performance.now()
  await until(`${run_id} has ended`, async () => (await jobOf(call, id)).summary.recent_runs[0].run_id === run_id)
  return (performance.now() - started) / 1000
}

async function start() {
  const cluster = await devCluster()
  const { call } = cluster
  const submit = async (task_id, job) => (await call('POST', '/v1/jobs', { task_id, kind: job.steps ? 'workflow' : 'sh', ...job })).job_id
  const [database, delay] = [scratchFile('database', 'down'), scratchFile('delay', '0')]
  const idle = Array.from({ length: IDLE }, (_, at) => ({ ...DISTANT, task_id: `idle-${String(at).padStart(3, '0')}`, kind: 'sh', owner: 'data', tags: ['nightly'] }))
  await call('POST', '/v1/jobs/batch', { jobs: idle })
  const gate = { name: 'books', key: KEY, limits: { ordered: true, halt_on_failure: true } }
  const ids = {
    billing: await submit('billing', { ...DISTANT, steps: [shell('charge', 'true'), shell('mail', `echo "the database is $(cat ${database})"; grep -q up ${database}`, ['charge'])] }),
    payroll: await submit('payroll', { ...DISTANT, steps: [{ name: 'regions', shards: 1, steps: [{ name: 'sign-off', approval: true }] }, shell('pay', 'true', ['regions'])] }),
    ledger: await submit('ledger', { ...DISTANT, payload: 'true', gate }),
    report: await submit('report', { ...DISTANT, steps: [shell('extract', 'true'), shell('transform', `sleep $(cat ${delay})`, ['extract'])] }),
  }
  // The delay follows the earlier runs, so that it stands out however busy the machine is.
  const usual = Math.max(await runOnce(call, ids.report), await runOnce(call, ids.report))
  const seconds = Math.ceil(1.5 * usual + 1)
  scratchFile('delay', String(seconds))
  // The job that became slower sorts last by name, and another one takes longer.
  ids.archive = await submit(ARCHIVE, { ...DISTANT, payload: `sleep ${seconds + Math.ceil(usual)}` })
  ids.posting = await submit('posting', { node_group: 'default', payload: 'exit 1', gate })
  for (const id of [ids.payroll, ids.ledger]) await call('POST', `/v1/jobs/${id}/trigger`, {})
  await Promise.all([runOnce(call, ids.report), runOnce(call, ids.billing), runOnce(call, ids.archive)])
  for (const id of [ids.payroll, ids.ledger]) await until(`${id} has a problem`, async () => (await jobOf(call, id)).problems.length)
  return { ...cluster, ids }
}

let started
const crowded = () => (started ??= start())

visit('at least 15 schedules fit on a laptop, and they can be sorted, filtered and selected', crowded, async ({ page, click, agree, sees }, { call, ids }) => {
  await call('POST', `/v1/jobs/${ids.billing}/suspend`, {})
  await page.goto('/schedules')
  for (const [task, problem] of [['billing', 'Failed'], ['payroll', 'Awaiting approval'], ['ledger', 'Key halted']]) await sees(problem, rowOf(page, task).locator('.health-cell'))
  const visible = await page.locator('tbody tr').evaluateAll((rows) => rows.filter((row) => row.getBoundingClientRect().bottom <= innerHeight).length)
  assert.ok(visible >= 15, `${visible} rows`)
  await page.screenshot({ path: join(SHOTS, 'schedules among 300.png') })
  await sees('Suspended', rowOf(page, 'billing'))
  await call('POST', `/v1/jobs/${ids.billing}/resume`, {})
  assert.ok(await rowOf(page, ARCHIVE).locator('.main-cell').evaluate((cell) => cell.scrollWidth <= cell.clientWidth))

  await page.getByRole('combobox', { name: /^Health/ }).selectOption('Needs attention')
  await click('Name')
  await until('the problems are sorted by name', async () => (await tasksOf(page)).join() === 'billing,ledger,payroll')

  await page.goto('/schedules?health=HEALTHY&search=idle')
  await page.getByLabel('Select all on this page').check()
  await click(page.getByRole('button', { name: /^Select all matching/ }))
  await sees(`${IDLE} selected`)
  await click('Suspend')
  await agree('Suspend')
  await sees('No matching results')
  await until('all are suspended', async () => (await call('GET', '/v1/schedules?health=SUSPENDED&page_size=1000')).schedules.length === IDLE)

  await page.goto(`/jobs/${ids.ledger}`)
  const banner = page.locator('.job-problem')
  await sees(`"${KEY}"`, banner.locator('p:not(.links)'))
  for (const name of [`${ids.posting}/0`, KEY]) await banner.getByRole('link', { name }).waitFor()
  await page.screenshot({ path: join(SHOTS, 'halted key.png') })
  await click('Release ledger')
  await click(`${ids.posting}/0`, page.getByRole('dialog'))
  await page.getByRole('heading', { name: 'posting' }).waitFor()
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  await page.evaluate(() => localStorage.setItem('raftsman.language', 'zh-CN'))
  await page.goto('/')
  await sees(`"${KEY}" 因实例 ${ids.posting}/0 失败`, rowOf(page, 'ledger'))
  await sees('regions[0]/sign-off', rowOf(page, 'payroll'))
}, LAPTOP)

visit('each task of a morning takes at most three clicks from the overview', crowded, async (reader, { call, ids }) => {
  const { page, click, agree, sees } = reader
  const succeeds = (id) => until(`${id} has succeeded`, async () => (await jobOf(call, id)).summary.last_success_time)
  const tasks = {
    "read a failed child's log": async () => {
      await sees('Awaiting approval', rowOf(page, 'payroll'))
      assert.equal(await page.locator('.tiles .failed strong').innerText(), '3')
      await page.screenshot({ path: join(SHOTS, 'overview among 300.png') })
      assert.deepEqual(await faultsOf(page), [])
      await click('billing')
      await click(page.getByRole('table').getByRole('link', { name: 'mail', exact: true }))
      await sees('the database is down', page.getByRole('log'))
    },
    'resume its workflow': async () => {
      scratchFile('database', 'up')
      await click('Retry billing')
      await succeeds(ids.billing)
      await rowOf(page, 'billing').waitFor({ state: 'detached' })
    },
    'grant an approval': async () => {
      await click(page.getByRole('link', { name: /^Approvals ?1$/ }))
      await until('only the approval is listed', async () => (await tasksOf(page)).join() === 'payroll')
      await click('Approve payroll · regions[0]/sign-off')
      await agree('Approve')
      await sees('No approvals are pending')
      await succeeds(ids.payroll)
    },
    'release a halted key': async () => {
      await click('Release ledger')
      await agree('Release')
      await succeeds(ids.ledger)
    },
    'find the step that became slower': async () => {
      await click('Slower than usual')
      await sees('× usual', rowOf(page, 'report'))
      assert.deepEqual(await tasksOf(page), ['report'])
      await click('report')
      await page.locator('.step-grid tr', { hasText: 'transform' }).locator('.slower').waitFor()
    },
  }
  for (const [name, task] of Object.entries(tasks)) {
    await page.goto('/')
    reader.clicks = 0
    await task()
    assert.ok(reader.clicks <= 3, `${reader.clicks} clicks to ${name}`)
  }
}, LAPTOP)

visit('an empty overview is good news only if it is complete and current, and it has no alarm', crowded, async ({ page, click, sees }) => {
  const complete = { json: { problems: [], incomplete: false } }
  const noAlarms = { json: { alarms: [] } }
  const failure = { status: 500, json: { error: { message: 'the disk failed' } } }
  let responses
  await page.route('**/v1/problems*', (route) => route.fulfill(responses.problems))
  await page.route('**/v1/alarms?*', (route) => route.fulfill(responses.alarms))
  const good = 'Nothing needs attention'
  for (const [problems, alarms, text] of [[{ json: { problems: [], incomplete: true } }, noAlarms, 'This list is incomplete'], [failure, noAlarms, 'the disk failed'],
    [complete, failure, 'the disk failed'], [{ json: { problems: [], read: { consistency: 'STALE' } } }, noAlarms, 'may be out of date'], [complete, noAlarms, good]]) {
    responses = { problems, alarms }
    await page.goto('/')
    await sees(text)
    assert.equal(await page.getByText(good).count(), Number(text === good), text)
  }
  const alarm = { rule: 'disk_low', subject: 'n1', severity: 'CRITICAL', raised: true, text: 'the disk is almost full' }
  responses.alarms = { json: { alarms: [alarm], silences: [], targets: [{ name: 'chat', queued: 12, merged: 34 }] } }
  await page.reload()
  await sees(alarm.text)
  assert.equal(await page.getByText(good).count(), 0)
  await click('Open alarm')
  await sees(/^12\s*34 merged$/, page.getByRole('table', { name: 'Notification targets' }))

  await page.route('**/v1/schedules?*', (route) => route.fulfill({ json: { schedules: [], next_page_token: 'more' } }))
  await page.goto('/schedules?health=slower')
  await sees('The search stopped early')
})
