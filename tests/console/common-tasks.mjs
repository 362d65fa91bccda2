// Checks that each common task takes at most three clicks from the overview.
import assert from 'node:assert/strict'
import { scenario, submit } from './browser.mjs'
import { until } from './until.mjs'

const EACH_SECOND = { cron: { expression: '* * * * * ?' } }
const LONG = { payload: 'echo begun; sleep 600' }

const inThreeClicks = (name, body) =>
  scenario(`${name} takes at most three clicks`, async (reader, call) => {
    await body(reader, call)
    assert.ok(reader.clicks <= 3, `${reader.clicks} clicks`)
  })

inThreeClicks('to submit a cron job, with its next instants told before', async ({ page, click, sees }) => {
  await click('New job')
  await page.getByLabel('Command', { exact: true }).fill('echo tick')
  await click('Cron')
  await page.getByLabel('Expression').fill('*/2 * * * * ?')
  await page.locator('.occurrences li').nth(4).waitFor()
  await click('Submit')
  await page.waitForURL(/\/jobs\/\d+\.\d+$/)
  await sees('was submitted')
})

inThreeClicks('to see a cron job fire and to read its log', async ({ page, click }, call) => {
  const { task } = await submit(call, 'fires', { ...EACH_SECOND, payload: 'echo the bell rings' })
  await click('Jobs')
  await click(task)
  await page.locator('.run .state.succeeded').first().waitFor()
  await page.getByRole('log').getByText('the bell rings').first().waitFor()
})

inThreeClicks('to suspend a job', async ({ page, click, agree, sees }, call) => {
  const { task, id } = await submit(call, 'suspended', EACH_SECOND)
  await click('Jobs')
  await click(`Suspend ${task}`)
  await agree('Suspend')
  await sees('was suspended')
  await page.goto(`/jobs/${id}`)
  await page.locator('.heading .state.suspended').waitFor()
})

inThreeClicks('to resume a job', async ({ page, click, sees }, call) => {
  const { task, id } = await submit(call, 'resumed', EACH_SECOND)
  await call('POST', `/v1/jobs/${id}/suspend`, {})
  await click('Jobs')
  await click(task)
  await click('Resume')
  await sees('was resumed')
  await page.locator('.run .state.succeeded').first().waitFor()
})

inThreeClicks('to stop a run that executes', async ({ page, click, agree }, call) => {
  const { task, id } = await submit(call, 'stopped', LONG)
  await click(page.locator('.tiles a', { hasText: 'Executing' }))
  await click(`Terminate run ${task}`)
  await agree('Terminate run')
  await until('the run has ended', async () => (await call('GET', `/v1/jobs/${id}`)).job.end_time)
})

inThreeClicks('to find why a job waits', async ({ page, click, sees }, call) => {
  const { task } = await submit(call, 'waits', { node_group: 'nobody-works-here' })
  await click('Jobs')
  await click(task)
  await sees('no TaskTracker of node group nobody-works-here is online', page.locator('main .banner'))
})

inThreeClicks('to pause a node group', async ({ page, click, agree, sees }, call) => {
  await submit(call, 'held', { node_group: 'to-pause' })
  await click('Node groups')
  await click('Pause to-pause')
  await page.getByLabel('Reason').fill('the disk is full')
  await agree('Pause')
  await sees('to-pause is paused')
  const { node_groups } = await call('GET', '/v1/groups')
  assert.equal(node_groups.find((group) => group.name === 'to-pause').paused.reason, 'the disk is full')
})
