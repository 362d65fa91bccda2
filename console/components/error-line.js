// The one line that says why a run failed, and where.
import { plainText } from '../app/ansi.js'
import { html } from '../app/html.js'
import { displayMessage, t } from '../app/i18n.js'

/** @typedef {{error?: string, error_line?: string, error_origin?: ApiInput<'ErrorOrigin'>}} Failed */

/** Python names the error and its innermost frame last. Other languages name them first. */
export const PYTHON_TRACEBACK = /^Traceback \(most recent call last\)/m

/** The server chooses the line for runs and problems. Steps, attempts and alarms have only the whole error. @param {Failed} failure */
export function errorLine({ error, error_line }) {
  const lines = plainText(displayMessage(error_line || error))
    .trim()
    .split('\n')
  return lines[PYTHON_TRACEBACK.test(lines[0]) ? lines.length - 1 : 0]
}

/** @param {{failure: Failed}} props */
export function ErrorLine({ failure }) {
  const { file, line = 0, function: name } = failure.error_origin ?? {}
  const text = errorLine(failure) || t('error.none')
  return html`<p class="error-line" title=${text}>${text}</p>
    ${file && html`<p class="error-origin">${file}${line > 0 && `:${line}`}${name && ` · ${name}`}</p>`}`
}
