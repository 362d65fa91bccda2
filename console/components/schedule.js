// Describes a job's schedule, previews a cron expression, and explains why a job is waiting.
import { encodeSegment, get } from '../app/api.js'
import { html } from '../app/html.js'
import { dateTime, duration, parseDuration } from '../app/format.js'
import { displayMessage, language, previewText, serverText, t } from '../app/i18n.js'
import { Time } from './common.js'

/** @param {string} name */
export const calendarUrl = (name) => `/calendars/${encodeSegment(name)}`

/** @param {{spec?: Partial<Api<'Job'>>}} props */
export function Schedule({ spec = {} }) {
  if (spec.on_demand) return t('when.on_demand')
  // UTC is named too, because the expression would otherwise look like local time.
  if (spec.cron)
    return html`<code>
      ${spec.cron.expression}
    </code> <span class="muted">
        ${spec.cron.time_zone || 'UTC'}
        ${spec.cron.calendar && ` · ${spec.cron.calendar}`}
      </span>`
  if (spec.repeat)
    return html`${t(spec.repeat.fixed_delay ? 'fixed.delay.of' : 'every', { duration: duration(parseDuration(spec.repeat.interval)) })}
      ${spec.repeat.count > 0 && ` × ${spec.repeat.count}`}`
  if (spec.trigger_time) return html`<${Time} at=${spec.trigger_time} />`
  return t(spec.trigger_delay ? 'schedule.delayed' : 'schedule.immediate')
}

/** Whether a job has scheduled times that a backfill can fill. @param {Api<'Job'>} spec */
export const canBackfill = ({ cron, repeat, on_demand }) =>
  Boolean(cron || (repeat && !repeat.fixed_delay && !on_demand))

/**
 * Fetches the next occurrences and a description of a cron expression. The server computes them with the scheduler's own code.
 * @param {{cron?: ApiInput<'CronSchedule'>, start_time?: string, end_time?: string}} job
 * @param {AbortSignal} [signal]
 * @param {number} [count]
 */
export const previewCron = ({ cron, start_time, end_time }, signal, count = 6) =>
  get(
    '/v1/crons/preview',
    {
      'cron.expression': cron?.expression,
      'cron.time_zone': cron?.time_zone,
      'cron.dst': cron?.dst,
      'cron.calendar': cron?.calendar,
      'cron.shift': cron?.shift,
      start_time,
      end_time,
      count,
      language: language(),
    },
    signal,
  )

/** @param {{preview: Api<'PreviewCronResponse'>}} props */
export const Occurrences = ({ preview }) => html`<div class="occurrences">
  <p class="cron-description">${preview.description}</p>
  <ol>
    ${preview.instants.map(
      (occurrence) =>
        html`<li>
          <time datetime=${occurrence.time}>
            ${occurrence.local_time.replace(/(\d)T(\d)/, '$1 $2')}
          </time> <span class="muted">
            <${Time} at=${occurrence.time} />
          </span>
        </li>`,
    )}
  </ol>
  ${!preview.instants.length && html`<p class="error-text">${t('never')}</p>`}
  ${preview.warnings?.map((/** @type {string} */ warning) => html`<p class="banner warn">${previewText(warning)}</p>`)}
  ${
    preview.exclusions?.length > 0 &&
    html`<details>
      <summary>${t('cron.exclusions', { count: preview.exclusions.length })}</summary>
      <ul class="exclusions">${preview.exclusions.map(exclusion)}</ul>
    </details>`
  }
</div>`

/** @param {{date: string, reason: string, shifted_to?: string}} day */
const exclusion = ({ date, reason, shifted_to }) =>
  html`<li>
    <code>
      ${date}
    </code> <span>
      ${previewText(reason)}
    </span> <span class="muted">
      ${shifted_to ? t('cron.shifted', { date: shifted_to }) : t('cron.left.out')}
    </span>
  </li>`

const UTC_TIME = /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g

/** Converts the UTC times in a server's message to the chosen time zone. @param {string} text */
export const localTimes = (text) => text.replace(UTC_TIME, (at) => dateTime(at))

/** The values for a translated sentence about a gate. @param {Api<'GateWait'>} gate */
export const gateValues = ({ name, key = '', run_ids = [] }) => ({ gate: name, key: `"${key}"`, holder: run_ids[0] })

/** Removes the escapes from a key that a server's message quotes. @param {string} text @param {{key?: string}} [gate] */
export const withPlainKey = (text, { key = '' } = {}) => text.replace(JSON.stringify(key), () => `"${key}"`)

/** Describes what a parked run is waiting for. @param {Api<'Parked'>} parked */
export const parkedText = ({ name, signal, until_time }) =>
  t(signal ? 'parked.signal' : name ? 'parked.wait' : 'parked.snooze', { name, signal, time: dateTime(until_time) })

/**
 * Returns why a job is waiting, in the user's language and time zone.
 * @param {Omit<Api<'StoredJob'>, 'waiting'> & {waiting?: Partial<Api<'Waiting'>>}} job
 */
export function waitReason({ why_waiting = '', waiting = {}, spec, run }) {
  if (run?.parked && run.state === 'WAITING' && waiting.reason !== 'SUSPENDED') return parkedText(run.parked)
  if (spec.on_demand && waiting.reason === 'NOT_DUE' && !waiting.until_time) return t('on.demand.hint')
  const [since, until] = [waiting.since_time, waiting.until_time].map((at) => at && dateTime(at))
  const pause = [since, waiting.by, waiting.comment].filter(Boolean).join('，')
  const values = {
    group: spec.node_group,
    kind: spec.kind,
    since,
    until,
    pause,
    slots: waiting.slots ?? 0,
    busy: waiting.busy_slots ?? 0,
    ready: waiting.ready_runs || '–',
  }
  // A run at a gate has the reason SLOTS_BUSY, even if slots are free. Its sentence quotes the key, which must not be reworded.
  if (waiting.gate)
    return serverText(
      `wait.${waiting.gate.code}`,
      withPlainKey(why_waiting, waiting.gate).replace(/(?<=start is at )\S+$/, localTimes),
      gateValues(waiting.gate),
    )
  return serverText(`wait.${waiting.reason}`, localTimes(displayMessage(why_waiting)), values)
}
