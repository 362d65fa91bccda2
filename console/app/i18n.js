// Language selection and translation. The messages are in `locales/`.
import { signal } from '@preact/signals'
import en, { LIMIT_DESCRIPTIONS, REWORDED_MESSAGES } from '../locales/en.js'

/** @typedef {keyof typeof en} MessageKey */
/** @typedef {{field: string, description: string}} Violation */

const LANGUAGE_KEY = 'raftsman.language'
export const LANGUAGES = { en: 'English', 'zh-CN': '简体中文' }

/**
 * The active language. `server` translates the English texts that the API returns.
 * @type {import('@preact/signals').Signal<{language: keyof typeof LANGUAGES, messages: Record<MessageKey, string>,
 *   server?: typeof import('../locales/zh-server-messages.js')}>}
 */
const locale = signal({ language: 'en', messages: en })

/** @param {string} language */
export async function setLanguage(language, save = true) {
  if (save) localStorage.setItem(LANGUAGE_KEY, language)
  const chinese = language.startsWith('zh')
  const [zh, server] = chinese
    ? await Promise.all([import('../locales/zh.js'), import('../locales/zh-server-messages.js')])
    : []
  locale.value = { language: chinese ? 'zh-CN' : 'en', messages: zh?.default ?? en, server }
  document.documentElement.lang = locale.value.language
}

export const initLanguage = () => setLanguage(localStorage.getItem(LANGUAGE_KEY) ?? navigator.language, false)
export const language = () => locale.value.language

/** @param {MessageKey} key @param {Record<string, unknown>} [values] the values of the `{placeholders}` */
export function t(key, values = {}) {
  return interpolate(locale.value.messages[key] ?? key, values)
}

/** @param {string} text @param {Record<string, unknown>} values */
const interpolate = (text, values) => text.replace(/\{(\w+)\}/g, (_, name) => String(values[name] ?? ''))

/**
 * Translates a server message by its key. Returns `english` if there is no translation.
 * @param {string} key such as `alarm.dead_run` @param {string} english @param {Record<string, unknown>} [values]
 */
export function serverText(key, english, values = {}) {
  const text = locale.value.server?.default[key]
  return text ? interpolate(text, values) : english
}

/** The server's phrases for the state DEAD. The surrounding words keep a job's own error from matching. */
const DEAD_PHRASES =
  /(?<=\b(job|run) [\d./]+\)? )(is|became) dead|(is|are|become) (dead|DEAD)(?= \(no retries| and is not retried)/g

/** The console has one name for the states FAILED and DEAD. @param {string} message */
export const deadAsFailed = (message) => message.replace(DEAD_PHRASES, 'failed')

/**
 * Returns a wait reason, a run's error or a job log message for display. Only the beginning of a clause is replaced.
 * @param {string} message
 */
export const displayMessage = (message = '') =>
  deadAsFailed(message)
    .split(': ')
    .map((clause) => {
      const old = Object.keys(REWORDED_MESSAGES).find((start) => clause.startsWith(start))
      return old ? serverText(`line.${clause}`, REWORDED_MESSAGES[old] + clause.slice(old.length)) : clause
    })
    .join(': ')

/** Translates a warning or the reason for an exclusion in a cron preview. @param {string} english */
export const previewText = (english) => locale.value.server?.previewText(english) ?? english

/** Describes a cluster limit. @param {{name: string, meaning: string}} limit */
export const limitDescription = ({ name, meaning }) => serverText(`limit.${name}`, LIMIT_DESCRIPTIONS[name] ?? meaning)

/**
 * Returns the text of an API error. Outside English, that is the translated reason followed by the server's message.
 * @param {{reason?: string, message: string, violations?: Violation[]}} error
 */
export function errorText({ reason, message, violations = [] }) {
  const summary = serverText(`error.${reason}`, '')
  if (!summary) return message
  // The server's message only repeats the violations, which the caller shows in translation.
  return violations.length && violations.every(translatedViolation) ? summary : `${summary}（${message}）`
}

/** Describes why a field is invalid. A description without a translation stays in English. @param {Violation} violation */
export const violationText = (violation) => translatedViolation(violation) ?? violation.description

/** @param {Violation} violation */
const translatedViolation = ({ field, description }) => locale.value.server?.fieldError(field, description)

/**
 * Returns the label of an API enum value, such as `state.READY`. An unknown value from a newer server is shown in lower case.
 * @param {string} prefix @param {string | undefined} value
 */
export function enumLabel(prefix, value) {
  const known = /** @type {Record<string, string>} */ (locale.value.messages)
  return value ? (known[`${prefix}.${value}`] ?? value.toLowerCase().replaceAll('_', ' ')) : ''
}
