// Tests that a dialog does what it says, no more and no less, and that a number says what it is.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { SHOTS, submit, visit } from './browser.mjs'
import { closed, devCluster, reservePorts, stoppableWorker } from './cluster.mjs'
import { until } from './until.mjs'

const DISTANT = { cron: { expression: '0 0 0 1 1 ? 2099' } }

let started
const cluster = () => (started ??= devCluster('dialogs'))
const jobOf = async (call, id) => (await call('GET', `/v1/jobs/${id}`)).job
const dialogOf = (page) => page.getByRole('dialog')
const fieldOf = (page, name) => dialogOf(page).locator(`[name=${name}]`)
const toolbarOf = (page) => page.getByRole('region', { name: 'Bulk actions' })

visit('a run with another command keeps the variables, the directory and the shell', cluster, async ({ page, choose, agree, sees }, { call }) => {
  const command = { payload: undefined, command: 'true', shell: 'bash', env: { PLACE: 'here' }, dir: '/usr' }
  const { id } = await submit(call, 'override', { ...DISTANT, ...command })
  await page.goto(`/jobs/${id}`)
  await choose('Run with overrides')
  await dialogOf(page).locator('textarea').first().fill('echo "$PLACE $PWD ${BASH_VERSION:+bash}"')
  await agree('Run now')
  await sees('here /usr bash', page.getByRole('log'))
})

visit('cancelling ticked runs spares a schedule, as the command line does', cluster, async ({ page, click, agree, sees }, { call }) => {
  const once = await submit(call, 'ticked', { node_group: 'idle' })
  const schedule = await submit(call, 'ticked', { ...DISTANT, node_group: 'idle' })
  await call('POST', `/v1/jobs/${schedule.id}/trigger`, {})
  await page.goto('/jobs?queue=READY&task=ticked')
  await sees(schedule.task)
  await page.getByLabel('Select all on this page').check()
  await click('Cancel job', toolbarOf(page))
  await sees('1 × belongs to a job with more to run', dialogOf(page))
  await agree('Cancel job')
  await until('the single job is cancelled', async () => (await jobOf(call, once.id)).state === 'CANCELLED')
  assert.equal((await jobOf(call, schedule.id)).end_time, undefined)
})

visit('a retention of 1M is rejected, and a lower one says that it deletes history', cluster, async ({ page, click, agree, sees }, { call }) => {
  const before = (await call('GET', '/v1/limits')).limits
  await page.goto('/cluster')
  await click('Edit finished_retention')
  for (const text of ['1M', '1m1h']) {
    await fieldOf(page, 'text').fill(text)
    await agree('Save')
    await sees(`“${text}” is not a valid value`, dialogOf(page))
  }
  assert.deepEqual((await call('GET', '/v1/limits')).limits, before)
  await fieldOf(page, 'text').fill('1m')
  await sees('is deleted as soon as you save', dialogOf(page))
})

visit('a new command replaces a secret payload only after a question', cluster, async ({ page, click, agree, sees }, { call }) => {
  const { id } = await submit(call, 'hidden', { ...DISTANT, secret_payload: true })
  await page.goto(`/jobs/new?edit=${id}`)
  await click('A command')
  await page.locator('[name=command]').fill('echo new')
  await click('Save')
  await sees('replaces the whole secret payload', dialogOf(page))
  assert.equal((await jobOf(call, id)).revision, 1)
  await agree('Save')
  await until('the job is changed', async () => (await jobOf(call, id)).revision === 2)
})

visit('a bulk action counts the schedules that were on no page, and lists them first', cluster, async ({ page, click, sees }, { call }) => {
  const later = () => submit(call, 'mixed', { trigger_delay: '1h' })
  await later()
  const { task } = await submit(call, 'mixed', DISTANT)
  await later()
  await page.goto('/jobs?task=mixed-&rows=1')
  await page.getByLabel('Select all on this page').check()
  await click(page.getByRole('button', { name: /^Select all matching/ }))
  await sees('3 selected')
  await click('Cancel job', toolbarOf(page))
  await sees('Schedules among them, which are listed first: 1', dialogOf(page))
  await sees(task, dialogOf(page).getByRole('listitem').first())
})

/** Opens the dialog for a maintenance window with a silence. */
async function planWindow({ page, click }, duration) {
  await page.goto('/')
  await click('Pause all groups')
  await fieldOf(page, 'after').fill(duration)
  await fieldOf(page, 'by').fill('ann')
  await fieldOf(page, 'silence').check()
}

visit('a short pause does not cut the silence of all alarms short', () => devCluster('silence'), async (reader, { call }) => {
  const { until_time } = await call('POST', '/v1/alarms/all/silence', { by: 'bo', span: '8h' })
  await planWindow(reader, '10m')
  await reader.agree('Pause')
  await dialogOf(reader.page).waitFor({ state: 'detached' })
  const { all_groups, all_alarms } = await call('GET', '/v1/pauses')
  assert.deepEqual([all_groups.by, all_alarms.until_time], ['ann', until_time])
})

visit('a maintenance window that is rejected changes nothing', () => devCluster('window'), async (reader, { call }) => {
  const { page, agree, sees } = reader
  const assertUnchanged = async () => {
    const { all_groups, all_alarms } = await call('GET', '/v1/pauses')
    assert.deepEqual([all_groups, all_alarms], [undefined, undefined])
  }
  await planWindow(reader, '120d')
  await agree('Pause')
  await sees('at most 90 days', dialogOf(page))
  await assertUnchanged()
  })

let startedClosed
const closedCluster = () => (startedClosed ??= closed())

visit('node groups are separated by commas, and an unknown one is pointed out', closedCluster, async ({ page, click, agree, sees, login }, { call, token }) => {
  await submit(call, 'first')
  await page.goto('/alarms')
  await login(token)
  await click('New target')
  // The target receives this cluster's alarms, so it must be on loopback.
  const [port] = await reservePorts(1)
  for (const [name, value] of Object.entries({ name: 'chat', url: `http://127.0.0.1:${port}/hook`, node_groups: 'default, reports' })) await fieldOf(page, name).fill(value)
  await sees(/do not exist yet: reports$/, dialogOf(page))
  await agree('Save')
  await dialogOf(page).waitFor({ state: 'detached' })
  assert.deepEqual((await call('GET', '/v1/alarms')).targets[0].route.node_groups, ['default', 'reports'])

  await page.goto('/access?new=1')
  await page.locator('form.form [name=name]').fill('reader')
  await page.locator('[name=node_groups]').fill('default, reports')
  await sees(/do not exist yet: reports$/)
  await click(page.locator('form.form [type=submit]'))
  const created = await until('the token exists', async () => (await call('GET', '/v1/access/tokens')).tokens.find(({ name }) => name === 'reader'))
  assert.deepEqual(created.node_groups, ['default', 'reports'])
})

visit('a pause has the name of the logged-in user', closedCluster, async ({ page, click, agree, login }, { call, token }) => {
  await submit(call, 'paused')
  await page.goto('/groups')
  await login(token)
  await click('Pause default')
  await fieldOf(page, 'reason').waitFor()
  assert.equal(await page.getByLabel('Your name').count(), 0)
  await agree('Pause')
  const { hold } = await until('the group is paused', async () => (await call('GET', '/v1/pauses')).groups?.[0])
  assert.equal(hold.by, (await call('GET', '/v1/access/caller')).name)
})

visit('the coverage of a calendar follows a holiday in a later year', cluster, async ({ page, click, agree }, { call }) => {
  await call('POST', '/v1/calendars/office', { days: [{ date: '2098-01-01' }] })
  await page.goto('/calendars/office?month=2099-01')
  await click('Change 2099-01-01')
  await agree('Save')
  await dialogOf(page).waitFor({ state: 'detached' })
  assert.equal((await call('GET', '/v1/calendars/office')).calendar.covered_until, '2099-12-31')
})

/** Opens the charts with these values for the last minutes. */
async function showCharts(page, values) {
  const minute = Math.floor(Date.now() / 60_000)
  const pointsOf = (list) => list.map((value, at) => ({ time: new Date((minute - list.length + at) * 60_000), value }))
  const series = Object.entries(values).map(([name, list]) => ({ name, unit: 'count', points: pointsOf(list) }))
  await page.route('**/v1/series*', (route) => route.fulfill({ json: { series } }))
  await page.goto('/monitor')
  await page.locator('.chart svg').first().waitFor()
}

visit('a legend has the total of a count, names any other value, and has no zero without data', cluster, async ({ page }) => {
  await showCharts(page, { receiveJobNum: [30, 2, 0], ready: [9, 4] })
  const legend = (chart) => page.locator('.chart').nth(chart).locator('.key b, .when').allInnerTexts()
  assert.deepEqual(await legend(0), ['32', '0', 'Total'])
  assert.match((await legend(3)).join(), /^4,–,–,Peak at \d\d:\d\d$/)
  assert.deepEqual(await legend(5), ['–', '–', 'No data'])
})

visit('a phone has the axes of charts, and selects all jobs', cluster, async ({ page, sees }, { call }) => {
  await showCharts(page, { receiveJobNum: [30] })
  assert.ok(await page.locator('.chart text.scale').first().isVisible())
  await Promise.all([1, 2].map(() => submit(call, 'phone', DISTANT)))
  await page.goto('/jobs?task=phone-')
  await page.getByLabel('Select all on this page').check()
  await sees('2 selected')
  await page.screenshot({ path: join(SHOTS, 'select all on a phone.png'), fullPage: true })
}, { viewport: { width: 375, height: 740 } })

visit('a backfill is entered in the zone of its job', cluster, async ({ page, choose, sees }, { call }) => {
  const { id } = await submit(call, 'tokyo', { cron: { expression: '0 0 2 * 3 ? 2020,2099', time_zone: 'Asia/Tokyo' } })
  await page.goto(`/jobs/${id}`)
  await choose('Backfill')
  await fieldOf(page, 'from').fill('2020-03-02T00:00')
  await fieldOf(page, 'to').fill('2020-03-04T00:00')
  for (const text of ['from Mar 2, 2020, 02:00:00 to Mar 3, 2020, 02:00:00', 'All times are in Asia/Tokyo']) await sees(text, dialogOf(page))
}, { timezoneId: 'America/Los_Angeles' })

visit('a rollback shows the changes that it undoes', cluster, async ({ page, click, sees }, { call }) => {
  const { id } = await submit(call, 'edited', DISTANT)
  for (const job of [{ description: 'stays' }, { owner: 'ann' }]) await call('POST', `/v1/jobs/${id}/update`, { job })
  await page.goto(`/jobs/${id}`)
  await click('Roll back to revision 2')
  await sees('ann', dialogOf(page).locator('ins'))
  assert.equal(await dialogOf(page).getByText('stays').count(), 0)
})

visit('a job with a past time is submitted only after a question', cluster, async ({ page, click, agree, sees }, { call }) => {
  const count = async () => (await call('GET', '/v1/jobs?task_id_prefix=mistyped')).jobs.length
  await page.goto('/jobs/new')
  await click(page.getByRole('group', { name: 'Schedule' }).getByRole('button').nth(3))
  for (const [name, value] of Object.entries({ command: 'true', task_id: 'mistyped', at: '2020-01-01T00:00' })) await page.locator(`[name=${name}]`).fill(value)
  await click('Submit')
  await sees('The time is in the past', dialogOf(page))
  assert.equal(await count(), 0)
  await agree('Submit')
  await until('the job exists', count)
})

visit('a filter ignores the spaces around it, and keeps those that are typed', cluster, async ({ page, sees }, { call }) => {
  const { task } = await submit(call, 'spaced', { ...DISTANT, kind: 'spaced' })
  await page.goto('/jobs?kind=none')
  const filter = page.getByRole('searchbox', { name: 'Kind' })
  await filter.fill(' spaced ')
  await sees(task)
  assert.equal(await filter.inputValue(), ' spaced ')
})

visit('a new time zone keeps a typed secret command', cluster, async ({ page, click, sees }) => {
  await page.goto('/jobs/new')
  await page.getByLabel('Keep the payload secret').check()
  await page.locator('[name=command]').fill('login --password hidden')
  await click(page.locator('button.zone'))
  await fieldOf(page, 'zone').selectOption('Asia/Tokyo')
  await click(dialogOf(page).locator('[type=submit]'))
  await sees('Asia/Tokyo', page.locator('button.zone'))
  assert.equal(await page.locator('[name=command]').inputValue(), 'login --password hidden')
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(sessionStorage)), /hidden/)
})

const raise = (page, alarms) =>
  page.route(/\/v1\/alarms\?/, (route) => {
    const raised = { raised: true, severity: 'CRITICAL', raised_time: new Date(), value: 1, threshold: 0, unit: 'runs' }
    return route.fulfill({ json: { alarms: alarms.map((alarm) => ({ ...raised, text: `about ${alarm.subject}`, ...alarm })), silences: [], targets: [] } })
  })

visit('a rejected duration keeps the dialog of a silence', cluster, async ({ page, click, agree, sees }) => {
  await raise(page, [{ rule: 'backlog_age', subject: 'default' }])
  await page.goto('/alarms')
  await click('Silence')
  await fieldOf(page, 'span').fill('1M')
  await fieldOf(page, 'by').fill('ann')
  await agree('Silence')
  await sees('is not a duration', dialogOf(page).getByRole('alert'))
  assert.doesNotMatch(await dialogOf(page).getByRole('alert').innerText(), /span/)
})

visit('the Overview of a node group has no alarm of another', cluster, async ({ page, sees }) => {
  await raise(page, [{ rule: 'failure_ratio', subject: 'other' }, { rule: 'backlog_age', subject: 'chosen' }, { rule: 'jobtracker_down', subject: 'n9' }])
  await page.goto('/?group=chosen')
  for (const text of ['about chosen', 'about n9']) await sees(text)
  assert.equal(await page.locator('.tabs .count').first().innerText(), '2')
})

for (const [thing, list, path, bodies] of [
  ['calendar', '/calendars', '/v1/calendars/shared', [{}, { weekend: [7] }]],
  ['gate', '/gates', '/v1/groups/default/gates/shared', [{ limits: { concurrency: 1 } }, { limits: { concurrency: 2 } }]],
])
  visit(`a blank name, a taken name and another user's edit of a ${thing} are explained`, cluster, async ({ page, click, agree, sees }, { call }) => {
    await call('POST', path, bodies[0])
    await page.goto(list)
    await click(`New ${thing}`)
    if (thing === 'gate') await fieldOf(page, 'concurrency').fill('3')
    for (const [name, error] of [[' ', 'Name is empty'], ['shared', 'This name is taken']]) {
      await fieldOf(page, 'name').fill(name)
      await agree('Save')
      await sees(error, dialogOf(page))
    }
    await agree('Cancel')
    await click('shared')
    await click(page.locator('.heading').getByRole('button', { name: /^Edit/ }))
    await dialogOf(page).waitFor()
    await call('POST', path, bodies[1])
    await agree('Save')
    await sees('someone else has changed this', dialogOf(page))
  })

visit('Schedules predicts no run during a pause', cluster, async ({ page }, { call }) => {
  const { task } = await submit(call, 'held', { node_group: 'held', repeat: { interval: '1h', first_time: new Date(Date.now() + 3_600_000) } })
  const { hold } = await call('POST', '/v1/groups/held/pause', { end: { after: '30d' } })
  await page.goto(`/schedules?search=${task}`)
  await page.locator(`td.next-cell time[datetime^="${hold.until_time.slice(0, 16)}"]`).waitFor()
})

visit('a revoked login says why', closedCluster, async ({ page, login, sees }, { call }) => {
  const { secret, token } = await call('POST', '/v1/access/tokens', { name: 'leaver', role: 'VIEWER' })
  await page.goto('/jobs')
  await login(secret)
  await call('DELETE', `/v1/access/tokens/${token.token_id}`)
  await sees('The token leaver was revoked or has expired')
})

visit('the history offers only the types of nodes that have one', cluster, async ({ page }) => {
  await page.goto('/tasktrackers?tab=history')
  const types = page.getByRole('combobox', { name: 'Type' })
  await types.waitFor()
  assert.deepEqual(await types.locator('option').allInnerTexts(), ['Any', 'TaskTracker', 'JobClient'])
})

visit('a rejection after the approval of a colleague changes nothing', cluster, async ({ page, click, agree, sees }, { call }) => {
  const { id } = await submit(call, 'release', { kind: 'workflow', steps: [{ name: 'deploy', approval: true, command: 'sleep 600' }] })
  await page.goto(`/jobs/${id}?step=deploy`)
  await click('Reject deploy', page.getByRole('region', { name: 'Step deploy', exact: true }))
  await dialogOf(page).waitFor()
  const child = (await call('GET', `/v1/jobs/${id}/steps`)).steps[0].child.job_id
  await call('POST', `/v1/jobs/${child}/resume`, {})
  await until('the step executes', async () => (await jobOf(call, child)).state === 'EXECUTING')
  await agree('Reject')
  await sees('already approved', dialogOf(page))
  const { run } = await jobOf(call, child)
  assert.deepEqual([run.state, Boolean(run.stop_requested)], ['EXECUTING', false])
  await call('POST', `/v1/jobs/${id}/cancel`, {})
})

visit('a lower retention says how many runs it deletes', () => devCluster('purge'), async ({ page, click, sees }, { call }) => {
  for (const name of ['a', 'b', 'c']) await call('GET', `/v1/jobs/${(await submit(call, name)).id}?wait=30s`)
  await page.goto('/cluster')
  await click('Edit finished_runs_max')
  await fieldOf(page, 'text').fill('1')
  await sees(/deletes now: 2$/, dialogOf(page))
  assert.equal((await call('GET', '/v1/jobs')).jobs.length, 3)
})

visit('a calendar edit first names the jobs that it starts or stops', cluster, async ({ page, click, agree, sees }, { call }) => {
  const tomorrow = new Date(Date.now() + 86_400_000).toISOString().slice(0, 10)
  const [, month, day] = tomorrow.split('-').map(Number)
  await call('POST', '/v1/calendars/payday', { no_weekend: true })
  const { id, task } = await submit(call, 'payroll', { cron: { expression: `0 0 0 ${day} ${month} ?`, calendar: 'payday', shift: -1 } })
  await until('the job is planned', async () => (await jobOf(call, id)).next_time)
  await page.goto('/calendars/payday')
  await click(page.locator('.heading').getByRole('button', { name: /^Edit/ }))
  for (const weekday of [1, 2, 3, 4, 5, 6, 7]) await fieldOf(page, `weekend-${weekday}`).check()
  await sees(`never run again with these days (1): ${task}.`, dialogOf(page))
  assert.doesNotMatch(await dialogOf(page).innerText(), /\(0\)/)
  await agree('Cancel')
  await page.goto(`/calendars/payday?month=${tomorrow.slice(0, 7)}`)
  await click(`Change ${tomorrow}`)
  await sees(`moves into the past (1): ${task}.`, dialogOf(page))
  assert.equal((await jobOf(call, id)).run, undefined)
  await agree('Save')
  await until('the job has started', async () => (await jobOf(call, id)).run)
  await call('POST', `/v1/jobs/${id}/cancel`, {})
})

visit('a retried run shows its own failed step and log', cluster, async ({ page, sees }, { call }) => {
  const step = (command) => ({ kind: 'workflow', steps: [{ name: 'first', command: 'true' }, { name: 'load', after: ['first'], command }] })
  const { id } = await submit(call, 'twice', step('echo "no rows today"; exit 3'))
  await call('GET', `/v1/jobs/${id}?wait=30s`)
  await call('POST', `/v1/jobs/${id}/update`, { job: { steps: step('echo loaded').steps } })
  await call('POST', `/v1/jobs/${id}/retry`, { include_failed: true })
  await until('the retry has succeeded', async () => (await jobOf(call, id)).state === 'SUCCEEDED')
  await page.goto(`/jobs/${id}?open=${id}/0&step=load`)
  const panel = page.getByRole('region', { name: 'Step load', exact: true })
  await sees('Failed', panel.getByRole('heading').first())
  await sees('no rows today', panel.getByRole('log'))
  await sees('no rows today', page.locator('.card.wide').getByRole('log'))
  await page.screenshot({ path: join(SHOTS, 'retried run.png'), fullPage: true })
})

visit('the page of a job links to its backfill', cluster, async ({ page, click }, { call }) => {
  const { id } = await submit(call, 'linked', { cron: { expression: '0 0 2 * 3 ? 2020,2099' } })
  const { job_id } = await call('POST', `/v1/jobs/${id}/backfill`, { from_time: '2020-03-02T00:00:00Z', to_time: '2020-03-03T00:00:00Z' })
  await page.goto(`/jobs/${id}`)
  await click(page.getByRole('link', { name: job_id, exact: true }))
  await page.waitForURL(`**/jobs/${job_id}`)
})

visit('a failure that was retried is not red on the timeline', cluster, async ({ page, sees }, { call }) => {
  const { id, task } = await submit(call, 'mended', { ...DISTANT, payload: undefined, command: 'exit 3' })
  await call('POST', `/v1/jobs/${id}/trigger`, {})
  await call('GET', `/v1/jobs/${id}/runs/0?wait=30s`)
  await call('POST', `/v1/jobs/${id}/update`, { job: { command: 'true' } })
  await call('POST', `/v1/jobs/${id}/runs/0/retry`, {})
  await call('GET', `/v1/jobs/${id}/runs/1?wait=30s`)
  await page.goto(`/timeline?search=${task}`)
  await sees(task)
  await page.getByRole('link', { name: `Retried by ${id}/1` }).waitFor()
  assert.equal(await page.locator('a.mark.failed').count(), 0)
})

visit('a part of a name finds its TaskTracker and its audit records', closedCluster, async ({ page, sees, login }, { url, call, token }) => {
  stoppableWorker(url, 'parts', [], { RAFTSMAN_TOKEN: token })
  await call('POST', '/v1/groups/parts/pause', { by: 'Ann Example' })
  const { identity } = await until('a TaskTracker is online', async () => (await call('GET', '/v1/nodes?type=TASKTRACKER')).nodes[0])
  const part = encodeURIComponent(identity.slice(1).toUpperCase())
  await page.goto('/audit?by=example')
  await login(token)
  await sees('Ann Example', page.getByRole('table'))
  assert.equal(await page.getByRole('row').count(), 2)
  for (const tab of ['', 'history']) {
    await page.goto(`/tasktrackers?tab=${tab}&identity=${part}`)
    await sees(identity, page.getByRole('table'))
  }
})

visit('four schedules that fail with one error are one row, with one retry', () => devCluster('one-cause'), async ({ page, click, sees }, { call }) => {
  const fail = async (name, error) => {
    const { id } = await submit(call, name, { ...DISTANT, payload: undefined, command: `echo "${error}" >&2; exit 1` })
    await call('POST', `/v1/jobs/${id}/trigger`, {})
    await call('GET', `/v1/jobs/${id}/runs/0?wait=30s`)
    return id
  }
  const ids = await Promise.all(['a', 'b', 'c', 'd'].map((name) => fail(name, 'the database refused the connection')))
  const other = await fail('e', 'the disk is full')
  await page.goto('/')
  const row = page.getByRole('row').filter({ hasText: 'refused the connection' })
  await sees('4 schedules', row)
  await page.screenshot({ path: join(SHOTS, 'one cause.png'), fullPage: true })
  await click('Retry all 4 schedules', row)
  await sees('Retry (4 selected)?', dialogOf(page))
  await click(dialogOf(page).locator('[type=submit]'))
  for (const id of ids) await until('the run is retried', async () => (await jobOf(call, id)).run.run_id === `${id}/1`)
  assert.equal((await jobOf(call, other)).run.run_id, `${other}/0`)
})
