// The parts of a run that both its own page and its job's page show: attempts, times, progress, input and result.
import { jobPath, queryString, readText } from '../app/api.js'
import { html } from '../app/html.js'
import { now, usePolling } from '../app/live.js'
import { runUrl } from '../app/route.js'
import { dateTime, duration, timeOfDay } from '../app/format.js'
import { prettyJson, rawField } from '../app/raw-json.js'
import { enumLabel, t } from '../app/i18n.js'
import { Checkpoints } from './checkpoints.js'
import { Properties, Table } from './common.js'
import { Code } from './code.js'
import { errorLine } from './error-line.js'
import { Failure } from './failure.js'
import { displayedPayload, Payload } from './job-payload.js'
import { zonedTime } from './schedule.js'
import { parkedText } from './wait-reason.js'
import { HTTP_KIND } from './request-draft.js'

/** @param {{state: string}} run a job, a run or a child of a step */
export const hasEnded = ({ state }) => !['READY', 'EXECUTING', 'WAITING', 'SUSPENDED'].includes(state)

/** @param {Api<'Run'>} [run] */
export const hasFailed = (run) => run?.state === 'FAILED' || run?.state === 'DEAD'

/** A request to run later is a failure if it has ended the run. @param {Api<'Run'>} run @returns {Api<'Attempt'>[]} */
export const attemptsOf = (run) =>
  (run.attempts ?? []).map((attempt) =>
    attempt.action === 'EXECUTE_LATER' && hasFailed(run) && attempt === run.attempts.at(-1)
      ? { ...attempt, action: 'EXECUTE_FAILED' }
      : attempt,
  )

/** @param {Api<'Attempt'>} attempt */
const outcome = (attempt) =>
  attempt.end === 'COMPLETED'
    ? enumLabel('action', attempt.action)
    : attempt.end === 'RECLAIMED'
      ? `${enumLabel('end', attempt.end)}: ${enumLabel('reclaim', attempt.reclaim_reason)}`
      : enumLabel('end', attempt.end ?? 'RUNNING')

/** @param {string | undefined} at @param {number} fallback */
export const timeOr = (at, fallback) => (at ? Date.parse(at) : fallback)

/** @param {{id: string}} props */
export const RunLink = ({ id }) => html`<a href=${runUrl(id)}>${id}</a>`

/** @param {{identity: string, group: string}} props */
export const HostLink = ({ identity, group }) =>
  html`<a class="run-link" href=${`/tasktrackers${queryString({ group, identity })}`}>${identity}</a>`

/** The times and counts of a run. @param {Api<'Run'>} run @param {Api<'Job'>} spec @returns {[string, Content][]} */
export function runProperties(run, spec) {
  const first = (run.has_steps && run.start_time) || run.attempts?.[0]?.dispatch_time
  return [
    [t('scheduled.time'), zonedTime(run.planned_time, spec)],
    [t('run.wait'), first && duration(Date.parse(first) - Date.parse(run.planned_time))],
    [t('parked'), run.parked && parkedText(run.parked)],
    [t('due'), run.state === 'WAITING' && !run.parked && run.due_time && dateTime(run.due_time)],
    [t('finished.at'), run.end_time && zonedTime(run.end_time, spec)],
    [t('retried.by'), run.retried_by && html`<${RunLink} id=${run.retried_by} />`],
    [
      t('handler'),
      run.failure_handler_job_id &&
        html`<a href=${`/jobs/${run.failure_handler_job_id}`}>${run.failure_handler_job_id}</a>`,
    ],
    [t('dismissed'), run.dismissed && t('yes')],
    [
      t('failure.kind'),
      hasFailed(run) && !run.has_steps && !run.outcome_unknown && enumLabel('failure.kind', run.state),
    ],
    [t('retries'), run.retries || ''],
    [t('reclaims'), run.reclaims || ''],
    [t('parks'), run.parks || ''],
    [t('revision'), run.revision],
    [t('manual'), run.manual && t('yes')],
    [t('stop.requested'), run.stop_requested && t('yes')],
  ]
}

/** @param {{run: Api<'Run'>}} props */
export const RunProgress = ({ run }) =>
  run.progress &&
  html`<label class="runs-progress">
    ${t('progress')} <progress
      max=${run.progress.total || undefined}
      value=${run.progress.total ? run.progress.done : undefined}>
    </progress> ${run.progress.done}
    ${run.progress.total ? `/${run.progress.total}` : ''}
    ${run.progress_message && html` <bdi>${run.progress_message}</bdi>`}
  </label>`

/** @param {{run: Api<'Run'>, spec: Api<'Job'>}} props */
export function Attempts({ run, spec }) {
  const ownError = (/** @type {Api<'Attempt'>} */ row) => (row.error === run.error ? '' : row.error)
  const attemptError = (/** @type {Api<'Attempt'>} */ row) =>
    ownError(row)?.includes('\n')
      ? html`<details><summary>${errorLine(row)}</summary><${Failure} failure=${row} /></details>`
      : ownError(row) && errorLine(row)
  const columns = [
    {
      label: t('tasktracker'),
      cell: (/** @type {Api<'Attempt'>} */ row) =>
        html`<${HostLink} identity=${row.tasktracker} group=${spec.node_group} />`,
    },
    {
      label: t('started'),
      class: 'time',
      cell: (/** @type {Api<'Attempt'>} */ row) =>
        html`<time datetime=${row.dispatch_time} title=${dateTime(row.dispatch_time)}>${timeOfDay(row.dispatch_time)}</time>`,
    },
    {
      label: t('duration'),
      class: 'number',
      cell: (/** @type {Api<'Attempt'>} */ row) =>
        duration(timeOr(row.end_time, now.value) - timeOr(row.dispatch_time, now.value)),
    },
    { label: t('outcome'), cell: (/** @type {Api<'Attempt'>} */ row) => outcome(row) },
    run.attempts?.some(ownError) && { label: t('error'), class: 'error', cell: attemptError },
    {
      label: t('execution'),
      cell: (/** @type {Api<'Attempt'>} */ row) =>
        html`<code title=${t('fencing.token', { number: row.execution })}>${row.execution_id}</code>`,
    },
  ]
  return html`<${Table}
    label=${t('attempts')}
    columns=${columns}
    rows=${attemptsOf(run)}
    keyOf=${(/** @type {Api<'Attempt'>} */ row) => row.execution} />`
}

/** The checkpoints, overrides and result of a run, if it has any. @param {{run: Api<'Run'>, kind: string, class?: string}} props */
export function RunData({ run, kind, class: style = '' }) {
  const { data } = usePolling(
    async (signal) => {
      const text = await readText(`${jobPath(run.run_id)}/result`, { timeout: '1ms' }, signal)
      return { result: rawField(text, ['run', 'result']), payload: displayedPayload(text, ['run', 'overrides']) }
    },
    [run.run_id, run.state],
    0,
  )
  if (!run.has_checkpoints && !run.overrides && !data?.result) return null
  return html`<div class="run-data ${style}">
    ${style && html`<h2 class="visually-hidden">${t('run.data')}</h2>`}
    ${run.has_checkpoints && html`<${Checkpoints} runId=${run.run_id} isActive=${!hasEnded(run)} />`}
    ${
      run.overrides &&
      html`<h3>${t('overrides')}</h3>
        ${data?.payload !== undefined && html`<${Payload} spec=${run.overrides} payload=${data.payload} />`}
        <${Properties} items=${Object.entries(run.overrides.params ?? {})} />`
    }
    ${data?.result && html`<h3>${t(kind === HTTP_KIND ? 'run.response' : 'result')}</h3><${Code} text=${prettyJson(data.result)} />`}
  </div>`
}
