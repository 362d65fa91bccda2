// The controls of the job form. Each is bound to a field of the draft, and shows the API's validation errors for its job field.
import { html } from '../app/html.js'
import { clockChangeNote } from '../app/format.js'
import { violationText } from '../app/i18n.js'

/** @typedef {import('./job-draft.js').Draft} Draft */
/** @typedef {ReturnType<typeof formControls>} Controls */

export const DURATION_PATTERN = '[0-9.]+ *(ms|s|m|min|h|d|w)( *[0-9.]+ *(ms|s|m|min|h|d))*'

/** The words that job files use for the job's fields. A label shows its word, unless it is the same. @type {Record<string, string>} */
const FILE_KEYS = {
  task_id: 'name',
  node_group: 'group',
  kind: 'kind',
  command: 'command',
  url: 'http',
  shell: 'shell',
  env: 'env',
  dir: 'dir',
  'cron.expression': 'cron',
  'cron.time_zone': 'tz',
  'repeat.interval': 'every',
  'retry.retries_max': 'retries',
  retry: 'backoff',
  run_timeout: 'timeout',
  misfire: 'misfire',
  close_failures: 'close_failures',
  failure_handler: 'failure_handler',
  reclaims_max: 'reclaims_max',
  rely_on_previous_cycle: 'allow_overlap',
}

/** The fields of the API whose errors a control shows, besides the one with its name. @type {Record<string, string[]>} */
const OTHER_PATHS = { command: ['payload'], url: ['payload', 'http'], body: ['json'], user: ['basic_auth'] }

/** @param {string} name @param {string} label */
const fileKey = (name, label) => (FILE_KEYS[name] === label.toLowerCase() ? undefined : FILE_KEYS[name])

/**
 * @param {{draft: Draft, initial: Draft, violations?: import('../app/i18n.js').Violation[],
 *   errors: Record<string, string | undefined>, change: (draft: Draft) => void}} form `errors` are found by the form itself, and prevent the submit
 */
export function formControls({ draft, initial, violations = [], errors, change }) {
  /** @param {keyof typeof draft} name */
  const bind = (name) => ({
    name,
    value: draft[name],
    ref: (/** @type {HTMLInputElement | null} */ input) => input?.setCustomValidity(errors[name] ?? ''),
    onInput: (/** @type {ControlEvent} */ event) =>
      change({ ...draft, [name]: event.target.type === 'checkbox' ? event.target.checked : event.target.value }),
  })
  /** Returns the API's validation errors for a field. @param {string} name */
  const fieldError = (name) =>
    errors[name] ??
    violations
      .flatMap((violation) => {
        const path = violation.field.replace(/^(job\.)?(http\.)?(basic_auth\.(?=.))?/, '')
        if (!path.startsWith(name) && !OTHER_PATHS[name]?.includes(path)) return []
        // A field with several lines names the wrong one.
        return [/^(?:env|headers)\.(.*)/s.exec(path)?.[1], violationText(violation)].filter(Boolean).join(': ')
      })
      .join('; ')
  /** @param {string} name @param {string} label @param {Content} input @param {string} [hint] */
  const field = (name, label, input, hint) =>
    html`<div class="field ${fieldError(name) ? 'wrong' : ''}">
      <label><span data-key=${fileKey(name, label)}>${label}</span>${input}</label>
      ${(fieldError(name) || hint) && html`<small>${fieldError(name) || hint}</small>`}
    </div>`

  /** @param {string} name @param {string} label @param {ReturnType<typeof bind>} input @param {string} hint */
  const checkField = (name, label, input, hint) =>
    html`<div class="field ${fieldError(name) ? 'wrong' : ''}">
      <label class="check" data-key=${fileKey(name, label)}>
        <input type="checkbox" name=${input.name} checked=${input.value} onChange=${input.onInput} /> ${label}
      </label>
      <small>${fieldError(name) || hint}</small>
    </div>`

  /**
   * A time that the user has not edited keeps its stored instant, so it needs no note.
   * @param {string} name @param {string} label @param {'at' | 'first' | 'start' | 'end'} key
   */
  const timeField = (name, label, key) =>
    field(
      name,
      label,
      html`<input type="datetime-local" step="1" required=${key === 'at'} ...${bind(key)} />`,
      draft[key] === initial[key] ? '' : clockChangeNote(draft[key]),
    )

  return { draft, change, bind, fieldError, field, checkField, timeField }
}
