// Tests how failures are presented, grouped, retried and found. A ledger records side effects.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { faultsOf, SHOTS, submit, visit } from './browser.mjs'
import { devCluster, newLedger, scratchFile } from './cluster.mjs'
import { until } from './until.mjs'

const DISTANT = { cron: { expression: '0 0 0 1 1 ? 2099' } }
const PHONE = { width: 375, height: 740 }

let started
const cluster = () => (started ??= devCluster('failures'))
const rowOf = (page, text) => page.getByRole('row').filter({ hasText: text })
const namesOf = async (page) => (await page.locator('tbody a.row').allInnerTexts()).sort()
const runOf = async (call, id) => (await call('GET', `/v1/jobs/${id}`)).job.run
const ended = (call, id) => until(`the run of ${id} has ended`, async () => (await runOf(call, id))?.end_time)

/** Submits a job with a generated task ID, as an SDK does, and waits for its end. */
async function runUnnamed(call, job) {
  const { job_id } = await call('POST', '/v1/jobs', { task_id: randomUUID().replaceAll('-', ''), node_group: 'default', kind: 'sh', ...job })
  await ended(call, job_id)
  return job_id
}

/** A worker for the HTTP API. It fails the next run of its node group with this result. */
async function failNext(call, node_group, result) {
  const worker = { node_group, identity: 'mailer', start_number: 1 }
  const [{ execution }] = await until('a run is assigned', async () => {
    const { jobs } = await call('POST', '/v1/poll', worker)
    return jobs?.length && jobs
  })
  await call('POST', '/v1/complete', { ...worker, results: [{ execution, action: 'EXECUTE_EXCEPTION', ...result }] })
}

visit('a row retries and dismisses exactly the runs that it counted', cluster, async ({ page, click, agree, sees }, { call }) => {
  const { add, entries } = newLedger('shipped')
  const fixed = scratchFile('warehouse', '')
  const ship = (order) => runUnnamed(call, { payload: `order=${order}; test -s '${fixed}' || { echo "no stock for order $order" >&2; exit 3; }; ${add('$order')}` })
  const bill = () => runUnnamed(call, { payload: 'echo the bank is closed >&2; exit 4' })
  for (const order of [1001, 1002, 1003, 1004]) await ship(order)
  const bills = [await bill(), await bill()]
  await page.goto('/')
  const row = rowOf(page, 'no stock for order')
  for (const text of ['4 jobs', 'First', 'Last', 'order=1004']) await sees(text, row)
  assert.deepEqual(await namesOf(page), ['sh', 'sh'])
  await click('Pause refresh')
  await ship(1005)
  bills.push(await bill())
  scratchFile('warehouse', 'stocked')

  await click('Retry all sh', row)
  const dialog = page.getByRole('dialog')
  await sees('no stock for order', dialog.locator('.error-line'))
  await dialog.getByRole('button', { name: 'Retry', disabled: false }).waitFor()
  assert.equal(await dialog.locator('.targets li').count(), 4)
  await agree('Retry')
  await sees('Retry: 4 of 4 done')
  await until('four orders are shipped', () => entries().length === 4)
  await click('Dismiss all sh', rowOf(page, 'the bank is closed'))
  await agree('Dismiss')
  await sees('Dismiss: 2 of 2 done')
  assert.deepEqual(entries().sort(), ['1001', '1002', '1003', '1004'])
  assert.deepEqual(await Promise.all(bills.map(async (id) => Boolean((await runOf(call, id)).dismissed))), [true, true, false])
})

const TRACEBACK = `Traceback (most recent call last):
  File "shop/mail.py", line 12, in send
    \x1b[31mraise ValueError(problem)\x1b[0m\x1b]0;title\x07
ValueError: bad address <img src=x onerror=alert(1)>`

for (const [locale, viewport] of [['en', { width: 1360, height: 900 }], ['zh-CN', PHONE]])
  visit(`the failing line and its input are one click from the Overview and from an alert, in ${locale}`, cluster, async (reader, { call }) => {
    const { page, click, sees } = reader
    const node_group = `mail-${locale}`
    const error_origin = { type: 'ValueError', file: 'shop/mail.py', function: 'send', line: 12 }
    const ids = []
    for (const to of ['ada', 'grace']) {
      ids.push((await call('POST', '/v1/jobs', { task_id: randomUUID(), node_group, kind: 'mail.send', payload: `{"to":"${to}@"}` })).job_id)
      await failNext(call, node_group, { error: `${TRACEBACK} of ${to}`, error_origin })
    }
    await page.goto(`/?group=${node_group}`)
    await sees('shop/mail.py:12', rowOf(page, 'ValueError: bad address <img'))
    assert.deepEqual(await rowOf(page, 'ValueError').locator('a.row').allInnerTexts(), ['mail.send'])
    await page.screenshot({ path: join(SHOTS, `causes ${locale}.png`) })
    assert.deepEqual(await faultsOf(page), [])
    const failure = page.locator('.failure')
    for (const open of [() => click(page.locator('.examples a', { hasText: 'ada@' })), () => page.goto(`/jobs/${ids[0]}/runs/0`)]) {
      await open()
      await page.getByRole('heading', { name: 'mail.send', level: 1 }).waitFor()
      assert.equal(await failure.locator('pre').innerText(), `${TRACEBACK.replace(/\x1b(\[\d+m|\].*\x07)/g, '')} of ada`)
      for (const part of [failure.locator('.ansi-text-red'), page.locator('.heading .input-preview', { hasText: 'ada@' })]) {
        const { y, height } = await part.boundingBox()
        assert.ok(y > 0 && y + height < viewport.height, `${await part.innerText()} is at ${y}`)
      }
    }
    await page.screenshot({ path: join(SHOTS, `failure ${locale}.png`) })
    assert.equal(await page.locator('main img').count(), 0)
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), viewport.width)
    assert.deepEqual(await faultsOf(page), [])
  }, { locale, viewport })

visit('the link of an old alert says that a retry has succeeded, and shows the input on a phone', cluster, async ({ page, sees }, { call }) => {
  const fixed = scratchFile('rates', '')
  const id = await runUnnamed(call, { payload: `test -s '${fixed}' || { echo no rates >&2; exit 5; }`, params: { currency: 'CHF' } })
  scratchFile('rates', 'loaded')
  await call('POST', `/v1/jobs/${id}/retry`, {})
  await page.goto(`/jobs/${id}?open=${id}/0`)
  await sees(`its retry ${id}/1 has succeeded`)
  for (const part of [page.getByText('has succeeded.'), page.locator('.failure .input-preview', { hasText: 'currency=CHF' }), page.locator('.failure .error-line')]) {
    const { y, height } = await part.boundingBox()
    assert.ok(y > 0 && y + height < PHONE.height, `${await part.innerText()} is at ${y}`)
  }
  await page.screenshot({ path: join(SHOTS, 'retried failure.png') })
  assert.deepEqual(await faultsOf(page), [])
}, { viewport: PHONE })

visit('a row has its buttons at once and examples that differ, and its alarm counts the open failures', cluster, async ({ page, sees }, { call }) => {
  const ids = []
  for (const shop of ['north', 'south']) ids.push(await runUnnamed(call, { payload: `echo the till is offline >&2; exit 6 # ${'x '.repeat(80)}`, params: { shop } }))
  const held = new Promise((resume) => page.route('**/problem-action.js', resume))
  await page.goto('/')
  const row = rowOf(page, 'the till is offline')
  await row.waitFor()
  assert.deepEqual(await row.locator('button').allInnerTexts(), ['Retry all', 'Dismiss all'])
  assert.deepEqual(await row.locator('.examples code').allInnerTexts(), ['… shop=north', '… shop=south'])
  assert.match(await row.locator('.cause > code').innerText(), /^echo the till is offline .* …$/)
  await page.screenshot({ path: join(SHOTS, 'causes loading.png') })
  await (await held).continue()
  await row.getByRole('button', { name: 'Retry all sh' }).waitFor()
  await page.unroute('**/problem-action.js')
  await call('POST', `/v1/jobs/${ids[1]}/dismiss`, {})
  await page.goto('/alarms')
  await sees('1 still open', rowOf(page, 'the till is offline'))
})

visit('the progress of a bulk action is still on the Overview after a reload', cluster, async ({ page, click, agree, sees }, { call }) => {
  for (const shop of ['east', 'west']) await runUnnamed(call, { payload: 'echo the scale is broken >&2; exit 6', params: { shop } })
  await page.goto('/')
  await click('Dismiss all sh', rowOf(page, 'the scale is broken'))
  await agree('Dismiss')
  const progress = page.getByRole('region', { name: 'Progress' })
  await sees('2 of 2 done', progress)
  // The prefetch of the other pages would load the bulk actions too.
  await page.route('**/pages/{jobs,schedules}.js', () => {})
  await page.reload()
  await sees('2 of 2 done', progress)
})

visit('a failure shows the end of a log of almost 1 MiB, and the rest can be searched and downloaded', cluster, async ({ page, click, sees }, { call }) => {
  const lines = 4000
  const id = await runUnnamed(call, { payload: `seq -f 'row %g of ${'x'.repeat(200)}' ${lines}; printf '1%%\\r100%%\\n'; exit 9` })
  await page.goto(`/jobs/${id}?open=${id}/0`)
  const output = await page.locator('.failure figure', { hasText: 'Last output' }).locator('pre').innerText()
  assert.match(output, new RegExp(`\\nrow ${lines} of x+\\n100%$`))
  assert.equal(output.split('\n').length, 20)
  await click('Open the log')
  await page.getByRole('heading', { name: 'Job log', level: 1 }).waitFor()
  await sees(`row ${lines} of`)
  assert.ok((await page.locator('.entry').count()) <= 200)
  const [file] = await Promise.all([page.waitForEvent('download'), click('Download log')])
  assert.equal(readFileSync(await file.path(), 'utf8').match(/ row \d+ of /g).length, lines)
  await page.getByLabel('Text', { exact: true }).fill('row 7 of')
  await sees('row 7 of', page.locator('.log'))
})

visit('a search by argument continues through short and empty pages', cluster, async ({ page, click, sees }, { call }) => {
  const jobs = []
  for (const order of [77123, 5, 77123]) jobs.push(await submit(call, 'parcel', { trigger_delay: '1h', kind: 'ship', payload: `{"order":${order}}` }))
  // The server's pages are cut to one row, and the first one is empty.
  await page.route(/\/v1\/jobs\?.*input_contains/, async (route) => {
    const url = new URL(route.request().url())
    const token = url.searchParams.get('page_token')
    if (!token) return route.fulfill({ json: { jobs: [], next_page_token: 'start' } })
    if (token === 'start') url.searchParams.delete('page_token')
    url.searchParams.set('page_size', 1)
    await route.fulfill({ response: await route.fetch({ url: String(url) }) })
  })
  await page.goto('/')
  await page.getByRole('search').getByRole('searchbox').fill('77123')
  await page.keyboard.press('Enter')
  await click('Find 77123 in commands and arguments')
  await sees('77123', page.locator('tbody'))
  assert.deepEqual(await namesOf(page), [jobs[0].task, jobs[2].task].sort())
})

visit('the state filters agree with the labels, also for a selection', cluster, async ({ page, click, agree, sees }, { call }) => {
  const [failing, idle] = [await submit(call, 'label', { ...DISTANT, payload: 'exit 1' }), await submit(call, 'label', DISTANT)]
  const once = await submit(call, 'label', { payload: 'exit 1' })
  await call('POST', `/v1/jobs/${failing.id}/trigger`, {})
  for (const { id } of [failing, once]) await ended(call, id)
  for (const [label, word, jobs] of [['Waiting or healthy', 'Healthy', [idle]], ['Failed', 'Failed', [failing, once]]]) {
    await page.goto('/jobs?task=label-')
    await page.getByRole('combobox', { name: /^State/ }).selectOption({ label })
    await until(`${label} lists its jobs`, async () => (await namesOf(page)).join() === jobs.map(({ task }) => task).sort().join())
    assert.deepEqual(await page.locator('tbody .state').allInnerTexts(), jobs.map(() => word))
  }
  await page.goto(`/jobs/${idle.id}`)
  await page.locator('main .state.healthy').waitFor()
  await page.goto('/jobs?task=label-&state=FAILED,DEAD&rows=1')
  await page.getByLabel('Select all on this page').check()
  await click(page.getByRole('button', { name: /^Select all matching/ }))
  await sees('2 selected')
  await click('Suspend', page.getByRole('region', { name: 'Bulk actions' }))
  await sees('does not apply to 1 more')
  await agree('Suspend')
  await sees('1 of 1 done')
  assert.deepEqual(await Promise.all([failing, idle].map(async ({ id }) => (await call('GET', `/v1/jobs/${id}`)).job.state)), ['SUSPENDED', 'WAITING'])
})

visit('the filter Failed has a failing schedule whose next run is active', cluster, async ({ page }, { call }) => {
  const [failing, healthy] = [await submit(call, 'active', { ...DISTANT, payload: 'exit 1' }), await submit(call, 'active', DISTANT)]
  await call('POST', `/v1/jobs/${failing.id}/trigger`, {})
  await ended(call, failing.id)
  for (const { id } of [failing, healthy]) {
    await call('POST', `/v1/jobs/${id}/trigger`, { overrides: { payload: 'sleep 600' } })
    await until('it executes', async () => (await call('GET', `/v1/jobs/${id}`)).job.state === 'EXECUTING')
  }
  await page.goto('/jobs?task=active-&state=FAILED,DEAD')
  await until('the failing one is listed', async () => (await namesOf(page)).join() === failing.task)
  for (const { id } of [failing, healthy]) await call('POST', `/v1/jobs/${id}/cancel`, {})
})

visit('the tab of repeating jobs has no on-demand job', cluster, async ({ page }, { call }) => {
  const repeating = await submit(call, 'repeats', { repeat: { interval: '24h' } })
  await submit(call, 'repeats', { on_demand: true })
  await page.goto('/jobs?queue=REPEAT&task=repeats-')
  await until('only the repeating one is listed', async () => (await namesOf(page)).join() === repeating.task)
})

visit('no list of runs offers Run now', cluster, async ({ page }, { call }) => {
  const { id } = await submit(call, 'staged', { on_demand: true })
  await call('POST', `/v1/jobs/${id}/trigger`, { overrides: { payload: 'exit 1' } })
  await ended(call, id)
  for (const job of [{}, { trigger_delay: '1h' }, { node_group: 'unserved' }]) await submit(call, 'staged', job)
  for (const queue of ['FINISHED', 'DEAD', 'WAITING', 'READY']) {
    await page.goto(`/jobs?queue=${queue}&task=staged-`)
    await page.getByLabel('Select all on this page').check()
    await page.getByRole('region', { name: 'Bulk actions' }).waitFor()
    assert.equal(await page.getByRole('button', { name: /^Run now/ }).count(), 0, queue)
  }
})

visit('a slow Overview says that it is loading', cluster, async ({ page, sees }) => {
  const held = new Promise((resume) => page.route('**/v1/problems*', resume))
  await page.goto('/')
  await held
  await sees('Checking what needs attention')
  await page.route('**/v1/problems*', (route) => route.continue())
  await page.reload()
  await page.locator('.attention').waitFor()
  assert.equal(await page.locator('.loading').count(), 0)
})

visit('a schedule without any worker does not read Healthy', cluster, async ({ page, sees }, { call }) => {
  const [served, unserved] = [await submit(call, 'nightly', DISTANT), await submit(call, 'nightly', { ...DISTANT, node_group: 'unserved' })]
  await page.goto('/schedules?search=nightly-')
  await sees('No TaskTracker', rowOf(page, unserved.task))
  await sees('Healthy', rowOf(page, served.task))
  await page.goto('/schedules?search=nightly-&health=HEALTHY')
  await sees(served.task)
  assert.deepEqual(await namesOf(page), [served.task])
})
