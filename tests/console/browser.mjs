// Browser helpers. Each test gets its own browser context, which counts clicks and collects page errors.
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { test } from 'node:test'
import { demoCluster } from './cluster.mjs'

const tools = createRequire(join(process.env.RAFTSMAN_CONSOLE_TOOLS ?? import.meta.dirname, 'here.js'))
const { chromium } = tools('playwright-core')
const checker = readFileSync(tools.resolve('axe-core/axe.min.js'), 'utf8')

export const SHOTS = process.env.RAFTSMAN_SHOTS ?? 'target/console'
mkdirSync(SHOTS, { recursive: true })

// Chromium looks for Google's hosts at each start unless it is told not to. Root cannot have its sandbox.
const QUIET = ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync']
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: QUIET, chromiumSandbox: process.getuid?.() !== 0 })
export const closeBrowser = () => browser.close()

let demo
/** The cluster that most tests share. */
export const shared = () => (demo ??= demoCluster())

/** What a browser says of an answer that is an error; the page itself has to tell the reader. */
const ANSWERED_WITH_AN_ERROR = /^Failed to load resource/

/** A new window. `settings` are Playwright's, such as `locale` and `colorScheme`. */
export async function open(settings = {}) {
  const context = await browser.newContext({ viewport: { width: 1360, height: 900 }, locale: 'en', colorScheme: 'light', reducedMotion: 'reduce', ...settings })
  const page = await context.newPage()
  page.setDefaultTimeout(25_000)
  const faults = []
  page.on('pageerror', (error) => faults.push(error.stack))
  page.on('console', (line) => line.type() === 'error' && !ANSWERED_WITH_AN_ERROR.test(line.text()) && faults.push(line.text()))
  const reader = {
    page,
    faults,
    clicks: 0,
    /** Clicks a link or a button by the name that one reads. */
    click: async (name, within = page) => {
      const named = typeof name === 'string' ? within.getByRole('button', { name, exact: true }).or(within.getByRole('link', { name, exact: true })) : name
      await named.first().click()
      reader.clicks += 1
    },
    /** Clicks an action in the menu of a job's page. */
    choose: async (name) => {
      await reader.click('More actions')
      await reader.click(name, page.getByRole('group', { name: 'More actions' }))
    },
    /** The answer to the question that a page asks before it does harm. */
    agree: (name) => reader.click(name, page.getByRole('dialog')),
    sees: (text, within = page) => within.getByText(text).first().waitFor(),
    /** Clicks what loads the page anew: who goes elsewhere before it has interrupts it. */
    reloads: (name) => Promise.all([page.waitForEvent('load'), reader.click(name)]),
    /** Shows a token to a page that asks for one. */
    login: async (secret) => {
      await page.getByLabel('Token').fill(secret)
      await reader.reloads('Log in')
      await page.locator('main h1').waitFor()
    },
    /** A picture of how far it came, for a test that failed. */
    failed: (name) => page.screenshot({ path: join(SHOTS, `failed ${name.replaceAll('/', ' ')}.png`) }).catch(() => {}),
    close: async () => {
      // A page asks until it is closed. An answer that a test is still making up would then throw, and fail the whole run.
      await page.unrouteAll({ behavior: 'ignoreErrors' })
      await context.close()
    },
  }
  return reader
}

/** What a checker for accessibility finds on a page as it is now. */
export async function faultsOf(page) {
  await page.evaluate(checker)
  const { violations } = await page.evaluate(() => globalThis.axe.run())
  return violations.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html.slice(0, 200)} ${node.failureSummary}`))
}

/** A test with a window of its own at a cluster, in which nothing may go wrong. `body` gets the window and the cluster. */
export const visit = (name, cluster, body, settings = {}) =>
  test(name, { timeout: 90_000 }, async () => {
    const visited = await cluster()
    const reader = await open({ baseURL: visited.url, ...settings })
    try {
      await body(reader, visited)
      assert.deepEqual(reader.faults, [])
    } catch (error) {
      await reader.failed(name)
      throw error
    } finally {
      await reader.close()
    }
  })

/** The same at the shared cluster's first page, or at `settings.at`. `body` gets the window and the calls. */
export function scenario(name, body, { at = '/', ...settings } = {}) {
  const arrived = async (reader, { call }) => {
    await reader.page.goto(at)
    await reader.page.locator('main h1').waitFor()
    await body(reader, call)
  }
  visit(name, shared, arrived, settings)
}

let last = 0
/** Submits a job as a script would, and gives its id. */
export async function submit(call, name, job = {}) {
  const task = `${name}-${++last}`
  const { job_id } = await call('POST', '/v1/jobs', { task_id: task, node_group: 'default', kind: 'sh', payload: 'echo done', ...job })
  return { task, id: job_id }
}
