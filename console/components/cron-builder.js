// A form that builds a cron expression from drop-downs, and parses the expressions that it can represent.
import { html } from '../app/html.js'
import { language, t } from '../app/i18n.js'

const DAYS = ['MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT', 'SUN']
const STEPS = [1, 2, 3, 5, 10, 15, 20, 30]
const FREQUENCIES = /** @type {const} */ (['minute', 'hour', 'day', 'week', 'month'])

/**
 * @typedef {{frequency: typeof FREQUENCIES[number], step: number, minute: number, time: string, days: string[], day:
 *   string}} CronForm `day` is the day of the month, or `L`
 */

const DEFAULT_FORM = /** @type {CronForm} */ ({
  frequency: 'day',
  step: 5,
  minute: 0,
  time: '02:00',
  days: DAYS.slice(0, 5),
  day: '1',
})

/** Expands a weekday field such as `MON-FRI,SUN` into a list of days. @param {string} field */
function daysOf(field) {
  const days = field.split(',').flatMap((part) => {
    const [from, to = from] = part.split('-').map((day) => DAYS.indexOf(day))
    return from < 0 || to < from ? [''] : DAYS.slice(from, to + 1)
  })
  return days.includes('') ? [] : days
}

/**
 * Parses an expression into form values. Returns undefined if the form cannot represent it.
 * @param {string} expression @returns {CronForm | undefined}
 */
export function parseExpression(expression) {
  const fields = expression.trim().toUpperCase().split(/\s+/)
  // Five fields have no seconds.
  if (fields.length === 5) fields.unshift('0')
  const [second, minute, hour, day, month, weekday] = fields.map((field) => (field === '?' ? '*' : field))
  if (fields.length !== 6 || second !== '0' || month !== '*') return undefined
  const isNumberUpTo = (/** @type {string} */ field, /** @type {number} */ max) =>
    /^\d{1,2}$/.test(field) && Number(field) <= max
  const daily = day === '*' && weekday === '*'
  const step = minute === '*' ? 1 : Number(/^(?:0|\*)\/(\d+)$/.exec(minute)?.[1])
  if (daily && hour === '*' && STEPS.includes(step)) return { ...DEFAULT_FORM, frequency: 'minute', step }
  if (!isNumberUpTo(minute, 59)) return undefined
  if (daily && hour === '*') return { ...DEFAULT_FORM, frequency: 'hour', minute: Number(minute) }
  if (!isNumberUpTo(hour, 23)) return undefined
  const time = `${hour.padStart(2, '0')}:${minute.padStart(2, '0')}`
  if (daily) return { ...DEFAULT_FORM, frequency: 'day', time }
  if (day === '*' && daysOf(weekday).length) return { ...DEFAULT_FORM, frequency: 'week', time, days: daysOf(weekday) }
  if (weekday === '*' && (day === 'L' || (isNumberUpTo(day, 31) && Number(day) > 0)))
    return { ...DEFAULT_FORM, frequency: 'month', time, day: day === 'L' ? day : String(Number(day)) }
  return undefined
}

/** Returns the five fields of a crontab line. @param {CronForm} choice */
export function buildExpression({ frequency, step, minute, time, days, day }) {
  const [hour, minuteOfHour] = time.split(':').map(Number)
  const workdays = DAYS.slice(0, 5)
  const ordered = DAYS.filter((item) => days.includes(item))
  switch (frequency) {
    case 'minute':
      return step === 1 ? '* * * * *' : `*/${step} * * * *`
    case 'hour':
      return `${minute} * * * *`
    case 'day':
      return `${minuteOfHour} ${hour} * * *`
    case 'week':
      return `${minuteOfHour} ${hour} * * ${ordered.join() === workdays.join() ? 'MON-FRI' : ordered.join()}`
    case 'month':
      return `${minuteOfHour} ${hour} ${day} * *`
  }
}

/** @param {{expression: string, onChange: (expression: string) => void}} props */
export function CronBuilder({ expression, onChange }) {
  const form = parseExpression(expression)
  /** @param {Partial<CronForm>} change */
  const choose = (change) => onChange(buildExpression({ ...(form ?? DEFAULT_FORM), ...change }))
  /** @param {string} label @param {Content} input */
  const field = (label, input) => html`<label class="filter"><span>${label}</span>${input}</label>`
  /**
   * @param {string | number} value
   * @param {(string | number)[]} values
   * @param {(value: string) => void} onSelect
   * @param {(value: string | number) => string} [text]
   */
  const select = (value, values, onSelect, text = String) =>
    html`<select onChange=${(/** @type {ControlEvent} */ e) => onSelect(e.target.value)}>
      ${values.map((item) => html`<option value=${item} selected=${item === value}>${text(item)}</option>`)}
    </select>`
  // 1 January 2024 was a Monday.
  const weekday = new Intl.DateTimeFormat(language(), { weekday: 'short', timeZone: 'UTC' })
  const monthdays = [...Array.from({ length: 31 }, (_, day) => String(day + 1)), 'L']
  return html`<div class="filters builder" role="group" aria-label=${t('builder')}>
    ${field(
      t('frequency'),
      html`<select
        onChange=${(/** @type {ControlEvent} */ e) =>
          e.target.value &&
          choose({ frequency: /** @type {NonNullable<typeof form>['frequency']} */ (e.target.value) })}>
        ${!form && html`<option value="" selected>${t('frequency.custom')}</option>`}
        ${FREQUENCIES.map(
          (frequency) =>
            html`<option value=${frequency} selected=${form?.frequency === frequency}>${t(`frequency.${frequency}`)}</option>`,
        )}
      </select>`,
    )}
    ${
      form?.frequency === 'minute' &&
      field(
        t('frequency.step'),
        select(form.step, STEPS, (step) => choose({ step: Number(step) })),
      )
    }
    ${
      form?.frequency === 'hour' &&
      field(
        t('minute'),
        select(
          form.minute,
          Array.from({ length: 60 }, (_, minute) => minute),
          (minute) => choose({ minute: Number(minute) }),
        ),
      )
    }
    ${
      form?.frequency === 'month' &&
      field(
        t('day.of.month'),
        select(
          form.day,
          monthdays,
          (day) => choose({ day }),
          (day) => (day === 'L' ? t('last.day') : String(day)),
        ),
      )
    }
    ${
      form &&
      ['day', 'week', 'month'].includes(form.frequency) &&
      field(
        t('time.of.day'),
        html`<input
          type="time"
          required
          value=${form.time}
          onChange=${(/** @type {ControlEvent} */ e) => e.target.value && choose({ time: e.target.value })} />`,
      )
    }
    ${
      form?.frequency === 'week' &&
      html`<span class="segments">${DAYS.map((day, index) => {
        const selected = form.days.includes(day)
        const days = selected ? form.days.filter((item) => item !== day) : [...form.days, day]
        return html`<button
          type="button"
          aria-pressed=${selected ? 'true' : 'false'}
          disabled=${!days.length}
          onClick=${() => choose({ days })}>
          ${weekday.format(Date.UTC(2024, 0, index + 1))}
        </button>`
      })}</span>`
    }
  </div>`
}
