// Describes a job's schedule, previews a cron expression, and explains why a job is waiting.
import { get } from '../app/api.js'
import { html } from '../app/html.js'
import { dateTime, duration, parseDuration } from '../app/format.js'
import { displayMessage, language, serverText, t } from '../app/i18n.js'
import { Time } from './common.js'

/** @param {{spec?: any}} props */
export function Schedule({ spec = {} }) {
  // UTC is named too, because the expression would otherwise look like local time.
  if (spec.cron) return html`<code>${spec.cron.expression}</code> <span class="muted">${spec.cron.time_zone || 'UTC'}</span>`
  if (spec.repeat) return html`${t('every', { duration: duration(parseDuration(spec.repeat.interval)) })}${spec.repeat.count > 0 && ` × ${spec.repeat.count}`}`
  if (spec.trigger_time) return html`<${Time} at=${spec.trigger_time} />`
  return t(spec.trigger_delay ? 'schedule.delayed' : 'schedule.immediate')
}

/**
 * Fetches the next occurrences and a description of a cron expression. The server computes them with the scheduler's own code.
 * @param {any} cron @param {AbortSignal} [signal] @param {number} [count]
 */
export const previewCron = (cron, signal, count = 6) =>
  get('/v1/crons/preview', { 'cron.expression': cron.expression, 'cron.time_zone': cron.time_zone, 'cron.dst': cron.dst, count, language: language() }, signal)

/** @param {{preview: any}} props */
export const Occurrences = ({ preview }) => html`<div class="occurrences">
  <p class="cron-description">${preview.description}</p>
  <ol>${preview.instants.map((/** @type {any} */ occurrence) => html`<li><time datetime=${occurrence.time}>${occurrence.local_time.replace(/(\d)T(\d)/, '$1 $2')}</time> <span class="muted"><${Time} at=${occurrence.time} /></span></li>`)}</ol>
  ${!preview.instants.length && html`<p class="error-text">${t('never')}</p>`}
</div>`

const UTC_TIME = /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g

/** Converts the UTC times in a server's message to the browser's time zone. @param {string} text */
export const localTimes = (text) => text.replace(UTC_TIME, (at) => dateTime(at))

/** Returns why a job is waiting, in the user's language and time zone. @param {any} job */
export function waitReason({ why_waiting = '', waiting = {}, spec }) {
  const [since, until] = [waiting.since_time, waiting.until_time].map((at) => at && dateTime(at))
  const pause = [since, waiting.by, waiting.comment].filter(Boolean).join('，')
  const values = { group: spec.node_group, kind: spec.kind, since, until, pause, slots: waiting.slots ?? 0, busy: waiting.busy_slots ?? 0, ready: waiting.ready_runs || '–' }
  return serverText(`wait.${waiting.reason}`, localTimes(displayMessage(why_waiting)), values)
}
