// Actions on jobs and runs: the requests, the outcome messages, and the button for a single job or run.
import { useRef } from 'preact/hooks'
import { jobPath, read, write, queryString, runPath } from '../app/api.js'
import { html } from '../app/html.js'
import { failedWorkflowRun } from '../app/steps.js'
import { enumLabel, t } from '../app/i18n.js'
import { Icon } from './common.js'
import { Button } from './permissions.js'
import { CheckedPlan, dryRun, isExpected, reportWarnings, writePlanned } from './plan.js'
import { confirm, perform, reasonField } from './notifications.js'
import { confirmPause } from './pause-actions.js'
import { confirmRetry } from './retry-dialog.js'

/** @typedef {'suspend' | 'resume' | 'trigger' | 'retry' | 'dismiss' | 'terminate' | 'cancel' | 'delete'} ActionName */

/** The outcomes that mean that this request changed something. */
const APPLIED_OUTCOMES = new Set([
  'SUSPENDED',
  'RESUMED',
  'TRIGGERED',
  'ACCEPTED',
  'DISMISSED',
  'REQUESTED',
  'CANCELLED',
  'CANCEL_REQUESTED',
  'DELETED',
])
/** The actions that can target a single run. All others apply to the whole job. */
export const RUN_ACTIONS = new Set(['retry', 'dismiss', 'terminate'])
export const DESTRUCTIVE_ACTIONS = new Set(['dismiss', 'terminate', 'cancel', 'delete'])

/** The label that closes an action's dialog. "Cancel" would be ambiguous beside "Cancel job". @param {ActionName} name */
export const cancelLabel = (name) => t(name === 'cancel' ? 'back' : 'cancel')

/** @param {ActionName} name @param {string} id the ID of a job or a run @param {{reason?: string}} body @returns {Promise<{outcome: string}>} */
export function sendAction(name, id, body) {
  const path = jobPath(RUN_ACTIONS.has(name) ? id : id.split('/')[0])
  if (name === 'delete') return write(/** @type {typeof path} */ (path + queryString(body)), undefined, 'DELETE')
  if (name === 'terminate') return write(`${runPath(id)}/terminate`, body)
  if (name === 'retry' || name === 'trigger') return writePlanned(`${path}/${name}`, body).then(reportWarnings)
  return write(`${path}/${name}`, body).then(reportWarnings)
}

/** @param {ActionName} name @param {{outcome: string}} response */
export const describeOutcome = (name, response) => {
  const applied =
    APPLIED_OUTCOMES.has(response.outcome) && !(name === 'suspend' && response.outcome === 'CANCEL_REQUESTED')
  return {
    tone: /** @type {'good' | 'warn'} */ (applied ? 'good' : 'warn'),
    text: enumLabel(`outcome.${name}`, response.outcome),
  }
}

/** Returns why one target of a bulk action was rejected. @param {ActionName} name @param {{outcome: string, message: string}} rejection */
export const rejectionText = (name, { outcome, message }) => {
  const key = /** @type {import('../app/i18n.js').MessageKey} */ (`outcome.${name}.${outcome}`)
  return t(key) === key ? message : t(key)
}

/**
 * Whether a trigger would start a run beside an unfinished one. A one-shot job never has two active runs. Those of an
 * on-demand job are meant to overlap, but a user may expect the trigger to end a wait.
 * @param {Api<'StoredJob'>} job
 */
const wouldOverlap = ({ spec, run }) =>
  (spec.cron || spec.repeat) && run && !run.end_time && !(spec.on_demand && run.state === 'EXECUTING')

/**
 * Returns the reasons not to trigger a periodic job. The plan has no warning for them, because the extra run is new work.
 * @param {Api<'StoredJob'>} job @returns {('overlap' | 'restart')[]}
 */
export const triggerCautions = (job) => [
  ...(wouldOverlap(job) ? /** @type {const} */ (['overlap']) : []),
  ...((job.spec.cron || job.spec.repeat) && failedWorkflowRun(job) ? /** @type {const} */ (['restart']) : []),
]

/**
 * Asks whether to trigger a job, if there is a reason not to. It reads the job, because the page may show an older run.
 * @param {{id: string, label: string, inRow?: boolean}} action
 */
async function confirmTrigger({ id, label: name, inRow }) {
  const path = jobPath(id.split('/')[0])
  const action = t('job.action.trigger')
  const load = () => dryRun(`${path}/trigger`)
  // The dry run comes first, because it is retried during an outage.
  const inspect = async () => ({ plan: (await load()).plan, job: (await read(path, { payload_bytes_max: 0 })).job })
  const found = await perform(`${action} ${name}`, inspect, () => null)
  if (!found) return false
  const { plan, job } = found
  const cautions = triggerCautions(job)
  const [first] = cautions
  if (isExpected(plan) && !first && !inRow) return true
  return confirm({
    title: t(first ? `${first}.title` : 'confirm.one', { action, name }),
    text:
      cautions.map((caution) => t(`${caution}.text`)).join(' ') || (inRow && `${t('group')}: ${job.spec.node_group}`),
    body: html`<${CheckedPlan} plan=${plan} load=${load} />`,
    action: first ? t(`${first}.action`) : action,
  })
}

/**
 * Returns the body of an action's request, or null if the user declines. A button in a row asks unless it is an advised retry, because
 * a refresh can move another row under the pointer.
 * @param {{name: ActionName, id: string, label: string, advice?: Api<'Advice'>, inRow?: boolean}} action
 * @returns {Promise<{reason?: string} | null>}
 */
async function confirmAction({ name, id, label, advice, inRow }) {
  const action = t(`job.action.${name}`)
  const dialog = { title: t('confirm.one', { action, name: label }), action }
  if (name === 'retry') return confirmRetry(id, dialog, { request: { rerun_steps: advice?.rerun } })
  if (name === 'trigger') return (await confirmTrigger({ id, label, inRow })) ? {} : null
  if (name === 'suspend') return confirmPause({ ...dialog, text: t('confirm.suspend') })
  const destructive = DESTRUCTIVE_ACTIONS.has(name)
  if (!destructive && !advice?.needs_input) return inRow ? confirm(dialog) : {}
  return confirm({
    ...dialog,
    text: t(`confirm.${/** @type {'cancel'} */ (name)}`),
    fields: [{ ...reasonField(), ...(advice?.needs_input && { required: true, hint: '' }) }],
    cancelLabel: cancelLabel(name),
    destructive,
  })
}

/**
 * A button that applies an action to one job or run. It confirms destructive actions and reports the outcome.
 * @param {{name: ActionName, id: string, label?: string, primary?: boolean, inRow?: boolean,
 *   advice?: Api<'Advice'>, onDone?: (response: {outcome: string}) => void}} props
 * With `inRow`, the button's accessible name includes the label, because every row has the same buttons.
 */
export function ActionButton({ name, id, label = id, primary, inRow, advice, onDone }) {
  // Without a leader a request can take many seconds. Another click in that time must not send a second one.
  const inFlight = useRef(false)
  const click = async () => {
    if (inFlight.current) return
    const action = t(`job.action.${name}`)
    inFlight.current = true
    const body = await confirmAction({ name, id, label, advice, inRow })
    if (!body) {
      inFlight.current = false
      return
    }
    const response = await perform(
      `${action} ${label}`,
      () => sendAction(name, id, body),
      (response) => {
        const { tone, text } = describeOutcome(name, response)
        return { tone, text: html`<b>${label}</b> ${text}` }
      },
    )
    inFlight.current = false
    if (response) onDone?.(response)
  }
  return html`<${Button}
    needs="SUBMIT"
    class=${DESTRUCTIVE_ACTIONS.has(name) ? 'danger-text' : primary ? 'primary' : ''}
    aria-label=${inRow ? `${t(`job.action.${name}`)} ${label}` : undefined}
    onClick=${click}>
    ${name === 'trigger' && primary && !inRow && html`<${Icon} name="play" />`}
    ${t(`job.action.${name}`)}
  <//>`
}

/** @param {Api<'StoredJob'>} job @returns {ActionName} */
export const suspendOrResume = (job) => (job.state === 'SUSPENDED' || job.suspend_time ? 'resume' : 'suspend')

/**
 * The actions of one table row. After an unknown outcome, only the job's page offers to run the work again.
 * @param {{names: ActionName[], id: string, label: string, job: Api<'StoredJob'>}} props
 */
export const RowActions = ({ names, id, label, job }) =>
  names
    .filter((name) => !job.run?.outcome_unknown || (name !== 'retry' && name !== 'trigger'))
    .map((name) => html`<${ActionButton} key=${name} name=${name} id=${id} label=${label} inRow=${true} />`)
