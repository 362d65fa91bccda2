// The actions in the heading of a job's page: the one that fits the job's state, and a menu of the others.
import { html } from '../app/html.js'
import { navigate } from '../app/route.js'
import { isWorkflow } from '../app/steps.js'
import { t } from '../app/i18n.js'
import { ActionMenu } from './action-menu.js'
import { BackfillButton } from './backfill.js'
import { SignalButton } from './checkpoints.js'
import { ActionButton, suspendOrResume } from './job-actions.js'
import { OverrideButton } from './job-payload.js'
import { resolutionOf } from './job-problems.js'
import { hasEnded, isUnresolved } from './run-timeline.js'
import { canBackfill } from './schedule.js'
import { RetryButton, StopButton } from './step-actions.js'

/**
 * If the banner of a problem has the primary action, the heading has only the menu.
 * @param {{job: Api<'StoredJob'>, label: string, shown?: Api<'Run'>}} props `shown` is the run that the page shows
 */
export function HeaderActions({ job, label, shown }) {
  const { job_id: id, spec, run, problems = [] } = job
  const [active, isChild, isPeriodic] = [!hasEnded(job), Boolean(job.parent), Boolean(spec.cron || spec.repeat)]
  const awaited = run?.parked?.signal
  // A trigger cannot end a wait for a signal.
  const canTrigger = (active || !spec.on_demand) && (isPeriodic || !awaited)
  const canCorrect = isWorkflow(spec) && !isChild && !isPeriodic && ['DEAD', 'FAILED'].includes(job.state)
  const workflow = shown?.has_steps ? shown : undefined
  const resumable = workflow && hasEnded(workflow) && !workflow.retried_by && !isChild ? workflow : undefined
  const restartable = resumable ?? (!isChild && isUnresolved(run) && run.has_checkpoints && run)
  const inBanner = (/** @type {string} */ name, runId = '') =>
    problems.some((problem) => resolutionOf(problem) === name && (!runId || problem.run_id === runId))
  const toggle = suspendOrResume(job)
  const onDeleted = (/** @type {Api<'DeleteResponse'>} */ { outcome }) => outcome === 'DELETED' && navigate('/jobs')
  const button = (/** @type {string} */ name, target = id) => ({ is: ActionButton, name, id: target, label, job })
  const link = (/** @type {'edit' | 'clone'} */ name, /** @type {string} */ href) => ({ is: Link, name, href })

  // An action that `fits` can be the primary one, and the first such action is.
  const actions = [
    resumable &&
      !inBanner('retry', resumable.run_id) && {
        is: RetryButton,
        name: 'retry',
        runId: resumable.run_id,
        fits: resumable.state !== 'SUCCEEDED' && !resumable.dismissed,
      },
    !isChild &&
      isUnresolved(run) &&
      !run.has_steps &&
      !inBanner('retry') && { ...button('retry', run.run_id), fits: true },
    active && toggle === 'resume' && !inBanner('resume') && { ...button('resume'), fits: true },
    Boolean(awaited) && { is: SignalButton, name: 'signal', runId: run.run_id, awaited, fits: true },
    workflow && !hasEnded(workflow) && { is: StopButton, name: 'stop', runId: workflow.run_id, fits: true },
    // The runs of a periodic job come and go, so its button would change under the pointer.
    run?.state === 'EXECUTING' && { ...button('terminate', run.run_id), fits: !isPeriodic },
    canTrigger && (!isChild || job.state === 'WAITING') && !inBanner('trigger') && { ...button('trigger'), fits: true },
    restartable && { is: RetryButton, name: 'restart', runId: restartable.run_id },
    canTrigger && !isChild && { is: OverrideButton, name: 'overrides', job },
    canBackfill(spec) && { is: BackfillButton, name: 'backfill', job },
    active && toggle === 'suspend' && button('suspend'),
    (active || canCorrect) && link('edit', `/jobs/new?edit=${id}`),
    !isChild && !spec.steps?.[0]?.planned_times && link('clone', `/jobs/new?copy=${id}`),
    active ? button('cancel') : { ...button('delete'), onDone: onDeleted },
  ].flatMap((action) => action || [])
  const primary = problems.some(resolutionOf) ? undefined : actions.find((action) => 'fits' in action && action.fits)
  const render = (/** @type {(typeof actions)[number]} */ action) =>
    html`<${action.is} key=${action.name} ...${action} primary=${action === primary} />`
  return html`${primary && render(primary)}<${ActionMenu}>${actions.filter((action) => action !== primary).map(render)}<//>`
}

/** @param {{name: 'edit' | 'clone', href: string}} props */
const Link = ({ name, href }) => html`<a class="button" href=${href}>${t(name)}</a>`
