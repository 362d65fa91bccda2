// What the graph, the table and the details of a step have in common: the step's URL and the progress of its children.
import { html } from '../app/html.js'
import { urlWith } from '../app/route.js'
import { number } from '../app/format.js'
import { t } from '../app/i18n.js'

/** Returns the URL that shows a step's details, or closes them if no name is given. @param {string} [name] */
export const stepUrl = (name) => urlWith({ step: name, children: undefined, after: undefined })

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
