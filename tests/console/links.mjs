// Follows every kind of link in the console. None may open an error, an unknown page or a rejected request.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { closed, worker } from './cluster.mjs'
import { open, shared, submit } from './browser.mjs'
import { until } from './until.mjs'

/** Links to a job that another test has deleted. The page explains that, which is correct. */
const isDeletedJob = (url, status) => status === 404 && /\/v1\/jobs\/\d+\.\d+(\/runs(\/\d+)?|\/revisions|\/logs\/tail)?$/.test(url.pathname)

/** Parameters that select another layout or another query. All others only carry a value. */
const VARIANTS = ['queue', 'tab', 'of', 'by', 'as']

/** Links are of one kind if they differ only in ids and names, or in the parameters that they inherit from the page they are on. */
function kindOf(link, from) {
  const added = [...link.searchParams].filter(([name, value]) => link.pathname !== from.pathname || from.searchParams.get(name) !== value)
  const parameters = added.map(([name, value]) => (VARIANTS.includes(name) ? `${name}=${value}` : name))
  return `${link.pathname.replace(/\d+\.\d+/, 'ID').replace(/\/runs\/\d+/, '/runs/N')}?${parameters.sort().join('&')}`
}

/** Returns the problems that it found and the kinds of link that it followed. */
async function crawl({ page, faults }, origin) {
  const problems = []
  const pending = new Set()
  page.on('request', (request) => request.resourceType() !== 'eventsource' && pending.add(request))
  for (const event of ['requestfinished', 'requestfailed']) page.on(event, (request) => pending.delete(request))
  page.on('response', (response) => {
    if (response.status() >= 400 && !isDeletedJob(new URL(response.url()), response.status())) problems.push(`${page.url()}: ${response.status()} from ${response.url()}`)
  })
  // A response can render a part that sends the next request, so the page must stay idle across a few frames.
  const settled = () => until('the page has loaded', async () => {
    if (pending.size) return false
    await page.evaluate(async () => { for (let i = 0; i < 3; i += 1) await new Promise(requestAnimationFrame) })
    return !pending.size
  })
  const links = async () => (await page.locator('a[href]:not([aria-disabled])').evaluateAll((all) => all.map((link) => link.href))).map((href) => new URL(href))

  // A Map's iterator also visits the entries that are added on the way.
  const queue = new Map([['/?', new URL(origin)]])
  for (const url of queue.values()) {
    if (url.origin !== origin || url.pathname === '/docs') {
      const response = await page.request.get(url.href, { headers: { accept: 'text/html' } })
      if (!response.ok()) problems.push(`${url}: ${response.status()}`)
      continue
    }
    // The page that had the link is gone by now, so an equal link is clicked. That is much faster than loading the console again.
    await page.evaluate((href) => {
      const link = document.body.appendChild(Object.assign(document.createElement('a'), { href }))
      link.click()
      link.remove()
    }, url.href)
    await settled()
    await page.locator('main h1').waitFor()
    await settled()
    const found = await links()
    // Rows and runs hide some links until they are expanded.
    const folded = page.locator('main button[aria-expanded=false]:not(.action-menu > *)').first()
    if (await folded.count()) {
      await folded.dispatchEvent('click')
      await settled()
      found.push(...(await links()))
    }
    for (const text of await page.locator('.error-text, h1:text("Page not found")').allInnerTexts()) problems.push(`${url}: ${text}`)
    for (const link of found.filter((link) => !link.hash)) {
      const kind = link.origin === origin ? kindOf(link, new URL(page.url())) : 'another JobTracker'
      if (!queue.has(kind)) queue.set(kind, link)
    }
  }
  return { problems: [...problems, ...faults], kinds: [...queue.keys()] }
}

/** `expected` are links that only appear deep in the console: they show that the crawl went there. */
async function check(t, url, expected, secret) {
  const reader = await open({ baseURL: url })
  try {
    await reader.page.goto('/')
    if (secret) await reader.login(secret)
    await reader.page.locator('.tiles').waitFor()
    const { problems, kinds } = await crawl(reader, url)
    t.diagnostic(`${kinds.length} kinds of link`)
    assert.deepEqual(problems, [])
    assert.deepEqual(expected.filter((kind) => !kinds.includes(kind)), [], kinds.join('\n'))
  } finally {
    await reader.close()
  }
}

const DEEP = ['/jobs/ID/runs/N?', '/logs?run', '/logs?job', '/jobs/new?copy', '/tasktrackers?group&identity', '/logs?tasktracker']

test('every link opens a working page', { timeout: 300_000 }, async (t) => {
  const { url, call } = await shared()
  await until('a run is dead', async () => (await call('GET', '/v1/jobs?queue=DEAD')).jobs.length)
  await check(t, url, [...DEEP, '/jobs?by=error', '/docs?', 'another JobTracker'])
})

test('every link opens a working page for a token of one node group', { timeout: 300_000 }, async (t) => {
  const cluster = await closed()
  await worker(cluster, 'linked')
  const { id } = await submit(cluster.call, 'linked', { node_group: 'linked', payload: 'exit 1' })
  await until('its run is dead', async () => (await cluster.call('GET', `/v1/jobs/${id}`)).job.state === 'DEAD')
  const { secret } = await cluster.call('POST', '/v1/access/tokens', { name: 'team', role: 'OPERATOR', node_groups: ['linked'] })
  await check(t, cluster.url, DEEP, secret)
})
