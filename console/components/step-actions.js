// The actions on a workflow's steps: retry, restart, rerun and skip, which start a new run, approve and reject, which act on a child,
// and stopping with cleanup.
import { useRef } from 'preact/hooks'
import { jobPath, read, write, runPath } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { runUrl, setQuery } from '../app/route.js'
import { dateTime } from '../app/format.js'
import { t } from '../app/i18n.js'
import { OlderRevision } from './explanation.js'
import { describeOutcome, sendAction } from './job-actions.js'
import { confirm, perform, reasonField } from './notifications.js'
import { Button } from './permissions.js'
import { dryRun, PlanPreview, reportWarnings } from './plan.js'
import { approvalsOf } from './problems.js'
import { Approvers } from './step-progress.js'

/**
 * A button that asks for confirmation and a reason. It ignores clicks while its request is in flight.
 * @param {{name: 'retry' | 'restart' | 'rerun' | 'skip' | 'approve' | 'reject' | 'stop', subject: string, body?: Content, class?:
 *   string, send: (reason: string, action: string) => Promise<unknown>}} props
 */
function ConfirmedButton({ name, subject, body, class: style, send }) {
  const inFlight = useRef(false)
  const action = t(`step.action.${name}`)
  const click = async () => {
    if (inFlight.current) return
    const confirmed = await confirm({
      title: t(`step.title.${name}`, { name: subject }),
      text: t(`step.confirm.${name}`),
      body,
      fields: [reasonField()],
      action,
      destructive: name === 'reject' || name === 'stop',
    })
    if (!confirmed) return
    inFlight.current = true
    await send(confirmed.reason, `${action} ${subject}`)
    inFlight.current = false
  }
  return html`<${Button} needs="SUBMIT" class=${style} aria-label=${`${action} ${subject}`} onClick=${click}>${action}<//>`
}

/**
 * Continues a finished workflow in a new run, and shows that run. `restart` keeps no finished steps or checkpoints.
 * @param {{name: 'retry' | 'restart' | 'rerun' | 'skip', runId: string, step?: string, primary?: boolean}} props
 */
export function RetryButton({ name, runId, step, primary }) {
  const path = /** @type {const} */ (`${jobPath(runId)}/retry`)
  const body = { ...(name === 'restart' && { from_start: true }), ...(step && { [`${name}_steps`]: [step] }) }
  /** @param {string} reason @param {string} label */
  const send = async (reason, label) => {
    const response = await perform(
      label,
      () => write(path, { ...body, reason }).then(reportWarnings),
      (response) => {
        const { tone, text } = describeOutcome('retry', response)
        return { tone, text: html`<b>${runId}</b> ${text}` }
      },
    )
    // The user may have left the job's page while the request was in flight.
    if (response && response.outcome === 'ACCEPTED' && location.pathname.endsWith(`/${runId.split('/')[0]}`))
      setQuery({ open: response.run_id, after: undefined, child: undefined })
  }
  return html`<${ConfirmedButton}
    name=${name}
    subject=${step ?? runId}
    body=${html`<${PlanPreview} load=${() => dryRun(path, body)} />`}
    class=${primary ? 'primary' : ''}
    send=${send} />`
}

/** Stops a workflow's run, but lets its cleanup steps run. @param {{runId: string}} props */
export function StopButton({ runId }) {
  /** @param {string} reason @param {string} label */
  const send = (reason, label) =>
    perform(
      label,
      () => write(`${runPath(runId)}/terminate`, { reason, cleanup: true }),
      (response) => {
        const { tone, text } = describeOutcome('terminate', response)
        return { tone, text: html`<b>${runId}</b> ${text}` }
      },
    )
  return html`<${ConfirmedButton} name="stop" subject=${runId} class="danger-text" send=${send} />`
}

/**
 * Resuming a child approves it, and cancelling it rejects it.
 * @param {{child: {job_id: string}, label: string, primary?: boolean}} props
 */
export function ApprovalButtons({ child, label, primary }) {
  /** @param {'resume' | 'cancel'} operation @returns {(reason: string, action: string) => Promise<unknown>} */
  const send = (operation) => (reason, action) =>
    perform(
      action,
      () => sendAction(operation, child.job_id, reason),
      (response) => {
        const { tone, text } = describeOutcome(operation, response)
        return {
          tone,
          text: html`<b>${label}</b> ${tone === 'good' ? t(operation === 'resume' ? 'step.approved' : 'step.rejected') : text}`,
        }
      },
    )
  const details = html`<${ApprovalDetails} jobId=${child.job_id} />`
  return html`<${ConfirmedButton}
    name="approve"
    subject=${label}
    body=${html`${details}<${OlderRevision} id=${child.job_id} />`}
    class=${primary ? 'primary' : ''}
    send=${send('resume')} />
    <${ConfirmedButton} name="reject" subject=${label} body=${details} class="danger-text" send=${send('cancel')} />`
}

/**
 * The run that a decision applies to, the other runs that wait, and the step's named approvers. A failed read is not reported, because
 * the decision names its child, and the server names the approvers when it refuses one.
 * @param {{jobId: string}} props
 */
function ApprovalDetails({ jobId }) {
  const load = async (/** @type {AbortSignal} */ signal) => {
    const readJob = async (/** @type {string} */ id) => (await read(jobPath(id), { payload_bytes_max: 0 }, signal)).job
    const { parent } = await readJob(jobId)
    const [{ run, steps }, approvals] = await Promise.all([
      read(`${jobPath(parent.run_id)}/steps`, {}, signal),
      readJob(parent.root_run_id.split('/')[0]).then(approvalsOf, () => []),
    ])
    return {
      subject: { id: parent.root_run_id, time: dateTime(run.planned_time) },
      others: [...new Set(approvals.map(({ run_id }) => run_id))].filter((id) => id !== parent.root_run_id),
      step: steps.find(({ step }) => step.name === parent.step)?.step,
    }
  }
  const { data } = usePolling(load, [jobId], 0)
  if (!data) return null
  const links = data.others.map((id) => html` <a href=${runUrl(id)}>${id}</a>`)
  return html`<p><b>${t('approval.run', data.subject)}</b></p>
    ${links.length > 0 && html`<p class="banner warn">${t('approval.others')}${links}</p>`}
    <${Approvers} step=${data.step} />`
}
