// The actions in the heading of a run's page: those that fit the run's state, and a menu of the others.
import { html } from '../app/html.js'
import { t } from '../app/i18n.js'
import { ActionMenu } from './action-menu.js'
import { SignalButton } from './checkpoints.js'
import { ActionButton } from './job-actions.js'
import { hasEnded, hasFailed, isUnresolved } from './run-timeline.js'
import { RetryButton, StopButton } from './step-actions.js'

/**
 * An action that starts work is outside the menu only if the server advises it, and the job has not recovered.
 * @param {{job: Api<'StoredJob'>, run: Api<'Run'>, label: string, advice?: Api<'Advice'>, hasRecovered: boolean,
 *   stated: Api<'Problem'>[]}} props `stated` are the problems whose banners have their own actions
 */
export function RunActions({ job, run, label, advice, hasRecovered, stated }) {
  const { run_id: runId, has_steps } = run
  const [ended, isChild] = [hasEnded(run), Boolean(job.parent)]
  const isAdvised = (/** @type {string} */ code) => advice?.code === code && !hasRecovered
  const inBanner = (/** @type {string} */ code) => stated.some((problem) => problem.advice?.code === code)
  const button = (/** @type {string} */ name, id = runId) => ({ is: ActionButton, name, id, label })
  const canRetry = ended && !isChild && !run.retried_by
  const needsReview = advice?.code === 'review' || (advice?.code === 'check_outcome' && advice.steps?.length > 0)
  const isOneShot = !(job.spec.cron || job.spec.repeat || job.spec.on_demand)
  // A new run uses the job's input, so it does not replace a run that had its own.
  const canTrigger = hasFailed(run) && !isOneShot && !hasEnded(job) && (isAdvised('trigger') || !run.overrides)
  const awaited = run.parked?.signal
  const actions = [
    canRetry && {
      ...(has_steps || needsReview
        ? { is: RetryButton, name: needsReview ? 'review' : 'retry', runId }
        : button('retry')),
      advice: needsReview || advice?.code === 'retry' ? advice : undefined,
      fits: needsReview || isAdvised('retry'),
      primary: isAdvised('retry'),
    },
    canTrigger && { ...button('trigger', job.job_id), fits: isAdvised('trigger') },
    canRetry && (has_steps || run.has_checkpoints) && { is: RetryButton, name: 'restart', runId },
    !isChild && isUnresolved(run) && { ...button('dismiss'), fits: true },
    !ended && !inBanner('signal') && { is: SignalButton, name: 'signal', runId, awaited, fits: Boolean(awaited) },
    !ended && has_steps && !inBanner('clean_up') && { is: StopButton, name: 'stop', runId, fits: true },
    (run.state === 'EXECUTING' || (!ended && (run.parked || job.spec.on_demand))) &&
      !inBanner('terminate') && { ...button('terminate'), fits: !has_steps },
    !ended && isOneShot && !inBanner('cancel') && button('cancel', job.job_id),
  ].flatMap((action) => action || [])
  const fits = (/** @type {(typeof actions)[number]} */ action) => 'fits' in action && action.fits
  const render = (/** @type {(typeof actions)[number]} */ action) =>
    html`<${action.is} key=${action.name} ...${action} />`
  return html`${actions.filter(fits).map(render)}
    <${ActionMenu}>
      ${actions.filter((action) => !fits(action)).map(render)}
      <a class="button" href=${`/jobs/${job.job_id}`}>${t('run.all')}</a>
    <//>`
}
