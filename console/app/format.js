// How times, spans, amounts and payloads are written.
import { language } from './i18n.js'

const UNITS = /** @type {const} */ ([['day', 86_400_000], ['hour', 3_600_000], ['minute', 60_000], ['second', 1000]])

/** `3 min. ago`, `in 8 sec.` @param {number} at @param {number} now */
export function relative(at, now) {
  const distance = at - now
  const [unit, size] = UNITS.find(([, size]) => Math.abs(distance) >= size) ?? UNITS[3]
  const format = new Intl.RelativeTimeFormat(language(), { numeric: 'auto', style: 'short' })
  // "Tomorrow" and "yesterday" name calendar days, not multiples of 24 hours.
  return format.format(unit === 'day' ? calendarDay(at) - calendarDay(now) : Math.trunc(distance / size), unit)
}

/** The number of the day in the browser's time zone, counted from 1970. @param {number} at */
const calendarDay = (at) => Math.floor((at - new Date(at).getTimezoneOffset() * 60_000) / 86_400_000)

/** @param {string | number} at */
export const clock = (at, seconds = true) =>
  new Date(at).toLocaleTimeString(language(), { hour: '2-digit', minute: '2-digit', second: seconds ? '2-digit' : undefined, hour12: false })

/** @param {string | number} at */
export const dateTime = (at) =>
  new Date(at).toLocaleString(language(), { dateStyle: 'medium', timeStyle: 'medium', hour12: false })

/** What a time field says, as the API takes it. @param {string} local */
export const instant = (local) => (local && !Number.isNaN(Date.parse(local)) ? new Date(local).toISOString() : undefined)

const SPANS = /** @type {Record<string, number>} */ ({ ms: 1, s: 1000, m: 60_000, min: 60_000, h: 3_600_000, d: 86_400_000 })

/** `1m30s` of the API in milliseconds. @param {string | undefined} text */
export function spanMs(text) {
  let sum = 0
  for (const [, number, unit] of (text ?? '').matchAll(/([\d.]+)\s*([a-z]+)/g)) sum += Number(number) * (SPANS[unit] ?? 0)
  return sum
}

/** The greater unit, and the smaller one unless it is 0. @param {number} great @param {string} unit @param {number} small @param {string} less */
const both = (great, unit, small, less) => (small ? `${great} ${unit} ${small} ${less}` : `${great} ${unit}`)

/** @param {number} ms */
export function span(ms) {
  if (ms < 0) return '0 ms'
  if (ms < 1000) return `${Math.round(ms)} ms`
  if (ms < 60_000) return `${(ms / 1000).toFixed(ms < 10_000 ? 1 : 0)} s`
  if (ms < 3_600_000) return both(Math.floor(ms / 60_000), 'min', Math.floor((ms % 60_000) / 1000), 's')
  if (ms < 172_800_000) return both(Math.floor(ms / 3_600_000), 'h', Math.floor((ms % 3_600_000) / 60_000), 'min')
  return `${Math.round(ms / 86_400_000)} d`
}

/** @param {number} amount */
export const number = (amount) => new Intl.NumberFormat(language(), { maximumFractionDigits: amount < 10 ? 1 : 0 }).format(amount)

/** @param {number} amount */
export const short = (amount) =>
  new Intl.NumberFormat(language(), { notation: 'compact', maximumFractionDigits: 1 }).format(amount)

/** @param {number} size */
export function bytes(size) {
  const step = Math.min(4, size < 1 ? 0 : Math.floor(Math.log2(size) / 10))
  return `${(size / 1024 ** step).toFixed(step && size / 1024 ** step < 100 ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][step]}`
}

/** A value in the unit that the API tells. @param {number} value @param {string} [unit] */
export const inUnit = (value, unit) =>
  unit === 'ms' || unit === 'MILLISECONDS' ? span(value) : unit === 'bytes' || unit === 'BYTES' ? bytes(value) : short(value)

const TOKENS = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g

/** The text of one field of an answer, digit by digit as it came. @param {string} text @param {string[]} fields */
export function exact(text, fields) {
  const tokens = new RegExp(TOKENS)
  const next = () => tokens.exec(text)?.[0] ?? ''
  const skip = () => {
    let depth = 0
    do {
      const token = next()
      if (!token) return
      if (token === '{' || token === '[') depth += 1
      if (token === '}' || token === ']') depth -= 1
    } while (depth > 0)
  }
  next()
  for (let wanted = 0; ; ) {
    const name = next()
    if (!name.startsWith('"')) return undefined
    next()
    if (JSON.parse(name) !== fields[wanted]) skip()
    else if (++wanted === fields.length) {
      const start = tokens.lastIndex
      skip()
      return text.slice(start, tokens.lastIndex).trim()
    } else {
      next()
      continue
    }
    if (next() !== ',') return undefined
  }
}

/** JSON with lines and indents; digits, order and texts stay. A text comes without its quotes. @param {string} json */
export function pretty(json) {
  if (json.startsWith('"')) return JSON.parse(json)
  let [depth, out, last] = [0, '', '']
  const line = () => `\n${'  '.repeat(depth)}`
  for (const [token] of json.matchAll(TOKENS)) {
    const opened = last === '{' || last === '['
    if (token === '}' || token === ']') {
      depth -= 1
      out += opened ? token : line() + token
    } else if (token === ',' || token === ':') {
      out += token === ':' ? ': ' : ','
    } else {
      out += (opened || last === ',' ? line() : '') + token
      if (token === '{' || token === '[') depth += 1
    }
    last = token
  }
  return out
}
