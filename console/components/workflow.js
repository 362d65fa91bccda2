// The steps of a workflow's run: their graph, a table with their timeline, and the details of the selected step.
import { jobPath, queryString, read } from '../app/api.js'
import { html } from '../app/html.js'
import { now, usePolling } from '../app/live.js'
import { queryParam, runUrl } from '../app/route.js'
import { criticalPath, isFanOut, isNested, spansOf, stepState } from '../app/steps.js'
import { duration } from '../app/format.js'
import { t } from '../app/i18n.js'
import { Card, LoadError, StateBadge, Table } from './common.js'
import { OlderRevision } from './explanation.js'
import { localTimes } from './schedule.js'
import { hasEnded } from './run-timeline.js'
import { ApprovalButtons, RetryButton, StopButton } from './step-actions.js'
import { describeCondition, StepDetails } from './step-details.js'
import { StepGraph } from './step-graph.js'
import { StepProgress, stepUrl } from './step-progress.js'

/**
 * Links from a child to its step in the parent and, in a nested workflow, to the root.
 * @param {{parent: Api<'Parent'>, via?: string}} props `via` is the child's path, if known
 */
export function ParentLinks({ parent: { root_run_id, run_id, step, index = 0 }, via = '' }) {
  // The parent may have expired too, so its links carry its own path.
  const above = via.slice(0, via.lastIndexOf('/'))
  const parentLink = (query = {}) =>
    `/jobs/${run_id.split('/')[0]}${queryString({ open: run_id, via: above === run_id ? '' : above, ...query })}`
  return html`<nav class="banner parents" aria-label=${t('workflow')}>
    <a href=${runUrl(root_run_id)}>${t('workflow.root', { id: root_run_id })}</a>
    ${run_id !== root_run_id && html`<a href=${parentLink()}>${t('workflow.parent', { id: run_id })}</a>`}
    <a href=${parentLink({ step })}>${t('step.named', { name: step })}</a>
    <span>${t('step.child.number', { index })}</span>
  </nav>`
}

/** @param {{id: string}} props the ID of a run, or of a job for its newest run that was not skipped */
export function Workflow({ id }) {
  const { data, error } = usePolling((signal) => read(`${jobPath(id)}/steps`, {}, signal), [id], 1000)
  if (!data?.steps?.length) return html`<${LoadError} error=${error} />`
  return html`<${StepsCard} id=${id} data=${data} error=${error} />`
}

/** The steps of a child whose job has expired. Its root keeps them. @param {{jobId: string, via: string}} props */
export function ExpiredWorkflow({ jobId, via }) {
  const { data, error } = usePolling((signal) => read(`${jobPath(via)}/steps`, {}, signal), [via], 10_000)
  if (!data && error?.status !== 404) return html`<${LoadError} error=${error} />`
  // After a retry, the path can lead to the child that has replaced this one.
  if (error?.status === 404 || data?.run?.job_id !== jobId || !data.steps?.length)
    return html`<p class="banner warn">${t('workflow.expired.steps')}</p>`
  return html`<${ParentLinks} parent=${data.parent} via=${via} />
    <p class="banner">${t('workflow.expired')}</p>
    <${StepsCard} id=${jobId} via=${via} data=${data} error=${error} />`
}

/** @param {{id: string, via?: string, data: Api<'GetStepsResponse'>, error: Error}} props `via` is the run's path if its job has expired */
function StepsCard({ id, via, data, error }) {
  const { run, steps, continued_by, parent } = data
  const start = Date.parse(data.start_time)
  const spans = spansOf(steps, start, now.value)
  const critical = criticalPath(steps, spans)
  // Only the newest run of the root can be retried.
  const canRetry = Boolean(run?.has_steps) && hasEnded(run) && !continued_by && !parent
  const selected = steps.find((status) => status.step.name === queryParam('step'))
  const note =
    run &&
    html`<div class="actions">${t('run')} ${run.run_id} <${StateBadge} state=${run.state} />
      ${run.has_steps && !hasEnded(run) && html`<${StopButton} runId=${run.run_id} />`}
      ${canRetry && run.state !== 'SUCCEEDED' && html`<${RetryButton} name="retry" runId=${run.run_id} />`}</div>`
  return html`<${Card} title=${t('steps')} class="workflow" note=${note}>
    <${LoadError} error=${error} stale=${true} />
    ${
      continued_by &&
      html`<p class="banner"><a href=${runUrl(continued_by)}>${t('workflow.continued', { id: continued_by })}</a></p>`
    }
    <${StepGraph} steps=${steps} critical=${critical} />
    ${steps.some((status) => status.awaiting_approval) && html`<${OlderRevision} id=${run.run_id} />`}
    <${StepTable} steps=${steps} start=${start} spans=${spans} critical=${critical} />
    ${
      selected &&
      html`<${StepDetails}
        key=${selected.step.name}
        runId=${run?.run_id ?? id}
        via=${via}
        status=${selected}
        canRetry=${canRetry} />`
    }
  <//>`
}

/**
 * Everything that the graph shows, as text, and a timeline that starts when the run started its steps.
 * @param {{steps: Api<'StepStatus'>[], start: number, spans: ReturnType<typeof spansOf>, critical: Set<string>}} props
 */
function StepTable({ steps, start, spans, critical }) {
  const length = Math.max(1, ...[...spans.values()].map(({ to }) => to - start))
  /** @param {Api<'StepStatus'>} status */
  const timeline = (status) => {
    const span = spans.get(status.step.name)
    if (!span) return status.start_time && html`<span class="muted">${t('step.kept')}</span>`
    const width = Math.max(1, ((span.to - span.from) / length) * 100)
    const left = Math.min(100 - width, ((span.from - start) / length) * 100)
    const label = t('step.span', { offset: duration(span.from - start), duration: duration(span.to - span.from) })
    return html`<svg width="100%" height="16" role="img" aria-label=${label}><title>${label}</title>
      <rect
        class="${stepState(status).toLowerCase()} ${critical.has(status.step.name) ? 'on-path' : ''}"
        x=${`${left.toFixed(2)}%`}
        y="2"
        width=${`${width.toFixed(2)}%`}
        height="12"
        rx="3" />
    </svg>`
  }
  /** @param {Api<'StepStatus'>} status */
  const elapsed = ({ step, start_time, end_time }) =>
    start_time && duration((spans.get(step.name)?.to ?? Date.parse(end_time ?? start_time)) - Date.parse(start_time))
  /** @param {Api<'StepStatus'>} status */
  const after = ({ step, predecessors = [] }) => html`${predecessors.join(', ')} ${
    ['FAILURE', 'ALWAYS'].includes(step.when) &&
    html`<span class="tag">${t(step.when === 'FAILURE' ? 'step.when.FAILURE' : 'step.when.ALWAYS')}</span>`
  }
    ${step.only_if && html`<p class="muted">${t('step.only.if')} ${describeCondition(step.only_if)}</p>`}`
  /** @param {Api<'StepStatus'>} status */
  const state = (
    status,
  ) => html`<${StateBadge} state=${stepState(status)} />${isFanOut(status.step) && html`<${StepProgress} status=${status} />`}
    ${
      status.awaiting_approval && status.child
        ? html`<div class="actions"><${ApprovalButtons} child=${status.child} label=${status.step.name} /></div>`
        : status.state !== 'PENDING' && status.why && html`<p class="muted">${localTimes(status.why)}</p>`
    }`
  const columns = [
    {
      label: t('step'),
      class: 'main-cell',
      cell: (/** @type {Api<'StepStatus'>} */ { step, child }) =>
        html`<a class="row" href=${stepUrl(step.name)}>
          ${step.name}
        </a> ${
          isNested(step, child) && html`<span class="tag">${t('workflow')}</span>`
        } ${step.optional && html`<span class="tag">${t('step.optional')}</span>`} ${
          critical.has(step.name) && html`<span class="tag on-path">${t('critical.path')}</span>`
        }`,
    },
    { label: t('step.after'), cell: after },
    { label: t('state'), class: 'step-state', cell: state },
    {
      label: spans.size ? t('step.timeline.of', { duration: duration(length) }) : t('step.timeline'),
      class: 'step-timeline',
      cell: timeline,
    },
    { label: t('duration'), class: 'number', cell: elapsed },
  ]
  return html`<${Table}
    label=${t('steps')}
    columns=${columns}
    rows=${steps}
    keyOf=${(/** @type {Api<'StepStatus'>} */ { step }) => step.name} />`
}
