// Converts between the job form's text fields for a request and the job's payload.
import { compileRequest, HTTP_KIND } from '../app/http-request.js'
import { prettyJson, rawField } from '../app/raw-json.js'
import { t } from '../app/i18n.js'

/**
 * @typedef {{method: string, url: string, headers: string, body: string, bearer_token: string, user: string, password: string,
 *   success: string, follow_redirects: boolean, send_metadata: boolean, retry_statuses: string, expect_body: string,
 *   log_response: boolean}} RequestDraft `headers` holds one `Name: value` per line
 */
/** @typedef {import('../app/http-request.js').TextSource} TextSource */

/** @type {RequestDraft} */
export const EMPTY_REQUEST = {
  method: 'GET',
  url: '',
  headers: '',
  body: '',
  bearer_token: '',
  user: '',
  password: '',
  success: '',
  follow_redirects: false,
  send_metadata: false,
  retry_statuses: '',
  expect_body: '',
  log_response: false,
}

/** A reference to a parameter is spelled as in job files. */
const REFERENCE = /^\s*\{\s*(secret|param):(.*)\}\s*$/

/** @param {string} text @returns {TextSource} */
function sourceOf(text) {
  const [, kind, name] = REFERENCE.exec(text) ?? []
  return kind ? (kind === 'secret' ? { secret: name.trim() } : { param: name.trim() }) : text
}

/** @param {TextSource} [source] */
const formatSource = (source = '') =>
  typeof source === 'string' ? source : 'secret' in source ? `{secret: ${source.secret}}` : `{param: ${source.param}}`

/** Returns the name and the value of each header. A line without a colon has no value. @param {string} text */
const headerLines = (text) =>
  text
    .split('\n')
    .filter((line) => line.trim())
    .map((line) => line.split(/:(.*)/s, 2).map((part) => part.trim()))

/** @param {string} text */
const statusesOf = (text) => text.split(/[\s,]+/).filter(Boolean)

/** Whether the form has a body. A request keeps its typed body while another method hides it. @param {RequestDraft} draft */
export const takesBody = ({ method }) => method !== 'GET' && method !== 'HEAD'

/** @param {string} text */
function isJson(text) {
  try {
    return /^\s*[[{]/.test(text) && Boolean(JSON.parse(text))
  } catch {
    return false
  }
}

/** @param {RequestDraft} draft */
export function requestPayloadOf(draft) {
  const { method, url, body, bearer_token, user, password, follow_redirects, send_metadata } = draft
  return compileRequest({
    method,
    url,
    headers: Object.fromEntries(headerLines(draft.headers).map(([name, value = '']) => [name, sourceOf(value)])),
    ...(bearer_token && { bearer_token: sourceOf(bearer_token) }),
    ...((user || password) && { basic_auth: { user: sourceOf(user), password: sourceOf(password) } }),
    ...(body && takesBody(draft) && (isJson(body) ? { json: body } : { body })),
    success: statusesOf(draft.success),
    follow_redirects,
    send_metadata,
    retry_statuses: statusesOf(draft.retry_statuses),
    expect_body: draft.expect_body || undefined,
    log_response: draft.log_response,
  })
}

/**
 * Returns the form's fields for a stored job, if they give exactly its payload again. Any other request is edited as a payload.
 * @param {string} kind @param {string} [payload] @returns {RequestDraft | undefined}
 */
export function requestDraftOf(kind, payload = '') {
  if (kind !== HTTP_KIND) return undefined
  try {
    /** @type {import('../app/http-request.js').HttpRequest} */
    const request = JSON.parse(payload)
    const json = rawField(payload, ['json'])
    const headers = Object.entries(request.headers ?? {}).map(([name, value]) => `${name}: ${formatSource(value)}`)
    const draft = {
      method: request.method ?? '',
      url: request.url,
      headers: headers.join('\n'),
      body: json ? prettyJson(json) : (request.body ?? ''),
      bearer_token: formatSource(request.bearer_token),
      user: formatSource(request.basic_auth?.user),
      password: formatSource(request.basic_auth?.password),
      success: request.success?.join(', ') ?? '',
      follow_redirects: Boolean(request.follow_redirects),
      send_metadata: Boolean(request.send_metadata),
      retry_statuses: request.retry_statuses?.join(', ') ?? '',
      expect_body: request.expect_body ?? '',
      log_response: Boolean(request.log_response),
    }
    // A text area would turn a carriage return into a line feed, and a text field would drop both.
    const isEditable = !draft.body.includes('\r') && !/[\r\n]/.test(draft.expect_body)
    return requestPayloadOf(draft) === payload && isEditable ? draft : undefined
  } catch {
    return undefined
  }
}

/**
 * Describes the mistakes that the payload would hide, and the common ones, by the name of the form's field.
 * @param {RequestDraft} draft @param {string[]} secrets the names of the job's secret parameters @returns {Record<string, string>}
 */
export function requestErrors(draft, secrets) {
  /** @type {Record<string, string>} */
  const errors = {}
  const url = draft.url.trim()
  // The beginning of a URL that is still being typed is no mistake.
  const isBeginning = ['https://', 'http://'].some((scheme) => scheme.startsWith(url))
  if (!isBeginning && !/^https?:\/\/[^\s/?#@\\]+([/?#][^\s\\]*)?$/i.test(url)) errors.url = t('request.url.invalid')
  const lines = headerLines(draft.headers)
  const names = lines.map(([name]) => name.toLowerCase())
  if (lines.some(([, value], at) => value === undefined || names.indexOf(names[at]) < at))
    errors.headers = t('request.headers.invalid')
  for (const field of /** @type {const} */ (['success', 'retry_statuses']))
    if (!statusesOf(draft[field]).every((status) => /^[2-5](\d\d|xx)$/i.test(status)))
      errors[field] = t('request.success.invalid')
  const { bearer_token, user, password } = draft
  const values = [
    ...lines.map(([, value = '']) => ['headers', value]),
    ...Object.entries({ bearer_token, user, password }),
  ]
  for (const [field, text] of values) {
    const source = sourceOf(text)
    if (typeof source === 'string') {
      if (/\{\s*(secret|param):/.test(source)) errors[field] = t('request.reference.partial')
    } else if ('secret' in source && !secrets.includes(source.secret))
      errors[field] = t('env.no.secret', { name: source.secret })
  }
  return errors
}
