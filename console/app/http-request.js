// Compiles the request of a job that calls a URL, exactly as `src/domain/http_request` does. The server validates it.
import { canonicalJson } from './raw-json.js'

export const HTTP_KIND = 'raftsman.http'

/** @typedef {string | {secret: string} | {param: string}} TextSource */
/**
 * @typedef {{method?: string, url: string, headers?: Record<string, TextSource>, bearer_token?: TextSource,
 *   basic_auth?: {user: TextSource, password: TextSource}, body?: string, json?: string, success?: (string | number)[],
 *   follow_redirects?: boolean, send_metadata?: boolean, retry_statuses?: (string | number)[], expect_body?: string,
 *   log_response?: boolean}} HttpRequest `json` is the text of a JSON value, which keeps its digits
 */

/** Returns the classes and then the statuses outside them. @param {(string | number)[]} patterns */
function sortedStatuses(patterns) {
  const all = [...new Set(patterns.map((pattern) => String(pattern).toLowerCase()))].sort()
  const classes = all.filter((pattern) => !/^\d+$/.test(pattern))
  const statuses = all.filter((pattern) => /^\d+$/.test(pattern) && !classes.includes(`${pattern[0]}xx`))
  return [...classes, ...statuses.map(Number)]
}

/** Returns the payload of a request. @param {HttpRequest} request */
export function compileRequest({ method, url, headers = {}, basic_auth, body, json, success = [], ...others }) {
  const text = JSON.stringify
  const lines = Object.entries(headers).map(([name, value]) => [
    name.toLowerCase(),
    typeof value === 'string' ? value.replace(/^[ \t]+|[ \t]+$/g, '') : value,
  ])
  const [successes, retried] = [success, others.retry_statuses ?? []].map(sortedStatuses)
  const fields = {
    method: text(method?.toUpperCase() || ((body ?? json) === undefined ? 'GET' : 'POST')),
    url: text(url.trim()),
    headers: lines.length > 0 && canonicalJson(text(Object.fromEntries(lines))),
    bearer_token: text(others.bearer_token),
    basic_auth: basic_auth && text({ user: basic_auth.user, password: basic_auth.password }),
    body: text(body ?? undefined),
    json: json && canonicalJson(json),
    success: successes.some((pattern) => pattern !== '2xx') && text(successes),
    follow_redirects: others.follow_redirects && 'true',
    send_metadata: others.send_metadata && 'true',
    retry_statuses: retried.length > 0 && text(retried),
    expect_body: text(others.expect_body ?? undefined),
    log_response: others.log_response && 'true',
  }
  const members = Object.entries(fields).filter(([, value]) => value)
  return `{${members.map(([name, value]) => `"${name}":${value}`).join(',')}}`
}

/** Returns the method and the URL without its query, if the job is a request. @param {string} kind @param {string} [payload] */
export function requestSummary(kind, payload = '') {
  if (kind !== HTTP_KIND) return undefined
  try {
    const { method, url, body, json } = JSON.parse(payload)
    const implied = typeof body === 'string' || json !== undefined ? 'POST' : 'GET'
    return `${method?.toUpperCase() || implied} ${url.trim().split(/[?#]/)[0]}`
  } catch {
    return undefined
  }
}
