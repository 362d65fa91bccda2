// The runs of a job on one time line: how long each waited, who executed it, how that ended.
import { jobPath, queryText, readText } from '../app/api.js'
import { html } from '../app/html.js'
import { now, useLive } from '../app/live.js'
import { ask, asked } from '../app/route.js'
import { clock, dateTime, exact, pretty, span } from '../app/format.js'
import { t, term } from '../app/i18n.js'
import { Act } from './job-actions.js'
import { Code, Facts, Icon, State, Table, Time } from './common.js'

/** @param {any} attempt */
const outcome = (attempt) =>
  attempt.end === 'COMPLETED' ? term('action', attempt.action) : attempt.end === 'RECLAIMED' ? `${term('end', attempt.end)}: ${term('reclaim', attempt.reclaim_reason)}` : term('end', attempt.end ?? 'RUNNING')

/** The colour of an attempt. @param {any} attempt */
const tone = (attempt) =>
  !attempt.end ? 'executing' : attempt.action === 'EXECUTE_SUCCESS' ? 'succeeded' : attempt.end === 'COMPLETED' && attempt.action !== 'EXECUTE_LATER' ? 'failed' : 'ready'

/** @param {string | undefined} at @param {number} otherwise */
const ms = (at, otherwise) => (at ? Date.parse(at) : otherwise)

/** From the planned instant to the end. @param {any} run @param {number} present */
function shape(run, present) {
  const start = ms(run.planned_time, present)
  const live = ['READY', 'EXECUTING', 'WAITING'].includes(run.state)
  const last = run.attempts?.at(-1)
  const end = ms(run.end_time, live && (last || start < present) ? present : ms(last?.end_time, start))
  return { start, end: Math.max(start, end), bars: (run.attempts ?? []).map((/** @type {any} */ attempt) => ({ attempt, from: ms(attempt.dispatch_time, start), to: ms(attempt.end_time, present) })) }
}

/** Whether a run is in the dead queue. @param {any} run */
export const isUnresolved = (run) => run?.state === 'DEAD' && !run.retried_by && !run.dismissed

/** @param {{id: string}} props */
const RunLink = ({ id }) => html`<a href=${`/jobs/${id.split('/')[0]}?open=${encodeURIComponent(id)}`}>${id}</a>`

/** Which run retried this one, or that it was dismissed. @param {{run?: any}} props */
export const Resolution = ({ run }) =>
  run?.retried_by ? html`<span class="faint">${t('retried.by')} <${RunLink} id=${run.retried_by} /></span>` : run?.dismissed ? html`<span class="faint">${t('dismissed')}</span>` : null

/** @param {{runs: any[], group: string}} props */
export function Runs({ runs, group }) {
  const present = now.value
  const shapes = new Map(runs.map((run) => [run.run_id, shape(run, present)]))
  const longest = Math.max(200, ...[...shapes.values()].map(({ start, end }) => end - start))
  const open = asked('open')
  return html`<div class="runs" role="list" aria-label=${t('runs')}>
    <div class="scale" aria-hidden="true"><span>${t('planned')}</span><span>+ ${span(longest / 2)}</span><span>+ ${span(longest)}</span></div>
    ${runs.map((run) => {
      const { start, end, bars } = /** @type {any} */ (shapes.get(run.run_id))
      const part = (/** @type {number} */ time) => `${(Math.min(1, Math.max(0, (time - start) / longest)) * 100).toFixed(2)}%`
      const unfolded = open === run.run_id
      return html`<div key=${run.run_id} role="listitem" class="run ${unfolded ? 'open' : ''}">
        <button type="button" aria-expanded=${unfolded ? 'true' : 'false'} onClick=${() => ask({ open: unfolded ? undefined : run.run_id }, true)}>
          <${Icon} name="fold" /><span class="unseen">${t('run')}</span><span class="no">${run.run_id.split('/')[1] ?? run.run_id}</span><${State} state=${run.state} />
          <span class="when"><${Time} at=${run.planned_time} /></span>
          <span class="line">
            ${run.count > 1 || run.state === 'SKIPPED'
              ? html`<span class="why">${run.count > 1 ? t('skipped.many', { count: run.count }) : ''} ${term('skip', run.skip_reason)}</span>`
              : html`<svg width="100%" height="14" aria-hidden="true">
                  <rect class="wait" x="0" y="5" height="4" width=${part(end)} rx="2" />
                  ${bars.map((/** @type {any} */ bar) => html`<rect class=${tone(bar.attempt)} x=${part(bar.from)} y="1" height="12" width=${part(start + Math.max(bar.to - bar.from, longest / 150))} rx="3" />`)}
                </svg>`}
          </span>
          <span class="took">${run.attempts?.length ? span(bars.reduce((/** @type {number} */ sum, /** @type {any} */ bar) => sum + bar.to - bar.from, 0)) : ''}</span>
        </button>
        ${unfolded && html`<${Run} run=${run} group=${group} />`}
      </div>`
    })}
  </div>`
}

/** @param {{run: any, group: string}} props */
function Run({ run, group }) {
  const { data } = useLive(
    async (signal) => {
      const text = await readText(`${jobPath(run.run_id)}/result`, { timeout: '1ms' }, signal)
      return exact(text, ['run', 'result'])
    },
    [run.run_id, run.state],
    0,
  )
  const { start, bars } = shape(run, now.value)
  const columns = [
    { label: t('execution'), cell: (/** @type {any} */ row) => html`<code title=${t('fence', { number: row.execution })}>${row.execution_id}</code>` },
    { label: t('tasktracker'), cell: (/** @type {any} */ row) => html`<a href=${`/tasktrackers${queryText({ group, identity: row.tasktracker })}`}>${row.tasktracker}</a>` },
    { label: t('started'), class: 'time', cell: (/** @type {any} */ row) => html`<time datetime=${row.dispatch_time} title=${dateTime(row.dispatch_time)}>${clock(row.dispatch_time)}</time>` },
    { label: t('took'), class: 'number', cell: (/** @type {any} */ row) => span(ms(row.end_time, now.value) - ms(row.dispatch_time, now.value)) },
    { label: t('outcome'), cell: (/** @type {any} */ row) => outcome(row) },
    { label: t('error'), class: 'error', cell: (/** @type {any} */ row) => row.error },
  ]
  const final = !['READY', 'EXECUTING', 'WAITING', 'SUSPENDED'].includes(run.state)
  return html`<div class="inside">
    <div class="acts">
      ${run.state === 'EXECUTING' && html`<${Act} name="terminate" id=${run.run_id} />`}
      ${final && html`<${Act} name="retry" id=${run.run_id} />`}
      ${isUnresolved(run) && html`<${Act} name="dismiss" id=${run.run_id} />`}
      <a href=${`/logs?run=${encodeURIComponent(run.run_id)}`}>${t('run.log')}</a>
    </div>
    <${Facts} of=${[
      [t('planned'), dateTime(run.planned_time)],
      [t('run.waited'), bars[0] && span(bars[0].from - start)],
      [t('due'), run.state === 'WAITING' && run.due_time && dateTime(run.due_time)],
      [t('ended.at'), run.end_time && dateTime(run.end_time)],
      [t('retried.by'), run.retried_by && html`<${RunLink} id=${run.retried_by} />`],
      [t('dismissed'), run.dismissed && t('yes')],
      [t('retries'), run.retries || ''],
      [t('reclaims'), run.reclaims || ''],
      [t('revision'), run.revision],
      [t('by.hand'), run.manual && t('yes')],
      [t('stop.asked'), run.stop_requested && t('yes')],
    ]} />
    ${run.progress && html`<label class="runs-progress">${t('progress')} <progress max=${run.progress.total || undefined} value=${run.progress.total ? run.progress.done : undefined}></progress> ${run.progress.done}${run.progress.total ? `/${run.progress.total}` : ''}</label>`}
    ${run.attempts?.length > 0 && html`<${Table} label=${t('attempts')} columns=${columns} rows=${run.attempts} keyOf=${(/** @type {any} */ row) => row.execution} />`}
    ${run.error && html`<h3>${t('error')}</h3><${Code} text=${run.error} />`}
    ${data && html`<h3>${t('result')}</h3><${Code} text=${pretty(data)} />`}
  </div>`
}
