// The button that resolves a problem or, where the console cannot, the link to the page that shows its cause.
import { jobPath, queryString, read } from '../app/api.js'
import { html } from '../app/html.js'
import { navigate, runUrl } from '../app/route.js'
import { t } from '../app/i18n.js'
import { releaseKey } from './gate-actions.js'
import { gateUrl, keyQuery } from './gate.js'
import { ActionButton } from './job-actions.js'
import { perform } from './notifications.js'
import { Button } from './permissions.js'
import { problemUrl } from './problems.js'
import { ApprovalButtons } from './step-actions.js'

const WORKER_CODES = new Set([
  'no_tasktracker',
  'kind_not_accepted',
  'labels_not_offered',
  'pinned_tasktracker_offline',
])

/** @param {string} runId */
const jobOf = (runId) => runId.split('/')[0]

/**
 * Calls `next` with the node group of the run that waits. A step can run in another group than its workflow.
 * @param {Api<'Problem'>} problem @param {(group: string) => unknown} next
 */
async function inWaitingGroup({ node_group, task_id, child_run_id }, next) {
  if (!child_run_id) return next(node_group)
  const child = await perform(
    task_id,
    () => read(jobPath(jobOf(child_run_id))),
    () => null,
  )
  if (child) next(child.job.spec.node_group)
}

/**
 * @param {{problem: Api<'Problem'>, primary?: boolean, onJobPage?: boolean, onDone?: (response: {outcome: string}) => void}} props
 * With `onJobPage`, a link that would only open the problem's run or job is omitted. `onDone` follows a retry, trigger or resume.
 */
export function ProblemAction({ problem, primary, onJobPage, onDone }) {
  const { code, command, task_id, job_id, run_id, child_run_id, waiting } = problem
  const step = problem.child_path || problem.step
  const style = primary ? 'primary' : ''
  /** @param {string} text */
  const named = (text) => ({ 'aria-label': `${text} ${task_id}`, children: text })
  /** @param {import('../app/i18n.js').MessageKey} key @param {string} url */
  const link = (key, url) => html`<a class="button ${style}" href=${url} ...${named(t(key))} />`
  /** @param {import('../app/i18n.js').MessageKey} key @param {(group: string) => string} url */
  const groupLink = (key, url) =>
    html`<button
      type="button"
      class=${style}
      onClick=${() => inWaitingGroup(problem, (group) => navigate(url(group)))}
      ...${named(t(key))} />`
  /** @param {import('./job-actions.js').ActionName} name @param {string} id */
  const action = (name, id) =>
    html`<${ActionButton} name=${name} id=${id} label=${task_id} primary=${primary} inRow=${!onJobPage} onDone=${onDone} />`

  const gate = waiting?.gate
  if (code === 'awaiting_approval')
    return html`<${ApprovalButtons}
      child=${{ job_id: jobOf(child_run_id) }}
      label=${onJobPage ? step : `${task_id} · ${step}`}
      primary=${primary} />`
  if (code === 'gate_halted') {
    const release = (/** @type {string} */ node_group) =>
      releaseKey({ node_group, name: gate.name }, gate.key ?? '', gate.run_ids)
    return html`<${Button}
      needs="OPERATE"
      class=${style}
      onClick=${() => inWaitingGroup(problem, release)}
      ...${named(t('gate.release'))} />`
  }
  if (gate?.code === code)
    return groupLink('problem.open.gate', (group) => gateUrl(group, gate.name) + queryString(keyQuery(gate.key ?? '')))
  if (WORKER_CODES.has(code))
    return groupLink('problem.open.workers', (group) => `/tasktrackers${queryString({ group })}`)
  if (code === 'no_working_day') return link('edit', `/jobs/new?edit=${job_id}`)
  // The server's command says whether a retry or a trigger applies: the failed run may be gone, or another may be active.
  const verb = command.match(/^raftsman job (\w+)/)?.[1]
  // A retry of one run would leave the others with the same cause in the list.
  if (verb === 'retry' && problem.runs > 1)
    return link('problem.open.runs', `/jobs${queryString({ queue: 'DEAD', by: 'error', group: problem.node_group })}`)
  if (verb === 'retry') return action('retry', run_id)
  if (verb === 'trigger' || verb === 'resume') return action(verb, job_id)
  if (code === 'step_failed' && child_run_id) return link('run.log', runUrl(child_run_id))
  return !onJobPage && link('details', problemUrl(problem))
}
