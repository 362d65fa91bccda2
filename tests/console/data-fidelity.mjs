// Checks that the console shows, clones, edits and exports data exactly as it is stored.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { scenario, submit } from './browser.mjs'
import { until } from './until.mjs'

const COUNTED = { payload: 'seq 1 12; echo same; echo same; echo same' }
const WRITTEN = [...Array.from({ length: 12 }, (_, i) => String(i + 1)), 'same', 'same', 'same']

/** A job that has ended. */
async function ended(call, name, job) {
  const { id, task } = await submit(call, name, job)
  await until(`${task} has ended`, async () => (await call('GET', `/v1/jobs/${id}`)).job.end_time)
  return { id, task }
}

/** Waits until the page has these lines of the job's code, and no others. */
const reads = (page, lines) => until('the page has the lines', async () => {
  assert.deepEqual(await page.locator('.entry.biz .text').allInnerTexts(), lines)
  return true
})

scenario('the output of a job stands in the order in which it was written, each line as often as it was', async ({ page, click, agree }, call) => {
  const { id } = await ended(call, 'counted', COUNTED)
  await page.goto(`/jobs/${id}`)
  await reads(page, WRITTEN)
  // And so it does as it comes.
  await click('Run now')
  await agree('Run now')
  await reads(page, [...WRITTEN, ...WRITTEN])
})

/** What the stream says, again and again, once the page has what it loads. */
const streamed = (page, messages) => page.route('**/logs/tail?*', async (route) => {
  await page.locator('.entry').first().waitFor()
  await route.fulfill({ contentType: 'text/event-stream', body: `retry: 100\n\n${messages.map((entries) => `data: ${JSON.stringify({ entries })}\n\n`).join('')}` })
})

/** The lines of a job's code, the oldest first. */
const linesOf = async (call, id) => (await call('GET', `/v1/logs?filter.job_id=${id}&filter.types=BIZ&newest_first=true`)).entries.reverse()

scenario('lines that the stream brings again are shown once, and new ones beside them', async ({ page }, call) => {
  const { id } = await ended(call, 'overlaps', COUNTED)
  const lines = await linesOf(call, id)
  let streams = 0
  page.on('request', (request) => request.url().includes('/logs/tail') && (streams += 1))
  await streamed(page, [[], lines.slice(-5), lines.slice(-1)])
  await page.goto(`/jobs/${id}`)
  await until('the stream came again', () => streams > 3)
  await reads(page, [...WRITTEN, 'same'])
})

scenario('a line that has a number is told from its equals by that', async ({ page }, call) => {
  const { id } = await ended(call, 'numbered', COUNTED)
  const lines = (await linesOf(call, id)).map((line, i) => ({ ...line, line_number: i + 1 }))
  const last = lines.pop()
  await page.route('**/v1/logs?*', (route) => route.fulfill({ json: { entries: lines.toReversed() } }))
  await streamed(page, [[], [last]])
  await page.goto(`/jobs/${id}`)
  await reads(page, WRITTEN)
})

scenario('who chooses another filter sees no line of the one before', async ({ page, sees }, call) => {
  const [slow, next] = [await ended(call, 'slow', { payload: 'echo came late' }), await ended(call, 'next', { payload: 'echo was meant' })]
  const isSlow = (url) => String(url).includes('/v1/logs?') && String(url).includes(slow.task)
  let release
  const released = new Promise((resume) => (release = resume))
  await page.route(isSlow, (route) => released.then(() => route.continue()))
  const answered = page.waitForResponse((answer) => isSlow(answer.url()))
  await page.goto(`/logs?follow=1&task=${slow.task}`)
  await page.getByLabel('Task ID', { exact: true }).fill(next.task)
  await sees('was meant')
  release()
  await (await answered).finished()
  // What came would stand there with the next frame.
  await page.evaluate(() => new Promise((resume) => requestAnimationFrame(() => setTimeout(resume))))
  assert.equal(await page.getByText('came late').count(), 0)
})

/** A job that says more than a form shows. */
const WHOLE = {
  kind: 'echo', payload: undefined, cron: { expression: '0 0 2 * * ?', time_zone: 'Asia/Shanghai' }, misfire_after: '5s', params: { lines: 'a=1\nb=2', quoted: '"q"' },
  retry: { retries_max: 2, exponential: { initial: '10s', max: '60s', jitter_percent: 20 } },
}
const specOf = async (call, id) => (await call('GET', `/v1/jobs/${id}`)).job.spec

scenario('a copy has all that the job has', async ({ page, click, sees }, call) => {
  const payloads = { binary: '\xff\xfe\0', marked: '\xef\xbb\xbftext', digits: '{"b": 1.10, "1": 12345678901234567890}' }
  for (const [name, bytes] of Object.entries(payloads)) {
    const { id, task } = await submit(call, name, { ...WHOLE, payload_base64: btoa(bytes) })
    await page.goto(`/jobs/new?copy=${id}`)
    if (name === 'binary') await sees('The payload is binary')
    await page.getByLabel('Name', { exact: true }).fill(`${task}-copy`)
    await click('Submit')
    await page.getByRole('heading', { name: `${task}-copy`, level: 1 }).waitFor()
    // How a taken task id is met is chosen at each submit.
    assert.deepEqual(await specOf(call, page.url().split('/').at(-1)), { ...(await specOf(call, id)), task_id: `${task}-copy`, on_conflict: 'REJECT' })
  }
})

scenario('an edit changes what was edited, and nothing else', async ({ page, click }, call) => {
  const { id } = await submit(call, 'retried-more', { ...WHOLE, payload_base64: btoa('\xff') })
  const before = await specOf(call, id)
  await page.goto(`/jobs/new?edit=${id}`)
  await page.getByLabel('Retries', { exact: true }).fill('5')
  const params = page.getByLabel('Parameters', { exact: true })
  await params.fill(`${(await params.inputValue()).replace('b=2', 'b=3')}\nmore=yes`)
  await click('Save')
  await page.waitForURL(`**/jobs/${id}`)
  assert.deepEqual(await specOf(call, id), { ...before, retry: { ...before.retry, retries_max: 5 }, params: { lines: 'a=1\nb=3', more: 'yes', quoted: '"q"' } })
})

/** The lines of the file that the list of jobs gives. */
async function exported({ page, click }) {
  const [file] = await Promise.all([page.waitForEvent('download'), click('Export')])
  return readFileSync(await file.path(), 'utf8').trimEnd().split('\n')
}

scenario('an exported job is written as the API tells it, digit by digit', async (reader, call) => {
  const payload = '{"id":12345678901234567890,"price":1.10,"of":"}{\\"]["}'
  const jobs = [await ended(call, 'exported', { kind: 'echo', payload }), await ended(call, 'exported', { kind: 'echo', payload: '}' })]
  await reader.page.goto('/jobs?task=exported')
  const lines = await exported(reader)
  assert.equal(lines.length, jobs.length)
  for (const [at, { id }] of jobs.toReversed().entries()) {
    // Only the response for a single job has its counts.
    const response = await fetch(new URL(`/v1/jobs/${id}`, reader.page.url())).then(async (answer) => (await answer.text()).replace(/,"counts":\{.*?\}/, ''))
    assert.ok(response.startsWith(`{"job":${lines[at]}`), `${lines[at]}\ndiffers from the response:\n${response}`)
  }
  for (const field of ['payload', 'result']) assert.ok(lines.some((line) => line.includes(`"${field}":${payload}`)), field)
})

scenario('an export of runs has their payloads, and reports jobs that were deleted meanwhile', async (reader, call) => {
  const payload = "$& $' costs $1"
  const [kept, deleted] = [await ended(call, 'with-payload', { kind: 'echo', payload }), await ended(call, 'with-payload', { kind: 'echo' })]
  await reader.page.goto('/jobs?queue=FINISHED&task=with-payload')
  await reader.page.route(`**/v1/jobs/${deleted.id}`, (route) => call('DELETE', `/v1/jobs/${deleted.id}`).then(() => route.continue()))
  const rows = (await exported(reader)).map((line) => JSON.parse(line))
  assert.deepEqual(rows.map((row) => [row.run.run_id, row.spec.payload]), [[`${kept.id}/0`, payload]])
  await reader.sees('was removed during the export: 1')
})

scenario('an export that has not all that match says so', async (reader, call) => {
  await submit(call, 'many-more')
  const page = JSON.stringify({ jobs: Array.from({ length: 50_001 }, (_, i) => ({ job_id: `${i}.0` })), next_page_token: 'more' })
  await reader.page.route(/\/v1\/jobs\?.*page_size=1000/, (route) => route.fulfill({ contentType: 'application/json', body: page }))
  await reader.page.goto('/jobs?task=many-more')
  assert.equal((await exported(reader)).length, 100_000)
  await reader.sees('Exported the maximum of 100,000 rows. More rows match the filter.')
})

// At 22:00 in Berlin on the day before the clocks go forward. In UTC the first due time would be tomorrow.
const EVENING = '2090-03-25T22:00:00+01:00'
const DAYS = { '2090-03-27T00:30:00+02:00': 'in 2 days', '2090-03-26T23:30:00+02:00': 'tomorrow', '2090-03-24T21:00:00+01:00': 'yesterday', '2090-03-23T23:00:00+01:00': '2 days ago',
  '2090-03-25T23:59:00+01:00': 'in 119 min.', '2090-03-26T00:59:00+01:00': 'in 3 hr.' }
/** Local times around the changes of the clocks: one before, a missing one, one after and a repeated one. */
const LOCAL = { '2090-03-26T01:30': '2090-03-26T00:30', '2090-03-26T02:30': '2090-03-26T01:30', '2090-03-26T04:00': '2090-03-26T02:00', '2090-10-29T02:30': '2090-10-29T00:30' }

scenario('relative times are rounded and name calendar days, and local times follow changes of the clocks', async ({ page }) => {
  const script = await page.locator('script[src]').evaluate((main) => new URL('format.js', main.src).href)
  const labels = await page.evaluate(async ([script, now, times]) => {
    const { relativeTime } = await import(script)
    return times.map((time) => relativeTime(Date.parse(time), Date.parse(now)))
  }, [script, EVENING, Object.keys(DAYS)])
  assert.deepEqual(labels, Object.values(DAYS))
  const parsed = await page.evaluate(async ([script, times]) => times.map((await import(script)).toTimestamp), [script, Object.keys(LOCAL)])
  assert.deepEqual(parsed.map((time) => time.slice(0, 16)), Object.values(LOCAL))
}, { timezoneId: 'Europe/Berlin' })

scenario('a filter that a tab does not show does not apply there', async ({ page, click }, call) => {
  const { task } = await submit(call, 'unfiltered', { cron: { expression: '0 0 2 1 1 ?' } })
  await page.goto(`/jobs?queue=FINISHED&state=FAILED&type=REPEAT&task=${task}`)
  await click(page.getByRole('navigation', { name: 'Queues' }).getByRole('link', { name: 'Cron' }))
  await page.locator('a.row', { hasText: task }).waitFor()
  await page.locator('.tabs [aria-current] .count', { hasText: /^1$/ }).waitFor()
})

scenario('collapsed filters show how many of them are active', async ({ page }) => {
  for (const path of ['/jobs', '/logs']) {
    await page.goto(`${path}?tasktracker=nobody`)
    await page.getByText('More filters (1 active)').click()
    await page.getByLabel('TaskTracker', { exact: true }).waitFor({ state: 'hidden' })
  }
})
