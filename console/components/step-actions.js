// The actions on a workflow's steps: retry, restart, rerun and skip, which start a new run, approve and reject, which act on a child,
// and stopping with cleanup.
import { useRef } from 'preact/hooks'
import { jobPath, read, write, runPath } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { setQuery } from '../app/route.js'
import { t } from '../app/i18n.js'
import { OlderRevision } from './explanation.js'
import { describeOutcome, retryWarning, sendAction } from './job-actions.js'
import { confirm, perform, reasonField } from './notifications.js'
import { Button } from './permissions.js'
import { Approvers } from './step-progress.js'

/**
 * A button that asks for confirmation and a reason. It ignores clicks while its request is in flight.
 * @param {{name: 'retry' | 'restart' | 'rerun' | 'skip' | 'approve' | 'reject' | 'stop', subject: string, body?: Content, class?:
 *   string, send: (reason: string, action: string) => Promise<unknown>, check?: () => Promise<string | false>}} props
 * `check` returns a warning for the dialog, or false to stop.
 */
function ConfirmedButton({ name, subject, body, class: style, send, check }) {
  const inFlight = useRef(false)
  const action = t(`step.action.${name}`)
  const click = async () => {
    if (inFlight.current) return
    inFlight.current = true
    const warning = await check?.()
    inFlight.current = false
    if (warning === false) return
    const confirmed = await confirm({
      title: t(`step.title.${name}`, { name: subject }),
      text: t(`step.confirm.${name}`),
      body: html`${warning && html`<p class="banner warn">${warning}</p>`}${body}`,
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
  /** @param {string} reason @param {string} label */
  const send = async (reason, label) => {
    const body = { reason, ...(name === 'restart' && { from_start: true }), ...(step && { [`${name}_steps`]: [step] }) }
    const response = await perform(
      label,
      () => write(`${jobPath(runId)}/retry`, body),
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
    check=${() => retryWarning(runId)}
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
  const approvers = html`<${ApproversOf} jobId=${child.job_id} />`
  return html`<${ConfirmedButton}
    name="approve"
    subject=${label}
    body=${html`${approvers}<${OlderRevision} id=${child.job_id} />`}
    class=${primary ? 'primary' : ''}
    send=${send('resume')} />
    <${ConfirmedButton} name="reject" subject=${label} body=${approvers} class="danger-text" send=${send('cancel')} />`
}

/**
 * The named approvers of a child's step. A failed read is not reported, because the server names them when it refuses a decision.
 * @param {{jobId: string}} props
 */
function ApproversOf({ jobId }) {
  const load = async (/** @type {AbortSignal} */ signal) => {
    const { parent } = (await read(jobPath(jobId), { payload_bytes_max: 0 }, signal)).job
    const { steps } = await read(`${jobPath(parent.run_id)}/steps`, {}, signal)
    return steps.find(({ step }) => step.name === parent.step)?.step
  }
  return html`<${Approvers} step=${usePolling(load, [jobId], 0).data} />`
}
