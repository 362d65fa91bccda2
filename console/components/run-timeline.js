// A job's runs on a timeline: how long each run waited, which TaskTracker executed it, and the outcome.
import { useEffect, useRef } from 'preact/hooks'
import { html } from '../app/html.js'
import { now } from '../app/live.js'
import { queryParam, runUrl, setQuery } from '../app/route.js'
import { duration } from '../app/format.js'
import { enumLabel, t } from '../app/i18n.js'
import { ActionButton } from './job-actions.js'
import { SignalButton } from './checkpoints.js'
import { Icon, Properties, StateBadge, Time } from './common.js'
import { Failure } from './failure.js'
import { RunLog } from './log-run.js'
import {
  Attempts,
  attemptsOf,
  hasEnded,
  hasFailed,
  RunData,
  RunLink,
  RunProgress,
  runProperties,
  timeOr,
} from './run-parts.js'

export { hasEnded, hasFailed }

/** Returns the CSS class that colours an attempt. @param {Api<'Attempt'>} attempt */
const tone = (attempt) =>
  !attempt.end
    ? 'executing'
    : attempt.action === 'EXECUTE_SUCCESS'
      ? 'succeeded'
      : attempt.end === 'COMPLETED' && attempt.action !== 'EXECUTE_LATER'
        ? 'failed'
        : 'ready'

/**
 * Returns a run's time range, from its scheduled time to its end, and one bar for each attempt. A run with steps has a single bar.
 * @param {Api<'Run'>} run @param {number} currentTime
 */
function timelineOf(run, currentTime) {
  const start = timeOr(run.planned_time, currentTime)
  const active = ['READY', 'EXECUTING', 'WAITING'].includes(run.state)
  const last = run.attempts?.at(-1)
  const end = timeOr(
    run.end_time,
    active && (last || start < currentTime) ? currentTime : timeOr(last?.end_time, start),
  )
  const bars = attemptsOf(run).map((attempt) => ({
    tone: tone(attempt),
    from: timeOr(attempt.dispatch_time, start),
    to: timeOr(attempt.end_time, currentTime),
  }))
  const wholeRun = run.has_steps &&
    run.start_time && { tone: run.state.toLowerCase(), from: Date.parse(run.start_time), to: end }
  return { start, end: Math.max(start, end), bars: wholeRun ? [wholeRun] : bars }
}

/** Returns how long a run has taken, or nothing if that is unknown. @param {Api<'Run'>} run @param {number} currentTime */
export const runDuration = (run, currentTime) =>
  run.start_time ? Math.max(0, timeOr(run.end_time, currentTime) - Date.parse(run.start_time)) : undefined

/** Whether a run has failed or has an unknown outcome, and was neither retried nor dismissed. @param {Api<'Run'>} run */
export const isUnresolved = (run) => (hasFailed(run) || run?.outcome_unknown) && !run.retried_by && !run.dismissed

/** Marks a run that is parked or out of contact, or has an unknown outcome. @param {{run?: Api<'Run'>}} props */
export const RunTag = ({ run }) => {
  const label =
    (run?.parked && t('parked')) ||
    (run?.out_of_contact && t('out.of.contact')) ||
    (run?.succeeded_late && t('succeeded.late')) ||
    (run?.outcome_unknown && t('unknown.outcome'))
  return label ? html` <span class="tag">${label}</span>` : null
}

/** Shows which run retried this one, or that it was dismissed. @param {{run?: Api<'Run'>}} props */
export const Resolution = ({ run }) =>
  run?.retried_by
    ? html`<span class="muted">${t('retried.by')} <${RunLink} id=${run.retried_by} /></span>`
    : run?.dismissed
      ? html`<span class="muted">${t('dismissed')}</span>`
      : null

/**
 * @param {{runs: Api<'Run'>[], isChild: boolean, spec: Api<'Job'>, isErrorShown: boolean, retry?: Api<'Advice'>}} props
 *   `isErrorShown` is set if the page already shows the open run's failure; `retry` is the advice to retry a run
 */
export function RunTimeline({ runs, ...details }) {
  const currentTime = now.value
  const timelines = new Map(runs.map((run) => [run.run_id, timelineOf(run, currentTime)]))
  const longest = Math.max(200, ...[...timelines.values()].map(({ start, end }) => end - start))
  const open = queryParam('open')
  return html`<div class="runs" role="list" aria-label=${t('runs')}>
    <div class="scale" aria-hidden="true">
      <span>${t('scheduled.time')}</span>
      <span>+ ${duration(longest / 2)}</span>
      <span>+ ${duration(longest)}</span>
    </div>
    ${runs.map((run) => {
      const { start, end, bars } = /** @type {ReturnType<typeof timelineOf>} */ (timelines.get(run.run_id))
      const percentOf = (/** @type {number} */ time) =>
        `${(Math.min(1, Math.max(0, (time - start) / longest)) * 100).toFixed(2)}%`
      const expanded = open === run.run_id
      return html`<div key=${run.run_id} role="listitem" class="run ${expanded ? 'open' : ''}">
        <button
          type="button"
          aria-expanded=${expanded ? 'true' : 'false'}
          onClick=${() =>
            setQuery(
              {
                open: expanded ? undefined : run.run_id,
                step: undefined,
                children: undefined,
                after: undefined,
                child: undefined,
              },
              true,
            )}>
          <${Icon} name="chevron" />
          <span class="visually-hidden">${t('run')}</span>
          <span class="run-number">${run.run_id.split('/')[1] ?? run.run_id}</span>
          <${StateBadge} state=${run.state} />
          <span class="when"><${Time} at=${run.planned_time} /></span>
          <span class="line">
            ${
              run.count > 1 || run.state === 'SKIPPED'
                ? html`<span class="skip-reason">
                  ${run.count > 1 ? t('skipped.many', { count: run.count }) : ''} ${enumLabel('skip', run.skip_reason)}
                </span>`
                : html`<svg width="100%" height="14" aria-hidden="true">
                  <rect class="wait" x="0" y="5" height="4" width=${percentOf(end)} rx="2" />
                  ${bars.map(
                    (bar) =>
                      html`<rect
                        class=${bar.tone}
                        x=${percentOf(bar.from)}
                        y="1"
                        height="12"
                        width=${percentOf(start + Math.max(bar.to - bar.from, longest / 150))}
                        rx="3" />`,
                  )}
                </svg>`
            }
          </span>
          <span class="duration">
            ${bars.length ? duration(bars.reduce((sum, bar) => sum + bar.to - bar.from, 0)) : ''}
          </span>
        </button>
        ${expanded && html`<${RunDetails} run=${run} ...${details} />`}
      </div>`
    })}
  </div>`
}

function showSteps() {
  document.querySelector('.workflow')?.scrollIntoView()
  const first = /** @type {HTMLElement | null} */ (document.querySelector('.workflow a.row'))
  first?.focus({ preventScroll: true })
}

/** @param {{run: Api<'Run'>, isChild: boolean, spec: Api<'Job'>, isErrorShown: boolean, retry?: Api<'Advice'>}} props */
function RunDetails({ run, isChild, spec, isErrorShown, retry }) {
  const details = useRef(/** @type {HTMLElement | null} */ (null))
  // A link can open a run that is far down the list. The log arrives later and makes the details taller. A workflow's steps and the
  // failure's banner are above the list, and stay in view instead.
  const reveal = () => void (run.has_steps || isErrorShown || details.current?.scrollIntoView({ block: 'nearest' }))
  useEffect(reveal, [])
  const final = hasEnded(run)
  return html`<div class="run-details" ref=${details}>
    ${run.outcome_unknown && !run.succeeded_late && html`<p class="banner warn"><b>${t('unknown.outcome')}</b> ${t('unknown.text')}</p>`}
    ${run.out_of_contact && html`<p class="banner warn"><b>${t('out.of.contact')}</b> ${t('out.of.contact.text')}</p>`}
    <div class="actions">
      ${(run.state === 'EXECUTING' || run.parked || (spec.on_demand && !final)) && html`<${ActionButton} name="terminate" id=${run.run_id} />`}
      ${run.has_steps && html`<button type="button" onClick=${showSteps}>${t('steps.show')}</button>`}
      ${retry?.run_id === run.run_id && !run.has_steps && html`<${ActionButton} name="retry" id=${run.run_id} advice=${retry} />`}
      ${!final && html`<${SignalButton} runId=${run.run_id} awaited=${run.parked?.signal} />`}
      ${!isChild && isUnresolved(run) && html`<${ActionButton} name="dismiss" id=${run.run_id} />`}
      <a href=${runUrl(run.run_id)}>${t('run.page')}</a>
    </div>
    <${Properties} items=${runProperties(run, spec)} />
    <${RunProgress} run=${run} />
    ${run.attempts?.length > 0 && html`<${Attempts} run=${run} spec=${spec} />`}
    <${RunData} run=${run} kind=${spec.kind} />
    ${run.error && !isErrorShown && html`<h3>${t('error')}</h3><${Failure} failure=${run} />`}
    ${!run.has_steps && html`<${RunLog} runId=${run.run_id} final=${final} follows=${true} onLoad=${reveal} />`}
  </div>`
}
