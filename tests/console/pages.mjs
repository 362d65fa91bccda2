// Loads every page in both languages and themes, checks it for errors and accessibility, and takes a screenshot.
// Also checks the download size of the first page.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { SHOTS, faultsOf, open, shared } from './browser.mjs'
import { until } from './until.mjs'

const FIRST_PAGE_BYTES_MAX = 100_000

/** Each page, by its picture's name. */
const pages = (job, client) => ({
  overview: '/', jobs: '/jobs', finished: '/jobs?queue=FINISHED', crons: '/jobs?queue=CRON', dead: '/jobs?queue=DEAD&by=error', job: `/jobs/${job}`,
  run: `/jobs/${job}/runs/0`,
  timeline: '/timeline', schedules: '/schedules', calendars: '/calendars', gates: '/gates', new: '/jobs/new', edit: `/jobs/new?edit=${job}`, groups: '/groups?open=default', tasktrackers: `/tasktrackers?open=${client}`,
  history: '/tasktrackers?tab=history', logs: '/logs', follow: '/logs?follow=1', monitor: '/monitor', numbers: '/monitor?as=table',
  feedback: '/feedback?group=demo-shop', alarms: '/alarms?past=1', audit: '/audit', access: '/access?new=1', cluster: '/cluster', nowhere: '/nowhere', unknown: '/jobs/99999.0',
})

// Words and colours do not meet: these two have each of them.
const CHECKED = new Set(['en light', 'zh-CN dark'])

for (const locale of ['en', 'zh-CN'])
  test(`each page is whole and accessible in ${locale}, light and dark`, { timeout: 240_000 }, async () => {
    const { url, call } = await shared()
    const [cron] = (await call('GET', '/v1/jobs?task_id_prefix=demo-every')).jobs
    // What has just begun has no picture worth looking at.
    await until('something is dead', async () => (await call('GET', '/v1/jobs?queue=DEAD')).jobs.length)
    const reader = await open({ baseURL: url, locale })
    const { page } = reader
    const wrong = []
    try {
      for (const [name, at] of Object.entries(pages(cron.job_id, 'default/dev'))) {
        await page.goto(at)
        await page.locator('main .card, main > p a').first().waitFor()
        await page.locator('.leader.has-leader').waitFor()
        for (const colorScheme of ['light', 'dark']) {
          await page.emulateMedia({ colorScheme })
          await page.screenshot({ path: join(SHOTS, `${name} ${locale} ${colorScheme}.png`) })
          if (CHECKED.has(`${locale} ${colorScheme}`)) for (const fault of await faultsOf(page)) wrong.push(`${at} ${fault}`)
        }
      }
      assert.deepEqual([...wrong, ...reader.faults], [])
    } finally {
      await reader.close()
    }
  })

test('the first page downloads less than 100 kB', { timeout: 90_000 }, async (t) => {
  const { url } = await shared()
  const { page, close } = await open()
  try {
    const files = new Map()
    page.on('response', (response) => files.set(response.url(), response))
    await page.addInitScript(() => {
      // On a busy machine, the timer that prefetches the other pages would fire before this page is usable.
      const setTimer = window.setTimeout
      window.setTimeout = (callback, delay, ...rest) => (delay > 1000 ? 0 : setTimer(callback, delay, ...rest))
      new MutationObserver(() => {
        if (document.querySelector('.attention')) window.usable ??= performance.now()
      }).observe(document, { childList: true, subtree: true })
    })
    // A slow response gives the page time to request all that it loads in the background, so that the size does not depend on a race.
    await page.route('**/v1/problems*', async (route) => {
      await page.locator('.leader.has-leader').waitFor()
      await new Promise((resume) => setTimeout(resume, 500))
      await route.continue()
    }, { times: 1 })
    await page.goto(url)
    await page.waitForFunction(() => window.usable)
    // Files that are requested after the page is usable are prefetched for other pages, and do not count.
    const early = await page.evaluate(() => performance.getEntriesByType('resource').filter((one) => one.startTime < window.usable && one.name.includes('/console/')).map((one) => one.name))
    let bytes = 0
    for (const name of [page.url(), ...early]) bytes += gzipSync(await files.get(name).body()).length
    t.diagnostic(`${bytes} bytes compressed in ${early.length + 1} files`)
    assert.ok(bytes < FIRST_PAGE_BYTES_MAX, `${bytes} bytes`)
  } finally {
    await close()
  }
})

test('all scripts of the first page are asked for at once', { timeout: 90_000 }, () => {
  const text = (path) => readFileSync(join(import.meta.dirname, '../../console', path), 'utf8')
  const named = new Set([...text('index.html').matchAll(/(?:src|href)="\/console\/VERSION\/(.+?)"/g)].map(([, path]) => path))
  const needed = new Set(['app/main.js', 'pages/overview.js'])
  for (const path of needed) {
    for (const [, other] of text(path).matchAll(/^(?:import .*|\}) from '(\..+)'$/gm)) needed.add(join(path, '..', other))
  }
  assert.deepEqual([...needed].filter((path) => !named.has(path)), [])
})
