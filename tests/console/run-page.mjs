// Tests the page of a run, which alerts link to.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { faultsOf, SHOTS, submit, visit } from './browser.mjs'
import { devCluster, scratchFile, stoppableWorker } from './cluster.mjs'
import { until } from './until.mjs'

const DESKTOP = { width: 1440, height: 900 }
const PHONE = { width: 375, height: 740 }

let started
const cluster = () => (started ??= devCluster('run-page'))
const runOf = async (call, run) => (await call('GET', `/v1/jobs/${run.replace('/', '/runs/')}`)).run
const ended = (call, run) => until(`${run} has ended`, async () => (await runOf(call, run)).end_time)
const shoot = (page, name) => page.screenshot({ path: join(SHOTS, `run ${name}.png`), fullPage: true })
const actionsOf = (page) => page.locator('.heading > .actions > button').allInnerTexts()

for (const [locale, viewport] of [['en', DESKTOP], ['en', PHONE], ['zh-CN', DESKTOP], ['zh-CN', PHONE]])
  visit(`a run's first screen has the name, the host, the error and the output, in ${locale} at ${viewport.width} px`, cluster, async ({ page, sees }, { call }) => {
    const { id, task } = await submit(call, 'nightly-backup', {
      cron: { expression: '0 0 2 1 1 ? 2099', time_zone: 'Asia/Shanghai' },
      payload: "echo dumping orders; echo 'pg_dump: error: connection refused' >&2; exit 1",
    })
    const { run_id } = await call('POST', `/v1/jobs/${id}/trigger`, {})
    await ended(call, run_id)
    await page.goto(`/jobs/${run_id.replace('/', '/runs/')}`)
    const parts = [
      page.getByRole('heading', { name: task, level: 1 }),
      page.locator('.heading').getByRole('link', { name: 'dev', exact: true }),
      page.locator('.error-line', { hasText: 'connection refused' }),
      page.locator('.failure pre', { hasText: 'dumping orders' }),
      page.getByText(run_id, { exact: true }),
    ]
    for (const part of parts) await part.waitFor()
    const tops = await Promise.all(parts.map(async (part) => (await part.boundingBox()).y))
    assert.deepEqual(tops, tops.toSorted((a, b) => a - b))
    assert.ok(tops[3] < viewport.height - 40, `the last output is at ${tops[3]}`)
    const { start_time } = await runOf(call, run_id)
    const clock = (timeZone) => new Date(start_time).toLocaleTimeString('en', { timeZone, hourCycle: 'h23' })
    for (const within of ['.heading', '.log']) await sees(clock('Asia/Shanghai'), page.locator(within))
    await sees(`${clock('America/New_York')} America/New_York`)
    await shoot(page, `failed ${locale} ${viewport.width}`)
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), viewport.width)
    assert.deepEqual(await faultsOf(page), [])
    // Other pages return to the user's time zone.
    await page.locator('.crumbs').getByRole('link', { name: task }).click()
    await sees('America/New_York', page.locator('.bar'))
  }, { locale, viewport, timezoneId: 'America/New_York' })

visit('a run’s page follows a retry', cluster, async ({ page, click, sees }, { call }) => {
  const fixed = scratchFile('ledger', '')
  const { id } = await submit(call, 'post', { payload: `test -s '${fixed}' || { echo the ledger is locked >&2; exit 2; }; echo posted` })
  await ended(call, `${id}/0`)
  await page.goto(`/jobs/${id}?open=${id}/0`)
  await click('Open the run’s page')
  await sees('the ledger is locked', page.locator('.error-line'))
  assert.equal(page.url().replace(/.*\/\/[^/]+/, ''), `/jobs/${id}/runs/0`)
  await until('the advised retry is offered', async () => (await actionsOf(page)).join() === 'Retry,Dismiss')
  scratchFile('ledger', 'open')
  await click('Retry')
  await sees(`its retry ${id}/1 has succeeded`)
  assert.deepEqual(await actionsOf(page), [])
  await click(`See run ${id}/1`)
  await sees('posted', page.getByRole('log'))
  assert.equal(await page.locator('.failure').count(), 0)
  await shoot(page, 'succeeded')
})

visit('a run that waits says why, and one that executes shows its output and can be terminated', cluster, async ({ page, click, agree, sees }, { call }) => {
  const waiting = await submit(call, 'unserved', { node_group: 'nobody' })
  await page.goto(`/jobs/${waiting.id}/runs/0`)
  await sees(/no TaskTracker/i, page.locator('.banner'))
  await shoot(page, 'waiting')
  const { id } = await submit(call, 'kneading', { payload: 'echo still kneading; sleep 600' })
  await page.goto(`/jobs/${id}/runs/0`)
  await sees('still kneading', page.getByRole('log'))
  await shoot(page, 'executing')
  await click('Terminate run')
  await agree('Terminate run')
  await sees('terminated', page.locator('.error-line'))
}, { viewport: PHONE })

visit('a run that is gone leads to its job, or to the list of jobs', cluster, async ({ page, click, sees }, { call }) => {
  const { id, task } = await submit(call, 'purged')
  await page.goto(`/jobs/${id}/runs/7`)
  await sees(`Run ${id}/7 does not exist or is no longer retained.`)
  await page.getByRole('heading', { name: task, level: 1 }).waitFor()
  await click('All runs')
  await page.getByRole('list', { name: 'Runs' }).waitFor()
  await page.goto('/jobs/99999.0/runs/0')
  await page.getByRole('heading', { name: 'Run not found' }).waitFor()
})

visit('a URL job shows its status', cluster, async ({ page, sees }, { call, url }) => {
  for (const [path, status] of [['/v1/missing', '404 Not Found'], ['/livez', '2xx']]) {
    const { id } = await submit(call, 'ping', { kind: 'raftsman.http', payload: JSON.stringify({ url: url + path }) })
    await ended(call, `${id}/0`)
    await page.goto(`/jobs/${id}/runs/0`)
    await sees(`Status ${status}`)
    await shoot(page, `url ${status}`)
  }
})

visit('a broadcast lists its hosts, and begins with the one that failed', cluster, async ({ page, sees }, { call, url }) => {
  const workers = ['web-1', 'web-2', 'web-3'].map((name) => stoppableWorker(url, 'web', ['--identity', name], { HOST_NAME: name }))
  try {
    await until('the workers are online', async () => (await call('GET', '/v1/nodes?type=TASKTRACKER&online_only=true&node_group=web')).nodes.length === 3)
    const payload = 'echo rotating on $HOST_NAME; test $HOST_NAME != web-2 || { echo no space left >&2; exit 1; }'
    const { id } = await submit(call, 'rotate-logs', { node_group: 'web', broadcast: true, payload })
    await ended(call, `${id}/0`)
    await page.goto(`/jobs/${id}/runs/0`)
    await sees('Host web-2', page.locator('.heading'))
    await sees('rotating on web-2', page.locator('.failure'))
    const hosts = page.getByRole('region', { name: 'Hosts' }).locator('li > button')
    await hosts.first().waitFor()
    const texts = (await hosts.allInnerTexts()).map((text) => text.trim().split(/\s+/).slice(0, 2).join(' '))
    assert.deepEqual(texts.sort(), ['web-1 Succeeded', 'web-2 Failed', 'web-3 Succeeded'])
    await shoot(page, 'broadcast')
    assert.deepEqual(await faultsOf(page), [])
  } finally {
    await Promise.all(workers.map((worker) => worker.stop('SIGINT')))
  }
}, { viewport: PHONE })

visit('a workflow begins with its failed step, which has a page of its own', cluster, async ({ page, click, sees }, { call }) => {
  const load = { name: 'load', kind: 'sh', payload: 'echo loading rows; echo duplicate key >&2; exit 1' }
  const steps = [{ name: 'extract', kind: 'sh' }, { name: 'store', after: ['extract'], steps: [load] }]
  const { id, task } = await submit(call, 'etl', { steps })
  await ended(call, `${id}/0`)
  await page.goto(`/jobs/${id}/runs/0`)
  await sees('loading rows', page.locator('.failure'))
  await sees('Host dev', page.locator('.heading'))
  await page.getByRole('button', { name: /^Retry failed steps/ }).waitFor()
  await shoot(page, 'workflow')
  assert.deepEqual(await faultsOf(page), [])
  await click('extract', page.getByRole('table', { name: 'Steps' }))
  await page.getByRole('region', { name: 'Step extract' }).waitFor()
  assert.equal(page.url().replace(/.*\/\/[^/]+/, ''), `/jobs/${id}/runs/0?step=extract`)
  await click('Step store/load')
  await page.getByRole('heading', { name: `${task} · load`, level: 1 }).waitFor()
  await sees('duplicate key', page.locator('.error-line'))
  assert.deepEqual(await actionsOf(page), [])
  await shoot(page, 'step')
  await click(`Workflow run ${id}/0`)
  await page.getByRole('heading', { name: task, exact: true, level: 1 }).waitFor()
}, { viewport: DESKTOP })
