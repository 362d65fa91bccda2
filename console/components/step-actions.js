// The actions on a workflow's steps: retry, rerun and skip, which start a new run, approve and reject, which act on a child, and
// stopping with cleanup.
import { useRef } from 'preact/hooks'
import { jobPath, write, runPath } from '../app/api.js'
import { html } from '../app/html.js'
import { setQuery } from '../app/route.js'
import { t } from '../app/i18n.js'
import { OlderRevision } from './explanation.js'
import { describeOutcome, sendAction } from './job-actions.js'
import { confirm, perform, reasonField } from './notifications.js'
import { Button } from './permissions.js'

/**
 * A button that asks for confirmation and a reason. It ignores clicks while its request is in flight.
 * @param {{name: 'retry' | 'rerun' | 'skip' | 'approve' | 'reject' | 'stop', subject: string, body?: Content, class?:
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
 * Continues a finished workflow in a new run, and shows that run.
 * @param {{name: 'retry' | 'rerun' | 'skip', runId: string, step?: string}} props
 */
export function RetryButton({ name, runId, step }) {
  /** @param {string} reason @param {string} label */
  const send = async (reason, label) => {
    const body = { reason, ...(step && { [`${name}_steps`]: [step] }) }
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
      setQuery({ open: response.run_id, after: undefined })
  }
  return html`<${ConfirmedButton}
    name=${name}
    subject=${step ?? runId}
    class=${name === 'retry' ? 'primary' : ''}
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

/** Resuming a child approves it, and cancelling it rejects it. @param {{child: Api<'Child'>, label: string}} props */
export function ApprovalButtons({ child, label }) {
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
  return html`<${ConfirmedButton}
    name="approve"
    subject=${label}
    body=${html`<${OlderRevision} id=${child.job_id} />`}
    class="primary"
    send=${send('resume')} />
    <${ConfirmedButton} name="reject" subject=${label} class="danger-text" send=${send('cancel')} />`
}
