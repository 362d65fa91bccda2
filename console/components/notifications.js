// What became of a click: each act says its answer or its refusal, and asks before it does harm.
import { signal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import { html } from '../app/html.js'
import { acts } from '../app/live.js'
import { refusal, t } from '../app/i18n.js'
import { Icon } from './common.js'

/** @typedef {{id: number, tone: 'good' | 'bad' | 'odd' | 'busy', text: any}} Note */

/** @type {import('@preact/signals').Signal<Note[]>} */
const notes = signal([])
let last = 0
const READ_MS = { good: 5000, odd: 9000, bad: 0, busy: 0 }

/** @param {Note['tone']} tone @param {any} text @param {number} [id] the note whose place it takes */
export function say(tone, text, id = ++last) {
  notes.value = [...notes.value.filter((note) => note.id !== id), { id, tone, text }].slice(-5)
  if (READ_MS[tone]) setTimeout(() => forget(id, text), READ_MS[tone])
  return id
}

/** @param {number} id @param {any} [text] */
const forget = (id, text) => {
  notes.value = notes.value.filter((note) => note.id !== id || (text !== undefined && note.text !== text))
}

/** A refusal with the fields that are wrong. @param {any} error */
export const explained = (error) =>
  [error.reason === 'UNREACHABLE' ? t('unanswered') : refusal(error), ...(error.violations ?? []).map((/** @type {any} */ wrong) => `${wrong.field}: ${wrong.description}`)].join('\n')

/**
 * Does something and tells how it went; `false` when it was refused.
 * @template T
 * @param {string} what for people: `Pause trade` @param {() => Promise<T>} act
 * @param {(answer: T) => {tone: Note['tone'], text: any}} told
 * @returns {Promise<T | false>}
 */
export async function perform(what, act, told) {
  const id = ++last
  // What is quick needs no word in between.
  const slow = setTimeout(() => say('busy', `${what}…`, id), 300)
  try {
    const answer = await act()
    clearTimeout(slow)
    const { tone, text } = told(answer)
    say(tone, text, id)
    return answer
  } catch (error) {
    clearTimeout(slow)
    say('bad', `${what}: ${explained(error)}`, id)
    return false
  } finally {
    acts.value += 1
  }
}

export const Notes = () => html`<div class="notes" role="status" aria-live="polite">${notes.value.map(
  (note) => html`<div key=${note.id} class="says ${note.tone}"><p>${note.text}</p>
    ${note.tone !== 'busy' && html`<button type="button" class="quiet" aria-label=${t('close')} onClick=${() => forget(note.id)}><${Icon} name="close" /></button>`}</div>`,
)}</div>`

/** @typedef {{name: string, label: string, value?: string, type?: string, hint?: string, required?: boolean, pattern?: string, options?: [string, string][]}} Field */
/** @typedef {{title: string, text?: any, body?: any, fields?: Field[], action: string, harm?: boolean}} Question */

/** @type {import('@preact/signals').Signal<(Question & {answer: (values: Record<string, string> | null) => void}) | null>} */
const question = signal(null)

/** Asks first. @param {Question} asked @returns {Promise<Record<string, string> | null>} what was typed, or nothing */
export const confirm = (asked) =>
  new Promise((resume) => {
    question.value = {
      ...asked,
      answer: (values) => {
        question.value = null
        resume(values)
      },
    }
  })

const WHO = 'raftsman.who'
/** Who acts, as he signed last. */
export const who = () => localStorage.getItem(WHO) ?? ''
/** @returns {Field} */
export const byField = () => ({ name: 'by', label: t('by'), value: who(), hint: t('by.hint') })
/** @returns {Field} */
export const reasonField = () => ({ name: 'reason', label: t('reason'), hint: t('reason.hint') })

export function Questions() {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null))
  const given = useRef(/** @type {Record<string, string> | null} */ (null))
  const asked = question.value
  useEffect(() => {
    if (asked) dialog.current?.showModal()
  }, [asked])
  if (!asked) return null
  /** @param {SubmitEvent} event */
  const submit = (event) => {
    event.preventDefault()
    const values = /** @type {Record<string, string>} */ (Object.fromEntries(new FormData(/** @type {HTMLFormElement} */ (event.target))))
    if (values.by) localStorage.setItem(WHO, values.by)
    given.current = values
    dialog.current?.close()
  }
  // The browser gives the focus back to whoever asked.
  const close = () => {
    const values = given.current
    given.current = null
    asked.answer(values)
  }
  return html`<dialog ref=${dialog} onClose=${close} aria-labelledby="question">
    <form onSubmit=${submit}>
      <h2 id="question">${asked.title}</h2>
      ${asked.text && html`<p>${asked.text}</p>`}
      ${asked.body}
      ${asked.fields?.map(
        ({ name, label, value = '', type = 'text', hint, required, pattern, options }) => html`<div class="field"><label><span>${label}</span>
          ${
            options
              ? html`<select name=${name} defaultValue=${value}>${options.map(([one, text]) => html`<option value=${one} selected=${one === value}>${text}</option>`)}</select>`
              : html`<input name=${name} type=${type} defaultValue=${value} required=${required} pattern=${pattern} autocomplete="off" maxlength="256" />`
          }
          </label>${hint && html`<small>${hint}</small>`}</div>`,
      )}
      <div class="answers">
        <button type="button" onClick=${() => dialog.current?.close()}>${t('leave')}</button>
        <button type="submit" class=${asked.harm ? 'harm' : 'main'}>${asked.action}</button>
      </div>
    </form>
  </dialog>`
}
