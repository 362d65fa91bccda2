// Tests gates: their pages, the actions on them and on their keys, waits at a gate, and the gate and debounce fields of the job form.
import assert from 'node:assert/strict'
import { faultsOf, scenario, submit, visit } from './browser.mjs'
import { closed } from './cluster.mjs'
import { until } from './until.mjs'

/** Has the characters that are special in HTML and in URLs. */
const KEY = '<b>a&b</b> #1?/%+'

const pathOf = (name, group = 'default') => `/v1/groups/${group}/gates/${encodeURIComponent(name)}`
const specOf = async (call, id) => (await call('GET', `/v1/jobs/${id}`)).job.spec
const tableOf = (page, name) => page.getByRole('table', { name, exact: true })
const closes = (page) => page.getByRole('dialog').waitFor({ state: 'detached' })

scenario('a gate is created, edited and deleted, and a stale edit is refused', async ({ page, click, agree, sees }, call) => {
  const name = '<i>mail</i> 5%?'
  const limits = async () => (await call('GET', pathOf(name))).gate.limits
  await click('New gate')
  await page.getByLabel('Name', { exact: true }).fill(name)
  await page.getByLabel('Total concurrency').fill('0')
  await page.getByLabel('Rate per key').fill('fast')
  await agree('Save')
  await page.getByRole('dialog').getByRole('alert').waitFor()
  await page.getByLabel('Rate per key').fill('30/m')
  await agree('Save')
  await page.getByRole('heading', { name, exact: true }).waitFor()
  await sees('This gate is paused')
  assert.deepEqual([(await limits()).total_concurrency, (await limits()).rate], [0, '30/m'])

  await click('Edit limits')
  await page.getByLabel('Total concurrency').fill('7')
  await agree('Save')
  await sees('0/7', page.getByRole('region', { name: 'Current use' }))
  assert.equal((await limits()).rate, '30/m')

  await click('Edit limits')
  await call('POST', pathOf(name), { limits: { concurrency: 9 } })
  await agree('Save')
  await page.getByRole('dialog').getByRole('alert').waitFor()
  await agree('Cancel')
  assert.equal((await limits()).concurrency, 9)

  await page.goto('/audit?what=gate')
  await click(name)
  await click('Delete gate')
  await agree('Delete gate')
  await page.waitForURL('/gates')
  await assert.rejects(limits(), /404/)
}, { at: '/gates' })

scenario('a waiting job leads to its key and the holder of the permit, and an override lets it start', async ({ page, click, agree, sees }, call) => {
  const gate = { name: 'exports', key: KEY, limits: { concurrency: 1 } }
  const holder = await submit(call, 'holder', { gate, payload: 'sleep 60' })
  await until('the permit is taken', async () => (await call('GET', pathOf('exports'))).gate.permits === 1)
  const { run_id } = (await call('GET', `/v1/jobs/${holder.id}`)).job.run
  const waiter = await submit(call, 'waiter', { gate })
  await page.goto(`/jobs/${waiter.id}`)
  const banner = page.locator('.banner', { hasText: 'Wait reason' })
  await sees('concurrency limit of 1', banner)
  await banner.getByRole('link', { name: run_id, exact: true }).waitFor()
  await page.getByLabel('Language').selectOption('zh-CN')
  await sees(`闸门 exports 的键 "${KEY}" 已达并发上限`)
  await sees('已达每键并发上限')
  await page.getByLabel('语言').selectOption('en')

  await click(`exports · ${KEY}`, banner)
  for (const list of ['Look up a key', 'Busiest keys', 'Most delayed keys']) await sees(KEY, tableOf(page, list))
  await tableOf(page, 'Busiest keys').getByRole('link', { name: run_id, exact: true }).waitFor()
  assert.deepEqual(await faultsOf(page), [])
  await click(`Override ${KEY}`)
  await page.getByLabel('Concurrency per key').fill('2')
  await agree('Save')
  await sees('Concurrency per key 2', tableOf(page, 'Overridden keys'))
  await until('the job has run', async () => (await call('GET', `/v1/jobs/${waiter.id}`)).job.state === 'SUCCEEDED')

  await click(`Override ${KEY}`)
  await page.getByLabel('Concurrency per key').fill('')
  await agree('Save')
  await tableOf(page, 'Overridden keys').waitFor({ state: 'detached' })
  await page.getByLabel('Key', { exact: true }).fill('')
  await click('Look up')
  await sees('(empty key)', tableOf(page, 'Look up a key'))
  await call('POST', `/v1/jobs/${holder.id}/cancel`, {})
})

scenario('a halted key is released, unless another run has halted it since the dialog opened', async ({ page, click, agree, sees }, call) => {
  const gate = { name: 'ledger', key: 'acme', limits: { ordered: true, halt_on_failure: true } }
  await submit(call, 'breaks', { gate, payload: 'exit 1' })
  const second = await submit(call, 'breaks', { gate, payload: 'exit 1' })
  const next = await submit(call, 'follows', { gate })
  await until('the key is halted', async () => (await call('GET', pathOf('ledger'))).gate.halted_keys === 1)
  await page.goto('/gates/default/ledger')
  await click('Release acme', tableOf(page, 'Halted keys'))
  await call('POST', `${pathOf('ledger')}/release`, { key: 'acme' })
  await sees(`${second.id}/0`, page.locator('table .state.failed').locator('..'))
  await agree('Release')
  await sees(`Run ${second.id}/0 has halted the key since`)
  await agree('Cancel')
  await click('Release acme', tableOf(page, 'Halted keys'))
  await agree('Release')
  await sees('Released acme')
  await until('the next job has run', async () => (await call('GET', `/v1/jobs/${next.id}`)).job.state === 'SUCCEEDED')
})

scenario('a tripped key shows its error and is reset, and an emptied field removes the breaker', async ({ page, click, agree, sees }, call) => {
  const breaker = async () => (await call('GET', pathOf('hooks'))).gate.limits.breaker
  await call('POST', pathOf('hooks'), { limits: {} })
  await page.goto('/gates/default/hooks')
  await click('Edit limits')
  await page.getByLabel('Breaker', { exact: true }).fill('2')
  await page.getByLabel('Delay between probes').fill('1h..2h')
  await agree('Save')
  await sees('1h..2h', page.getByRole('region', { name: 'Limits' }))
  assert.deepEqual([(await breaker()).failures, (await breaker()).probe_max], [2, '7200s'])

  const gate = { name: 'hooks', key: 'acme' }
  for (const name of ['first', 'second']) await submit(call, name, { gate, payload: 'echo refused >&2; exit 75' })
  await until('the key has tripped', async () => (await call('GET', pathOf('hooks'))).gate.tripped_keys === 1)
  const held = await submit(call, 'held', { gate })
  await page.goto(`/jobs/${held.id}`)
  await sees('has tripped')
  await page.getByLabel('Language').selectOption('zh-CN')
  await sees('因连续失败已熔断')
  for (const name of ['third', 'fourth']) await submit(call, name, { gate: { ...gate, key: 'globex' }, payload: 'exit 75' })
  await until('both keys have tripped', async () => (await call('GET', pathOf('hooks'))).gate.tripped_keys === 2)
  await page.goto('/')
  await sees('有 2 个键已熔断（可用 raftsman gate show hooks -g default 查看）')
  await page.getByLabel('语言').selectOption('en')
  await page.goto('/gates/default/hooks')
  for (const text of ['Next probe', 'refused']) await sees(text, tableOf(page, 'Tripped keys'))
  assert.deepEqual(await faultsOf(page), [])
  await click('Reset breaker acme', tableOf(page, 'Tripped keys'))
  await agree('Reset breaker')
  await until('the held job has run', async () => (await call('GET', `/v1/jobs/${held.id}`)).job.state === 'SUCCEEDED')

  await click('Edit limits')
  await page.getByLabel('Breaker', { exact: true }).fill('')
  await agree('Save')
  await closes(page)
  assert.ok(!(await breaker()))
})

scenario('the form submits a debounced job with a gate, and an edit keeps the other fields', async ({ page, click, choose }, call) => {
  await page.getByLabel('Command', { exact: true }).fill('true')
  await page.getByText('More settings').click()
  await page.getByLabel('Debounce').fill('1h')
  await page.getByLabel('Longest wait').fill('2h')
  assert.equal(await page.getByLabel('Name', { exact: true }).evaluate((input) => input.validity.valueMissing), true)
  await page.getByLabel('Name', { exact: true }).fill('reindex')
  await page.getByLabel('Gate', { exact: true }).fill('search')
  await page.getByLabel('Declare the limits').check()
  await page.getByLabel('Total rate').fill('5/s')
  await page.getByLabel('Total burst').fill('3')
  await click('Submit')
  await page.waitForURL(/\/jobs\/\d/)
  const id = page.url().split('/').at(-1)
  const before = await specOf(call, id)
  assert.deepEqual([before.debounce, before.gate.limits.total_rate, before.gate.limits.total_burst], [{ delay: '3600s', max_wait: '7200s' }, '5/s', 3])

  await choose('Edit')
  await page.getByLabel('Key', { exact: true }).fill(KEY)
  await click('Save')
  await page.getByRole('link', { name: `search · ${KEY}` }).first().waitFor()
  assert.deepEqual(await specOf(call, id), { ...before, gate: { ...before.gate, key: KEY } })
  await call('POST', `/v1/jobs/${id}/cancel`, {})
}, { at: '/jobs/new' })

visit('a viewer cannot change gates, and an operator of one group cannot change calendars', closed, async ({ page, click, agree, login, reloads }, { call }) => {
  for (const group of ['shop', 'bank']) await call('POST', pathOf(`${group}-api`, group), { limits: { concurrency: 2 } })
  await call('POST', '/v1/calendars/office', {})
  const secretOf = async (token) => (await call('POST', '/v1/access/tokens', token)).secret
  const isDenied = async (name) => (await page.getByRole('button', { name, exact: true }).getAttribute('aria-disabled')) === 'true'
  await page.goto('/gates/shop/shop-api?key=acme')
  await login(await secretOf({ name: 'reader', role: 'VIEWER' }))
  for (const name of ['Edit limits', 'Delete gate', 'Override acme']) assert.equal(await isDenied(name), true, name)

  await reloads('Log out reader')
  await login(await secretOf({ name: 'shop-operator', role: 'OPERATOR', node_groups: ['shop'] }))
  await click('Edit limits')
  await agree('Save')
  await closes(page)
  await click('Gates')
  await tableOf(page, 'Gates').waitFor()
  assert.deepEqual(await page.locator('a.row').allInnerTexts(), ['shop-api'])
  await page.goto('/calendars/office?month=2099-10')
  for (const name of ['Edit', 'Delete calendar', 'Change 2099-10-01']) assert.equal(await isDenied(name), true, name)
})
