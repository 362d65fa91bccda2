// What has become of a failure that was retried or dismissed. The link in an old notification opens such a run.
import { html } from '../app/html.js'
import { runUrl } from '../app/route.js'
import { enumLabel, t } from '../app/i18n.js'
import { isExpectedFailure } from './celery-task.js'
import { Failure } from './failure.js'
import { hasFailed } from './run-timeline.js'

/** Whether the run has failed, and was retried or dismissed. @param {Api<'Run'>} [run] */
export const isHandled = (run) => hasFailed(run) && Boolean(run?.retried_by || run?.dismissed)

/** @param {Api<'StoredJob'>} job @param {Api<'Run'>} run @param {Api<'Run'>[]} runs those among which its retries are found */
export function describeHandled(job, run, runs) {
  // A retry can have been retried too. One that is not on this page of the history has no state.
  let retry = /** @type {Partial<Api<'Run'>>} */ (run)
  while (retry.retried_by) {
    const run_id = retry.retried_by
    retry = runs.find((other) => other.run_id === run_id) ?? { run_id }
  }
  const values = { id: retry.run_id, state: retry.state && enumLabel('state', retry.state) }
  const title = retry.dismissed
    ? t(isExpectedFailure(job, retry) ? 'handled.expected' : 'handled.dismissed')
    : retry.state === 'SUCCEEDED'
      ? t('handled.succeeded', values)
      : t(retry.state ? 'handled.retry.state' : 'handled.retried', values)
  return { title, retryId: retry === run ? undefined : retry.run_id }
}

/** The job's preview does not show the input that replaced it for one run. @param {Api<'StoredJob'>} job @param {Api<'Run'>} run */
export function namedForRun(job, run) {
  const params = Object.entries(run.overrides?.params ?? {}).map((param) => param.join('='))
  return run.overrides || job.run?.overrides ? { ...job, input_preview: params.join(' ') } : job
}

/** @param {{job: Api<'StoredJob'>, run: Api<'Run'>, runs: Api<'Run'>[]}} props */
export function HandledFailure({ job, run, runs }) {
  const { title, retryId } = describeHandled(job, run, runs)
  return html`<div class="banner job-problem">
    <div>
      <p><b>${title}</b></p>
      ${!run.has_steps && html`<${Failure} failure=${run} job=${namedForRun(job, run)} />`}
      ${retryId && html`<p class="links"><a href=${runUrl(retryId)}>${t('explain.related', { id: retryId })}</a></p>`}
    </div>
  </div>`
}
