// What the views of a workflow have in common: a step's URL, its state, its approval and the progress of its children.
import { html } from '../app/html.js'
import { queryParam, shownRunId, urlWithRun } from '../app/route.js'
import { isFanOut, stepState } from '../app/steps.js'
import { dateTime, number } from '../app/format.js'
import { t } from '../app/i18n.js'
import { StateBadge } from './common.js'

/** The name of the step whose panel is open. A link may name a nested step by its path, such as `deploy/confirm`. */
export const selectedStep = () => queryParam('step').split('/')[0]

/**
 * Returns the URL that shows a step's panel, or closes it if no name is given.
 * @param {string} [name] @param {string} [runId] defaults to the run that is shown
 */
export const stepUrl = (name, runId = shownRunId()) =>
  urlWithRun(runId, { step: name, children: undefined, after: undefined, child: undefined })

/** A step's state, with the progress of its children, and who may approve it or has decided. @param {{status: Api<'StepStatus'>}} props */
export const StepState = ({ status }) => html`<${StateBadge} state=${stepState(status)} />
  ${isFanOut(status.step) && html`<${StepProgress} status=${status} />`}
  ${status.awaiting_approval && html`<${Approvers} step=${status.step} />`}
  <${Decision} decision=${status.decision} />`

/** @param {{step?: {approvers: string[]}}} props */
export const Approvers = ({ step }) =>
  step?.approvers?.length
    ? html`<p class="decision">${t('step.approvers', { names: step.approvers.join(', ') })}</p>`
    : null

/** Who approved or rejected a step, when and why. @param {{decision?: Api<'ApprovalDecision'>}} props */
export function Decision({ decision }) {
  if (!decision) return null
  const { approved, by, reason, time } = decision
  const verdict = t(`decision.${approved ? 'approved' : 'rejected'}${by ? '.by' : ''}`, { by, time: dateTime(time) })
  return html`<p class="decision">${verdict} ${reason && html`<q>${reason}</q>`}</p>`
}

/**
 * Whether a step has or will have children. A skipped step has only those that an earlier run completed.
 * @param {Api<'StepStatus'>} status
 */
export const hasChildren = ({ state, total = 0, succeeded = 0, failed = 0 }) =>
  (state === 'SKIPPED' ? succeeded + failed : total) > 0

/**
 * A bar of the succeeded, failed and active children of a step, and the number that have ended.
 * @param {{status: Api<'StepStatus'>}} props
 */
export function StepProgress({ status }) {
  if (!hasChildren(status)) return null
  const { total, succeeded = 0, failed = 0, active = 0 } = status
  const label = t('step.progress', {
    total: number(total),
    succeeded: number(succeeded),
    failed: number(failed),
    active: number(active),
  })
  // Each part has a minimum width, so that one failure among a million children is visible.
  const parts = Object.entries({
    succeeded,
    failed,
    executing: active,
    uncreated: total - succeeded - failed - active,
  }).filter(([, count]) => count > 0)
  return html`<span class="step-progress" role="img" aria-label=${label} title=${label}>
    <span class="parts">
      ${parts.map(([name, count]) => html`<span key=${name} class=${name} style=${{ flexGrow: String(count) }}></span>`)}
    </span>
    <span>
      ${number(succeeded + failed)}/${number(total)}
      ${failed > 0 && html` <span class="bad">✕ ${number(failed)}</span>`}
    </span>
  </span>`
}
