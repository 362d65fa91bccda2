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
import { hasEnded, hasFailed } from './run-timeline.js'
import { canBackfill } from './schedule.js'
import { RetryButton, StopButton } from './step-actions.js'

/**
 * If the job has a problem, its banner has the advised action, and the heading has only the menu. After a failure, an action that starts
 * work stays in the menu unless the server advises it.
 * @param {{job: Api<'StoredJob'>, label: string, shown?: Api<'Run'>, retry?: Api<'Advice'>}} props `shown` is the run that the page
 *   shows, and `retry` is the advice to retry a run
 */
export function HeaderActions({ job, label, shown, retry }) {
  const { job_id: id, spec, run, problems = [] } = job
  const [active, isChild, isPeriodic] = [!hasEnded(job), Boolean(job.parent), Boolean(spec.cron || spec.repeat)]
  const awaited = run?.parked?.signal
  // A trigger cannot end a wait for a signal.
  const canTrigger = (active || !spec.on_demand) && (isPeriodic || !awaited)
  const canCorrect = isWorkflow(spec) && !isChild && !isPeriodic && ['DEAD', 'FAILED'].includes(job.state)
  const workflow = shown?.has_steps ? shown : undefined
  const resumable = workflow && hasEnded(workflow) && !workflow.retried_by && !isChild ? workflow : undefined
  const retryable = !isChild && shown && !shown.has_steps && hasEnded(shown) ? shown : undefined
  const restartable = resumable ?? (retryable?.has_checkpoints && retryable)
  const advised = (/** @type {Api<'Run'>} */ { run_id }) => retry?.run_id === run_id && { advice: retry, fits: true }
  const followsFailure = [run, shown].some((last) => last?.outcome_unknown || hasFailed(last))
  const inBanner = (/** @type {string} */ name, runId = '') =>
    problems.some(({ advice }) => advice?.code === name && (!runId || advice.run_id === runId))
  const toggle = suspendOrResume(job)
  const onDeleted = (/** @type {Api<'DeleteResponse'>} */ { outcome }) => outcome === 'DELETED' && navigate('/jobs')
  const button = (/** @type {string} */ name, target = id) => ({ is: ActionButton, name, id: target, label })
  const link = (/** @type {'edit' | 'clone'} */ name, /** @type {string} */ href) => ({ is: Link, name, href })

  // An action that `fits` can be the primary one, and the first such action is.
  const actions = [
    resumable &&
      !inBanner('retry', resumable.run_id) && {
        is: RetryButton,
        name: 'retry',
        runId: resumable.run_id,
        ...advised(resumable),
      },
    retryable &&
      !inBanner('retry', retryable.run_id) && { ...button('retry', retryable.run_id), ...advised(retryable) },
    active && toggle === 'resume' && !inBanner('resume') && { ...button('resume'), fits: true },
    Boolean(awaited) && { is: SignalButton, name: 'signal', runId: run.run_id, awaited, fits: true },
    workflow &&
      !hasEnded(workflow) &&
      !inBanner('clean_up', workflow.run_id) && { is: StopButton, name: 'stop', runId: workflow.run_id, fits: true },
    // The runs of a periodic job come and go, so its button would change under the pointer.
    run?.state === 'EXECUTING' && { ...button('terminate', run.run_id), fits: !isPeriodic },
    canTrigger &&
      (!isChild || job.state === 'WAITING') &&
      !inBanner('trigger') && { ...button('trigger'), fits: !followsFailure },
    restartable && { is: RetryButton, name: 'restart', runId: restartable.run_id },
    canTrigger && !isChild && { is: OverrideButton, name: 'overrides', job },
    canBackfill(spec) && { is: BackfillButton, name: 'backfill', job },
    active && toggle === 'suspend' && button('suspend'),
    (active || canCorrect) && link('edit', `/jobs/new?edit=${id}`),
    !isChild && !spec.steps?.[0]?.planned_times && link('clone', `/jobs/new?copy=${id}`),
    active ? button('cancel') : { ...button('delete'), onDone: onDeleted },
  ].flatMap((action) => action || [])
  const primary = problems.length ? undefined : actions.find((action) => 'fits' in action && action.fits)
  const render = (/** @type {(typeof actions)[number]} */ action) =>
    html`<${action.is} key=${action.name} ...${action} primary=${action === primary} />`
  return html`${primary && render(primary)}<${ActionMenu}>${actions.filter((action) => action !== primary).map(render)}<//>`
}

/** @param {{name: 'edit' | 'clone', href: string}} props */
const Link = ({ name, href }) => html`<a class="button" href=${href}>${t(name)}</a>`
