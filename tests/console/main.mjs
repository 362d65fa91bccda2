// The console in a real browser, against real clusters. `make test-console` runs this.
import { after, test } from 'node:test'
import { stopAll } from './cluster.mjs'
import { closeBrowser } from './reader.mjs'

after(async () => {
  await closeBrowser()
  await stopAll()
})

// The words behind it choose among these.
const PARTS = ['demo', 'stories', 'failover', 'behaviours', 'floor', 'login', 'access', 'faithful', 'kept', 'pages', 'proxy', 'acts', 'destructive', 'links']
for (const part of PARTS.filter((part) => process.argv.length < 3 || process.argv.includes(part))) {
  // Left to itself, a part that cannot be loaded takes the later ones along, and no test has failed.
  await import(`./${part}.mjs`).catch((error) => void test(`${part} can be loaded`, () => Promise.reject(error)))
}
