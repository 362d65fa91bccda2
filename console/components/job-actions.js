// What can be done to jobs and runs, one or many, and what each answer means.
import { useRef } from 'preact/hooks'
import { act, jobPath } from '../app/api.js'
import { html } from '../app/html.js'
import { t, term } from '../app/i18n.js'
import { Icon } from './common.js'
import { Button } from './permissions.js'
import { confirm, perform, reasonField } from './notifications.js'

/** @typedef {'suspend' | 'resume' | 'trigger' | 'retry' | 'dismiss' | 'terminate' | 'cancel' | 'delete'} Name */

/** The answers that mean that it was done now. */
const DONE = new Set(['SUSPENDED', 'RESUMED', 'TRIGGERED', 'ACCEPTED', 'DISMISSED', 'REQUESTED', 'CANCELLED', 'CANCEL_REQUESTED', 'DELETED'])
/** Of these a run may be meant; the others are of its whole job. */
export const OF_RUNS = new Set(['retry', 'dismiss', 'terminate'])
export const HARM = new Set(['dismiss', 'terminate', 'cancel', 'delete'])

/** @param {Name} name @param {string} id of a job or a run @param {string} [reason] */
export function request(name, id, reason) {
  const path = jobPath(OF_RUNS.has(name) ? id : id.split('/')[0])
  const body = reason ? { reason } : {}
  return name === 'delete' ? act(path + (reason ? `?reason=${encodeURIComponent(reason)}` : ''), undefined, 'DELETE') : act(`${path}/${name}`, body)
}

/** @param {Name} name @param {any} answer */
export const told = (name, answer) => {
  const done = DONE.has(answer.outcome) && !(name === 'suspend' && answer.outcome === 'CANCEL_REQUESTED')
  return { tone: /** @type {'good' | 'odd'} */ (done ? 'good' : 'odd'), text: term(`did.${name}`, answer.outcome) }
}

/** Why one of many was refused. @param {Name} name @param {{outcome: string, message: string}} refused */
export const refusal = (name, { outcome, message }) => {
  const word = /** @type {import('../app/i18n.js').Word} */ (`did.${name}.${outcome}`)
  return t(word) === word ? message : t(word)
}

/** One act on one job or run: asks if it does harm, says what became of it. @param {{name: Name, id: string, called?: string, main?: boolean, onDone?: (answer: any) => void}} props */
export function Act({ name, id, called = id, main, onDone }) {
  // Without a leader a request can take many seconds. Another click in that time must not send a second one.
  const inFlight = useRef(false)
  const click = async () => {
    if (inFlight.current) return
    const what = t(`act.${name}`)
    let reason = ''
    if (HARM.has(name)) {
      const answer = await confirm({ title: t('ask.one', { what, name: called }), text: t(`ask.${/** @type {'cancel'} */ (name)}`), fields: [reasonField()], action: what, harm: true })
      if (!answer) return
      reason = answer.reason
    }
    inFlight.current = true
    const answer = await perform(`${what} ${called}`, () => request(name, id, reason), (answer) => {
      const { tone, text } = told(name, answer)
      return { tone, text: html`<b>${called}</b> ${text}` }
    })
    inFlight.current = false
    if (answer) onDone?.(answer)
  }
  return html`<${Button} needs="SUBMIT" class=${main ? 'main' : HARM.has(name) ? 'harmful' : ''} onClick=${click}>${name === 'trigger' && html`<${Icon} name="play" />`}${t(`act.${name}`)}<//>`
}
