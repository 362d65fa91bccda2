// Turns the server's advice into a button. Only its code decides: an unknown code gets none.
import { html } from '../app/html.js'
import { t } from '../app/i18n.js'
import { SkippedBackfillButton } from './backfill.js'
import { SignalButton } from './checkpoints.js'
import { Code } from './code.js'
import { releaseKey, resetBreaker } from './gate-actions.js'
import { ActionButton } from './job-actions.js'
import { jobLabel } from './job-name.js'
import { Button } from './permissions.js'
import { ApprovalButtons, RetryButton, StopButton } from './step-actions.js'

/** The codes whose button needs a sentence of explanation. */
const EXPLAINED = /** @type {const} */ (['check_outcome', 'review', 'dismiss', 'create_gate'])

/** @param {{advice?: Api<'Advice'>}} props */
export function AdviceText({ advice }) {
  // The example on the page of TaskTrackers may be for another node group, and starts a worker that calls no URLs.
  if (
    advice?.code === 'start_tasktracker' &&
    advice.command &&
    (!advice.needs_input || advice.command.includes(' --allow-url '))
  )
    return html`<p>${t('tasktrackers.start')}</p><${Code} text=${advice.command} />`
  const code = EXPLAINED.find((known) => known === advice?.code)
  return (
    code && html`<p>${t('explain.remedy')} ${t(advice?.steps?.length ? 'advice.check_steps' : `advice.${code}`)}</p>`
  )
}

/**
 * Returns the button that follows a problem's advice, if there is one.
 * @param {Api<'Problem'>} problem @param {{primary?: boolean, onJobPage?: boolean, hasSteps?: boolean}} options
 */
export function advisedButton(problem, { primary, onJobPage, hasSteps }) {
  const { advice } = problem
  const jobText = jobLabel(problem)
  const { code, job_id, run_id, name } = advice
  /** Advice can concern another job, such as the one ahead at a gate. @param {string} name @param {string} id */
  const action = (name, id) =>
    html`<${ActionButton} ...${{ name, id, advice, primary }} label=${job_id === problem.job_id ? jobText : id} inRow=${!onJobPage} />`
  const review = html`<${RetryButton} name="review" runId=${run_id} advice=${advice} />`
  switch (code) {
    case 'retry':
      return hasSteps
        ? html`<${RetryButton} name="retry" runId=${run_id} advice=${advice} primary=${primary} />`
        : action(code, run_id)
    case 'review':
      return review
    case 'check_outcome':
      return advice.steps?.length ? review : action('dismiss', run_id)
    case 'dismiss':
    case 'terminate':
      return action(code, run_id)
    case 'trigger':
    case 'resume':
    case 'cancel':
      return action(code, job_id)
    case 'clean_up':
      return html`<${StopButton} runId=${run_id} />`
    case 'signal':
      return html`<${SignalButton} runId=${run_id} awaited=${name} primary=${primary} />`
    case 'backfill':
      return html`<${SkippedBackfillButton} runId=${problem.run_id} />`
    case 'approve': {
      const label = [!onJobPage && jobText, problem.child_path || problem.step || run_id].filter(Boolean).join(' · ')
      return html`<${ApprovalButtons} child=${advice} label=${label} primary=${primary} />`
    }
    case 'reset_breaker':
      return html`<${Button}
        needs="OPERATE"
        aria-label=${`${t('gate.reset')} ${jobText}`}
        onClick=${() => resetBreaker(advice, advice.key ?? '')}>${t('gate.reset')}<//>`
    case 'release_key':
      return html`<${Button}
        needs="OPERATE"
        class=${primary ? 'primary' : ''}
        aria-label=${`${t('gate.release')} ${jobText}`}
        onClick=${() => releaseKey(advice, advice.key ?? '', problem.waiting?.gate?.run_ids)}>${t('gate.release')}<//>`
  }
}
