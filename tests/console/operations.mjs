// Tests operator actions on alarms, limits and cluster membership. These change the cluster, so they get their own.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { growing, leaderOf } from './cluster.mjs'
import { submit, visit } from './browser.mjs'
import { until } from './until.mjs'

/** What the webhook of the cluster was told. */
const news = []

async function start() {
  const hook = createServer((asked, answer) => json(asked).then((told) => news.push(told), () => {}).then(() => answer.end()))
  await once(hook.listen(0, '127.0.0.1').unref(), 'listening')
  return growing([`alarms.webhooks=ops=http://127.0.0.1:${hook.address().port}/`, 'alarms.evaluate_every=200ms', 'alarms.no_tasktracker_after=100ms'])
}

let started
const own = () => (started ??= start())

visit('an alarm is silenced and told again, and a target is tested', own, async ({ page, click, agree, sees }, { call }) => {
  await submit(call, 'unheard', { node_group: 'deserted' })
  await page.goto('/alarms')
  const alarm = page.getByRole('table', { name: 'Alarms' }).getByRole('row').filter({ hasText: 'no_tasktracker' })
  const silences = page.getByRole('table', { name: 'Silences' })
  await click('Silence', alarm)
  await page.getByLabel('Your name').fill('Ada')
  await agree('Silence')
  await sees('Silence expires', alarm)
  await sees('Ada', silences)
  assert.deepEqual((await call('GET', '/v1/alarms')).silences.map(({ rule, subject }) => [rule, subject]), [['no_tasktracker', 'deserted']])

  await click('Unsilence', silences)
  await agree('Unsilence')
  await silences.waitFor({ state: 'detached' })
  await alarm.getByRole('button', { name: 'Silence' }).waitFor()

  await click('Test')
  await sees('first sent a test notification to ops.')
  assert.ok(news.some((told) => told.state === 'test'))
})

visit('problems and alarms are translated', own, async ({ page, click, sees }, { call }) => {
  await submit(call, 'untaken', { node_group: 'deserted' })
  await page.goto('/')
  await sees('节点组中没有可用的 TaskTracker', page.locator('.attention'))
  await click('告警')
  await sees(/节点组 deserted 有 \d+ 个实例待执行，但没有在线的 TaskTracker/, page.getByRole('table', { name: '告警' }))
}, { locale: 'zh-CN' })

visit('a retention limit is shown by its new name and saved by its API name', own, async ({ page, click, agree, sees }, { call }) => {
  await page.goto('/cluster')
  await click('Edit finished_retention')
  const field = page.getByRole('dialog').getByLabel('Duration')
  await field.fill('3')
  await agree('Save')
  await sees('is not a valid value', page.getByRole('dialog'))
  await field.fill('3d')
  await agree('Save')
  await sees('finished_retention was updated.')
  assert.equal(await page.getByText('_kept').count(), 0)
  assert.equal((await call('GET', '/v1/limits')).limits.find((limit) => limit.name === 'finished_kept').value, 259_200_000)
})

visit('a limit is set', own, async ({ page, click, agree, sees }, { call }) => {
  const counted = async () => (await call('GET', '/v1/limits')).limits.find((limit) => limit.unit === 'COUNT')
  const { name, value } = await counted()
  await page.goto('/cluster')
  await click(`Edit ${name}`)
  await page.getByRole('dialog').getByLabel('Number').fill(String(value - 1))
  await agree('Save')
  await sees((value - 1).toLocaleString('en'), page.getByRole('row').filter({ has: page.getByText(name, { exact: true }) }))
  assert.equal((await counted()).value, value - 1)
})

visit('a JobTracker is added, promoted and made the leader', own, async ({ page, click, agree, sees }, cluster) => {
  await page.goto('/cluster')
  const rowOf = (name) => page.getByRole('table', { name: 'JobTrackers' }).getByRole('row').filter({ has: page.getByText(name, { exact: true }) })
  await click('Add JobTracker')
  await page.getByLabel('Peer address').fill(cluster.outsider)
  await agree('Add JobTracker')
  await until('it has the log', async () => (await cluster.call('GET', '/v1/cluster')).nodes.some((node) => node.role === 'LEARNER' && node.health === 'UP' && node.applied_index > 0 && !node.lag))
  await click('Promote', rowOf('second'))
  await agree('Promote')
  await sees('2 of 2 voters are up')

  // On a busy machine the two may have an election of their own, and then the page's term is refused as an old one.
  const hand = page.getByRole('button', { name: /^Make leader/ })
  const { leader } = await until('the leadership is handed over', async () => {
    const answered = page.waitForResponse('**/v1/cluster/transfer-leader')
    const [answer] = await Promise.all([answered, click(hand).then(() => agree('Transfer leadership'))])
    return answer.ok() && answer.request().postDataJSON().node === (await leaderOf(cluster)) && answer.json()
  })
  await page.locator('.leader.has-leader', { hasText: `Leader: ${leader.name}` }).waitFor()
})
