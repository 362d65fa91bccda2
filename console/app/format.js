// Formats times, durations, numbers and payloads.
import { language } from './i18n.js'

const UNITS = /** @type {const} */ ([
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1000],
])

/** Formats a relative time, such as `3 min. ago` or `in 8 sec.` @param {number} at @param {number} now */
export function relativeTime(at, now) {
  const distance = at - now
  const [unit, size] = UNITS.find(([, size]) => Math.abs(distance) >= size) ?? UNITS[3]
  const format = new Intl.RelativeTimeFormat(language(), { numeric: 'auto', style: 'short' })
  // "Tomorrow" and "yesterday" name calendar days, not multiples of 24 hours.
  return format.format(unit === 'day' ? calendarDay(at) - calendarDay(now) : Math.trunc(distance / size), unit)
}

/** The number of the day in the browser's time zone, counted from 1970. @param {number} at */
const calendarDay = (at) => Math.floor((at - new Date(at).getTimezoneOffset() * 60_000) / 86_400_000)

/** @param {string | number} at */
export const timeOfDay = (at, seconds = true) =>
  new Date(at).toLocaleTimeString(language(), {
    hour: '2-digit',
    minute: '2-digit',
    second: seconds ? '2-digit' : undefined,
    hour12: false,
  })

/** @param {string | number} at */
export const dateTime = (at) =>
  new Date(at).toLocaleString(language(), { dateStyle: 'medium', timeStyle: 'medium', hour12: false })

/** Converts the value of a datetime-local input to an RFC 3339 timestamp for the API. @param {string} local */
export const toTimestamp = (local) =>
  local && !Number.isNaN(Date.parse(local)) ? new Date(local).toISOString() : undefined

/** Converts a time to the value of a datetime-local input in the browser's time zone. @param {string | number} at */
export function toLocalInput(at) {
  const date = new Date(at)
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19)
}

/** Returns the range from 18:00 yesterday to 09:00 today in the browser's time zone. @param {number} now */
export function lastNight(now) {
  const today = new Date(now)
  const at = (/** @type {number} */ days, /** @type {number} */ hour) =>
    new Date(today.getFullYear(), today.getMonth(), today.getDate() + days, hour).getTime()
  return { from: at(-1, 18), to: at(0, 9) }
}

/** Names the browser's time zone, in which the console shows all times, such as `Asia/Shanghai (UTC+08:00)`. */
export function timeZone() {
  const format = new Intl.DateTimeFormat('en', { timeZoneName: 'longOffset' })
  const name = format.resolvedOptions().timeZone
  const offset = format
    .formatToParts()
    .find((part) => part.type === 'timeZoneName')
    ?.value.replace('GMT', 'UTC')
  return name === 'UTC' ? name : `${name} (${offset})`
}

const UNIT_MS = /** @type {Record<string, number>} */ ({
  ms: 1,
  s: 1000,
  m: 60_000,
  min: 60_000,
  h: 3_600_000,
  d: 86_400_000,
})

/** Parses an API duration such as `1m30s` into milliseconds. @param {string | undefined} text */
export function parseDuration(text) {
  let sum = 0
  for (const [, number, unit] of (text ?? '').matchAll(/([\d.]+)\s*([a-z]+)/g))
    sum += Number(number) * (UNIT_MS[unit] ?? 0)
  return sum
}

/**
 * Formats a value in two units, and omits the minor one if it is 0.
 * @param {number} major @param {string} majorUnit @param {number} minor @param {string} minorUnit
 */
const twoUnits = (major, majorUnit, minor, minorUnit) =>
  minor ? `${major} ${majorUnit} ${minor} ${minorUnit}` : `${major} ${majorUnit}`

/** @param {number} ms */
export function duration(ms) {
  if (ms < 0) return '0 ms'
  if (ms < 1000) return `${Math.round(ms)} ms`
  if (ms < 60_000) return `${(ms / 1000).toFixed(ms < 10_000 ? 1 : 0)} s`
  if (ms < 3_600_000) return twoUnits(Math.floor(ms / 60_000), 'min', Math.floor((ms % 60_000) / 1000), 's')
  if (ms < 172_800_000) return twoUnits(Math.floor(ms / 3_600_000), 'h', Math.floor((ms % 3_600_000) / 60_000), 'min')
  return `${Math.round(ms / 86_400_000)} d`
}

/** @param {number} amount */
export const number = (amount) =>
  new Intl.NumberFormat(language(), { maximumFractionDigits: amount < 10 ? 1 : 0 }).format(amount)

/** @param {number} amount */
export const compact = (amount) =>
  new Intl.NumberFormat(language(), { notation: 'compact', maximumFractionDigits: 1 }).format(amount)

/** @param {number} size */
export function bytes(size) {
  const step = Math.min(4, size < 1 ? 0 : Math.floor(Math.log2(size) / 10))
  return `${(size / 1024 ** step).toFixed(step && size / 1024 ** step < 100 ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][step]}`
}

/** Formats a value in the unit that the API reports. @param {number} value @param {string} [unit] */
export const inUnit = (value, unit) =>
  unit === 'ms' || unit === 'MILLISECONDS'
    ? duration(value)
    : unit === 'bytes' || unit === 'BYTES'
      ? bytes(value)
      : compact(value)

const TOKENS = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g

/**
 * Returns the raw JSON text of the field at a path, without parsing it, so that numbers keep every digit.
 * @param {string} text @param {string[]} fields
 */
export function rawField(text, fields) {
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
  for (let matched = 0; ; ) {
    const name = next()
    if (!name.startsWith('"')) return undefined
    next()
    if (JSON.parse(name) !== fields[matched]) skip()
    else if (++matched === fields.length) {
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

/**
 * Pretty-prints JSON without changing numbers, key order or strings. A top-level string is returned without its quotes.
 * @param {string} json
 */
export function prettyJson(json) {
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
