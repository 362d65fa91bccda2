// What has become of a failure that was retried or dismissed. The link in an old notification opens such a run.
import { html } from '../app/html.js'
import { runUrl } from '../app/route.js'
import { enumLabel, t } from '../app/i18n.js'
import { isExpectedFailure } from './celery-task.js'
import { Failure } from './failure.js'
import { hasFailed } from './run-timeline.js'

/** Whether the run has failed, and was retried or dismissed. @param {Api<'Run'>} [run] */
export const isHandled = (run) => hasFailed(run) && Boolean(run?.retried_by || run?.dismissed)

/** @param {{job: Api<'StoredJob'>, run: Api<'Run'>, runs: Api<'Run'>[]}} props */
export function HandledFailure({ job, run, runs }) {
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
  // The job's preview does not show the input that replaced it for one run.
  const params = Object.entries(run.overrides?.params ?? {}).map((param) => param.join('='))
  const named = run.overrides || job.run?.overrides ? { ...job, input_preview: params.join(' ') } : job
  return html`<div class="banner job-problem">
    <div>
      <p><b>${title}</b></p>
      ${!run.has_steps && html`<${Failure} failure=${run} job=${named} />`}
      ${retry !== run && retry.run_id && html`<p class="links"><a href=${runUrl(retry.run_id)}>${t('explain.related', values)}</a></p>`}
    </div>
  </div>`
}
