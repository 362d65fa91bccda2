// Describes a job's schedule, and previews a cron expression.
import { encodeSegment, get } from '../app/api.js'
import { html } from '../app/html.js'
import { dateTime, duration, parseDuration } from '../app/format.js'
import { language, previewText, t } from '../app/i18n.js'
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

/** A fixed offset such as `GMT+8`. A browser knows it only as `+08:00`. */
const OFFSET = /^(?:GMT|UTC)?([+-])(\d\d?):?(\d\d)?$/

/** The time zone of a cron schedule, under the name that a browser knows. @param {Api<'CronSchedule'>} [cron] */
export const cronZone = (cron) =>
  (cron?.time_zone || 'UTC').replace(
    OFFSET,
    (_, sign, hours, minutes = '00') => `${sign}${hours.padStart(2, '0')}:${minutes}`,
  )

/** Formats a time in the user's time zone and, if its clock differs, in the job's own. @param {string} at @param {Api<'Job'>} spec */
export function zonedTime(at, { cron }) {
  const [local, jobZone] = [dateTime(at), cron?.time_zone || 'UTC']
  try {
    const own = cron ? dateTime(at, cronZone(cron)) : local
    return own === local ? local : `${local} (${own} ${jobZone})`
  } catch {
    // The server can know a time zone that this browser does not.
    return local
  }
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
