// A grid of a workflow's steps by its runs, oldest run first, with the durations of the runs and the trend of each step.
import { useEffect, useRef } from 'preact/hooks'
import { html } from '../app/html.js'
import { now } from '../app/live.js'
import { outcomeInRun, slowdownOf } from '../app/steps.js'
import { dateTime, duration } from '../app/format.js'
import { enumLabel, t } from '../app/i18n.js'
import { Trend } from './run-summary.js'
import { runDuration } from './run-timeline.js'
import { selectedStep, StepState, stepUrl } from './step-progress.js'

const UNITS = /** @type {const} */ ([
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1000],
])

/** Formats a duration in about four characters, which is the width of a column. @param {number} ms */
function shortDuration(ms) {
  const [unit, size] = UNITS.find(([, size]) => ms >= size) ?? UNITS[3]
  return `${(ms / size).toFixed(ms / size < 9.95 ? 1 : 0)}${unit}`
}

/**
 * The cells are not tab stops, because there can be thousands. The keyboard selects a run by its heading, and a step by its name.
 * @param {{columns: Api<'GetStepsResponse'>[], shown: Api<'GetStepsResponse'>}} props `shown` is the selected run
 */
export function StepGrid({ columns, shown }) {
  const shownId = shown.run?.run_id
  const frame = useRef(/** @type {HTMLElement | null} */ (null))
  // A grid that is too wide opens at the selected run. The step panel makes it narrower.
  useEffect(() => {
    const heading = frame.current?.querySelector('thead .selected')
    if (!frame.current || !heading) return
    const hidden = heading.getBoundingClientRect().right - frame.current.getBoundingClientRect().right
    if (hidden > 0) frame.current.scrollLeft += hidden
  }, [shownId, Boolean(selectedStep())])
  const byName = (/** @type {Api<'GetStepsResponse'>} */ { steps = [] }) =>
    new Map(steps.map((status) => [status.step.name, status]))
  const [current, statuses] = [byName(shown), columns.map(byName)]
  // Steps that only other revisions have come last.
  const names = new Set([current, ...statuses.toReversed()].flatMap((steps) => [...steps.keys()]))
  const longest = Math.max(1, ...columns.map(({ run }) => runDuration(run, now.value) ?? 0))
  return html`<div class="step-grid" ref=${frame}><table aria-label=${t('grid')}>
    <thead><tr>
      <th scope="col" class="name">${t('step')}</th>
      <th scope="col" class="step-trend">${t('duration')}</th>
      ${columns.map(
        ({ run }) =>
          html`<${RunHeading} key=${run.run_id} run=${run} longest=${longest} isShown=${run.run_id === shownId} />`,
      )}
      <th scope="col" class="step-summary">${shownId ? t('grid.state.in', { id: shownId }) : t('state')}</th>
    </tr></thead>
    <tbody>${[...names].map((name) => {
      const status = current.get(name)
      const outcomes = statuses.map((steps, at) => {
        const status = steps.get(name)
        return status && outcomeInRun(columns[at], status)
      })
      const durations = outcomes.flatMap((outcome) =>
        outcome?.state === 'SUCCEEDED' ? (outcome.durationMs ?? []) : [],
      )
      // The duration of an approval or a signal step is that of someone else's response.
      const slowdown = !status?.step.approval && !status?.step.signal && slowdownOf(durations)
      const isSelected = selectedStep() === name
      return html`<tr key=${name} class=${isSelected ? 'selected' : ''}>
        <th scope="row" class="name"><div>
          ${status ? html`<a class="row" href=${stepUrl(name)} title=${name}>${name}</a>` : html`<span title=${name}>${name}</span>`}
          ${slowdown && html`<${Slower} ...${slowdown} />`}
        </div></th>
        <td class="step-trend">
          <${Trend} durations=${durations}>${slowdown && html`<b>${t('step.usually', { usual: duration(slowdown.usual) })}</b>`}<//>
        </td>
        ${columns.map(
          ({ run }, at) => html`<td key=${run.run_id} class="run-column ${run.run_id === shownId ? 'selected' : ''}">
            <${Cell} name=${name} runId=${run.run_id} outcome=${outcomes[at]} isOpen=${isSelected && run.run_id === shownId} />
          </td>`,
        )}
        <td class="step-summary">${status && html`<${StepState} status=${status} />`}</td>
      </tr>`
    })}</tbody>
  </table></div>`
}

/** @param {{run: Api<'Run'>, longest: number, isShown: boolean}} props */
function RunHeading({ run, longest, isShown }) {
  const ms = runDuration(run, now.value)
  const label = [`${t('run')} ${run.run_id}`, enumLabel('state', run.state), dateTime(run.planned_time)]
    .concat(ms === undefined ? [] : duration(ms))
    .join(' · ')
  return html`<th scope="col" class="run-column ${isShown ? 'selected' : ''}">
    <a href=${stepUrl(selectedStep(), run.run_id)} title=${label} aria-current=${isShown ? 'true' : undefined}>
      <span class="visually-hidden">${label}</span>
      <span aria-hidden="true">${ms === undefined ? '' : shortDuration(ms)}</span>
      <span class="run-bar ${run.state.toLowerCase()}" style=${{ height: `${3 + ((ms ?? 0) / longest) * 37}px` }}></span>
      <span aria-hidden="true">${run.run_id.split('/')[1]}</span>
    </a>
  </th>`
}

/** @param {{name: string, runId: string, outcome?: ReturnType<typeof outcomeInRun>, isOpen: boolean}} props */
function Cell({ name, runId, outcome, isOpen }) {
  if (!outcome) return null
  const { state, isKept, durationMs } = outcome
  const label = [
    t('grid.cell', { name, id: runId, state: enumLabel('state', state) }),
    isKept && t('step.kept'),
    durationMs !== undefined && duration(durationMs),
  ]
    .filter(Boolean)
    .join(' · ')
  return html`<a
    class="cell state ${state.toLowerCase()} ${isKept ? 'kept' : ''}"
    href=${stepUrl(name, runId)}
    tabindex="-1"
    title=${label}
    aria-label=${label}
    aria-current=${isOpen ? 'true' : undefined}></a>`
}

/** @param {{latest: number, usual: number}} props */
const Slower = ({ latest, usual }) =>
  html`<span class="slower" title=${t('step.slower.text', { latest: duration(latest), usual: duration(usual) })}>
    ${t('step.slower')}
  </span>`
