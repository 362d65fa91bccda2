// What an approver decides about: the run, its input, the results so far and the steps that the approval releases.
import { plainText } from '../app/ansi.js'
import { jobPath, read, readText, runPath } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { rawField, rawItems } from '../app/raw-json.js'
import { runUrl } from '../app/route.js'
import { bytes, dateTime, number } from '../app/format.js'
import { t } from '../app/i18n.js'
import { LoadError, Properties, StateBadge } from './common.js'
import { payloadOf } from './job-payload.js'
import { useSubmitBlock } from './plan.js'
import { approvalsOf } from './problems.js'
import { Approvers } from './step-progress.js'

/** Steps that run beside the approval can still add results. */
const REFRESH_MS = 5000

/** The values are taken from the response's text, so that their numbers keep every digit. @param {string} childRunId @param {AbortSignal} signal */
async function readApproval(childRunId, signal) {
  const text = await readText(`${runPath(childRunId)}/approval`, {}, signal)
  return {
    approval: /** @type {Api<'GetApprovalResponse'>} */ (JSON.parse(text)).approval,
    payload: payloadOf(text, ['approval']),
    values: rawItems(rawField(text, ['approval', 'results']) ?? '[]').map((item) => payloadOf(item, [], 'result')),
  }
}

/** @param {{childRunId: string}} props */
export function ApprovalDetails({ childRunId }) {
  const { data, error } = usePolling((signal) => readApproval(childRunId, signal), [childRunId], REFRESH_MS)
  return data?.approval ? html`<${Details} ...${data} />` : html`<${LoadError} error=${error} />`
}

/** The details in a dialog, which cannot be submitted while they load, and the other runs that wait. @param {{childRunId: string}} props */
export function ApprovalPreview({ childRunId }) {
  const load = async (/** @type {AbortSignal} */ signal) => {
    const details = await readApproval(childRunId, signal)
    const runId = details.approval?.run_id
    const waiting = runId
      ? approvalsOf((await read(jobPath(runId.split('/')[0]), { payload_bytes_max: 0 }, signal)).job)
      : []
    return { ...details, others: [...new Set(waiting.map(({ run_id }) => run_id))].filter((id) => id !== runId) }
  }
  const { data, error } = usePolling(load, [childRunId], 0)
  useSubmitBlock(!data && !error)
  if (!data?.approval) return html`<${LoadError} error=${error} />`
  const links = data.others.map((id) => html` <a class="run-link" href=${runUrl(id)}>${id}</a>`)
  return html`<${Details} ...${data} />${links.length > 0 && html`<p class="banner warn">${t('approval.others')}${links}</p>`}`
}

/** @param {Awaited<ReturnType<typeof readApproval>>} props */
function Details({ approval, payload, values }) {
  const { run_id, planned_time, params = {}, payload_bytes, results = [], released_steps = [] } = approval
  const isSecret = payload_bytes > 0 && payload === undefined && !approval.payload_base64
  const paramLines = Object.entries(params).map(([name, value]) => html`<code>${name}=${value}</code>`)
  const resultItems = results.map(({ step, state, items, result_bytes }, at) => [
    t('step.named', { name: step }),
    html`<${StateBadge} state=${state} /> ${items > 0 && `${t('step.items')}: ${number(items)}`}${excerpt(values[at], result_bytes)}`,
  ])
  return html`<div class="approval">
    <p><b>${t('approval.run', { id: run_id, time: dateTime(planned_time) })}</b></p>
    <${Properties} items=${[
      [t('params'), paramLines.length > 0 && paramLines],
      [t('payload'), isSecret ? t('param.secret') : excerpt(payload, payload_bytes)],
      ...resultItems,
      [t('approval.releases'), released_steps.join(', ')],
    ]} />
    <${Approvers} step=${approval} />
  </div>`
}

/** Data that is binary or incomplete is followed by its size. @param {string | undefined} text @param {number} size */
const excerpt = (text = '', size = 0) =>
  size > 0 && html`<code>${plainText(text).trimEnd()}${new Blob([text]).size < size && `… (${bytes(size)})`}</code>`
