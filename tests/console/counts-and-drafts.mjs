// Checks that counts match the lists that they link to, that lists name time zones, and that drafts survive until submitted.
import assert from 'node:assert/strict'
import { connect, createServer } from 'node:net'
import { shared, scenario, submit } from './browser.mjs'
import { until } from './until.mjs'

/** A queue of each sort, and what does not belong to any more. */
async function fill(call, node_group) {
  const yearly = { node_group, cron: { expression: '0 0 2 1 1 ?' } }
  for (const job of [yearly, yearly, { node_group, repeat: { interval: '5h', first_time: '2100-01-01T00:00:00Z' } }, { node_group, trigger_delay: '1h' }, { node_group }]) await submit(call, 'counted', job)
  const { id } = await submit(call, 'counted-held', yearly)
  await call('POST', `/v1/jobs/${id}/suspend`, {})
}

/** Follows a link with a number, and finds as many rows. */
async function leadsToAsMany(page, link, number) {
  const many = await until('it has a number', async () => (await number.innerText()).match(/^\d+$/)?.[0])
  const name = await link.innerText()
  await link.click()
  await until(`${name.replace(/\s+/g, ' ')} leads to as many`, async () => (await page.locator('tbody tr').count()) === Number(many) && (await page.locator('.pager').innerText()).includes(many))
  return Number(many)
}

scenario('each tile of the first page leads to as many rows as it says', async ({ page }, call) => {
  await fill(call, 'tiles')
  const found = {}
  for (const tile of ['Ready', 'Waiting', 'Cron', 'Repeating']) {
    await page.goto('/?group=tiles')
    const link = page.locator('.tiles a', { hasText: tile })
    found[tile] = await leadsToAsMany(page, link, link.locator('strong'))
  }
  assert.deepEqual(found, { Ready: 1, Waiting: 4, Cron: 3, Repeating: 1 })
  // What was deleted had been dead too.
  const { id } = await submit(call, 'gone', { payload: 'exit 1' })
  await until('it is dead', async () => (await call('GET', `/v1/jobs/${id}`)).job.state === 'DEAD')
  await call('DELETE', `/v1/jobs/${id}`)
  await until('it is gone', async () => (await call('GET', '/v1/jobs?queue=DEAD')).jobs.every((job) => job.job_id !== id))
  await page.goto('/?group=default')
  const dead = page.locator('.tiles a.dead')
  await leadsToAsMany(page, dead, dead.locator('strong'))
})

scenario('each tab of the jobs says how many rows it has, with the filters that hold', async ({ page }, call) => {
  await fill(call, 'tabs')
  const tabs = page.getByRole('navigation', { name: 'Queues' })
  for (const [filter, counts] of Object.entries({ '': { Waiting: 4, Ready: 1, Cron: 3, Repeating: 1, Suspended: 1 }, '&task=counted-held': { Cron: 1, Suspended: 1 } })) {
    await page.goto(`/jobs?group=tabs${filter}`)
    for (const [name, many] of Object.entries(counts)) {
      const tab = tabs.getByRole('link', { name })
      assert.equal(await leadsToAsMany(page, tab, tab.locator('.count')), many, name)
    }
    assert.equal(await tabs.locator('.count').count(), Object.keys(counts).length, 'what is empty has no number')
  }
})

scenario('of a long list a tab says how many rows it has at least', async ({ page }, call) => {
  const jobs = Array.from({ length: 120 }, (_, i) => ({ task_id: `long-${i}`, node_group: 'long', kind: 'sh', trigger_delay: '1h' }))
  await call('POST', '/v1/jobs/batch', { jobs })
  const tab = page.getByRole('navigation', { name: 'Queues' }).getByRole('link', { name: 'Waiting' })
  for (const [filter, least] of [['&children=1', '120+'], ['', '100+'], ['&task=long', '100+'], ['&task=long-11', '11']]) {
    await page.goto(`/jobs?group=long${filter}`)
    await tab.locator('.count').getByText(least, { exact: true }).waitFor()
  }
})

scenario('a list names the time zone of each cron, UTC too', async ({ page, sees }, call) => {
  const { task } = await submit(call, 'zoned', { cron: { expression: '0 0 2 * * ?' } })
  await page.goto(`/jobs?queue=CRON&task=${task}`)
  await sees('UTC', page.locator('tbody tr', { hasText: task }))
})

scenario('the form says what a copy lacks as long as the copy is there', async ({ page, sees }, call) => {
  const { id } = await submit(call, 'copied', { trigger_delay: '1h', payload_base64: btoa('\xff\xfe'), secret_params: { KEY: 'hidden' } })
  await page.goto(`/jobs/new?copy=${id}`)
  const form = page.locator('main form')
  await sees('Secret parameters are not copied', form)
  await sees('The payload is binary', form)
})

const PAYLOAD = 'echo "typed: 50 % & 雨"'

/** Types a job that nobody works on. */
async function type(page, node_group, payload = PAYLOAD) {
  await page.getByLabel('Node group').fill(node_group)
  await page.getByLabel('Command', { exact: true }).fill(payload)
}

const payloadOf = (page) => page.getByLabel('Command', { exact: true }).inputValue()

scenario('what was typed is there after a reload, until it is submitted or given up', async ({ page, click, sees }) => {
  await type(page, 'typed')
  await click('Cron')
  await page.getByLabel('Expression').fill('0 0 3 1 1 ?')
  await page.reload()
  await sees('Your draft was restored.')
  assert.deepEqual([await payloadOf(page), await page.getByLabel('Expression').inputValue()], [PAYLOAD, '0 0 3 1 1 ?'])
  await click('Discard draft')
  assert.equal(await payloadOf(page), '')
  await type(page, 'typed')
  await click('Submit')
  await page.waitForURL(/\/jobs\/\d+\.\d+$/)
  await click('New job')
  await page.getByLabel('Command', { exact: true }).waitFor()
  assert.equal(await payloadOf(page), '')
}, { at: '/jobs/new' })

scenario('a change that was typed is there after a reload, with what it does not touch', async ({ page, click }, call) => {
  const { id } = await submit(call, 'changed', { trigger_delay: '1h', priority: 7 })
  await page.goto(`/jobs/new?edit=${id}`)
  await page.getByLabel('Command', { exact: true }).fill(PAYLOAD)
  await page.reload()
  await until('the change is there', async () => (await payloadOf(page)) === PAYLOAD)
  await click('Save')
  await page.waitForURL(`**/jobs/${id}`)
  const { spec } = (await call('GET', `/v1/jobs/${id}`)).job
  assert.deepEqual([spec.payload ?? Buffer.from(spec.payload_base64, 'base64').toString(), spec.priority], [PAYLOAD, 7])
})

/** An address of a JobTracker at which it can die, for whoever knows no other. */
async function mortal(url) {
  const sockets = new Set()
  let heard = () => {}
  const server = createServer((socket) => {
    const behind = connect(new URL(url).port, '127.0.0.1')
    for (const [one, other] of [[socket, behind], [behind, socket]]) {
      sockets.add(one)
      one.on('error', () => {}).on('close', () => other.destroy())
    }
    socket.on('data', (data) => heard?.(String(data))).pipe(behind)
    behind.on('data', (data) => heard && socket.write(data))
  })
  await new Promise((resume) => server.listen(0, '127.0.0.1', resume))
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    /** It hears this, and from then on nobody hears it. */
    mutedBy: (text) => new Promise((resume) => (heard = (data) => data.includes(text) && resume((heard = null)))),
    die: () => {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}

scenario('a job whose JobTracker dies before it answers is submitted at another, once', async ({ page, click, sees }, call) => {
  const mine = await mortal((await shared()).url)
  const isThere = async () => (await call('GET', '/v1/jobs?node_group=moved')).jobs.length
  try {
    await page.goto(`${mine.url}/jobs/new`)
    await type(page, 'moved')
    await page.locator('.leader.has-leader').waitFor()
    const muted = mine.mutedBy('POST /v1/jobs ')
    await click('Submit')
    await muted
    await until('it is submitted', isThere)
    mine.die()
    await click(page.locator('.other-nodes a').first())
    await sees('Your draft was restored.')
    assert.match(page.url(), /\/jobs\/new$/)
    assert.ok(!page.url().startsWith(mine.url))
    assert.equal(await payloadOf(page), PAYLOAD)
    await click('Submit')
    await page.waitForURL(/\/jobs\/\d+\.\d+$/)
    assert.equal(await isThere(), 1)
  } finally {
    mine.die()
  }
})

scenario('a draft that is too long for an address says that it stays', async ({ page, click, sees }) => {
  const mine = await mortal((await shared()).url)
  try {
    await page.goto(`${mine.url}/jobs/new`)
    await type(page, 'long', 'x'.repeat(70_000))
    await page.locator('.leader.has-leader').waitFor()
    mine.die()
    await sees(`It remains in this tab at ${new URL(mine.url).host}.`)
    await click(page.locator('.other-nodes a').first())
    await page.waitForURL((url) => !url.href.startsWith(mine.url))
    await page.getByLabel('Command', { exact: true }).waitFor()
    assert.equal(await payloadOf(page), '')
  } finally {
    mine.die()
  }
})

scenario('an address with a broken draft leaves the one that is kept as it is', async ({ page }) => {
  const once = { key: '0'.repeat(32), name: 'x' }
  await type(page, 'typed')
  for (const text of ['%E0%A4%A', '%7B', 'null', JSON.stringify({ once }), JSON.stringify({ typed: { kind: 7, other: 'x' }, once })]) {
    await page.goto('about:blank')
    await page.goto(`/jobs/new#draft=${text}`)
    await page.getByLabel('Command', { exact: true }).waitFor()
    assert.deepEqual([await payloadOf(page), new URL(page.url()).hash], [PAYLOAD, ''], text)
  }
}, { at: '/jobs/new' })
