// The problems of a job on its page: each is stated once, with links to its run and steps and the action that resolves it.
import { jobPath, queryString, read } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { queryParam, runUrl } from '../app/route.js'
import { number } from '../app/format.js'
import { errorText, t } from '../app/i18n.js'
import { Time } from './common.js'
import { GateWaitLinks } from './gate.js'
import { ProblemAction } from './problem-action.js'
import { problemText, problemTitle, problemTone } from './problems.js'
import { RetryButton } from './step-actions.js'

/** A fan-out can have hundreds of approvals. Further problems are folded. */
const UNFOLDED_MAX = 3

/** Returns the action that resolves a problem, or nothing if the console can only lead to its cause. @param {Api<'Problem'>} problem */
export const resolutionOf = ({ code, command }) =>
  code === 'awaiting_approval' || code === 'gate_halted'
    ? code
    : command.match(/^raftsman job (retry|trigger|resume) /)?.[1]

/** @param {{problems: Api<'Problem'>[], runs: Api<'Run'>[]}} props the first resolution is the page's primary action */
export function JobProblems({ problems, runs }) {
  const first = problems.find(resolutionOf)
  const banners = problems.map(
    (problem) => html`<${Banner}
      key=${[problem.code, problem.run_id, problem.child_run_id].join()}
      problem=${problem}
      hasSteps=${runs.some((run) => run.run_id === problem.run_id && run.has_steps)}
      primary=${problem === first} />`,
  )
  const folded = banners.slice(UNFOLDED_MAX)
  return html`${banners.slice(0, UNFOLDED_MAX)}
    ${
      folded.length > 0 &&
      html`<details class="job-problems"><summary>${t('job.problems.more', { count: number(folded.length) })}</summary>${folded}</details>`
    }`
}

/** @param {{problem: Api<'Problem'>, hasSteps: boolean, primary: boolean}} props */
function Banner({ problem, hasSteps, primary }) {
  const { code, run_id, step, since_time } = problem
  return html`<div class="banner job-problem ${problemTone(problem)}">
    <div>
      <p><b>${problemTitle(problem)}</b> <${Time} at=${since_time} /></p>
      <p>${problemText(problem)}</p>
      <p class="links">
        ${run_id && queryParam('open') !== run_id && html`<a href=${runUrl(run_id)}>${t('explain.related', { id: run_id })}</a>`}
        ${step && html`<${StepLink} runId=${run_id} name=${step} />`}
        ${problem.waiting?.gate && html`<${GateLinks} problem=${problem} />`}
        ${code === 'failed' && hasSteps && html`<${FailedSteps} runId=${run_id} />`}
      </p>
    </div>
    <div class="actions">${
      hasSteps && resolutionOf(problem) === 'retry'
        ? html`<${RetryButton} name="retry" runId=${run_id} primary=${primary} />`
        : html`<${ProblemAction} problem=${problem} primary=${primary} onJobPage=${true} />`
    }</div>
  </div>`
}

/** A step can wait at a gate of another node group than its workflow's. @param {{problem: Api<'Problem'>}} props */
function GateLinks({ problem: { node_group, child_run_id, waiting } }) {
  const { data: group, error } = usePolling(
    async (signal) =>
      child_run_id
        ? (await read(jobPath(child_run_id.split('/')[0]), { payload_bytes_max: 0 }, signal)).job.spec.node_group
        : node_group,
    [node_group, child_run_id],
    0,
  )
  return group ? html`<${GateWaitLinks} group=${group} gate=${waiting.gate} />` : error && errorText(error)
}

/** @param {{runId: string, name: string}} props */
const StepLink = ({ runId, name }) =>
  html`<a href=${`/jobs/${runId.split('/')[0]}${queryString({ open: runId, step: name })}`}>${t('step.see', { name })}</a>`

/** Links to the steps that made a run fail. The steps card reports a failed read. @param {{runId: string}} props */
function FailedSteps({ runId }) {
  const { data } = usePolling((signal) => read(`${jobPath(runId)}/steps`, {}, signal), [runId], 0)
  return data?.steps
    ?.filter(({ state, step }) => state === 'FAILED' && !step.optional)
    .map(({ step }) => html`<${StepLink} key=${step.name} runId=${runId} name=${step.name} />`)
}
