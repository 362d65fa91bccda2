// Confirms a retry with its plan. If the server needs a decision about a step, the dialog offers to skip or rerun each one.
import { ApiError, jobPath, read } from '../app/api.js'
import { html } from '../app/html.js'
import { t } from '../app/i18n.js'
import { confirm, perform, reasonField } from './notifications.js'
import { CheckedPlan, dryRun, isExpected, PlanPreview } from './plan.js'

/** @typedef {{rerun_steps?: string[], skip_steps?: string[], from_start?: boolean, reason?: string}} RetryRequest */

/** The prefix keeps a step apart from the dialog's other fields. @param {string} step */
const fieldName = (step) => `step:${step}`

/**
 * Returns the request to send, or null if the user declines or the dry run fails. A dialog without a `text` opens only if the plan
 * needs a confirmation or a choice.
 * @param {string} runId @param {import('./notifications.js').Dialog} dialog
 * @param {{request?: RetryRequest, inDoubt?: string[]}} options the user must say whether each step `inDoubt` did its work
 * @returns {Promise<RetryRequest | null>}
 */
export async function confirmRetry(runId, dialog, { request = {}, inDoubt = [] }) {
  const path = /** @type {const} */ (`${jobPath(runId)}/retry`)
  /** @returns {Promise<{plan?: import('./plan.js').PlanData, steps: string[]}>} */
  const tryRequest = async () => {
    try {
      return { plan: (await dryRun(path, request)).plan, steps: inDoubt }
    } catch (error) {
      const steps = error instanceof ApiError && error.reason === 'WORKFLOW_REJECTED' ? await stepNames(runId) : []
      if (!steps.length) throw error
      return { steps }
    }
  }
  const trial = await perform(`${dialog.action} ${runId}`, tryRequest, () => null)
  if (!trial) return null
  const { plan, steps } = trial
  if (!steps.length) {
    if (isExpected(plan) && !dialog.text) return request
    const body = html`<${CheckedPlan} plan=${plan} load=${() => dryRun(path, request)} />`
    const values = await confirm({ ...dialog, body, fields: [reasonField()] })
    return values && { ...request, reason: values.reason }
  }
  /** @param {string} step */
  const initial = (step) =>
    request.rerun_steps?.includes(step) ? 'rerun' : request.skip_steps?.includes(step) ? 'skip' : ''
  /** @param {Record<string, string>} values */
  const requestOf = (values) => {
    const chosen = (/** @type {string} */ choice) =>
      steps.filter((step) => (values[fieldName(step)] ?? initial(step)) === choice)
    return { ...request, rerun_steps: chosen('rerun'), skip_steps: chosen('skip') }
  }
  const values = await confirm({
    ...dialog,
    text: t(inDoubt.length ? 'unknown.text' : 'retry.choice'),
    fields: [...steps.map((step) => choiceField(step, initial(step), inDoubt)), reasonField()],
    preview: (values) =>
      html`<${PlanPreview} input=${requestOf(values)} load=${() => dryRun(path, requestOf(values))} strict=${true} />`,
  })
  return values && { ...requestOf(values), reason: values.reason }
}

/** A retry uses the steps of the job's newest revision, or else those that the run has started. @param {string} runId */
async function stepNames(runId) {
  const { spec } = (await read(jobPath(runId.split('/')[0]), { payload_bytes_max: 0 })).job
  const steps = spec.steps?.length ? spec.steps : (await read(`${jobPath(runId)}/steps`)).steps.map(({ step }) => step)
  return steps.map(({ name }) => name)
}

/** @param {string} step @param {string} value @param {string[]} inDoubt @returns {import('./notifications.js').Field} */
function choiceField(step, value, inDoubt) {
  const required = inDoubt.includes(step)
  return {
    name: fieldName(step),
    label: t('step.named', { name: step }),
    value,
    required,
    options: [
      ['', required ? '' : t('retry.choice.default')],
      ['skip', t('retry.choice.skip')],
      required ? ['run', t('retry.choice.run')] : ['rerun', t('retry.choice.rerun')],
    ],
  }
}
