// Checks that `raftsman dev --demo` puts data on every page. It runs first, because other tests add jobs to the same cluster.
import { scenario } from './browser.mjs'
import { until } from './until.mjs'

const ROW = 'tbody tr'
/** Each page, and what it has when it has something to show. */
const SHOWN = { Overview: ROW, Timeline: 'a.mark', Jobs: ROW, Schedules: ROW, 'Node groups': ROW, TaskTrackers: ROW, 'Job log': '.entry', 'Audit log': ROW, Cluster: ROW, Feedback: ROW, Alarms: ROW, Access: ROW, Monitoring: '.charts' }

scenario('the demo gives the pages something to show', async ({ page, click }) => {
  for (const [name, something] of Object.entries(SHOWN)) {
    await click(name, page.getByRole('navigation', { name: 'Menu' }))
    await page.getByRole('heading', { name, level: 1 }).waitFor()
    await until(`${name} shows something`, () => page.locator(`main ${something}`).count())
  }
})
