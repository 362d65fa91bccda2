// The actions of a problem: the one that the server advises, and the dismissal of its open failures.
import { html } from '../app/html.js'
import { t } from '../app/i18n.js'
import { advisedButton } from './advice.js'
import { advisedPage } from './advised-page.js'
import { ActionButton } from './job-actions.js'
import { notify, perform } from './notifications.js'
import { Button } from './permissions.js'
import { problemUrl } from './problems.js'

/**
 * @param {{problem: Api<'Problem'>, primary?: boolean, onJobPage?: boolean, hasSteps?: boolean, withDismiss?: boolean}} props
 * With `onJobPage`, a link that would only open the problem's run or job is omitted.
 */
export function ProblemAction({ problem, withDismiss, ...options }) {
  const { advice, task_id } = problem
  const page =
    (advice && advisedPage(advice)) ?? (!options.onJobPage && { text: t('details'), url: problemUrl(problem) })
  const link = page && html`<a class="button" href=${page.url} aria-label=${`${page.text} ${task_id}`}>${page.text}</a>`
  return html`${(advice && advisedButton(problem, options)) ?? link}
    ${withDismiss && problem.failure_group && html`<${DismissFailures} problem=${problem} onJobPage=${options.onJobPage} />`}`
}

/** A job's page dismisses only the named run, because the group can include other jobs. @param {{problem: Api<'Problem'>, onJobPage?: boolean}} props */
function DismissFailures({ problem: { advice, failure_group, node_group, task_id, run_id, runs }, onJobPage }) {
  if (runs > 1 && !onJobPage) {
    const label = `${t('failures.dismiss')} ${task_id}`
    const dismissAll = async () => {
      // This module resumes a stored bulk action when it loads, so the user must be known first.
      const { selectMatching, startBulkAction } = await import('./bulk-actions.js')
      const found = await perform(
        label,
        () => selectMatching({ failure_group, node_group }),
        () => null,
      )
      if (!found) return
      if (found.more) notify('warn', t('select.truncated', { count: found.ids.length }))
      if (found.ids.length) startBulkAction('dismiss', found.ids, () => {})
    }
    return html`<${Button} needs="SUBMIT" class="danger-text" aria-label=${label} onClick=${dismissAll}>${t('failures.dismiss')}<//>`
  }
  const isAdvised = advice?.code === 'dismiss' || (advice?.code === 'check_outcome' && !advice.steps?.length)
  return !isAdvised && html`<${ActionButton} name="dismiss" id=${run_id} label=${task_id} inRow=${true} />`
}
