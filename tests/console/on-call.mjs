// Tests what the person on call relies on: approvals, advice, open failures, retrying runs and logs. A ledger records side effects.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { faultsOf, SHOTS, submit, visit } from './browser.mjs'
import { devCluster, newLedger, stoppableWorker } from './cluster.mjs'
import { until } from './until.mjs'

const DISTANT = { cron: { expression: '0 0 0 1 1 ? 2099' } }

let started
const cluster = () => (started ??= devCluster('on-call'))
const shell = (name, payload, ...after) => ({ name, kind: 'sh', payload, after })
const jobOf = async (call, id) => (await call('GET', `/v1/jobs/${id}`)).job
const reaches = (call, run, state) => until(`${run} is ${state}`, async () => (await call('GET', `/v1/jobs/${run.replace('/', '/runs/')}`)).run.state === state)
const rowOf = (page, text) => page.getByRole('row').filter({ hasText: text })
const shoot = (page, name) => page.screenshot({ path: join(SHOTS, `on call ${name}.png`) })
const countButtons = (within, name) => within.getByRole('button', { name }).count()

for (const [locale, approve] of [['en', 'Approve'], ['zh-CN', '批准']])
  visit(`the link to an approval shows and approves only its own run, in ${locale}`, cluster, async ({ page, click, agree, sees }, { call }) => {
    const { add, entries } = newLedger(`deploy-${locale}`)
    const steps = [shell('build', 'printf 12345678901234567891'), { name: 'review', approval: true, after: ['build'] }, shell('roll', add('$RAFTSMAN_PARAM_ENV'), 'review')]
    const { id } = await submit(call, 'deploy', { kind: 'workflow', payload: undefined, on_demand: true, params: { env: 'staging' }, steps })
    for (const env of ['production', 'sandbox']) await call('POST', `/v1/jobs/${id}/trigger`, { overrides: { params: { env } } })
    await until('both runs wait', async () => (await jobOf(call, id)).problems.length === 2)
    await page.goto(`/jobs/${id}?open=${id}/1`)
    await sees('env=sandbox', page.locator('.job-problem').first())
    assert.equal(await countButtons(page, approve), 1)
    await shoot(page, `approval ${locale}`)
    await click(page.locator('main button.primary'))
    for (const text of [`${id}/1`, 'env=sandbox', '12345678901234567891', 'roll']) await sees(text, page.getByRole('dialog'))
    await shoot(page, `approval dialog ${locale}`)
    assert.deepEqual(await faultsOf(page), [])
    await agree(approve)
    await reaches(call, `${id}/1`, 'SUCCEEDED')
    await until('the link offers no further approval', async () => !(await countButtons(page, approve)))
    assert.deepEqual(entries(), ['sandbox'])
    await call('POST', `/v1/jobs/${id}/cancel`, {})
  }, { locale })

visit('a retry that needs a choice offers to skip or rerun the step', cluster, async ({ page, click, agree, sees }, { call }) => {
  const { add, entries } = newLedger('renamed')
  const { id } = await submit(call, 'renamed', { kind: 'workflow', steps: [shell('pay', add('pay')), shell('mail', 'false', 'pay')] })
  await until('the run has failed', async () => (await jobOf(call, id)).end_time)
  await call('POST', `/v1/jobs/${id}/update`, { job: { steps: [shell('charge', add('pay')), shell('mail', add('mail'), 'charge')] } })
  await page.goto(`/jobs/${id}`)
  await click(`Review retry ${id}/0`)
  const dialog = page.getByRole('dialog')
  await sees('may repeat the work of step pay', dialog)
  assert.ok(await dialog.getByRole('button', { name: 'Retry' }).isDisabled())
  await shoot(page, 'choice')
  await dialog.getByLabel('Step charge').selectOption('skip')
  await agree('Retry')
  await reaches(call, `${id}/1`, 'SUCCEEDED')
  assert.deepEqual(entries(), ['pay', 'mail'])
})

visit('no page offers to repeat a payment whose outcome is unknown', cluster, async ({ page, click, agree, sees }, { call, url }) => {
  const { add, entries } = newLedger('payroll')
  const worker = stoppableWorker(url, 'bank')
  const payment = { node_group: 'bank', at_most_once: true, payload: `${add('pay')}; sleep 600` }
  const { id, task } = await submit(call, 'payroll', { ...DISTANT, ...payment })
  const order = await submit(call, 'order', { kind: 'workflow', steps: [{ name: 'pay', kind: 'sh', ...payment }, shell('ship', add('ship'), 'pay')] })
  await call('POST', `/v1/jobs/${id}/trigger`, {})
  await until('both have paid', () => entries().length === 2)
  await worker.stop('SIGTERM')
  await reaches(call, `${id}/0`, 'DEAD')
  const offersNoRepeat = async () => {
    for (const at of [`/schedules?search=${task}`, `/jobs?task=${task}`, `/jobs/${id}?open=${id}/0`]) {
      await page.goto(at)
      await sees(task, page.locator('main'))
      assert.equal(await countButtons(page, /^(Run now|Retry)/), 0, at)
    }
  }
  await offersNoRepeat()
  await shoot(page, 'unknown outcome')
  await page.goto('/')
  await click(`Dismiss ${task}`)
  await page.getByLabel('Reason').fill('the bank confirms it')
  await agree('Dismiss')
  await rowOf(page, task).waitFor({ state: 'detached' })
  await offersNoRepeat()

  await page.goto('/')
  await click(`Review retry ${order.id}/0`)
  await agree('Retry')
  await page.locator('dialog select:invalid').selectOption('skip')
  await agree('Retry')
  await reaches(call, `${order.id}/1`, 'SUCCEEDED')
  assert.deepEqual(entries(), ['pay', 'pay', 'ship'])
})

visit('failures with one cause are counted, listed and dismissed together', cluster, async ({ page, click, agree, sees }, { call }) => {
  const ids = []
  for (const code of [41, 41, 41, 42]) ids.push((await submit(call, 'export', { payload: `exit ${code}` })).id)
  for (const id of ids) await reaches(call, `${id}/0`, 'DEAD')
  await page.goto('/')
  await click('3 jobs')
  await sees(/^Rows: 3$/, page.locator('.pager'))
  await shoot(page, 'open failures')
  await page.goBack()
  await click(rowOf(page, 'exit code 41').getByRole('button', { name: 'Dismiss all' }))
  await page.getByLabel('Reason').fill('exported elsewhere')
  await agree('Dismiss')
  await sees('Dismiss: 3 of 3 done')
  await rowOf(page, 'exit code 41').waitFor({ state: 'detached' })
  assert.deepEqual(await Promise.all(ids.map(async (id) => Boolean((await jobOf(call, id)).run.dismissed))), [true, true, true, false])
})

visit('Dismiss all leaves an unknown outcome that its row has not counted', cluster, async ({ page, click, agree, sees }, { call }) => {
  const fail = async () => {
    const { id } = await submit(call, 'charge', { at_most_once: true, payload: 'exit 57' })
    await until(`${id} has ended`, async () => (await jobOf(call, id)).end_time)
    return id
  }
  const ids = [await fail(), await fail()]
  const json = await call('GET', '/v1/problems')
  await page.route('**/v1/problems*', (route) => route.fulfill({ json }))
  await page.goto('/')
  ids.push(await fail())
  await click(rowOf(page, 'exit code 57').getByRole('button', { name: 'Dismiss all' }))
  await page.getByLabel('Reason').fill('checked')
  await agree('Dismiss')
  await sees('Dismiss: 2 of 2 done')
  assert.deepEqual(await Promise.all(ids.map(async (id) => Boolean((await jobOf(call, id)).run.dismissed))), [true, true, false])
})

visit('recovering alarms are folded, and need no attention', cluster, async ({ page, sees }) => {
  const alarm = { rule: 'failure_ratio', subject: 'billing', severity: 'CRITICAL', raised: true, text: 'most runs failed' }
  const failure = { code: 'failed', node_group: 'billing', job_id: '1.0', run_id: '1.0/0', task_id: 'sync', failure_group: '7', description: 'it failed' }
  let current
  await page.route('**/v1/problems*', (route) => route.fulfill({ json: { problems: [], ...current.found } }))
  await page.route('**/v1/alarms?*', (route) => route.fulfill({ json: { alarms: [{ ...alarm, ...current.alarm }] } }))
  for (current of [
    { isFolded: false, found: { problems: [failure] } },
    { isFolded: false, found: { incomplete: true } },
    { isFolded: false, alarm: { rule: 'backlog_age' } },
    // Runs can keep failing although each failure is closed at once.
    { isFolded: false },
    { isFolded: false, alarm: { rule: 'dead_run' } },
    { isFolded: false, found: { recovered: [failure], recovered_schedules: 1 } },
    { isFolded: true, found: { problems: [failure] }, alarm: { recovering: true } },
    { isFolded: true, alarm: { rule: 'backlog_age', recovering: true } },
  ]) {
    await page.goto('/')
    await sees(current.isFolded ? 'Recovering alarms' : 'Critical')
    assert.equal(await page.locator('.state.critical').count(), Number(!current.isFolded), JSON.stringify(current))
  }
  await sees('Nothing needs attention')
  await page.locator('.recovering summary').click()
  await sees('Recovering', rowOf(page, alarm.text))
  await shoot(page, 'recovering alarms')
})

visit('the code of the advice chooses the button, whatever its command says', cluster, async ({ page, sees }) => {
  const problem = (code, at) => {
    const target = { job_id: `1.${at}`, run_id: `1.${at}/0`, command: 'raftsman job trigger 1.0' }
    return { ...target, code: 'failed', task_id: code, description: 'it failed', advice: { ...target, code } }
  }
  const problems = ['inspect', 'of_a_later_release', 'retry', 'signal', 'backfill'].map(problem)
  await page.route('**/v1/problems*', (route) => route.fulfill({ json: { problems } }))
  await page.goto('/')
  await sees('Send signal')
  assert.deepEqual(await page.locator('.attention button').allInnerTexts(), ['Retry', 'Send signal', 'Backfill'])
})

visit('retrying runs are listed apart from idle schedules and delayed jobs', cluster, async ({ page, click, sees }, { call }) => {
  const flaky = { payload: 'exit 7', retry: { retries_max: 3, fixed: '1h' } }
  const jobs = [await submit(call, 'flaky', flaky), await submit(call, 'flaky-step', { kind: 'workflow', steps: [{ name: 'load', kind: 'sh', ...flaky }] })]
  for (const idle of [DISTANT, { trigger_delay: '30m' }]) await submit(call, 'idle', idle)
  await page.goto('/jobs')
  await click(page.getByRole('link', { name: /^Retrying ?2$/ }))
  await sees('1/3', rowOf(page, 'exit code 7'))
  assert.deepEqual((await page.locator('a.row').allInnerTexts()).sort(), jobs.map(({ task }) => task))
  await shoot(page, 'retrying')
})

visit('a failure has one name, and its log shows lifecycle events only on request', cluster, async ({ page, sees }, { call }) => {
  // The exit code asks for a later execution, but the job has no retries.
  const { id } = await submit(call, 'busy', { ...DISTANT, payload: 'echo the printer is busy; exit 75' })
  await call('POST', `/v1/jobs/${id}/trigger`, {})
  await reaches(call, `${id}/0`, 'DEAD')
  assert.equal((await jobOf(call, id)).run.attempts[0].action, 'EXECUTE_LATER')
  for (const at of [`/logs?job=${id}`, `/jobs/${id}`, `/jobs/${id}?open=${id}/0`]) {
    await page.goto(at)
    await sees('the printer is busy', page.locator('.log'))
    assert.equal(await page.locator('.entry').count(), 1, at)
    assert.doesNotMatch(await page.locator('main').innerText(), /\b(failing|dead|deferred)\b/i)
    await page.getByLabel('Lifecycle events').check()
    await sees('dispatched', page.locator('.log'))
  }
  await shoot(page, 'failure')
})

visit('a signal is not sent while its payload is missing', cluster, async ({ page, click, agree }, { call }) => {
  const { add, entries } = newLedger('settlement')
  const { id } = await submit(call, 'settlement', { payload: `amount=$('${process.env.RAFTSMAN}' checkpoint receive statement)\n${add('$amount')}` })
  await page.goto(`/jobs/${id}`)
  await click('Send signal')
  await agree('Send signal')
  await page.locator('dialog textarea:invalid').fill('120')
  await agree('Send signal')
  await reaches(call, `${id}/0`, 'SUCCEEDED')
  assert.deepEqual(entries(), ['120'])
})

visit('the link to a failure retries only its own run', cluster, async ({ page, click, sees }, { call }) => {
  const { add, entries } = newLedger('invoice')
  const { id } = await submit(call, 'invoice', { on_demand: true, params: { customer: 'none' }, payload: `${add('$RAFTSMAN_PARAM_CUSTOMER')}; exit 3` })
  for (const [run, customer] of ['acme', 'initech'].entries()) {
    await call('POST', `/v1/jobs/${id}/trigger`, { overrides: { params: { customer } } })
    await reaches(call, `${id}/${run}`, 'DEAD')
  }
  await page.goto(`/jobs/${id}?open=${id}/0`)
  await sees(`See run ${id}/1`)
  await click('Retry')
  await reaches(call, `${id}/2`, 'DEAD')
  assert.deepEqual(entries(), ['acme', 'initech', 'acme'])
})

visit('the sentences of the server call a failure by the same name', cluster, async ({ page, sees }, { call }) => {
  const { id } = await submit(call, 'report', { kind: 'workflow', steps: [shell('load', 'echo the link is dead >&2; exit 5')] })
  await reaches(call, `${id}/0`, 'DEAD')
  for (const at of ['/', `/jobs/${id}?open=${id}/0&step=load`, '/alarms']) {
    await page.goto(at)
    await sees('exit code 5: the link is dead')
    assert.deepEqual((await page.locator('main').innerText()).match(/.*(?<!the link is )\bdead\b.*/gi), null, at)
  }
})

visit('an alarm that has ended is not presented as a recovery', cluster, async ({ page, sees }) => {
  const times = { raised_time: '2027-01-01T09:00:00Z', recovered_time: '2027-01-01T09:10:00Z' }
  const alarm = { rule: 'run_failures', subject: 'default/sh', severity: 'WARNING', raised: false, value: 1, threshold: 1, text: 'job refund failed', ...times }
  await page.route('**/v1/alarms?*', (route) => route.fulfill({ json: { alarms: [alarm], silences: [], targets: [] } }))
  await page.goto('/alarms?past=1')
  await sees(alarm.text)
  assert.equal(await rowOf(page, alarm.text).locator('.state').innerText(), 'Ended')
})

visit('the menu is grouped, and the form has retries and the timeout before sharding', cluster, async ({ page }) => {
  await page.goto('/jobs/new')
  await page.getByText('More settings').click()
  const top = async (name) => (await page.locator(`[name=${name}]`).boundingBox()).y
  for (const name of ['retries', 'run_timeout']) assert.ok((await top(name)) < (await top('sharding')), name)
  assert.equal(await page.getByRole('navigation', { name: 'Menu' }).getByRole('group').getByRole('link').count(), 15)
  await page.locator('[name=retries]').scrollIntoViewIfNeeded()
  await shoot(page, 'form')
})

visit('Run now asks before it adds a run beside one that waits, even on an outdated page', cluster, async ({ page, click, agree, sees }, { call }) => {
  const waits = { WAITING: { payload: 'exit 1', retry: { retries_max: 1, fixed: '1h' } }, READY: { node_group: 'unserved' } }
  for (const schedule of [DISTANT, { on_demand: true }])
    for (const [state, wait] of Object.entries(waits)) {
      const { id, task } = await submit(call, 'unfinished', { ...schedule, ...wait })
      await page.goto(`/jobs/${id}`)
      await sees('Run now')
      await click('Pause refresh')
      await call('POST', `/v1/jobs/${id}/trigger`, {})
      await reaches(call, `${id}/0`, state)
      await click('Run now')
      await sees(`${task} is still active`, page.getByRole('dialog'))
      await agree('Cancel')
      assert.equal((await call('GET', `/v1/jobs/${id}/runs`)).runs.length, 1)
      await call('POST', `/v1/jobs/${id}/cancel`, {})
    }
})
