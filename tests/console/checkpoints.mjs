// Tests checkpoints, signals, unknown outcomes, and the form's options for at-most-once jobs and fixed delays.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { faultsOf, scenario, SHOTS, submit } from './browser.mjs'
import { stoppableWorker } from './cluster.mjs'
import { until } from './until.mjs'

const CHECKPOINT = `'${process.env.RAFTSMAN}' checkpoint`

scenario('a parked run is signalled, loses its at-most-once execution, and is retried from the start after a warning', async ({ page, click, choose, agree, sees }, call) => {
  const jobOf = async (id) => (await call('GET', `/v1/jobs/${id}`)).job
  const worker = stoppableWorker(page.url(), 'orders')
  const calls = [`save '<i>cursor</i>' 9007199254740993`, 'once long -- seq 500', `receive '<i>paid</i>'`, 'at-most-once', 'save marked yes']
  const payload = `${calls.map((words) => `${CHECKPOINT} ${words} > /dev/null`).join('\n')}\nsleep 600`
  const { id } = await submit(call, 'order', { node_group: 'orders', payload })
  await call('POST', `/v1/jobs/${id}/signal`, { name: 'note', payload: '<i>fragile</i>' })
  await page.goto(`/jobs/${id}?open=${id}/0`)
  const checkpoints = page.getByRole('table', { name: 'Checkpoints' })
  await sees('Waiting for the signal "<i>paid</i>"')
  for (const text of ['<i>cursor</i>', '9007199254740993', 'Pending until']) await sees(text, checkpoints)
  await sees('<i>fragile</i>', page.getByRole('table', { name: 'Unread signals' }))
  assert.deepEqual(await faultsOf(page), [])
  await page.screenshot({ path: join(SHOTS, 'parked run.png'), fullPage: true })
  await click('Show whole value')
  await sees('499 500', checkpoints)

  await click('Send signal')
  await page.getByRole('dialog').getByLabel('Payload').fill('{"amount": 1.10}')
  await agree('Send signal')
  for (const text of ['{"amount": 1.10}', 'marked']) await sees(text, checkpoints)
  await worker.stop('SIGTERM')
  await sees('Outcome unknown', page.locator('.run-details'))
  await choose('Retry')
  await sees('REPEATS_UNKNOWN_OUTCOME', page.getByRole('dialog'))
  await agree('Cancel')
  await choose(`Retry from the start ${id}/0`)
  await sees('REPEATS_UNKNOWN_OUTCOME', page.getByRole('dialog'))
  await agree('Retry from the start')
  await until('the retry exists', async () => (await jobOf(id)).run.run_id === `${id}/1`)
  assert.deepEqual((await call('GET', `/v1/jobs/${id}/checkpoints`)).checkpoints, [])

  const flow = await submit(call, 'parcel', { kind: 'workflow', steps: [{ name: 'wait', signal: 'packed' }] })
  await page.goto(`/jobs/${flow.id}?step=wait`)
  const panel = page.getByRole('region', { name: 'Step wait', exact: true })
  await sees('Awaiting signal', panel)
  await click('Send signal', panel)
  await page.getByLabel('The signal carries no data').check()
  await agree('Send signal')
  await sees('Succeeded', panel)

  const repeat = { interval: '1h', first_time: '2099-01-01T00:00:00Z', fixed_delay: true }
  const poll = await submit(call, 'poll', { repeat, at_most_once: true })
  await page.goto(`/jobs/new?edit=${poll.id}`)
  for (const label of ['Fixed delay', 'At most once']) assert.ok(await page.getByLabel(label).isChecked())
  await page.getByLabel('Every', { exact: true }).fill('2h')
  await click('Save')
  await sees('after each run')
  const { spec } = await jobOf(poll.id)
  assert.deepEqual([spec.repeat.interval, spec.repeat.fixed_delay, spec.at_most_once], ['7200s', true, true])
  for (const each of [id, poll.id]) await call('POST', `/v1/jobs/${each}/cancel`, {})
})
