// The public HTTP API, and nothing else: what a page does, a script can do.
import { signal } from '@preact/signals'

/**
 * What a proxy puts before all paths, such as `/scheduler`; empty without one. This file is `console/VERSION/app/api.js` below it.
 * Pages write their paths without it: it is added where they leave for the browser.
 */
export const PREFIX = new URL('../../..', import.meta.url).pathname.slice(0, -1)

/** A call that was refused, or got no answer. */
export class ApiError extends Error {
  /** @param {number} status @param {any} body */
  constructor(status, body) {
    const error = body?.error ?? {}
    super(error.message || `HTTP ${status}`)
    const details = error.details ?? []
    this.status = status
    /** @type {string} */
    this.reason = details.find((/** @type {any} */ d) => d.reason)?.reason ?? (status ? '' : 'UNREACHABLE')
    this.retryable = !status || details.some((/** @type {any} */ d) => d.metadata?.retryable === 'true')
    /** @type {{field: string, description: string}[]} */
    this.violations = details.flatMap((/** @type {any} */ d) => d.field_violations ?? [])
  }
}

/** How far the clock of this machine is behind the JobTracker's, in milliseconds. */
export const clockBehind = signal(0)
/** Whether there is a leader to ask; `live.js` knows. */
export const led = signal(true)
/** Whether the cluster wants to know who calls, and does not. */
export const stranger = signal(false)
/** Who calls; nothing until that is known. @type {import('@preact/signals').Signal<{asked?: boolean, name?: string, role?: string, rights?: string[], node_groups?: string[], kinds?: string[]} | null>} */
export const caller = signal(null)
/** Whether the last call reached the JobTracker. */
export const answered = signal(true)

/** Longer than a JobTracker looks for a leader. */
const LONGEST_CALL_MS = 15_000
/** How long a click is repeated before it is given up. */
const PATIENCE_MS = 45_000

/** @typedef {Record<string, string | number | boolean | string[] | null | undefined>} Query */

/** @param {Query} query */
export function queryText(query) {
  const text = new URLSearchParams()
  for (const [name, value] of Object.entries(query)) {
    if (Array.isArray(value)) for (const one of value) text.append(name, one)
    else if (value !== undefined && value !== null && value !== '') text.set(name, String(value))
  }
  return String(text) && `?${text}`
}

/** One part of a path. @param {string} text */
export const segment = (text) => encodeURIComponent(text)

/** The path of a job `42.0`, or of its run `42.0/3`. @param {string} id */
export function jobPath(id) {
  const [job, run] = id.split('/')
  return `/v1/jobs/${segment(job)}${run ? `/runs/${segment(run)}` : ''}`
}

/**
 * @param {string} method @param {string} url @param {unknown} [body]
 * @param {{signal?: AbortSignal, key?: string}} [how]
 * @returns {Promise<string>}
 */
async function call(method, url, body, { signal, key } = {}) {
  /** @type {Record<string, string>} */
  const headers = { accept: 'application/json' }
  if (body !== undefined) headers['content-type'] = 'application/json'
  if (key) headers['idempotency-key'] = key
  let response, text
  try {
    const late = AbortSignal.timeout(LONGEST_CALL_MS)
    response = await fetch(PREFIX + url, {
      method,
      headers,
      body: body === undefined ? undefined : typeof body === 'string' ? body : JSON.stringify(body),
      signal: signal ? AbortSignal.any([signal, late]) : late,
    })
    text = await response.text()
  } catch (error) {
    if (signal?.aborted) throw error
    // Who is only slow is not gone.
    if (/** @type {Error} */ (error).name !== 'TimeoutError') answered.value = false
    throw new ApiError(0, null)
  }
  const error = response.ok ? undefined : errorOf(response.status, text)
  answered.value = error?.reason !== 'UNREACHABLE'
  if (answered.peek()) noteClock(response.headers.get('date'))
  if (response.status === 401) stranger.value = true
  if (error) throw error
  return text
}

/** A proxy's own 502, 503 or 504 page means that the JobTracker did not respond. @param {number} status @param {string} text */
export function errorOf(status, text) {
  let body
  try {
    body = JSON.parse(text)
  } catch {
    // Only a JobTracker is certain to send JSON.
  }
  if (body?.error?.message) return new ApiError(status, body)
  return [502, 503, 504].includes(status) ? new ApiError(0, null) : new ApiError(status, { error: { message: text.slice(0, 500) } })
}

/** @param {string | null} date */
function noteClock(date) {
  const behind = date ? Date.parse(date) + 500 - Date.now() : 0
  // The header has whole seconds.
  const counts = Math.abs(behind) > 2000 ? Math.round(behind / 1000) * 1000 : 0
  if (Math.abs(counts - clockBehind.peek()) > 1000) clockBehind.value = counts
}

/** @param {string} path @param {Query} [query] @param {AbortSignal} [signal] @returns {Promise<any>} */
export const get = async (path, query = {}, signal) =>
  JSON.parse(await call('GET', path + queryText(query), undefined, { signal }))

/**
 * Reads what the cluster has; while nobody leads, what the asked JobTracker has.
 * @param {string} path @param {Query} [query] @param {AbortSignal} [signal]
 */
export const read = async (path, query, signal) => JSON.parse(await readText(path, query, signal))

/** The same before it is parsed: JavaScript would round the numbers of payloads. @param {string} path @param {Query} [query] @param {AbortSignal} [signal] */
export async function readText(path, query = {}, signal) {
  const stale = { ...query, consistency: 'STALE' }
  if (!led.peek()) return call('GET', path + queryText(stale), undefined, { signal })
  try {
    return await call('GET', path + queryText(query), undefined, { signal })
  } catch (error) {
    if (!(error instanceof ApiError) || error.reason !== 'NO_LEADER') throw error
    return call('GET', path + queryText(stale), undefined, { signal })
  }
}

export const freshKey = () => Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join('')

/**
 * Changes something, once: while a leader is missing the same request is sent again under the same key.
 * @param {string} path @param {unknown} [body] @param {string} [method] @param {string} [key] @returns {Promise<any>}
 */
export async function act(path, body = {}, method = 'POST', key = freshKey()) {
  const until = Date.now() + PATIENCE_MS
  for (let pause = 200; ; pause = Math.min(pause * 2, 2000)) {
    try {
      return JSON.parse(await call(method, path, method === 'DELETE' ? undefined : body, { key }))
    } catch (error) {
      if (!(error instanceof ApiError) || !error.retryable || Date.now() > until) throw error
      await new Promise((resume) => setTimeout(resume, pause))
    }
  }
}
