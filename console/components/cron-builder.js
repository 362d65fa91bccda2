// Builds a cron expression by choices, and reads back those that choices can make.
import { html } from '../app/html.js'
import { language, t } from '../app/i18n.js'

const DAYS = ['MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT', 'SUN']
const STEPS = [1, 2, 3, 5, 10, 15, 20, 30]
const EACH = /** @type {const} */ (['minute', 'hour', 'day', 'week', 'month'])

/** @typedef {{each: typeof EACH[number], step: number, minute: number, time: string, days: string[], day: string}} Choice `day` of the month may be `L` */

const FIRST = /** @type {Choice} */ ({ each: 'day', step: 5, minute: 0, time: '02:00', days: DAYS.slice(0, 5), day: '1' })

/** `MON-FRI,SUN` as days. @param {string} field */
function daysOf(field) {
  const days = field.split(',').flatMap((part) => {
    const [from, to = from] = part.split('-').map((day) => DAYS.indexOf(day))
    return from < 0 || to < from ? [''] : DAYS.slice(from, to + 1)
  })
  return days.includes('') ? [] : days
}

/** What an expression was made of; nothing if it says more than choices can. @param {string} expression @returns {Choice | undefined} */
export function chosen(expression) {
  const fields = expression.trim().toUpperCase().split(/\s+/)
  // Five fields have no seconds.
  if (fields.length === 5) fields.unshift('0')
  const [second, minute, hour, day, month, weekday] = fields.map((field) => (field === '?' ? '*' : field))
  if (fields.length !== 6 || second !== '0' || month !== '*') return undefined
  const number = (/** @type {string} */ field, /** @type {number} */ most) => /^\d{1,2}$/.test(field) && Number(field) <= most
  const daily = day === '*' && weekday === '*'
  const step = minute === '*' ? 1 : Number(/^(?:0|\*)\/(\d+)$/.exec(minute)?.[1])
  if (daily && hour === '*' && STEPS.includes(step)) return { ...FIRST, each: 'minute', step }
  if (!number(minute, 59)) return undefined
  if (daily && hour === '*') return { ...FIRST, each: 'hour', minute: Number(minute) }
  if (!number(hour, 23)) return undefined
  const time = `${hour.padStart(2, '0')}:${minute.padStart(2, '0')}`
  if (daily) return { ...FIRST, each: 'day', time }
  if (day === '*' && daysOf(weekday).length) return { ...FIRST, each: 'week', time, days: daysOf(weekday) }
  if (weekday === '*' && (day === 'L' || (number(day, 31) && Number(day) > 0))) return { ...FIRST, each: 'month', time, day: day === 'L' ? day : String(Number(day)) }
  return undefined
}

/** @param {Choice} choice */
export function built({ each, step, minute, time, days, day }) {
  const [hour, of] = time.split(':').map(Number)
  const workdays = DAYS.slice(0, 5)
  const named = DAYS.filter((one) => days.includes(one))
  switch (each) {
    case 'minute':
      return step === 1 ? '0 * * * * ?' : `0 0/${step} * * * ?`
    case 'hour':
      return `0 ${minute} * * * ?`
    case 'day':
      return `0 ${of} ${hour} * * ?`
    case 'week':
      return `0 ${of} ${hour} ? * ${named.join() === workdays.join() ? 'MON-FRI' : named.join()}`
    case 'month':
      return `0 ${of} ${hour} ${day} * ?`
  }
}

/** @param {{expression: string, onChange: (expression: string) => void}} props */
export function Builder({ expression, onChange }) {
  const now = chosen(expression)
  /** @param {Partial<Choice>} change */
  const choose = (change) => onChange(built({ ...(now ?? FIRST), ...change }))
  /** @param {string} label @param {any} input */
  const field = (label, input) => html`<label class="filter"><span>${label}</span>${input}</label>`
  /** @param {string | number} value @param {(string | number)[]} values @param {(value: string) => void} take @param {(value: string | number) => string} [text] */
  const select = (value, values, take, text = String) => html`<select onChange=${(/** @type {any} */ e) => take(e.target.value)}>${values.map((one) => html`<option value=${one} selected=${one === value}>${text(one)}</option>`)}</select>`
  // 1 January 2024 was a Monday.
  const weekday = new Intl.DateTimeFormat(language(), { weekday: 'short', timeZone: 'UTC' })
  const monthdays = [...Array.from({ length: 31 }, (_, day) => String(day + 1)), 'L']
  return html`<div class="filters builder" role="group" aria-label=${t('builder')}>
    ${field(t('each'), html`<select onChange=${(/** @type {any} */ e) => e.target.value && choose({ each: e.target.value })}>
      ${!now && html`<option value="" selected>${t('each.own')}</option>`}
      ${EACH.map((each) => html`<option value=${each} selected=${now?.each === each}>${t(`each.${each}`)}</option>`)}</select>`)}
    ${now?.each === 'minute' && field(t('each.step'), select(now.step, STEPS, (step) => choose({ step: Number(step) })))}
    ${now?.each === 'hour' && field(t('at.minute'), select(now.minute, Array.from({ length: 60 }, (_, minute) => minute), (minute) => choose({ minute: Number(minute) })))}
    ${now?.each === 'month' && field(t('at.day'), select(now.day, monthdays, (day) => choose({ day }), (day) => (day === 'L' ? t('last.day') : String(day))))}
    ${now && ['day', 'week', 'month'].includes(now.each) && field(t('at.time'), html`<input type="time" required value=${now.time} onChange=${(/** @type {any} */ e) => e.target.value && choose({ time: e.target.value })} />`)}
    ${now?.each === 'week' && html`<span class="segments">${DAYS.map((day, index) => {
      const has = now.days.includes(day)
      const days = has ? now.days.filter((one) => one !== day) : [...now.days, day]
      return html`<button type="button" aria-pressed=${has ? 'true' : 'false'} disabled=${!days.length} onClick=${() => choose({ days })}>${weekday.format(Date.UTC(2024, 0, index + 1))}</button>`
    })}</span>`}
  </div>`
}
