// Tests logging in to a cluster that requires a token, and the pages that a restricted token can see.
import assert from 'node:assert/strict'
import { closed, worker } from './cluster.mjs'
import { visit } from './browser.mjs'

let started
const cluster = () => (started ??= closed())

/** A test with a window at the cluster's login. */
const atLogin = (name, body) =>
  visit(name, cluster, async (reader, closed) => {
    await reader.page.goto('/jobs')
    await body(reader, closed)
  })

atLogin('a closed cluster opens with a token, and closes again', async ({ page, click, sees, reloads, login }, { token, call }) => {
  await sees('Log in')
  await page.getByLabel('Token').fill('rft_a_b')
  await click('Log in')
  await sees('invalid token')
  await login(token)
  await page.getByRole('heading', { name: 'Jobs' }).waitFor()
  assert.equal(await page.evaluate(() => document.cookie), '', 'no script reads it')
  await page.route('**/logout', (route) => route.abort(), { times: 1 })
  await click('Log out first')
  await page.locator('.toast.bad').waitFor()
  await reloads('Log out first')
  await page.getByLabel('Token').waitFor()
  await login((await call('POST', '/v1/access/tokens', { name: 'guest', role: 'VIEWER' })).secret)
  await page.goto('/jobs/new')
  const submit = page.getByRole('button', { name: 'Submit' })
  assert.equal(await submit.getAttribute('aria-disabled'), 'true')
  await submit.dispatchEvent('click')
  await sees('This requires a role that can submit jobs. guest has the viewer role.')
  const audit = page.getByRole('link', { name: 'Audit' })
  assert.equal(await audit.getAttribute('title'), 'This requires the operator or admin role. guest has the viewer role.')
})

atLogin('the login page reports no outage, and sends no requests that would be rejected', async ({ page, login }, { call }) => {
  await page.clock.install()
  await page.addInitScript(() => {
    window.streams = []
    window.EventSource = class extends EventSource {
      constructor(url) {
        super(url)
        streams.push(this)
      }
    }
    new MutationObserver(() => (window.outage ||= Boolean(document.querySelector('.outage.unreachable')))).observe(document, { childList: true, subtree: true })
  })
  const isQuiet = async () => {
    await page.getByLabel('Token').waitFor()
    await page.waitForFunction(() => streams.every((one) => one.readyState === EventSource.CLOSED))
    const opened = await page.evaluate(() => streams.length)
    await page.clock.runFor(10_000)
    assert.equal(await page.evaluate(() => streams.length), opened)
    assert.equal(await page.getByText('is unreachable').count(), 0)
  }
  await page.reload()
  await isQuiet()
  assert.equal(await page.evaluate(() => window.outage), false, 'not even for a moment')
  const { secret, token } = await call('POST', '/v1/access/tokens', { name: 'leaving', role: 'VIEWER' })
  await login(secret)
  await call('DELETE', `/v1/access/tokens/${token.token_id}`)
  await isQuiet()
})

/** What each page of a node group shows, by its name in the menu. */
const OF_ONE = { Overview: 'of-trade', Timeline: 'No cron or repeating jobs', Jobs: 'of-trade', Schedules: 'No cron or repeating jobs', 'Node groups': 'Pause trade', TaskTrackers: 'w-trade', 'Job log': 'of-trade', Monitoring: /No data yet|Finished runs by state/, Feedback: 'Unacknowledged feedback for trade' }
const OF_ALL = { 'Audit log': '/audit', Cluster: '/cluster' }

/** A token for these node groups, in a cluster that has work for others too; and all that the page is refused from then on. */
async function team({ page, login }, { call }, name, node_groups) {
  for (const node_group of [...node_groups, 'other']) await call('POST', '/v1/jobs', { task_id: `of-${node_group}`, on_conflict: 'REPLACE', node_group, kind: 'sh', payload: 'echo trading; exit 1' })
  const { secret } = await call('POST', '/v1/access/tokens', { name, role: 'OPERATOR', node_groups })
  const refused = []
  page.on('response', (answer) => answer.status() === 403 && refused.push(answer.url()))
  await login(secret)
  return refused
}

const groupOf = (page) => page.getByRole('combobox', { name: /^Node group/ })

atLogin("a team's token opens each page for its node group, and tells why the others stay shut", async (reader, cluster) => {
  const { page, click, sees } = reader
  await worker(cluster, 'trade')
  const refused = await team(reader, cluster, 'team', ['trade'])
  const menu = page.getByRole('navigation', { name: 'Menu' })
  for (const [name, shown] of Object.entries(OF_ONE)) {
    await click(name, menu)
    await page.getByRole('heading', { name, level: 1 }).waitFor()
    await page.locator('main').getByText(shown).or(page.locator('main').getByLabel(shown)).first().waitFor()
    // The overview covers all node groups of the token, so it has no filter.
    if (name !== 'Overview') {
      await groupOf(page).waitFor()
      assert.deepEqual(await groupOf(page).locator('option').allInnerTexts(), ['trade'], name)
      assert.match(page.url(), /=trade/, name)
    }
    assert.equal(await page.getByText('of-other').count(), 0, name)
  }
  await click('Alarms', menu)
  await page.getByRole('table', { name: 'Alarms' }).getByText('of-trade').first().waitFor()
  assert.equal(await page.getByText('of-other').count(), 0)
  await click('New job', menu)
  await page.getByLabel('Command', { exact: true }).fill('echo for the team')
  await click('Submit')
  await page.waitForURL(/\/jobs\/\d+\.\d+$/)
  await page.getByRole('log').getByText('for the team').first().waitFor()
  const why = 'This requires cluster-wide access. The token team is restricted to trade.'
  for (const [name, at] of Object.entries(OF_ALL)) {
    const link = menu.getByRole('link', { name })
    assert.deepEqual([await link.getAttribute('aria-disabled'), await link.getAttribute('title')], ['true', why])
    await link.press('Enter')
    await page.waitForURL(`**${at}`)
    await page.reload()
    await page.getByRole('heading', { name, level: 1 }).waitFor()
    await sees(why, page.locator('main'))
    assert.equal(await page.getByRole('alert').count(), 0, name)
  }
  assert.deepEqual(refused, [])
})

atLogin('who has a token for two node groups sees the one that he chose last', async (reader, cluster) => {
  const { page, click, sees } = reader
  const refused = await team(reader, cluster, 'two teams', ['ship', 'trade'])
  const rows = page.locator('tbody')
  await sees('of-ship', rows)
  await groupOf(page).selectOption('trade')
  await sees('of-trade', rows)
  await click('Node groups')
  await page.getByRole('button', { name: 'Pause trade' }).waitFor()
  await page.goBack()
  await sees('of-trade', rows)
  await page.goBack()
  await sees('of-ship', rows)
  await click('Node groups')
  await page.getByRole('button', { name: 'Pause ship' }).waitFor()
  await page.goto('/jobs?group=other')
  await sees('The token two teams is restricted to ship, trade and cannot access other.')
  await click('trade', page.locator('main'))
  await sees('of-trade', rows)
  assert.deepEqual(refused, [])
})
