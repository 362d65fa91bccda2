// Explains why a run or step is waiting, was skipped, started late or failed, and what would release it.
import { plainText } from '../app/ansi.js'
import { get, jobPath } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { runUrl } from '../app/route.js'
import { deadAsFailed, serverText, t } from '../app/i18n.js'
import { advisedPage } from './advised-page.js'
import { SkippedBackfillButton } from './backfill.js'
import { Card } from './common.js'
import { localTimes } from './wait-reason.js'

const REFRESH_MS = 3000

/**
 * Returns the server's explanation, or nothing if it has no causes. A failed read is not reported, because the page already says when
 * the cluster is unavailable.
 * @param {string | undefined} id the ID of a run, or of a job for its newest run; without one, nothing is read
 * @param {{state: string, isActive: boolean, step?: string}} subject the explanation is read again when `state` changes
 */
export function useExplanation(id, { state, isActive, step }) {
  const subject = JSON.stringify([id, step, state])
  const { data } = usePolling(
    async (signal) => (id ? { subject, ...(await get(`${jobPath(id)}/explain`, { step }, signal)) } : undefined),
    [subject, isActive],
    isActive ? REFRESH_MS : 0,
  )
  return data?.subject === subject && data.causes?.length ? data : undefined
}

/** The causes that only repeat what the steps of a workflow show. */
const STEP_OUTCOMES = /^(step_(failed|blocked|failure_ignored|approved|rejected)|children_failed)$/
/** The causes that only repeat what the details of an open run show. */
const RUN_DETAILS = new Set(['parked', 'awaiting_signal', 'outcome_unknown', 'checkpoints', 'unread_signals'])

/** @param {Api<'Cause'>} cause */
export const isStepOutcome = ({ code }) => STEP_OUTCOMES.test(code)

/** The page has its own buttons for advice about an active job. @param {{advice: Api<'Advice'>, runId?: string}} props */
function Remedy({ advice, runId }) {
  const page = advisedPage(advice)
  if (page) return html`<a href=${page.url}>${page.text}</a>`
  return advice.code === 'backfill' && runId && html`<${SkippedBackfillButton} runId=${runId} />`
}

/**
 * The server's sentences are English. Other languages add a translation of the cause's code. A remedy that names a command is left out,
 * because the page has a button or link for it.
 * @param {{causes: Api<'Cause'>[], runId?: string}} props
 */
export const Causes = ({ causes, runId }) =>
  html`<ul class="causes">${causes.map((cause) => {
    const { code, step, description, remedy, advice, related_run_id } = cause
    const title = [step && t('step.named', { name: step }), serverText(`cause.${code}`, '')].filter(Boolean).join(' · ')
    return html`<li>
      <p>${title && html`<b>${title}:</b> `}<span lang="en">${withoutCommand(localTimes(deadAsFailed(plainText(description))))}</span></p>
      ${remedy && !remedy.includes('`') && html`<p class="muted">${t('explain.remedy')} <span lang="en">${localTimes(remedy)}</span></p>`}
      <p class="links">
        ${advice && html`<${Remedy} advice=${advice} runId=${runId} />`}
        ${related_run_id && html`<a href=${runUrl(related_run_id)}>${t('explain.related', { id: related_run_id })}</a>`}
      </p>
    </li>`
  })}</ul>`

/** Rewords the two wait reasons that name a command. @param {string} sentence */
export const withoutCommand = (sentence) =>
  sentence
    .replace(/(until |or )`raftsman job resume \S+`/, (_, word) => `${word === 'or ' ? word : ''}until it is resumed`)
    .replace(/; start a run with `raftsman job trigger \S+`/, '')

/**
 * The causes that the rest of the job's page does not state.
 * @param {{job: Api<'StoredJob'>, run?: Api<'Run'>, explanation?: Api<'ExplainResponse'>, isErrorShown: boolean}} props `run` is the
 *   open run, whose details show its error; `isErrorShown` is set if a banner shows the error although it is no problem
 */
export function Explanation({ job, run, explanation, isErrorShown }) {
  const problems = (job.problems ?? []).filter(({ run_id }) => !run_id || run_id === explanation?.run_id || job.parent)
  /** @param {Api<'Cause'>} cause */
  const isStated = (cause) =>
    isStepOutcome(cause) ||
    ['not_due', 'on_demand', 'fixed_delay'].includes(cause.code) ||
    (RUN_DETAILS.has(cause.code) && Boolean(run) && !cause.step) ||
    (['failed', 'dead'].includes(cause.code) &&
      Boolean(run || isErrorShown || problems.some(({ code }) => code === 'failed'))) ||
    problems.some(
      ({ code, step = '' }) => code === cause.code && (job.parent || step.split('/')[0] === (cause.step ?? '')),
    )
  const causes = explanation?.causes.filter((cause) => !isStated(cause)) ?? []
  return (
    causes.length > 0 &&
    html`<${Card} title=${t('explain')}>
      <p lang="en" class="explain-summary">${localTimes(deadAsFailed(explanation?.summary ?? ''))}</p>
      <${Causes} causes=${causes} runId=${explanation?.run_id} />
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
