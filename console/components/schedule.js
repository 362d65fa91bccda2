// When a job runs, in a few words, what an expression means, and why a job waits.
import { get } from '../app/api.js'
import { html } from '../app/html.js'
import { dateTime, span, spanMs } from '../app/format.js'
import { language, said, t } from '../app/i18n.js'
import { Time } from './common.js'

/** @param {{spec?: any}} props */
export function Schedule({ spec = {} }) {
  // Without its zone UTC would look like the reader's own time.
  if (spec.cron) return html`<code>${spec.cron.expression}</code> <span class="faint">${spec.cron.time_zone || 'UTC'}</span>`
  if (spec.repeat) return html`${t('every', { span: span(spanMs(spec.repeat.interval)) })}${spec.repeat.count > 0 && ` × ${spec.repeat.count}`}`
  if (spec.trigger_time) return html`<${Time} at=${spec.trigger_time} />`
  return t(spec.trigger_delay ? 'once.later' : 'once')
}

/** The next instants and the expression in words, by the code that schedules. @param {any} cron @param {AbortSignal} [signal] @param {number} [count] */
export const preview = (cron, signal, count = 6) =>
  get('/v1/crons/preview', { 'cron.expression': cron.expression, 'cron.time_zone': cron.time_zone, 'cron.dst': cron.dst, count, language: language() }, signal)

/** @param {{answer: any}} props */
export const Instants = ({ answer }) => html`<div class="instants">
  <p class="said">${answer.description}</p>
  <ol>${answer.instants.map((/** @type {any} */ instant) => html`<li><time datetime=${instant.time}>${instant.local_time.replace(/(\d)T(\d)/, '$1 $2')}</time> <span class="faint"><${Time} at=${instant.time} /></span></li>`)}</ol>
  ${!answer.instants.length && html`<p class="trouble">${t('never')}</p>`}
</div>`

/** Why a job waits, in the reader's words. @param {any} job */
export function whyWaits({ why_waiting = '', waiting = {}, spec }) {
  const [since, until] = [waiting.since_time, waiting.until_time].map((at) => at && dateTime(at))
  const held = [since, waiting.by, waiting.comment].filter(Boolean).join('，')
  const values = { group: spec.node_group, kind: spec.kind, since, until, held, slots: waiting.slots ?? 0, busy: waiting.busy_slots ?? 0, ready: waiting.ready_runs || '–' }
  return said(`wait.${waiting.reason}`, why_waiting, values)
}
