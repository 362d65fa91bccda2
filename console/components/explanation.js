// Explains why a run or step is waiting, was skipped, started late or failed, and what would release it.
import { plainText } from '../app/ansi.js'
import { get, jobPath } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { runUrl } from '../app/route.js'
import { serverText, t } from '../app/i18n.js'
import { Card } from './common.js'
import { localTimes } from './schedule.js'

const REFRESH_MS = 3000

/**
 * Returns the server's explanation, or nothing if it has no causes. A failed read is not reported, because the page already says when
 * the cluster is unavailable, and a JobTracker of an older release has no explanations.
 * @param {string} id the ID of a run, or of a job for its newest run
 * @param {{state: string, isActive: boolean, step?: string}} subject the explanation is read again when `state` changes
 */
export function useExplanation(id, { state, isActive, step }) {
  const subject = JSON.stringify([id, step, state])
  const { data } = usePolling(
    async (signal) => ({ subject, ...(await get(`${jobPath(id)}/explain`, { step }, signal)) }),
    [subject, isActive],
    isActive ? REFRESH_MS : 0,
  )
  return data?.subject === subject && data.causes?.length ? data : undefined
}

/** Shows the commands between backticks as code. @param {string} text */
export const withCommands = (text) =>
  text.split('`').map((part, at) => (at % 2 ? html`<code>${part}</code>` : localTimes(part)))

/** The server's sentences are English. Other languages add a translation of the cause's code. @param {{causes: Api<'Cause'>[]}} props */
export const Causes = ({ causes }) =>
  html`<ul class="causes">${causes.map(({ code, step, description, remedy, related_run_id }) => {
    const title = [step && t('step.named', { name: step }), serverText(`cause.${code}`, '')].filter(Boolean).join(' · ')
    return html`<li>
      <p>${title && html`<b>${title}:</b> `}<span lang="en">${localTimes(plainText(description))}</span></p>
      ${remedy && html`<p class="muted">${t('explain.remedy')} <span lang="en">${withCommands(remedy)}</span></p>`}
      ${related_run_id && html`<a href=${runUrl(related_run_id)}>${t('explain.related', { id: related_run_id })}</a>`}
    </li>`
  })}</ul>`

/** @param {{id: string, state: string, isActive: boolean}} props */
export function Explanation({ id, state, isActive }) {
  const explanation = useExplanation(id, { state, isActive })
  return (
    explanation &&
    html`<${Card} title=${t('explain')}>
      <p lang="en" class="explain-summary">${localTimes(explanation.summary)}</p>
      <${Causes} causes=${explanation.causes} />
    <//>`
  )
}

/** Warns an approver if the job's work has changed since its workflow started. @param {{id: string}} props a workflow or its child */
export function OlderRevision({ id }) {
  const cause = useExplanation(id, { state: '', isActive: true })?.causes.find(({ code }) => code === 'older_revision')
  return (
    cause &&
    html`<p class="banner warn"><b>${t('step.older.revision')}</b> <span lang="en">${cause.description}</span></p>`
  )
}
