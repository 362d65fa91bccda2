// What the gate pages, the job form and the job page share: links to gates, and their limits as text and as form fields.
import { encodeSegment } from '../app/api.js'
import { html } from '../app/html.js'
import { runUrl } from '../app/route.js'
import { parseDuration } from '../app/format.js'
import { t } from '../app/i18n.js'
import { editableAmount } from '../app/units.js'

/** @param {string} group @param {string} name */
export const gateUrl = (group, name) => `/gates/${encodeSegment(group)}/${encodeSegment(name)}`
/** @param {string} group @param {string} name */
export const gatePath = (group, name) =>
  /** @type {const} */ (`/v1/groups/${encodeSegment(group)}/gates/${encodeSegment(name)}`)
/** The query parameters that look up a key. URLs omit empty values, so the empty key needs its own parameter. @param {string} key */
export const keyQuery = (key) => ({ key, empty: key ? undefined : 1 })

/** @param {{name?: string}} props */
export const Key = ({ name }) =>
  name ? html`<span class="gate-key">${name}</span>` : html`<i>${t('gate.key.empty')}</i>`

/** Links to a gate's page with the key looked up. @param {{group: string, gate: {name: string, key?: string}}} props */
export const GateLink = ({ group, gate: { name, key } }) =>
  html`<a class="run-link" href=${`${gateUrl(group, name)}?${key ? new URLSearchParams({ key }) : 'empty=1'}`}>
    ${name}
    ${key && html` · <${Key} name=${key} />`}
  </a>`

/** @param {{ids?: string[]}} props */
export const RunLinks = ({ ids = [] }) =>
  html`<span class="ownership">${ids.map((id) => html`<a key=${id} class="id run-link" href=${runUrl(id)}>${id}</a>`)}</span>`

/** Links to the key at which a run waits, and to the runs that are in the way. @param {{group: string, gate: ApiInput<'GateWait'> & {name: string}}} props */
export const GateWaitLinks = ({ group, gate }) =>
  html`<span>${t('gate')}: <${GateLink} group=${group} gate=${gate} /></span> ${
    gate.run_ids &&
    gate.run_ids.length > 0 &&
    html`<span>${t('gate.caused.by')} <${RunLinks} ids=${gate.run_ids} /></span>`
  }`

/** The valid combinations of `hold`, `ordered` and `halt_on_failure`. */
const MODES = {
  execution: {},
  run: { hold: /** @type {const} */ ('RUN') },
  ordered: { ordered: true },
  halting: { ordered: true, halt_on_failure: true },
}
/** @typedef {keyof typeof MODES} Mode */
/** @typedef {ApiInput<'GateLimits'> & ApiInput<'KeyLimits'>} Limits the limits of a gate or of one key */

/** @param {Limits} limits @returns {Mode} */
export const modeOf = (limits) =>
  limits.halt_on_failure ? 'halting' : limits.ordered ? 'ordered' : limits.hold === 'RUN' ? 'run' : 'execution'
/** @returns {[string, string][]} */
export const modeOptions = () =>
  /** @type {Mode[]} */ (Object.keys(MODES)).map((mode) => [mode, t(`gate.mode.${mode}`)])

const LIMITS = /** @type {const} */ (['concurrency', 'total_concurrency', 'rate', 'burst', 'total_rate', 'total_burst'])
export const KEY_LIMITS = /** @type {const} */ (['concurrency', 'rate', 'burst', 'weight'])
const BREAKER = /** @type {const} */ (['breaker', 'probe', 'give_up_after'])
/** @typedef {typeof LIMITS[number] | typeof KEY_LIMITS[number] | typeof BREAKER[number]} Limit */

/** Returns a limit as the text of its field, which is empty if it is not set. @param {Limits} limits @param {Limit} name */
export function limitText(limits, name) {
  const { failures = '', probe_initial, probe_max, give_up_after } = limits.breaker ?? {}
  const times = (/** @type {(string | undefined)[]} */ all) =>
    all.flatMap((time) => (time ? editableAmount(parseDuration(time), 'MILLISECONDS') : [])).join('..')
  if (name === 'breaker') return String(failures)
  if (name === 'probe') return times([probe_initial, probe_max])
  return name === 'give_up_after' ? times([give_up_after]) : String(limits[name] ?? '')
}

/** The limits that can be set in a mode. An ordered gate always has one permit per key. @param {string} mode */
export const limitsOfMode = (mode) =>
  [...LIMITS, ...BREAKER].filter((name) => name !== 'concurrency' || !['ordered', 'halting'].includes(mode))

/** The attributes of a limit's input. @param {Limit} name */
export const limitInput = (name) => ({
  label: t(`gate.${name}`),
  pattern: isCount(name) ? '[0-9]{1,9}' : undefined,
  hint: name.endsWith('rate') ? t('gate.rate.hint') : isOfBreaker(name) ? t(`gate.${name}.hint`) : undefined,
})

/** @param {Limit} name */
const isCount = (name) => !/rate$|probe|give_up_after/.test(name)
/** @param {Limit} name @returns {name is typeof BREAKER[number]} */
const isOfBreaker = (name) => BREAKER.some((part) => part === name)

/**
 * Converts the texts of a form to limits. Empty fields are omitted, and 0 is kept.
 * @param {readonly Limit[]} names
 * @param {(name: Limit) => string} text
 */
export const parseLimits = (names, text) =>
  Object.fromEntries(
    names
      .filter((name) => text(name).trim())
      .map((name) => [name, isCount(name) ? Number(text(name)) : text(name).trim()]),
  )

/** Converts the texts of a form to the limits of a gate. @param {string} mode @param {(name: Limit) => string} text */
export function parseGateLimits(mode, text) {
  const [failures, probe, give_up_after] = BREAKER.map((name) => text(name).trim() || undefined)
  const [probe_initial, probe_max = probe_initial] = probe?.split(/\s*\.\.\s*/) ?? []
  const breaker = { failures: failures ? Number(failures) : undefined, probe_initial, probe_max, give_up_after }
  const others = limitsOfMode(mode).filter((name) => !isOfBreaker(name))
  return {
    ...parseLimits(others, text),
    ...((failures || probe || give_up_after) && { breaker }),
    ...MODES[/** @type {Mode} */ (mode)],
  }
}

/** The labels and values of the limits that are set. @param {Limits} limits @returns {[string, Content][]} */
export const limitItems = (limits = {}) =>
  /** @type {Limit[]} */ ([...LIMITS, 'weight', ...BREAKER])
    .filter((name) => limitText(limits, name))
    .map((name) => [t(`gate.${name}`), limitText(limits, name)])

/** Describes the limits of a gate or a key in one line. @param {Limits} limits */
export function describeLimits(limits) {
  const mode = modeOf(limits)
  return (
    [
      ...limitItems(limits).map((item) => item.join(' ')),
      ...(mode === 'execution' ? [] : [t(`gate.mode.${mode}`)]),
    ].join(' · ') || t('unlimited')
  )
}
