// The job form's draft, and its conversion to and from an API job. The form shows only some of a job's fields; the others keep their stored
// values. The draft is saved in this tab's sessionStorage until it is submitted.
import { newIdempotencyKey } from '../app/api.js'
import { jobtrackers } from '../app/live.js'
import { currentUrl } from '../app/route.js'
import { parseDuration, toLocalInput, toTimestamp, zone } from '../app/format.js'
import { editableAmount } from '../app/units.js'
import { commandDraftOf, commandOf, SHELL_KIND } from './command-draft.js'
import { limitText, modeOf, parseGateLimits } from './gate.js'
import { parseParamLines } from './job-payload.js'
import { EMPTY_REQUEST, HTTP_KIND, requestDraftOf, requestOf } from './request-draft.js'

/** @typedef {{spec: Api<'Job'>, payload?: string, http?: string}} Stored a job's spec, its payload if that is text, and the text of its `http` */
/**
 * @typedef {import('./request-draft.js').RequestDraft & {work: 'command' | 'http' | 'function', command: string, shell: string, env: string, dir: string,
 *   task_id: string, node_group: string, kind: string, payload: string, params: string, content_type: string,
 *   when: 'now' | 'at' | 'delay' | 'cron' | 'repeat' | 'on_demand', at: string, delay: string,
 *   expression: string, time_zone: string, dst: string, interval: string, count: string, first: string, fixed_delay: boolean, count_runs: boolean,
 *   counts_skipped: boolean,
 *   priority: string, retries: string, backoff: string, run_timeout: string, start_deadline: string,
 *   allow_overlap: boolean, misfire: 'once' | 'skip' | 'catch_up', catch_up: string, on_conflict: string, feedback: string, at_most_once: boolean,
 *   close_failures: boolean, failure_handler: string, reclaims_max: string,
 *   description: string, owner: string, tags: string,
 *   sharding: string, shards: string, parallel: string, tolerate: string, labels: string, sticky_key: string,
 *   on_failure: boolean, on_recovery: boolean, failures_in_a_row: string, running_longer_than: string, no_success_for: string,
 *   finish_within: string, report_on: '' | Api<'NotifyPolicy'>['report_on'], secret_names: string, replaces_secrets: boolean, secret_payload: boolean,
 *   calendar: string, shift: string, start: string, end: string, spread: string, debounce: string, debounce_max: string,
 *   gate: string, gate_key: string, declares_gate: boolean, gate_mode: string, gate_concurrency: string, gate_total_concurrency: string,
 *   gate_rate: string, gate_burst: string, gate_total_rate: string, gate_total_burst: string,
 *   gate_breaker: string, gate_probe: string, gate_give_up_after: string,
 *   stored?: Stored}} Draft `stored` is the job that is being edited or cloned
 */

/** The fields that split a job's runs. A job has at most one of them. */
export const SHARDINGS = /** @type {const} */ (['shards', 'auto_shards', 'broadcast'])

/** @returns {Draft} */
export const emptyDraft = () => ({
  work: 'command',
  command: '',
  shell: '',
  env: '',
  dir: '',
  ...EMPTY_REQUEST,
  task_id: '',
  node_group: 'default',
  kind: '',
  payload: '',
  secret_payload: false,
  params: '',
  content_type: '',
  when: 'now',
  at: '',
  delay: '10m',
  expression: '0 2 * * *',
  time_zone: zone.value.name,
  dst: '',
  interval: '10m',
  count: '',
  first: '',
  fixed_delay: false,
  count_runs: false,
  counts_skipped: false,
  priority: '',
  retries: '',
  at_most_once: false,
  close_failures: false,
  failure_handler: '',
  reclaims_max: '',
  backoff: '',
  run_timeout: '',
  start_deadline: '',
  allow_overlap: false,
  misfire: 'once',
  catch_up: '10',
  on_conflict: 'REJECT',
  feedback: '',
  description: '',
  owner: '',
  tags: '',
  sharding: '',
  shards: '4',
  parallel: '',
  tolerate: '',
  labels: '',
  sticky_key: '',
  on_failure: true,
  on_recovery: true,
  failures_in_a_row: '',
  running_longer_than: '',
  no_success_for: '',
  finish_within: '',
  report_on: '',
  secret_names: '',
  replaces_secrets: false,
  calendar: '',
  shift: '',
  start: '',
  end: '',
  spread: '',
  debounce: '',
  debounce_max: '',
  ...gateDraft(),
})

/** @param {ApiInput<'JobGate'>} [gate] the gate of a job */
function gateDraft({ name = '', key = '', limits } = {}) {
  const text = (/** @type {import('./gate.js').Limit} */ limit) => limitText(limits ?? {}, limit)
  return {
    gate: name,
    gate_key: key,
    declares_gate: Boolean(limits),
    gate_mode: modeOf(limits ?? {}),
    gate_concurrency: text('concurrency'),
    gate_total_concurrency: text('total_concurrency'),
    gate_rate: text('rate'),
    gate_burst: text('burst'),
    gate_total_rate: text('total_rate'),
    gate_total_burst: text('total_burst'),
    gate_breaker: text('breaker'),
    gate_probe: text('probe'),
    gate_give_up_after: text('give_up_after'),
  }
}

/** @param {string | undefined} text a duration of the API */
const editableDuration = (text) => (text ? editableAmount(parseDuration(text), 'MILLISECONDS') : '')

const LINE_BREAK = /[\r\n]/

/**
 * Formats parameters as `name=value` lines. A multi-line value is written as a JSON string.
 * @param {Pick<ApiInput<'Job'>, 'params'>} spec
 */
const formatParams = (spec) =>
  Object.entries(spec.params ?? {})
    .map(([name, value]) => `${name}=${LINE_BREAK.test(value) ? JSON.stringify(value) : value}`)
    .join('\n')

/** Removes the repeat schedule that the API reports for an on-demand job. @param {Api<'Job'>} spec */
const withoutPlaceholder = (spec) => (spec.on_demand ? { ...spec, repeat: undefined } : spec)

/** Returns the draft for editing or cloning a job. @param {Stored} stored @returns {Draft} */
export function draftOf(stored) {
  const { payload } = stored
  const spec = withoutPlaceholder(stored.spec)
  /** @type {Pick<ApiInput<'Job'>, 'retry' | 'notify'>} */
  const { retry = {}, notify = {} } = spec
  const command = commandDraftOf(spec)
  const request = requestDraftOf(stored.http)
  return {
    ...emptyDraft(),
    task_id: spec.task_id,
    node_group: spec.node_group,
    kind: spec.kind,
    payload: payload ?? '',
    secret_payload: Boolean(spec.secret_payload),
    work: command ? 'command' : request ? 'http' : 'function',
    ...command,
    ...request,
    params: formatParams(spec),
    content_type: request ? '' : (spec.content_type ?? ''),
    when: spec.on_demand
      ? 'on_demand'
      : spec.cron
        ? 'cron'
        : spec.repeat
          ? 'repeat'
          : spec.trigger_time
            ? 'at'
            : spec.trigger_delay
              ? 'delay'
              : 'now',
    ...(spec.trigger_time && { at: toLocalInput(spec.trigger_time) }),
    ...(spec.trigger_delay && { delay: spec.trigger_delay }),
    ...(spec.cron && {
      expression: spec.cron.expression,
      time_zone: spec.cron.time_zone || 'UTC',
      dst: spec.cron.dst ?? '',
    }),
    ...(spec.repeat && {
      interval: spec.repeat.interval,
      count: spec.repeat.count > 0 ? String(spec.repeat.count) : '',
      first: spec.repeat.first_time ? toLocalInput(spec.repeat.first_time) : '',
      fixed_delay: Boolean(spec.repeat.fixed_delay),
      count_runs: Boolean(spec.repeat.count_runs),
      counts_skipped: spec.repeat.count_runs === false,
    }),
    priority: spec.priority === undefined ? '' : String(spec.priority),
    retries: retry.retries_max ? String(retry.retries_max) : '',
    at_most_once: Boolean(spec.at_most_once),
    close_failures: spec.close_failures === 'ON_SUCCESS',
    failure_handler: spec.failure_handler ?? '',
    reclaims_max: String(spec.reclaims_max ?? ''),
    backoff: retry.exponential
      ? [retry.exponential.initial, retry.exponential.max].map(editableDuration).join('..')
      : editableDuration(retry.fixed),
    run_timeout: spec.run_timeout ?? '',
    start_deadline: spec.start_deadline ?? '',
    allow_overlap: spec.rely_on_previous_cycle === false,
    misfire: spec.misfire?.catch_up ? 'catch_up' : spec.misfire?.skip ? 'skip' : 'once',
    catch_up: String(spec.misfire?.catch_up ?? 10),
    feedback: spec.need_feedback ? spec.submit_node_group : '',
    description: spec.description ?? '',
    owner: spec.owner ?? '',
    tags: (spec.tags ?? []).join('\n'),
    sharding: SHARDINGS.find((name) => spec[name]) ?? '',
    ...(spec.shards && { shards: String(spec.shards) }),
    parallel: String(spec.parallel ?? ''),
    tolerate: String(spec.tolerate || ''),
    labels: formatParams({ params: spec.labels }),
    sticky_key: spec.sticky_key ?? '',
    on_failure: notify.on_failure !== false,
    on_recovery: notify.on_recovery !== false,
    failures_in_a_row: (notify.failures_in_a_row ?? 0) > 1 ? String(notify.failures_in_a_row) : '',
    running_longer_than: editableDuration(notify.running_longer_than),
    no_success_for: editableDuration(notify.no_success_for),
    finish_within: editableDuration(notify.finish_within),
    report_on: notify.report_on ?? '',
    calendar: spec.cron?.calendar ?? '',
    shift: String(spec.cron?.shift || ''),
    start: spec.start_time ? toLocalInput(spec.start_time) : '',
    end: spec.end_time ? toLocalInput(spec.end_time) : '',
    spread: editableDuration(spec.spread),
    debounce: editableDuration(spec.debounce?.delay),
    debounce_max: editableDuration(spec.debounce?.max_wait),
    ...gateDraft(spec.gate),
    stored,
  }
}

/** Whether the stored payload is binary, so that the form cannot show it. @param {Draft} draft */
export const hasBinaryPayload = ({ payload, stored }) =>
  !payload && Boolean(stored) && stored?.payload === undefined && Boolean(stored?.spec.payload_base64)

/** Decodes a parameter value that is a JSON string with line breaks. Other values are returned unchanged. @param {string} text */
function decodeMultiline(text) {
  try {
    const value = JSON.parse(text)
    return typeof value === 'string' && LINE_BREAK.test(value) ? value : text
  } catch {
    return text
  }
}

/** Parses the form's `name=value` lines. @param {Draft} draft */
function parseParams({ params, stored }) {
  const value = Object.values(stored?.spec.params ?? {}).some((item) => LINE_BREAK.test(item))
    ? decodeMultiline
    : String
  return parseParamLines(params, value)
}

/** Returns the fields of the notification policy that differ from their defaults. @param {Draft} draft @param {boolean} periodic */
const notifyPolicy = (draft, periodic) => ({
  ...(!draft.on_failure && { on_failure: false }),
  ...(!draft.on_recovery && { on_recovery: false }),
  ...(periodic && draft.failures_in_a_row && { failures_in_a_row: Number(draft.failures_in_a_row) }),
  ...(draft.running_longer_than && { running_longer_than: draft.running_longer_than.trim() }),
  ...(periodic && draft.no_success_for && { no_success_for: draft.no_success_for.trim() }),
  ...(draft.finish_within && { finish_within: draft.finish_within.trim() }),
  ...(draft.report_on && { report_on: draft.report_on }),
})

/** The jitter that job files and `--backoff` give an exponential backoff. */
const JITTER_PERCENT = 20

/** Parses a backoff as job files write it: `30s` is fixed, and `1s..1h` is exponential. @param {string} text */
function backoffOf(text) {
  const [initial, max] = text.split('..').map((part) => part.trim())
  return max === undefined
    ? { fixed: initial || '30s' }
    : { exponential: { initial, max, jitter_percent: JITTER_PERCENT } }
}

/** @param {Draft} draft */
const gateOf = (draft) => ({
  name: draft.gate.trim(),
  ...(draft.gate_key && { key: draft.gate_key }),
  ...(draft.declares_gate && {
    limits: parseGateLimits(draft.gate_mode, (name) => String(draft[/** @type {keyof Draft} */ (`gate_${name}`)])),
  }),
})

/** @param {Draft} draft */
export const kindOf = ({ work, kind }) => ({ command: SHELL_KIND, http: HTTP_KIND, function: kind.trim() })[work]

/** Returns the fields that say what the job runs. @param {Draft} draft @returns {ApiInput<'Job'>} */
function workOf(draft) {
  if (draft.work === 'command') return commandOf(draft)
  if (draft.work === 'http') return { http: requestOf(draft) }
  const { kind, payload, stored } = draft
  const { payload: original = '' } = stored ?? {}
  const bytes = stored?.spec.payload_base64
  if (payload === original && bytes && (!payload || bytes.startsWith(BOM_BASE64)))
    return { kind: kind.trim(), payload_base64: bytes }
  // A text area turns every line break into a line feed.
  const hasCrLf = /\r\n/.test(original) && !/(?<!\r)\n/.test(original)
  return { kind: kind.trim(), ...(payload && { payload: hasCrLf ? payload.replace(/\r?\n/g, '\r\n') : payload }) }
}

/** Converts the form's other fields to an API job. Empty fields are omitted. @param {Draft} draft */
function formFields(draft) {
  const periodic = draft.when === 'cron' || draft.when === 'repeat'
  /** @type {ApiInput<'Job'>} */
  const job = { task_id: draft.task_id.trim(), node_group: draft.node_group.trim() }
  if (draft.secret_payload) job.secret_payload = true
  if (draft.work === 'http') job.content_type = 'application/json'
  else if (draft.content_type) job.content_type = draft.content_type
  if (draft.params.trim()) job.params = parseParams(draft)
  if (draft.when === 'at' && draft.at) job.trigger_time = toTimestamp(draft.at)
  if (draft.when === 'on_demand') job.on_demand = true
  if (draft.when === 'delay') job.trigger_delay = draft.delay.trim()
  if (draft.when === 'cron')
    job.cron = {
      expression: draft.expression.trim(),
      time_zone: draft.time_zone.trim(),
      ...(draft.dst && { dst: /** @type {Api<'DstRule'>} */ (draft.dst) }),
    }
  if (draft.when === 'repeat')
    job.repeat = {
      interval: draft.interval.trim(),
      ...(draft.count && { count: Number(draft.count) }),
      ...(draft.first && { first_time: toTimestamp(draft.first) }),
      ...(draft.fixed_delay && { fixed_delay: true }),
      ...((draft.count_runs || draft.counts_skipped) && { count_runs: !draft.counts_skipped }),
    }
  if (job.cron && draft.calendar.trim())
    Object.assign(
      job.cron,
      { calendar: draft.calendar.trim() },
      Number(draft.shift) ? { shift: Number(draft.shift) } : {},
    )
  if (periodic && draft.start) job.start_time = toTimestamp(draft.start)
  if (periodic && draft.end) job.end_time = toTimestamp(draft.end)
  if (periodic && draft.spread) job.spread = draft.spread.trim()
  if (draft.when === 'now' && draft.debounce)
    job.debounce = { delay: draft.debounce.trim(), ...(draft.debounce_max && { max_wait: draft.debounce_max.trim() }) }
  if (draft.gate.trim()) job.gate = gateOf(draft)
  if (draft.priority !== '') job.priority = Number(draft.priority)
  if (Number(draft.retries) || draft.backoff || draft.stored)
    job.retry = { retries_max: Number(draft.retries), ...backoffOf(draft.backoff) }
  if (draft.at_most_once) job.at_most_once = true
  if (periodic && draft.close_failures) job.close_failures = 'ON_SUCCESS'
  if (draft.failure_handler.trim()) job.failure_handler = draft.failure_handler.trim()
  if (draft.reclaims_max !== '') job.reclaims_max = Number(draft.reclaims_max)
  if (draft.run_timeout) job.run_timeout = draft.run_timeout.trim()
  if (draft.start_deadline) job.start_deadline = draft.start_deadline.trim()
  if (periodic && draft.allow_overlap) job.rely_on_previous_cycle = false
  if (periodic && draft.misfire !== 'once')
    job.misfire = draft.misfire === 'skip' ? { skip: {} } : { catch_up: Number(draft.catch_up) }
  if (draft.feedback) Object.assign(job, { need_feedback: true, submit_node_group: draft.feedback.trim() })
  if (draft.description) job.description = draft.description
  if (draft.owner.trim()) job.owner = draft.owner.trim()
  if (draft.tags.trim())
    job.tags = draft.tags
      .split('\n')
      .map((tag) => tag.trim())
      .filter(Boolean)
  if (draft.sharding === 'shards') job.shards = Number(draft.shards)
  else if (draft.sharding) job[/** @type {'auto_shards' | 'broadcast'} */ (draft.sharding)] = true
  if (draft.sharding && draft.parallel) job.parallel = Number(draft.parallel)
  if (draft.sharding && Number(draft.tolerate)) job.tolerate = Number(draft.tolerate)
  if (draft.labels.trim()) job.labels = parseParamLines(draft.labels, (value) => value.trim())
  if (draft.sticky_key) job.sticky_key = draft.sticky_key
  const notify = notifyPolicy(draft, periodic || draft.when === 'on_demand')
  if (Object.keys(notify).length) job.notify = notify
  return job
}

/** The UTF-8 byte order mark in base64. Decoding a payload as text would drop it. */
const BOM_BASE64 = '77u/'

/** The fields of a stored job that are not submitted again. `real_time` would conflict with another schedule, and `workOf` gives the work. */
const UNCOPIED_FIELDS =
  'real_time trace on_conflict kind payload payload_base64 command shell env dir http compiled_digest'.split(' ')

/** @param {Stored} stored @returns {ApiInput<'Job'>} */
const storedFields = ({ spec }) =>
  Object.fromEntries(Object.entries(withoutPlaceholder(spec)).filter(([name]) => !UNCOPIED_FIELDS.includes(name)))

/** @typedef {Record<string, unknown>} Fields */

/** Returns the names of the fields that differ. @param {Fields} a @param {Fields} b */
const differingFields = (a, b) =>
  [...new Set([...Object.keys(a), ...Object.keys(b)])].filter(
    (name) => JSON.stringify(a[name]) !== JSON.stringify(b[name]),
  )

/**
 * A three-way merge: applies the differences between `initial` and `edited` to `stored`.
 * @template {Fields} T
 * @param {T} stored @param {T} initial @param {T} edited @returns {T}
 */
function merge(stored, initial, edited) {
  /** @type {Fields} */
  const all = { ...stored }
  for (const name of differingFields(initial, edited)) {
    const values = [stored[name], initial[name], edited[name]]
    if (values.every((value) => typeof value === 'object' && !Array.isArray(value)))
      all[name] = merge(.../** @type {[Fields, Fields, Fields]} */ (values))
    else if (name in edited) all[name] = edited[name]
    else delete all[name]
  }
  return /** @type {T} */ (all)
}

/** Returns the job to send to the API. @param {Draft} draft */
export function jobOf(draft) {
  const { stored } = draft
  const job = stored ? merge(storedFields(stored), formFields(draftOf(stored)), formFields(draft)) : formFields(draft)
  // The form does not edit steps, so their payloads stay withheld.
  if (replacesSecretPayload(draft) && !job.steps?.length) delete job.payload_withheld
  return { ...workOf(draft), ...job }
}

/** Whether the form has a new payload for a job whose own is withheld. @param {Draft} draft */
export const replacesSecretPayload = ({ stored, work, payload }) =>
  Boolean(stored?.spec.payload_withheld && (work !== 'function' || payload))

/** Returns the changed fields of an edited job, and their names for the update mask. @param {Draft} before @param {Draft} after */
export function changesOf(before, after) {
  const [old, job] = [jobOf(before), jobOf(after)]
  /** The server compiles a command with its settings, so they change together. @param {string} name */
  const pathOf = (name) => (['shell', 'env', 'dir'].includes(name) ? 'command' : name.replace(/_base64$/, ''))
  const changed = differingFields(old, job).map(pathOf)
  // The form shows a whole payload. Without its kind, the server would take it for the text of the stored command.
  const isScript = changed.includes('payload') && job.kind === SHELL_KIND
  const names = [...new Set([...changed, ...(isScript ? ['kind'] : [])])]
  return { job: Object.fromEntries(Object.entries(job).filter(([name]) => names.includes(pathOf(name)))), names }
}

/**
 * @typedef {{key: string, name: string}} Identity the idempotency key and the suffix of a generated task ID. They ensure that a
 *   draft creates one job, however often and at whichever JobTracker it is submitted.
 * @typedef {{typed: Partial<Draft>, once: Identity, base?: {revision: number, params: string}}} SavedDraft `typed` holds the fields that
 *   differ from the form's initial values, and `base` describes the revision that they came from
 */
/** @returns {Identity} */
export const newIdentity = () => ({ key: newIdempotencyKey(), name: Date.now().toString(36) })

/** @param {Draft} initial @param {Draft} edited @returns {Partial<Draft>} */
export const editedFields = (initial, edited) =>
  Object.fromEntries(
    Object.entries(edited).filter(
      ([name, value]) => name !== 'stored' && value !== initial[/** @type {keyof Draft} */ (name)],
    ),
  )

/** The fields from which the form builds a payload. */
const PAYLOAD_FIELDS = ['payload', 'command', 'env', 'dir', ...Object.keys(EMPTY_REQUEST)]

/** Returns the edited fields that the browser may store. @param {Draft} initial @param {Draft} edited @returns {Partial<Draft>} */
export const savedFields = (initial, edited) =>
  Object.fromEntries(
    Object.entries(editedFields(initial, edited)).filter(
      ([name]) => !edited.secret_payload || !PAYLOAD_FIELDS.includes(name),
    ),
  )

/**
 * Moves the user's input to a newer revision of the job. Fields and parameters that the user did not edit take their new values.
 * @param {Draft} initial @param {Draft} edited @param {Draft} newer @returns {Draft}
 */
export function rebase(initial, edited, newer) {
  const draft = { ...newer, ...editedFields(initial, edited) }
  if (edited.params !== initial.params && newer.params !== initial.params)
    draft.params = formatParams({ params: merge(parseParams(newer), parseParams(initial), parseParams(edited)) })
  return draft
}

const DRAFT_KEY_PREFIX = 'raftsman.draft '
const DRAFT_FRAGMENT = '#draft='
/** A URL length that all browsers accept. */
const URL_LENGTH_MAX = 64_000

/**
 * Saves a view's draft, or removes it if none is given. Returns false if the storage is full.
 * @param {string} view
 * @param {SavedDraft} [saved]
 */
export function saveDraft(view, saved) {
  sessionStorage.removeItem(DRAFT_KEY_PREFIX + view)
  try {
    if (saved) sessionStorage.setItem(DRAFT_KEY_PREFIX + view, JSON.stringify(saved))
    return true
  } catch {
    return false
  }
}

/** Parses a draft from untrusted text. Returns undefined if it is invalid. @param {() => string} text @returns {SavedDraft | undefined} */
function parseDraft(text) {
  try {
    const { typed, once, base } = JSON.parse(text())
    const hasBase = Number.isInteger(base?.revision) && typeof base.params === 'string'
    const known = Object.entries(emptyDraft()).filter(([name, value]) => typeof typed[name] === typeof value)
    const isDraft = known.length > 0 || !Object.keys(typed).length
    if (isDraft && /^[0-9a-f]{32}$/.test(once.key) && /^[0-9a-z]{1,12}$/.test(once.name))
      return { typed: Object.fromEntries(known.map(([name]) => [name, typed[name]])), once, ...(hasBase && { base }) }
  } catch {
    // The text is truncated or is not a draft.
  }
}

/** Loads the saved draft of a view. @param {string} view */
export const loadDraft = (view) => parseDraft(() => sessionStorage.getItem(DRAFT_KEY_PREFIX + view) ?? '')

/**
 * Returns the URL fragment that carries a view's draft, or an empty string. Browsers do not send fragments to servers.
 * @param {string} view
 */
function draftFragment(view) {
  const saved = sessionStorage.getItem(DRAFT_KEY_PREFIX + view)
  return saved ? DRAFT_FRAGMENT + encodeURIComponent(saved) : ''
}

/** Whether a view's draft is too large for a URL. @param {string} view */
export const isTooLargeForUrl = (view) => draftFragment(view).length > URL_LENGTH_MAX

/** Adds the draft to a link to another JobTracker, because sessionStorage is not shared between origins. @param {Event} event */
function attachDraft(event) {
  const link = event.target instanceof Element && event.target.closest('a[href]')
  if (
    !(link instanceof HTMLAnchorElement) ||
    link.origin === location.origin ||
    link.pathname + link.search !== currentUrl.peek()
  )
    return
  const isJobTracker = jobtrackers
    .peek()
    .some((node) => new URL(`${location.protocol}//${node.client_address}`).host === link.host)
  if (isJobTracker) link.hash = isTooLargeForUrl(currentUrl.peek()) ? '' : draftFragment(currentUrl.peek())
}
for (const type of ['click', 'auxclick', 'contextmenu']) document.addEventListener(type, attachDraft, true)

if (location.hash.startsWith(DRAFT_FRAGMENT)) {
  const received = parseDraft(() => decodeURIComponent(location.hash.slice(DRAFT_FRAGMENT.length)))
  if (received) saveDraft(currentUrl.peek(), received)
  history.replaceState(history.state, '', location.pathname + location.search)
}
