// Tests what an operator does around an outage: a maintenance window, recovered schedules, and a bulk action on a flood.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { faultsOf, SHOTS, submit, visit } from './browser.mjs'
import { devCluster, scratchFile } from './cluster.mjs'
import { until } from './until.mjs'

const DISTANT = { cron: { expression: '0 0 0 1 1 ? 2099' } }
const DESKTOP = { width: 1440, height: 900 }
const PHONE = { width: 375, height: 740 }
const HOUR_MS = 3_600_000

let started
const cluster = () => (started ??= devCluster('pauses'))
const jobOf = async (call, id) => (await call('GET', `/v1/jobs/${id}`)).job
const pausesOf = (page) => page.getByRole('region', { name: /^(Pauses|暂停)$/ })
const pauseOf = (page, text) => pausesOf(page).getByRole('listitem').filter({ hasText: text })
const shoot = (page, name) => page.screenshot({ path: join(SHOTS, `${name}.png`) })
const lengthOf = ({ since_time, until_time }) => Math.round((Date.parse(until_time) - Date.parse(since_time)) / HOUR_MS)

/** Changes the responses of a route. */
const amend = (page, route, change) =>
  page.route(route, async (request) => request.fulfill({ json: change(await (await request.fetch()).json()) }))

async function fill(page, values) {
  for (const [label, value] of Object.entries(values)) {
    const dialog = page.getByRole('dialog')
    if (label === 'Ends') await dialog.getByRole('combobox').selectOption({ label: value })
    else await dialog.getByLabel(label, { exact: true }).fill(value)
  }
}

visit('a maintenance window is planned, extended and ended on the Overview', cluster, async ({ page, click, agree, sees }, { call }) => {
  await page.goto('/')
  await click('Pause all groups')
  await fill(page, { Duration: '3h', Reason: 'database upgrade', 'Your name': 'ann' })
  await page.getByLabel('Also silence all alarms').check()
  await shoot(page, 'maintenance dialog')
  assert.deepEqual(await faultsOf(page), [])
  await agree('Pause')
  for (const title of ['All node groups are paused', 'All alarms are silenced'])
    for (const text of ['in 3 hr', 'database upgrade', 'by ann']) await sees(text, pauseOf(page, title))
  const { id } = await submit(call, 'held')
  assert.equal((await jobOf(call, id)).waiting.reason, 'GROUP_PAUSED')

  await click('Extend all groups')
  await sees('Extend the pause of all node groups?')
  await agree('Extend')
  await sees('in 4 hr', pauseOf(page, 'All alarms'))
  assert.equal(lengthOf((await call('GET', '/v1/pauses')).all_groups), 4)
  await page.goto('/groups')
  await sees(/with all groups · until .* database upgrade/)
  await shoot(page, 'maintenance groups')
  await page.goto('/alarms')
  await sees('database upgrade', page.getByRole('table', { name: 'Silences' }))
  await shoot(page, 'maintenance alarms')

  await page.goto('/')
  await click('Resume all groups')
  await agree('Resume')
  await pausesOf(page).waitFor({ state: 'detached' })
  await until('the job has run', async () => (await jobOf(call, id)).state === 'SUCCEEDED')
}, { viewport: DESKTOP })

visit('a group, a job and all alarms get an end and a reason, and are resumed on the Overview', cluster, async ({ page, click, choose, agree, sees }, { call }) => {
  const { id, task } = await submit(call, 'export', DISTANT)
  await page.goto(`/jobs/${id}`)
  await choose('Suspend')
  await fill(page, { Ends: 'At a time', Until: '2020-01-01T00:00', Reason: 'audit', 'Your name': 'bo' })
  await agree('Suspend')
  await sees('The end is in the past', page.getByRole('dialog'))
  await fill(page, { Ends: 'After a duration', Duration: 'soon' })
  await agree('Suspend')
  await sees('The end is not valid', page.getByRole('dialog'))
  await fill(page, { Duration: '5h' })
  await agree('Suspend')
  await sees(/until .* audit · by bo/, page.getByRole('region', { name: 'Settings' }))
  assert.equal(lengthOf((await jobOf(call, id)).suspension), 5)
  await page.goto('/groups')
  await click('Pause default')
  await fill(page, { Reason: 'disk swap' })
  await agree('Pause')
  await sees('with no end · disk swap')
  await page.goto('/alarms')
  await click('Silence all alarms')
  await agree('Silence')
  await page.getByRole('table', { name: 'Silences' }).waitFor()

  await page.goto('/')
  await sees('with no end', pauseOf(page, 'Node group default is paused'))
  await sees('audit · by bo', pauseOf(page, `${task} is suspended`))
  for (const [action, name] of [['Resume', 'default'], ['Resume', task], ['Unsilence', 'all alarms']]) {
    await click(`${action} ${name}`)
    await agree(action)
  }
  await pausesOf(page).waitFor({ state: 'detached' })
})

visit('the form sets close_failures', cluster, async ({ page, click, sees }, { call }) => {
  const { id } = await submit(call, 'sync', DISTANT)
  await page.goto(`/jobs/new?edit=${id}`)
  await page.getByLabel('A success closes earlier failures').check()
  await click('Save')
  await sees('A success closes earlier failures', page.getByRole('region', { name: 'Settings' }))
  assert.equal((await jobOf(call, id)).spec.close_failures, 'ON_SUCCESS')
})

visit('the form sets a failure handler', cluster, async ({ page, click, sees }, { call }) => {
  const { id } = await submit(call, 'upload', DISTANT)
  await page.goto(`/jobs/new?edit=${id}`)
  await page.locator('[name=failure_handler]').fill('upload.failed')
  await page.locator('[name=reclaims_max]').fill('0')
  await click('Save')
  await sees('upload.failed', page.getByRole('region', { name: 'Settings' }))
  const { spec } = await jobOf(call, id)
  assert.deepEqual([spec.failure_handler, spec.reclaims_max], ['upload.failed', 0])
})

let outage
/** Fifteen schedules fail twice and recover. Another still fails, and a third kind has recovered from an unknown outcome. */
const afterOutage = () =>
  (outage ??= (async () => {
    const own = await devCluster('outage')
    const { call } = own
    const database = scratchFile('database', '')
    const payload = `test -s '${database}' || { echo could not connect to the database >&2; exit 1; }`
    const jobs = await Promise.all(Array.from({ length: 15 }, () => submit(call, 'report', { ...DISTANT, payload })))
    const doubtful = await submit(call, 'payout', { ...DISTANT, at_most_once: true, payload: `test -s '${database}' || kill -9 $$` })
    const broken = await submit(call, 'broken', { ...DISTANT, payload: 'echo no such table >&2; exit 1' })
    const run = async ({ id }) => {
      const { run_id } = await call('POST', `/v1/jobs/${id}/trigger`, {})
      await until(`${run_id} has ended`, async () => (await call('GET', `/v1/jobs/${run_id.replace('/', '/runs/')}`)).run.end_time)
    }
    for (const round of [[...jobs, doubtful, broken], jobs]) await Promise.all(round.map(run))
    scratchFile('database', 'up')
    await Promise.all([...jobs, doubtful].map(run))
    // An evaluation during the outage raises this alarm, and the next one finds the ratio below the threshold.
    await until('the failure ratio has fallen', async () =>
      ((await call('GET', '/v1/alarms?rule=failure_ratio&raised_only=true')).alarms ?? []).every(({ recovering }) => recovering))
    await call('POST', '/v1/groups/default/pause', { by: 'ann', reason: 'database upgrade', end: { after: '7200s' } })
    await call('POST', `/v1/jobs/${(await submit(call, 'invoices', DISTANT)).id}/suspend`, { by: 'bo', reason: 'wrong tax rate' })
    return { ...own, doubtful, broken }
  })())

for (const [locale, viewport] of [['en', DESKTOP], ['zh-CN', DESKTOP], ['en', PHONE], ['zh-CN', PHONE]])
  visit(`recovered schedules are folded and not counted, in ${locale} at ${viewport.width} px`, afterOutage, async ({ page, sees }, { doubtful, broken }) => {
    await page.goto('/')
    const names = page.locator('.attention a.row:visible')
    await names.first().waitFor()
    assert.deepEqual((await names.allInnerTexts()).sort(), [broken.task, doubtful.task])
    assert.equal(await page.locator('.tabs .count').first().innerText(), '2')
    const { y, height } = await pausesOf(page).boundingBox()
    assert.ok(y + height < viewport.height, `the pauses end at ${y + height}`)
    const folded = page.locator('.recovered')
    await sees('15', folded.locator('summary'))
    await folded.locator('summary').click()
    await folded.locator('tbody button').first().waitFor()
    await page.screenshot({ path: join(SHOTS, `recovered ${locale} ${viewport.width}.png`), fullPage: true })
    assert.equal(await folded.getByRole('button', { name: /Retry|重试/ }).count(), 0)
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), viewport.width)
    assert.deepEqual(await faultsOf(page), [])
  }, { locale, viewport })

visit('the earlier failures are dismissed together, and the unknown outcome stays', afterOutage, async ({ page, click, agree, sees }, { call, doubtful }) => {
  await page.goto('/')
  await page.locator('.recovered summary').click()
  await click(page.locator('.recovered a.row'))
  await sees('The job has succeeded since')
  assert.deepEqual(await page.locator('.heading > .actions > button').allInnerTexts(), ['Dismiss'])
  await page.goBack()
  await page.locator('.recovered summary').click()
  await click('Dismiss all earlier failures')
  await agree('Dismiss')
  await sees('Dismiss: 30 of 30 done')
  await page.locator('.recovered').waitFor({ state: 'detached' })
  assert.equal((await call('GET', '/v1/problems')).open_failures, 2)
  await click(doubtful.task)
  await sees('Outcome unknown', page.locator('.banner'))
  await shoot(page, 'run unknown')
})

visit('a count that is cut off says so, and an incomplete search is no good news', afterOutage, async ({ page, sees }) => {
  const cut = { incomplete: true, search_incomplete: true, open_failures_incomplete: true }
  await amend(page, '**/v1/problems*', (json) => ({ ...json, ...cut, problems: json.problems.map((problem) => ({ ...problem, runs: 5000 })) }))
  await page.goto('/')
  for (const text of ['5,000+', 'A count with + is a lower bound']) await sees(text)
  assert.deepEqual(await page.locator('.tabs .count').allInnerTexts(), ['2+', '0+'])
  await page.route('**/v1/problems*', (route) => route.fulfill({ json: { problems: [], ...cut } }))
  await page.route('**/v1/alarms*', (route) => route.fulfill({ json: { alarms: [] } }))
  await page.reload()
  await sees('This list is incomplete')
  assert.equal(await page.getByText('Nothing needs attention').count(), 0)
})

visit('a bulk action goes beyond the first selection, and ends with what was confirmed', cluster, async ({ page, click, agree, sees }, { call }) => {
  const flood = async (count) => (await Promise.all(Array.from({ length: count }, () => submit(call, 'flood', { trigger_delay: '1h' })))).map(({ id }) => id)
  const [ended, ...ids] = await flood(6)
  await call('POST', `/v1/jobs/${ended}/cancel`, {})
  // The server's limits are lowered: a selection without an action ends after two jobs, and one with an action has pages of two.
  let whole
  await page.route('**/v1/jobs/select*', async (route) => {
    const query = new URL(route.request().url()).searchParams
    const from = Number(query.get('page_token'))
    if (!from) whole = await (await route.fetch()).json()
    const more = from + 2 < whole.ids.length
    const next_page_token = more && query.get('act') ? String(from + 2) : undefined
    await route.fulfill({ json: { ids: whole.ids.slice(from, from + 2), refused: from ? [] : whole.refused, more, next_page_token } })
  })
  await page.goto('/jobs?task=flood-&rows=1')
  await page.getByLabel('Select all on this page').check()
  await click(page.getByRole('button', { name: /^Select all matching/ }))
  await sees('All matching: more than 2')
  await click('Cancel job', page.getByRole('region', { name: 'Bulk actions' }))
  for (const text of ['(5 selected)', 'does not apply to 1 more']) await sees(text, page.getByRole('dialog'))
  const [later] = await flood(1)
  await agree('Cancel job')
  for (const text of ['5 of 5 done', '1 × ']) await sees(text, page.getByRole('region', { name: 'Progress' }))
  assert.deepEqual(await Promise.all([...ids, later].map(async (id) => (await jobOf(call, id)).state)), [...ids.map(() => 'CANCELLED'), 'WAITING'])
})

visit('an interrupted trigger warns that starting anew runs jobs again', cluster, async ({ page, click, agree, sees }, { call }) => {
  const { task } = await submit(call, 'resend', DISTANT)
  await page.goto(`/jobs?task=${task}`)
  await page.getByLabel('Select all on this page').check()
  await click('Run now', page.getByRole('region', { name: 'Bulk actions' }))
  await page.route('**/v1/jobs/bulk', (route) =>
    route.request().postDataJSON().dry_run ? route.continue() : route.fulfill({ status: 403, json: { error: { message: 'refused' } } }))
  await agree('Run now')
  await sees('Starting this action anew would run')
  await page.unroute('**/v1/jobs/bulk')
  await click('Continue')
  await sees('1 of 1 done')
})
