// The problems of a job on its page: each is stated once, with links to its run and steps and the action that resolves it.
import { jobPath, queryString, read } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { pageRunId, runUrl, shownRunId } from '../app/route.js'
import { number } from '../app/format.js'
import { errorText, t } from '../app/i18n.js'
import { AdviceText } from './advice.js'
import { ApprovalDetails } from './approval-details.js'
import { Time } from './common.js'
import { Failure } from './failure.js'
import { GateWaitLinks } from './gate.js'
import { ProblemAction } from './problem-action.js'
import { isFailure, problemText, problemTitle, problemTone } from './problems.js'

/** A fan-out can have hundreds of approvals. Further problems are folded. */
const UNFOLDED_MAX = 3

/**
 * The problems of the open run come first, and only they can have the page's primary action. So a link to one run never leads to a
 * decision about another.
 * @param {{problems: Api<'Problem'>[], runs: Api<'Run'>[]}} props
 */
export function JobProblems({ problems, runs }) {
  const own = problems.filter((problem) => !isOfOtherRun(problem))
  const isAmbiguous = new Set(own.filter(isApproval).map(({ advice }) => advice.run_id)).size > 1
  const banners = [...own, ...problems.filter(isOfOtherRun)].map(
    (problem, at) => html`<${Banner}
      key=${[problem.code, problem.run_id, problem.child_run_id].join()}
      problem=${problem}
      run=${runs.find((run) => run.run_id === problem.run_id)}
      isFolded=${at >= UNFOLDED_MAX}
      primary=${problem === own[0] && !isAmbiguous} />`,
  )
  const folded = banners.slice(UNFOLDED_MAX)
  return html`${banners.slice(0, UNFOLDED_MAX)}
    ${
      folded.length > 0 &&
      html`<details class="job-problems"><summary>${t('job.problems.more', { count: number(folded.length) })}</summary>${folded}</details>`
    }`
}

/** @param {Api<'Problem'>} problem */
const isOfOtherRun = ({ run_id, child_run_id }) => run_id && !['', run_id, child_run_id].includes(shownRunId())
/** @param {Api<'Problem'>} problem */
const isApproval = ({ advice }) => advice?.code === 'approve'

/** @param {{problem: Api<'Problem'>, run?: Api<'Run'>, isFolded: boolean, primary: boolean}} props */
function Banner({ problem, run, isFolded, primary }) {
  const { code, run_id, step, since_time } = problem
  const hasSteps = Boolean(run?.has_steps)
  // A problem has only an excerpt of the error, without its colours.
  const failure = { ...problem, error: (code !== 'step_failed' && run?.error) || problem.error }
  const hasAction = !((isApproval(problem) || problem.failure_group) && isOfOtherRun(problem))
  return html`<div class="banner job-problem ${problemTone(problem)}">
    <div>
      <p><b>${problemTitle(problem)}</b> <${Time} at=${since_time} /></p>
      ${code === 'failed_earlier' && isFailure(problem) && html`<p>${t('failure.earlier', { id: run_id })}</p>`}
      ${
        isFailure(problem)
          ? html`<${Failure} failure=${failure} job=${problem} runId=${!isFolded && (problem.child_run_id || (!hasSteps && run_id))} />`
          : html`<p>${problemText(problem)}</p>`
      }
      <${AdviceText} advice=${problem.advice} />
      ${code === 'awaiting_approval' && hasAction && !isFolded && html`<${ApprovalDetails} childRunId=${problem.child_run_id} />`}
      <p class="links">
        ${run_id && shownRunId() !== run_id && html`<a href=${runUrl(run_id)}>${t('explain.related', { id: run_id })}</a>`}
        ${step && html`<${StepLink} runId=${run_id} name=${step} />`}
        ${problem.waiting?.gate && html`<${GateLinks} problem=${problem} />`}
        ${code === 'failed' && hasSteps && html`<${FailedSteps} runId=${run_id} />`}
      </p>
    </div>
    ${hasAction && html`<div class="actions"><${ProblemAction} ...${{ problem, primary, hasSteps }} onJobPage=${true} withDismiss=${true} /></div>`}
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
function StepLink({ runId, name }) {
  const url = pageRunId.value
    ? runUrl(runId) + queryString({ step: name })
    : `/jobs/${runId.split('/')[0]}${queryString({ open: runId, step: name })}`
  return html`<a href=${url}>${t('step.see', { name })}</a>`
}

/** Links to the steps that made a run fail. The steps card reports a failed read. @param {{runId: string}} props */
function FailedSteps({ runId }) {
  const { data } = usePolling((signal) => read(`${jobPath(runId)}/steps`, {}, signal), [runId], 0)
  return data?.steps
    ?.filter(({ state, step }) => state === 'FAILED' && !step.optional)
    .map(({ step }) => html`<${StepLink} key=${step.name} runId=${runId} name=${step.name} />`)
}
