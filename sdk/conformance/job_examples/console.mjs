// Fills in the console's job form without a browser, and submits the jobs that the console's own code builds from it.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { register } from 'node:module'

const CONSOLE = new URL('../../../console/', import.meta.url)
register('./console-modules.mjs', import.meta.url, { data: CONSOLE.href })

// The console's modules use these browser objects while they load. `anything` accepts every call and has every property.
const anything = new Proxy(function () {}, { get: (_, name) => (name === Symbol.toPrimitive ? () => '' : anything), set: () => true, apply: () => anything, construct: () => anything })
for (const name of ['addEventListener', 'document', 'EventSource', 'history', 'matchMedia']) globalThis[name] = anything
const storage = { getItem: () => null }
Object.assign(globalThis, { localStorage: storage, sessionStorage: storage, location: new URL('http://localhost/') })
globalThis.navigator ??= { language: 'en', languages: ['en'] }
const { emptyDraft, jobOf } = await import(new URL('components/job-draft.js', CONSOLE).href)

const FUTURE = '2099-01-01T00:00'
const EXAMPLES = {
  plain: {
    payload: 'hi', params: 'a=b', priority: '5', retries: '3', backoff: '5s', run_timeout: '1m', start_deadline: '1h',
    feedback: 'shop', description: 'text', owner: 'ann', tags: 'eu', labels: 'gpu=a100', sticky_key: 'a', on_conflict: 'REJECT',
  },
  command: { work: 'command', command: 'true', env: 'A=1', dir: '/' },
  at: { when: 'at', at: FUTURE, retries: '3', backoff: '2s..7m' },
  delay: { when: 'delay', delay: '1h' },
  cron: {
    when: 'cron', expression: '0 2 * * *', time_zone: 'Asia/Shanghai', dst: 'SKIP_FIRST', calendar: 'office', shift: '1', misfire: 'skip',
    start: '2098-01-01T00:00', end: FUTURE, spread: '1m', close_failures: true,
  },
  repeat: {
    when: 'repeat', interval: '1h', count: '3', first: FUTURE, allow_overlap: true, misfire: 'catch_up', catch_up: '2', on_failure: false,
    on_recovery: false, failures_in_a_row: '2', running_longer_than: '1h', no_success_for: '1d', finish_within: '4h', report_on: 'OUTPUT',
  },
  careful: { when: 'repeat', interval: '1h', fixed_delay: true, counts_skipped: true, at_most_once: true },
  handled: { failure_handler: 'k.failed', reclaims_max: '1' },
  manual: { when: 'on_demand' },
  shards: { sharding: 'shards', shards: '2', parallel: '1', tolerate: '1' },
  auto: { sharding: 'auto_shards' },
  broadcast: { sharding: 'broadcast' },
  debounced: { debounce: '1h', debounce_max: '2h', on_conflict: 'REPLACE' },
  limited: {
    gate: 'a', gate_key: 'acme', declares_gate: true, gate_mode: 'run', gate_concurrency: '2', gate_total_concurrency: '4', gate_rate: '5/s',
    gate_burst: '2', gate_total_rate: '50/s', gate_total_burst: '7', gate_breaker: '5', gate_probe: '1s..1m', gate_give_up_after: '1h',
  },
  ordered: { gate: 'b', declares_gate: true, gate_mode: 'halting' },
  secret: { payload: 'link', secret_payload: true },
}

const form = ['basics', 'settings'].map((part) => readFileSync(new URL(`components/job-form-${part}.js`, CONSOLE), 'utf8')).join('')
// The form builds the names of these inputs from lists.
const isListed = (name) => /^(work|when|gate_|on_failure|on_recovery)/.test(name)
// The inputs of times get their name as the last argument of `timeField`.
const hasInput = (name) => form.includes(`bind('${name}')`) || new RegExp(`timeField\\(.*, '${name}'\\)`).test(form)
for (const [task_id, inputs] of Object.entries(EXAMPLES)) {
  for (const name of Object.keys(inputs)) assert.ok(isListed(name) || hasInput(name), `the form has no input ${name}`)
  const draft = { ...emptyDraft(), task_id, node_group: process.argv[2], work: 'function', kind: 'k', ...inputs }
  const response = await fetch(`http://${process.env.RAFTSMAN_ADDR.split(',')[0]}/v1/jobs`, {
    method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ ...jobOf(draft), on_conflict: draft.on_conflict }),
  })
  assert.ok(response.ok, `${task_id}: ${await response.text()}`)
}
// The console's modules have started timers.
process.exit(0)
