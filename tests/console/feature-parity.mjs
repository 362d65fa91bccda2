// Checks that each page of the LTS, Dkron and XXL-JOB consoles has a counterpart with the same information and actions.
import assert from 'node:assert/strict'
import { scenario, submit } from './browser.mjs'
import { until } from './until.mjs'

const headsOf = async (page) => (await page.locator('main thead th').allInnerTexts()).map((text) => text.trim().toLowerCase())

/** A field by how its label begins; a choice has all that can be chosen in its label too. */
const field = (page, label) => page.locator('main form').getByLabel(new RegExp(`^\\s*${label}`)).first()

/** A page with a table that has these columns and filters that can be set. */
const lists = (name, at, columns, filters = []) =>
  scenario(name, async ({ page }) => {
    await page.locator('main tbody tr').first().waitFor()
    const heads = await headsOf(page)
    for (const column of columns) assert.ok(heads.includes(column.toLowerCase()), `no column ${column} in ${heads}`)
    if (await page.getByText('More filters', { exact: true }).count()) await page.getByText('More filters', { exact: true }).click()
    for (const filter of filters) assert.equal(await field(page, filter).isVisible(), true, filter)
  }, { at })

lists('TaskTrackers are listed with group, state, slots and version', '/tasktrackers', ['Identity', 'Node group', 'State', 'Slots', 'Kinds', 'Version', 'Since'], ['Node group', 'Identity', 'State'])
lists('who came and went is listed by group, identity and event', '/tasktrackers?tab=history', ['Time', 'Event', 'Identity', 'Type', 'Node group'], ['Node group', 'Identity', 'Type', 'Event', 'From', 'To'])
lists('node groups are listed with their TaskTrackers and queues', '/groups', ['Node group', 'TaskTrackers', 'Slots', 'Ready', 'Waiting', 'Oldest ready'])
lists('cron jobs are listed with their next instant', '/jobs?queue=CRON', ['Name', 'State', 'Node group', 'Kind', 'Schedule', 'Next run'], ['Search', 'Owner', 'Tag', 'Node group', 'Kind', 'TaskTracker', 'From', 'To', 'Sort order', 'Rows per page'])
lists('repeated jobs are listed with their next instant', '/jobs?queue=REPEAT', ['Name', 'Schedule', 'Next run'])
lists('suspended jobs are listed', '/jobs?queue=SUSPENDED', ['Name', 'State', 'Schedule'])
lists('what waits is listed with its due time', '/jobs?queue=WAITING', ['Name', 'Schedule', 'Next run'], ['Type'])
lists('what ended is listed with its TaskTracker, its end and its error', '/jobs?queue=FINISHED', ['Name', 'State', 'TaskTracker', 'Finished', 'Error'], ['State', 'Type', 'From', 'To'])
lists('JobTrackers are listed with role, state, lag and version', '/cluster', ['Name', 'Role', 'State', 'Lag', 'Applied index', 'Address', 'Version', 'Uptime'])

scenario('a JobTracker unfolds to its process', async ({ page, sees }) => {
  await page.getByRole('button', { name: /^Details/ }).first().click()
  for (const fact of ['PID', 'Host', 'Memory', 'Threads']) await sees(fact, page.locator('tr.expanded'))
}, { at: '/cluster' })

scenario('a TaskTracker unfolds, and can be drained', async ({ page, click, agree, sees }) => {
  await sees('Session', page.locator('tr.expanded'))
  await click('Drain dev')
  await agree('Drain')
  await sees('dev is drained.')
  await click('Undrain dev')
  await sees('dev accepts jobs again.')
}, { at: '/tasktrackers?open=default/dev' })

scenario('a node group without work can be forgotten', async ({ page, click, agree, sees }, call) => {
  const { id } = await submit(call, 'leaves', { node_group: 'to-forget', trigger_delay: '1h' })
  await call('POST', `/v1/jobs/${id}/cancel`, {})
  await call('DELETE', `/v1/jobs/${id}`)
  await until('its runs are gone', async () => !(await call('GET', '/v1/groups')).node_groups.find((group) => group.name === 'to-forget').counts.finished)
  await page.goto('/groups?open=to-forget')
  await click('Delete node group')
  await agree('Delete node group')
  await sees('to-forget was deleted.')
})

scenario('a new job has every setting of the other consoles', async ({ page, click }) => {
  for (const when of ['Now', 'At a set time', 'After a delay', 'Cron', 'Fixed interval']) await page.getByRole('button', { name: when, exact: true }).waitFor()
  await click('Cron')
  await click('A worker’s function')
  await page.getByText('More settings').click()
  for (const label of ['Kind', 'Node group', 'Payload', 'Name', 'Expression', 'Time zone', 'Priority', 'Run timeout', 'Start deadline', 'Retries', 'Misfire policy', 'Parameters', 'Feedback group', 'If the task ID exists'])
    assert.equal(await field(page, label).isVisible(), true, label)
  assert.equal(await page.getByLabel('Allow overlap').isVisible(), true)
}, { at: '/jobs/new' })

scenario('a cron expression is built by choices, which read what was typed', async ({ page, click }) => {
  await click('Cron')
  const [choices, expression] = [page.getByRole('group', { name: 'Cron builder' }), page.getByLabel('Expression')]
  const choose = (label, option) => choices.getByLabel(label).selectOption({ label: option })
  await choose('Frequency', 'Weekly')
  await choices.getByLabel('Time').fill('09:05')
  assert.equal(await expression.inputValue(), '5 9 * * MON-FRI')
  await choices.getByRole('button', { name: 'Wed' }).click()
  assert.equal(await expression.inputValue(), '5 9 * * MON,TUE,THU,FRI')
  await choose('Frequency', 'Every N minutes')
  await choose('Interval (minutes)', '15')
  await page.getByText('every 15 minutes').waitFor()
  for (const [typed, each] of [['30 4 L * *', 'Monthly'], ['0 7 * * * ?', 'Hourly'], ['0 0 23 * * ?', 'Daily'], ['0 0 9 ? * FRI#2', 'Custom'], ['0 0 0 29 2 ?', 'Custom']]) {
    await expression.fill(typed)
    await until(`${typed} is understood`, async () => (await choices.getByLabel('Frequency').evaluate((select) => select.selectedOptions[0].text)) === each)
  }
}, { at: '/jobs/new' })

scenario('a cron job is edited in place, copied, cancelled and deleted', async ({ page, click, choose, agree, sees }, call) => {
  const { id, task } = await submit(call, 'edited', { cron: { expression: '0 0 2 * * ?' } })
  await page.goto(`/jobs/${id}`)
  await choose('Edit')
  await page.getByLabel('Expression').fill('0 30 4 * * ?')
  await click('Save')
  await page.waitForURL(`**/jobs/${id}`)
  await page.getByText('0 30 4 * * ?').first().waitFor()
  await choose('Clone')
  await page.getByLabel('Name', { exact: true }).fill(`${task}-copy`)
  assert.equal(await page.getByLabel('Expression').inputValue(), '0 30 4 * * ?')
  await click('Submit')
  await page.getByRole('heading', { name: `${task}-copy`, level: 1 }).waitFor()
  await choose('Cancel job')
  await agree('Cancel job')
  await choose('Delete')
  await agree('Delete')
  await sees('was deleted')
  await page.waitForURL('**/jobs')
})

scenario('what waits is run now, and its output unfolds', async ({ page, click, sees }, call) => {
  const { id } = await submit(call, 'sooner', { trigger_delay: '1h', payload: 'echo sooner than planned' })
  await page.goto(`/jobs/${id}`)
  await click('Run now')
  await sees('was triggered')
  await page.locator('.run .state.succeeded').waitFor()
  await page.locator('.run > button').first().click()
  await page.locator('.run .run-details').getByRole('table', { name: 'Attempts' }).getByText('dev', { exact: true }).waitFor()
  await page.getByRole('log').getByText('sooner than planned').first().waitFor()
})

scenario('dead runs are grouped by their error, and retried together', async ({ page, click, agree }, call) => {
  const broken = { payload: 'echo the oven is cold >&2; exit 3' }
  const jobs = [await submit(call, 'broken', broken), await submit(call, 'broken', broken)]
  for (const { id } of jobs) await until('it is dead', async () => (await call('GET', `/v1/jobs/${id}`)).job.state === 'DEAD')
  await page.goto('/jobs?queue=DEAD&by=error')
  await click('Select', page.locator('tbody tr').first())
  await click('Retry', page.getByRole('region', { name: 'Bulk actions' }))
  await agree('Retry')
  await page.getByText(/^Retry: \d+ of \d+ done$/).first().waitFor()
})

scenario('the job log is searched by task, event and level, and followed', async ({ page, click }, call) => {
  const { id, task } = await submit(call, 'logged', { payload: 'echo a line to find' })
  await page.getByLabel('Text', { exact: true }).fill('A LINE to')
  const entries = page.locator('.entry')
  await until('only lines with these words are left', async () => (await entries.count()) && !(await entries.filter({ hasNotText: 'a line to' }).count()))
  await page.getByLabel('Text', { exact: true }).fill('')
  await page.getByLabel('Task ID', { exact: true }).fill(task)
  await page.getByText('a line to find').first().waitFor()
  await field(page, 'Event').selectOption({ label: 'finished' })
  await until('only that event is left', async () => {
    const types = await page.locator('.entry .type').allInnerTexts()
    return types.length && types.every((type) => type === 'finished')
  })
  await field(page, 'Event').selectOption({ label: 'Any' })
  await click('Live tail')
  await page.getByRole('log').getByText('a line to find').first().waitFor()
  await call('POST', `/v1/jobs/${id}/trigger`, {})
  await until('the new line comes by itself', async () => (await page.getByText('a line to find').count()) > 1)
}, { at: '/logs' })

scenario('each number of the first page leads to what it counts', async ({ page }) => {
  for (const [tile, query] of [['Executing', 'queue=EXECUTING'], ['Waiting', 'queue=WAITING'], ['Cron', 'queue=CRON'], ['Succeeded', 'state=SUCCEEDED'], ['Failed', 'state=FAILED'], ['Open failures', 'queue=DEAD']]) {
    await page.locator('.tiles a', { hasText: tile }).click()
    await page.waitForURL(`**/jobs?*${query}*`)
    await page.goBack()
  }
})

scenario('monitoring has group, TaskTracker and JobTracker over a chosen time', async ({ page }) => {
  await page.getByRole('link', { name: '3h', exact: true }).click()
  for (const of of ['TaskTrackers', 'JobTrackers', 'Node groups']) {
    await page.getByRole('navigation', { name: 'Scope' }).getByRole('link', { name: of }).click()
    await page.locator('main .card').first().waitFor()
  }
  assert.match(page.url(), /span=3h/)
  await page.getByLabel('End time').fill('2020-01-01T00:00')
  await page.getByText('No data for this time range').first().waitFor()
}, { at: '/monitor' })

scenario('JobClients and what they have not heard are listed, and told again', async ({ page, click, sees }) => {
  await page.getByRole('link', { name: 'demo-order' }).waitFor()
  await click('Retry')
  await sees('queued for redelivery')
}, { at: '/feedback?group=demo-shop' })
