// A job as a form has it: every field a text, and the way from there to the API and back. A form shows less than a job has: what
// nobody changes in it stays as it is stored. What was typed is kept in this tab until it is submitted.
import { freshKey } from '../app/api.js'
import { jobtrackers } from '../app/live.js'
import { here } from '../app/route.js'

/** @typedef {{spec: any, payload: string | undefined}} Stored the job as the API has it, and its payload if that is text */
/**
 * @typedef {{task_id: string, node_group: string, kind: string, payload: string, params: string, content_type: string,
 *   when: 'now' | 'at' | 'delay' | 'cron' | 'repeat', at: string, delay: string,
 *   expression: string, time_zone: string, dst: string, interval: string, count: string, first: string,
 *   priority: string, retries: string, backoff: 'fixed' | 'exponential', pause: string, run_timeout: string, start_deadline: string,
 *   relies: boolean, misfire: 'once' | 'skip' | 'catch_up', catch_up: string, on_conflict: string, feedback: string,
 *   stored?: Stored}} Draft `stored` is what it was made from
 */

/** @returns {Draft} */
export const blank = () => ({
  task_id: '', node_group: 'default', kind: '', payload: '', params: '', content_type: '',
  when: 'now', at: '', delay: '10m',
  expression: '0 0 2 * * ?', time_zone: Intl.DateTimeFormat().resolvedOptions().timeZone || 'UTC', dst: '', interval: '10m', count: '', first: '',
  priority: '', retries: '', backoff: 'fixed', pause: '30s', run_timeout: '', start_deadline: '',
  relies: true, misfire: 'once', catch_up: '10', on_conflict: 'REJECT', feedback: '',
})

/** An instant as a field of this machine's time has it. @param {string} time */
const local = (time) => new Date(Date.parse(time) - new Date(time).getTimezoneOffset() * 60_000).toISOString().slice(0, 19)

const BREAK = /[\r\n]/

/** A value of several lines stands on one, as JSON has it. @param {any} spec */
const linesOf = (spec) => Object.entries(spec.params ?? {}).map(([name, value]) => `${name}=${BREAK.test(value) ? JSON.stringify(value) : value}`).join('\n')

/** The draft of an edit or a copy. @param {Stored} stored @returns {Draft} */
export function formOf(stored) {
  const { spec, payload } = stored
  const retry = spec.retry ?? {}
  return {
    ...blank(),
    task_id: spec.task_id,
    node_group: spec.node_group,
    kind: spec.kind,
    payload: payload ?? '',
    params: linesOf(spec),
    content_type: spec.content_type ?? '',
    when: spec.cron ? 'cron' : spec.repeat ? 'repeat' : spec.trigger_time ? 'at' : spec.trigger_delay ? 'delay' : 'now',
    ...(spec.trigger_time && { at: local(spec.trigger_time) }),
    ...(spec.trigger_delay && { delay: spec.trigger_delay }),
    ...(spec.cron && { expression: spec.cron.expression, time_zone: spec.cron.time_zone || 'UTC', dst: spec.cron.dst ?? '' }),
    ...(spec.repeat && { interval: spec.repeat.interval, count: spec.repeat.count > 0 ? String(spec.repeat.count) : '', first: spec.repeat.first_time ? local(spec.repeat.first_time) : '' }),
    priority: spec.priority === undefined ? '' : String(spec.priority),
    retries: retry.retries_max ? String(retry.retries_max) : '',
    backoff: retry.exponential ? 'exponential' : 'fixed',
    pause: retry.exponential?.initial ?? retry.fixed ?? '30s',
    run_timeout: spec.run_timeout ?? '',
    start_deadline: spec.start_deadline ?? '',
    relies: spec.rely_on_previous_cycle !== false,
    misfire: spec.misfire?.catch_up ? 'catch_up' : spec.misfire?.skip ? 'skip' : 'once',
    catch_up: String(spec.misfire?.catch_up ?? 10),
    feedback: spec.need_feedback ? spec.submit_node_group : '',
    stored,
  }
}

/** Whether its payload is one that a form cannot show. @param {Draft} draft */
export const hasBytes = ({ payload, stored }) => !payload && Boolean(stored) && stored?.payload === undefined && Boolean(stored?.spec.payload_base64)

/** What a line says after its `=`, in a form that has values of several lines. @param {string} text */
function unfolded(text) {
  try {
    const value = JSON.parse(text)
    return typeof value === 'string' && BREAK.test(value) ? value : text
  } catch {
    return text
  }
}

/** `name=value` each. @param {Draft} draft */
function params({ params, stored }) {
  const value = Object.values(stored?.spec.params ?? {}).some((one) => BREAK.test(one)) ? unfolded : String
  return Object.fromEntries(params.split('\n').filter((line) => line.trim()).map((line) => {
    const at = line.indexOf('=')
    return at < 0 ? [line.trim(), ''] : [line.slice(0, at).trim(), value(line.slice(at + 1))]
  }))
}

/** What the form says; what is left open is left out. @param {Draft} draft */
function said(draft) {
  const periodic = draft.when === 'cron' || draft.when === 'repeat'
  /** @type {Record<string, any>} */
  const job = { task_id: draft.task_id.trim(), node_group: draft.node_group.trim(), kind: draft.kind.trim() }
  if (draft.payload) job.payload = draft.payload
  if (draft.content_type) job.content_type = draft.content_type
  if (draft.params.trim()) job.params = params(draft)
  if (draft.when === 'at' && draft.at) job.trigger_time = new Date(draft.at).toISOString()
  if (draft.when === 'delay') job.trigger_delay = draft.delay.trim()
  if (draft.when === 'cron') job.cron = { expression: draft.expression.trim(), time_zone: draft.time_zone.trim(), ...(draft.dst && { dst: draft.dst }) }
  if (draft.when === 'repeat') job.repeat = { interval: draft.interval.trim(), ...(draft.count && { count: Number(draft.count) }), ...(draft.first && { first_time: new Date(draft.first).toISOString() }) }
  if (draft.priority !== '') job.priority = Number(draft.priority)
  if (Number(draft.retries) || draft.stored) job.retry = { retries_max: Number(draft.retries), ...(draft.backoff === 'exponential' ? { exponential: { initial: draft.pause } } : { fixed: draft.pause }) }
  if (draft.run_timeout) job.run_timeout = draft.run_timeout.trim()
  if (draft.start_deadline) job.start_deadline = draft.start_deadline.trim()
  if (periodic && !draft.relies) job.rely_on_previous_cycle = false
  if (periodic && draft.misfire !== 'once') job.misfire = draft.misfire === 'skip' ? { skip: {} } : { catch_up: Number(draft.catch_up) }
  if (draft.feedback) Object.assign(job, { need_feedback: true, submit_node_group: draft.feedback.trim() })
  return job
}

/** How bytes begin in base64 that have the mark of UTF-8, which is lost where they are read as text. */
const MARKED = '77u/'

/** What the job has that a submit may say again. @param {Stored} stored */
function kept({ spec, payload }) {
  // No schedule is real time too, and would not stand beside another. The trace was that of the first submit.
  const { real_time: _now, trace: _trace, on_conflict: _conflict, payload: _shown, payload_base64: bytes, ...job } = spec
  const isText = payload !== undefined && !bytes?.startsWith(MARKED)
  return { ...job, ...(isText ? { payload } : bytes && { payload_base64: bytes }) }
}

/** The names of the fields that differ. @param {any} one @param {any} other */
const differing = (one, other) =>
  [...new Set([...Object.keys(one), ...Object.keys(other)])].filter((name) => JSON.stringify(one[name]) !== JSON.stringify(other[name]))

/** What there is, with what the form changed from what it said first. @param {any} old @param {any} first @param {any} last */
function merged(old, first, last) {
  const all = { ...old }
  for (const name of differing(first, last)) {
    if ([old, first, last].every((of) => typeof of[name] === 'object')) all[name] = merged(old[name], first[name], last[name])
    else if (name in last) all[name] = last[name]
    else delete all[name]
  }
  return all
}

/** What the API takes. @param {Draft} draft */
export function jobOf(draft) {
  const { stored } = draft
  if (!stored) return said(draft)
  const first = formOf(stored)
  const job = merged(kept(stored), said(first), said(draft))
  // The bytes would win.
  if (draft.payload !== first.payload) delete job.payload_base64
  return job
}

/** What an edit changes: the job, and the names of its fields that differ. @param {Draft} before @param {Draft} after */
export function changesOf(before, after) {
  const [old, job] = [jobOf(before), jobOf(after)]
  const names = differing(old, job)
  return {
    job: Object.fromEntries(names.filter((name) => name in job).map((name) => [name, job[name]])),
    names: [...new Set(names.map((name) => name.replace(/_base64$/, '')))],
  }
}

/**
 * @typedef {{key: string, name: string}} Once makes one job of a draft, however often and wherever it is submitted: the idempotency key,
 *   and the end of a task id that is made for it
 * @typedef {{typed: Partial<Draft>, once: Once}} Kept what differs from what the form began with
 */
/** @returns {Once} */
export const fresh = () => ({ key: freshKey(), name: Date.now().toString(36) })

/** @param {Draft} first @param {Draft} last @returns {Partial<Draft>} */
export const typed = (first, last) =>
  Object.fromEntries(Object.entries(last).filter(([name, value]) => name !== 'stored' && value !== first[/** @type {keyof Draft} */ (name)]))

const KEPT = 'raftsman.draft '
const CARRIED = '#draft='
/** All browsers take an address of this length. */
const ADDRESS_MAX = 64_000

/** Keeps the draft of a view, or nothing; whether there was room. @param {string} view @param {Kept} [kept] */
export function keep(view, kept) {
  sessionStorage.removeItem(KEPT + view)
  try {
    if (kept) sessionStorage.setItem(KEPT + view, JSON.stringify(kept))
    return true
  } catch {
    return false
  }
}

/** A draft from a text that anybody can have written; nothing if it is none. @param {() => string} text @returns {Kept | undefined} */
function read(text) {
  try {
    const { typed, once } = JSON.parse(text())
    const known = Object.entries(blank()).filter(([name, value]) => typeof typed[name] === typeof value)
    const isDraft = known.length > 0 || !Object.keys(typed).length
    if (isDraft && /^[0-9a-f]{32}$/.test(once.key) && /^[0-9a-z]{1,12}$/.test(once.name)) return { typed: Object.fromEntries(known.map(([name]) => [name, typed[name]])), once }
  } catch {
    // It was cut short on its way, or never was one.
  }
}

/** What is kept of a view. @param {string} view */
export const recall = (view) => read(() => sessionStorage.getItem(KEPT + view) ?? '')

/** The end of an address that takes the draft along, which no server sees; empty without one. @param {string} view */
function carried(view) {
  const kept = sessionStorage.getItem(KEPT + view)
  return kept ? CARRIED + encodeURIComponent(kept) : ''
}

/** Whether a draft is too long to go along. @param {string} view */
export const isStuck = (view) => carried(view).length > ADDRESS_MAX

/** The other JobTrackers do not see what this address has stored, so links to them bring it. @param {Event} event */
function sendAlong(event) {
  const link = event.target instanceof Element && event.target.closest('a[href]')
  if (!(link instanceof HTMLAnchorElement) || link.origin === location.origin || link.pathname + link.search !== here.peek()) return
  const isOurs = jobtrackers.peek().some((one) => new URL(`${location.protocol}//${one.client_address}`).host === link.host)
  if (isOurs) link.hash = isStuck(here.peek()) ? '' : carried(here.peek())
}
for (const way of ['click', 'auxclick', 'contextmenu']) document.addEventListener(way, sendAlong, true)

if (location.hash.startsWith(CARRIED)) {
  const brought = read(() => decodeURIComponent(location.hash.slice(CARRIED.length)))
  if (brought) keep(here.peek(), brought)
  history.replaceState(history.state, '', location.pathname + location.search)
}
