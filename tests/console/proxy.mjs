// Tests the console behind a proxy that adds a path prefix and responds with 502 while the JobTracker is down.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { pipeline } from 'node:stream'
import { shared, submit, visit } from './browser.mjs'
import { until } from './until.mjs'

const PREFIX = '/tools/scheduler'

/** The shared cluster below the prefix. Nothing else is there, and `strays` has what was asked for all the same. */
async function behindProxy() {
  const { url, call } = await shared()
  const strays = []
  /** While this is an array, the JobTracker seems down, and the array collects the paths that got a 502. */
  let failed = null
  const proxy = createServer((asked, answer) => {
    if (!asked.url.startsWith(`${PREFIX}/`)) {
      strays.push(asked.url)
      return answer.writeHead(404).end()
    }
    if (failed) {
      failed.push(asked.url)
      return answer.writeHead(502, { 'content-type': 'text/html' }).end('<html><h1>502 Bad Gateway</h1></html>')
    }
    const passed = request(url + asked.url.slice(PREFIX.length), { method: asked.method, headers: asked.headers, agent: false }, (told) => {
      // The browser may have left the page meanwhile.
      if (answer.destroyed) return told.destroy()
      answer.writeHead(told.statusCode, told.headers).flushHeaders()
      pipeline(told, answer, () => {})
    })
    asked.pipe(passed.on('error', () => answer.destroy()))
  })
  await once(proxy.listen(0, '127.0.0.1').unref(), 'listening')
  const beginOutage = () => {
    failed = []
    proxy.closeAllConnections()
    return failed
  }
  return { url: `http://127.0.0.1:${proxy.address().port}`, call, strays, beginOutage, endOutage: () => (failed = null) }
}

visit('under a path prefix no link, call or stream leaves it', behindProxy, async ({ page, click, sees }, { url, call, strays }) => {
  const root = url + PREFIX
  const heading = (name) => page.getByRole('heading', { name, level: 1 }).waitFor()
  const links = () => page.locator('a[href]').evaluateAll((all) => all.map((link) => link.href))
  const icon = () => page.locator('link[rel=icon]').evaluate((link) => link.href)
  const { id, task } = await submit(call, 'proxied', { trigger_delay: '1h', payload: 'echo "through $((6 * 7))"' })
  const followed = page.waitForResponse((answer) => answer.url().startsWith(`${root}/v1/`) && answer.url().includes('/tail'))
  await page.goto(`${root}/jobs/${id}`)
  await heading(task)
  await page.locator('.leader.has-leader').waitFor()
  assert.deepEqual((await links()).filter((link) => !link.startsWith(`${root}/`)), [])
  const first = await icon()
  assert.equal((await followed).status(), 200)
  await call('POST', `/v1/jobs/${id}/trigger`, {})
  await sees('through 42', page.getByRole('log'))

  await click('Cluster')
  await page.getByRole('table', { name: 'JobTrackers' }).waitFor()
  assert.equal(page.url(), `${root}/cluster`)
  assert.equal(await icon(), first)
  const direct = (await call('GET', '/v1/cluster')).nodes.map((node) => `http://${node.client_address}/cluster`)
  assert.deepEqual((await links()).filter((link) => !link.startsWith(`${root}/`)).sort(), direct.sort())
  await page.goBack()
  await heading(task)

  await click('New job')
  await page.getByLabel('Command', { exact: true }).fill('true')
  assert.ok((await page.locator('pre', { hasText: 'curl' }).textContent()).endsWith(` ${root}/v1/jobs`))
  await click('Submit')
  await page.waitForURL(new RegExp(`^${root}/jobs/\\d+\\.\\d+$`))

  await page.goto(`${root}/`)
  await heading('Overview')
  await click('HTTP API')
  await heading('Raftsman: HTTP API')
  assert.deepEqual(strays, [])
})

visit('after 502s from the proxy the live log reconnects, and a click is applied once', behindProxy, async ({ page, click, sees }, { call, beginOutage, endOutage }) => {
  const { id } = await submit(call, 'reconnected', { trigger_delay: '1h', payload: 'echo "back at $((6 * 7))"' })
  await Promise.all([page.waitForResponse('**/logs/tail?*'), page.goto(`${PREFIX}/jobs/${id}`)])
  await page.getByLabel('Lifecycle events').check()
  await sees('received', page.getByRole('log'))
  const failed = beginOutage()
  await click('Run now')
  await until('the stream and the click got a 502', () => ['/tail', '/trigger'].every((end) => failed.some((path) => path.endsWith(end))))
  await sees('This JobTracker is unreachable', page.locator('main'))
  assert.equal(await page.getByText('<html>').count(), 0)
  endOutage()
  await sees('back at 42', page.getByRole('log'))
  await page.locator('.outage').waitFor({ state: 'detached' })
  assert.equal((await call('GET', `/v1/jobs/${id}/runs`)).runs.length, 1)
})
