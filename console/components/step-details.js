// The details of one step: its settings, and either the input, result and log of its only child or the list of its children.
import { useEffect, useRef } from 'preact/hooks'
import { plainText } from '../app/ansi.js'
import { jobPath, queryString, read, readText, runPath } from '../app/api.js'
import { html } from '../app/html.js'
import { now, usePolling } from '../app/live.js'
import { queryParam, setQuery, urlWith } from '../app/route.js'
import { isFanOut, isNested, stepState } from '../app/steps.js'
import { dateTime, duration, number, parseDuration, prettyJson, rawField } from '../app/format.js'
import { displayMessage, enumLabel, t } from '../app/i18n.js'
import { Code, Icon, Labels, LoadError, Properties, StateBadge, Table } from './common.js'
import { Causes, useExplanation } from './explanation.js'
import { INLINE_PAYLOAD_BYTES_MAX, JobInput, textOf } from './job-payload.js'
import { hasEnded, RunLog } from './run-timeline.js'
import { ApprovalButtons, RetryButton } from './step-actions.js'
import { hasChildren, StepProgress, stepUrl } from './step-progress.js'

const CHILDREN_PER_PAGE = 25
const CHILD_FILTERS = /** @type {const} */ (['', 'ACTIVE', 'SUCCEEDED', 'FAILED'])
const SKIPPABLE_STATES = new Set(['FAILED', 'BLOCKED', 'CANCELLED'])

/**
 * Returns the URL of a child's run. `via` is the child's path below its workflow, which finds its steps after its job has expired.
 * @param {string} workflow the ID or path of the run that has the step @param {Api<'Step'>} step @param {Api<'Child'>} child
 */
function childUrl(workflow, step, child) {
  const via = child.has_steps && isNested(step, child) ? `${workflow}/${step.name}[${child.index ?? 0}]` : ''
  return `/jobs/${child.job_id}${queryString({ open: `${child.job_id}/0`, via })}`
}

/** Returns the beginning of a child's result, which its workflow keeps. @param {Api<'Child'>} child */
function keptResult({ result, result_base64 }) {
  if (result_base64) return textOf(result_base64) ?? result_base64
  return typeof result === 'string' ? result : JSON.stringify(result)
}

/** Describes how many children a step or a sharded job has. @param {Partial<Api<'Step'>>} step */
export function describeFanOut({ items_from, each_item, shards, auto_shards, broadcast, planned_times }) {
  if (items_from) return t('fan.out.items', { name: items_from })
  if (shards) return t('fan.out.shards', { count: number(shards) })
  if (planned_times)
    return t('fan.out.times', {
      count: number(planned_times.count),
      first: dateTime(planned_times.first_time),
      last: dateTime(planned_times.last_time),
    })
  return each_item
    ? t('fan.out.each')
    : auto_shards
      ? t('sharding.auto_shards')
      : broadcast
        ? t('sharding.broadcast')
        : ''
}

/** @param {Api<'StepCondition'>} condition the `only_if` of a step */
export function describeCondition({ param, result_of, field, equals, not_equals }) {
  const operand = param
    ? t('condition.param', { name: param })
    : t(field ? 'condition.field' : 'condition.result', { name: result_of, field })
  return `${operand} ${not_equals === undefined ? '=' : '≠'} ${JSON.stringify(not_equals ?? equals ?? '')}`
}

/**
 * @param {{runId: string, via?: string, status: Api<'StepStatus'>, canRetry: boolean}} props `via` is the run's path if
 *   its job has expired
 */
export function StepDetails({ runId, via, status, canRetry }) {
  const { step, child } = status
  const title = useRef(/** @type {HTMLElement | null} */ (null))
  // The details are below the graph and the table, so they may be out of view.
  useEffect(() => title.current?.focus(), [])
  const explanation = useExplanation(runId, {
    state: stepState(status),
    isActive: ['PENDING', 'RUNNING'].includes(status.state),
    step: step.name,
  })
  return html`<section class="step-details" aria-label=${t('step.named', { name: step.name })}>
    <div class="card-head">
      <h3 tabindex="-1" ref=${title}>${step.name} <${StateBadge} state=${stepState(status)} /></h3>
      <div class="actions">
        ${canRetry && html`<${RetryButton} name="rerun" runId=${runId} step=${step.name} />`}
        ${canRetry && SKIPPABLE_STATES.has(status.state) && html`<${RetryButton} name="skip" runId=${runId} step=${step.name} />`}
        ${
          child &&
          html`<a class="button" href=${childUrl(via ?? runId, step, child)}>
            ${t(isNested(step, child) ? 'step.open.nested' : 'step.open.job')}
          </a>`
        }
        <a class="button ghost" href=${stepUrl()} aria-label=${t('close')}><${Icon} name="close" /></a>
      </div>
    </div>
    ${explanation && html`<${Causes} causes=${explanation.causes.map((cause) => ({ ...cause, step: '' }))} />`}
    <${Properties} items=${[
      [t('kind'), step.kind],
      [t('group'), step.node_group],
      [t('step.condition'), status.predecessors?.length > 0 && enumLabel('step.when', step.when ?? 'SUCCESS')],
      [t('step.only.if'), step.only_if && describeCondition(step.only_if)],
      [t('step.optional'), step.optional && t('step.optional.text')],
      [t('step.secrets'), step.secrets && (step.secrets.names?.join(', ') || t('none'))],
      [t('step.children'), describeFanOut(step)],
      [t('parallel'), isFanOut(step) && step.parallel],
      [t('tolerate'), step.tolerate === -1 ? t('all') : step.tolerate || ''],
      [t('delay'), step.delay && duration(parseDuration(step.delay))],
      [t('labels'), Labels(step)],
      [
        t('gate'),
        step.gate &&
          [step.gate.name, step.gate.key_from_item ? t('gate.key.from.item') : step.gate.key]
            .filter(Boolean)
            .join(' · '),
      ],
      [t('step.nested'), step.steps?.map((nested) => nested.name).join(', ')],
      [t('started'), status.start_time && dateTime(status.start_time)],
      [t('finished.at'), status.end_time && dateTime(status.end_time)],
      [t('step.items'), status.items ? number(status.items) : ''],
    ]} />
    ${
      status.error &&
      status.state !== 'SKIPPED' &&
      html`<h3>${t('error')}</h3><${Code} text=${plainText(displayMessage(status.error))} />`
    }
    ${
      child
        ? html`<${OnlyChild} key=${child.job_id} child=${child} />`
        : hasChildren(status) && html`<${Children} runId=${runId} workflow=${via ?? runId} status=${status} />`
    }
  </section>`
}

/** The input, result and log of a child. Its job can expire before its workflow does. @param {{child: Api<'Child'>}} props */
function OnlyChild({ child }) {
  const runId = `${child.job_id}/0`
  const ended = hasEnded(child)
  const { data, error } = usePolling(
    async (signal) => {
      const [text, outcome] = await Promise.all([
        readText(jobPath(child.job_id), { payload_bytes_max: INLINE_PAYLOAD_BYTES_MAX }, signal),
        ended ? readText(`${jobPath(runId)}/result`, { timeout: '1ms' }, signal) : '{}',
      ])
      const result = rawField(outcome, ['run', 'result'])
      return {
        text,
        job: /** @type {Api<'GetJobResponse'>} */ (JSON.parse(text)).job,
        result: result && prettyJson(result),
      }
    },
    [child.state],
    0,
  )
  const hasExpired = error?.status === 404
  const result = hasExpired ? keptResult(child) : data?.result
  return html`${hasExpired ? html`<p class="none">${t('step.child.expired')}</p>` : html`<${LoadError} error=${error} />`}
    ${data && html`<h3>${t('step.input')}</h3><${JobInput} job=${data.job} text=${data.text} />`}
    ${result && html`<h3>${t('result')}</h3><${Code} text=${result} />`}
    ${(data || hasExpired) && html`<${RunLog} run=${{ run_id: runId }} final=${ended} />`}`
}

/** One page of a step's children. @param {{runId: string, workflow: string, status: Api<'StepStatus'>}} props */
function Children({ runId, workflow, status }) {
  const filter = queryParam('children')
  const query = { step: status.step.name, filter, page_size: CHILDREN_PER_PAGE, page_token: queryParam('after') }
  const { data, error } = usePolling(
    (signal) => read(`${runPath(workflow)}/children`, query, signal),
    [JSON.stringify(query), status.state],
    status.state === 'RUNNING' ? 2000 : 0,
  )
  const counts = { '': status.total, ACTIVE: status.active, SUCCEEDED: status.succeeded, FAILED: status.failed }
  const labelOf = (/** @type {Api<'Child'>} */ child) => `${status.step.name}[${child.index ?? 0}]`
  const columns = [
    {
      label: t('step.child'),
      class: 'main-cell',
      cell: (/** @type {Api<'Child'>} */ child) =>
        html`<a href=${childUrl(workflow, status.step, child)}>
          ${labelOf(child)}
        </a> ${isNested(status.step, child) && html`<span class="tag">${t('workflow')}</span>`}`,
    },
    {
      label: t('step.key'),
      cell: (/** @type {Api<'Child'>} */ child) =>
        status.step.planned_times && child.key ? dateTime(child.key) : child.key,
    },
    { label: t('state'), cell: (/** @type {Api<'Child'>} */ child) => html`<${StateBadge} state=${child.state} />` },
    {
      label: t('duration'),
      class: 'number',
      cell: (/** @type {Api<'Child'>} */ child) =>
        duration((child.end_time ? Date.parse(child.end_time) : now.value) - Date.parse(child.create_time)),
    },
    {
      label: t('outcome'),
      class: 'child-outcome',
      cell: (/** @type {Api<'Child'>} */ child) =>
        child.error
          ? html`<span class="error">${plainText(displayMessage(child.error))}</span>`
          : html`<span class="code-like">${keptResult(child)}</span>`,
    },
    status.step.approval && {
      label: '',
      class: 'end',
      cell: (/** @type {Api<'Child'>} */ child) =>
        child.state === 'SUSPENDED' && html`<${ApprovalButtons} child=${child} label=${labelOf(child)} />`,
    },
  ]
  return html`<h3>${t('step.children')}</h3>
    <${StepProgress} status=${status} />
    <div class="segments" role="group" aria-label=${t('step.children.filter')}>${CHILD_FILTERS.map(
      (value) => html`<button
        type="button"
        aria-pressed=${filter === value ? 'true' : 'false'}
        onClick=${() => setQuery({ children: value, after: undefined })}>
        ${t(value ? `step.children.${value}` : 'all')} <span class="count">${number(counts[value] ?? 0)}</span></button>`,
    )}</div>
    <${LoadError} error=${error} stale=${Boolean(data)} />
    ${
      data &&
      (data.children.length
        ? html`<${Table}
          label=${t('step.children')}
          columns=${columns}
          rows=${data.children}
          keyOf=${(/** @type {Api<'Child'>} */ child) => child.job_id} />`
        : html`<p class="none">${t(data.next_page_token ? 'no.results.yet' : 'no.results')}</p>`)
    }
    <nav class="pager" aria-label=${t('step.children.pages')}>
      ${queryParam('after') && html`<a href=${urlWith({ after: undefined })}>${t('page.first')}</a>`}
      ${data?.next_page_token && html`<a href=${urlWith({ open: runId, after: data.next_page_token })}>${t('page.next')}</a>`}
    </nav>`
}
