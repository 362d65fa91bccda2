// Runs the console tests in a real browser against real clusters. `make test-console` starts this file.
import { after, test } from 'node:test'
import { stopAll } from './cluster.mjs'
import { closeBrowser } from './browser.mjs'

after(async () => {
  await closeBrowser()
  await stopAll()
})

// Command-line arguments select among these parts.
const PARTS = ['demo', 'common-tasks', 'failover', 'general', 'feature-parity', 'login', 'access', 'data-fidelity', 'counts-and-drafts', 'pages',
  'proxy', 'operations', 'destructive', 'links', 'translations']
for (const part of PARTS.filter((part) => process.argv.length < 3 || process.argv.includes(part))) {
  // Without this handler, a part that fails to load would silently skip the later parts, and no test would fail.
  await import(`./${part}.mjs`).catch((error) => void test(`${part} can be loaded`, () => Promise.reject(error)))
}
