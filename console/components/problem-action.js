// The actions of a problem: the one that the server advises, and the retry or dismissal of its open failures.
import { html } from '../app/html.js'
import { number } from '../app/format.js'
import { t } from '../app/i18n.js'
import { advisedButton } from './advice.js'
import { advisedPage } from './advised-page.js'
import { ErrorLine } from './error-line.js'
import { ActionButton } from './job-actions.js'
import { jobLabel, jobName } from './job-name.js'
import { notify, perform } from './notifications.js'
import { Button } from './permissions.js'
import { isFailure, problemUrl } from './problems.js'

/**
 * @param {{problem: Api<'Problem'>, name?: string, primary?: boolean, onJobPage?: boolean, hasSteps?: boolean, withDismiss?: boolean}} props
 * `name` is the heading of the problem's row. With `onJobPage`, a link that would only open the problem's run or job is omitted, and the
 * actions concern only the named run, because its group can include other jobs.
 */
export function ProblemAction({ problem, name = jobName(problem), withDismiss, ...options }) {
  const { advice, failure_group, failure_selection, run_id } = problem
  const isGroup = problem.runs > 1 && !options.onJobPage
  /** @param {'retry' | 'dismiss'} action */
  const forAll = (action) => html`<${GroupButton} action=${action} problem=${problem} name=${name} />`
  // The server offers no selection for runs that must not be retried together, such as those with an unknown outcome.
  if (isGroup && failure_selection)
    return html`${advice?.code === 'trigger' && advisedButton(problem, options)}${forAll('retry')}${forAll('dismiss')}`
  const page =
    (advice && advisedPage(advice)) ?? (!options.onJobPage && { text: t('details'), url: problemUrl(problem) })
  const link = page && html`<a class="button" href=${page.url} aria-label=${`${page.text} ${name}`}>${page.text}</a>`
  const isAdvised = advice?.code === 'dismiss' || (advice?.code === 'check_outcome' && !advice.steps?.length)
  const dismiss = isGroup
    ? forAll('dismiss')
    : !isAdvised && html`<${ActionButton} name="dismiss" id=${run_id} label=${jobLabel(problem)} inRow=${true} />`
  return html`${(advice && advisedButton(problem, options)) ?? link}${withDismiss && failure_group && dismiss}`
}

/** Retries or dismisses the runs that a row counts. @param {{action: 'retry' | 'dismiss', problem: Api<'Problem'>, name: string}} props */
function GroupButton({ action, problem, name }) {
  const text = t(`failures.${action}`)
  const label = `${text} ${name}`
  const click = async () => {
    // This module resumes a stored bulk action when it loads, so the user must be known first.
    const { selectMatching, startBulkAction } = await import('./bulk-actions.js')
    const filter = { failure_group: problem.failure_selection || problem.failure_group, node_group: problem.node_group }
    const found = await perform(
      label,
      () => selectMatching(filter),
      ({ ids }) => (ids.length ? null : { tone: 'warn', text: t('failures.closed') }),
    )
    if (!found) return
    if (found.more) notify('warn', t('select.truncated', { count: number(found.ids.length) }))
    const cause = isFailure(problem) && html`<div><${ErrorLine} failure=${problem} /></div>`
    if (found.ids.length) startBulkAction(action, found.ids, () => {}, cause)
  }
  return html`<${Button} needs="SUBMIT" class=${action === 'dismiss' ? 'danger-text' : ''} aria-label=${label} onClick=${click}>${text}<//>`
}
