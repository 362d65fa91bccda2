// Calculations on the steps of a workflow, as the API reports them: their state, their depth and the critical path.

/** Returns the state to display. A running step that waits for others has a state of its own. @param {Api<'StepStatus'>} status */
export const stepState = ({ awaiting_approval, step, state }) =>
  awaiting_approval ? 'AWAITING_APPROVAL' : step.signal && state === 'RUNNING' ? 'AWAITING_SIGNAL' : state

/** Whether a step has a variable number of children. @param {Api<'Step'>} step a step's definition */
export const isFanOut = (step) =>
  Boolean(step.items_from || step.each_item || step.shards || step.auto_shards || step.broadcast || step.planned_times)

/**
 * Whether a step's child has steps, which the step defines or the child has returned. A step without a kind, such as an approval, ends
 * as a workflow that has no steps.
 * @param {Api<'Step'>} step a step's definition @param {Api<'Child'>} [child]
 */
export const isNested = (step, child) => Boolean(step.steps?.length || (step.kind && child?.has_steps))

/** Whether a job's runs consist of steps. @param {ApiInput<'Job'>} spec */
export const isWorkflow = (spec) => Boolean(spec.steps?.length || spec.shards || spec.auto_shards || spec.broadcast)

/** Returns the length of the longest chain of predecessors of each step, by name. @param {Api<'StepStatus'>[]} steps */
export function depthsOf(steps) {
  const predecessors = new Map(steps.map((status) => [status.step.name, status.predecessors ?? []]))
  /** @type {Map<string, number>} */
  const depths = new Map()
  /** @param {string} name @returns {number} */
  const depthOf = (name) => {
    const depth = depths.get(name) ?? 1 + Math.max(-1, ...(predecessors.get(name) ?? []).map(depthOf))
    depths.set(name, depth)
    return depth
  }
  for (const name of predecessors.keys()) depthOf(name)
  return depths
}

/**
 * Returns the time range of each step that has started in this run, by name. A step that a retry has kept is left out.
 * @param {Api<'StepStatus'>[]} steps @param {number} start the time at which the run started its steps @param {number} currentTime
 * @returns {Map<string, {from: number, to: number}>}
 */
export function spansOf(steps, start, currentTime) {
  const started = steps.filter((status) => Date.parse(status.start_time) >= start)
  // The page's clock advances only once a second, so it can be behind the times that the server reports.
  const latest = Math.max(currentTime, ...started.map((status) => Date.parse(status.end_time ?? status.start_time)))
  return new Map(
    started.map((status) => [
      status.step.name,
      { from: Date.parse(status.start_time), to: status.end_time ? Date.parse(status.end_time) : latest },
    ]),
  )
}

/**
 * Returns the names of the steps that determine the run's duration: the step that ended last, the predecessor for which it waited
 * longest, and so on.
 * @param {Api<'StepStatus'>[]} steps @param {ReturnType<typeof spansOf>} spans
 */
export function criticalPath(steps, spans) {
  const depths = depthsOf(steps)
  const byName = new Map(steps.map((status) => [status.step.name, status]))
  /** A step that never started, such as a blocked one, still passes on the end of its predecessors. @param {string} name */
  const endOf = (name) => spans.get(name)?.to ?? (Date.parse(byName.get(name)?.end_time ?? '') || 0)
  /** Several steps can end in one log entry. The deepest of them ended last. @param {string[]} names */
  const lastOf = (names) =>
    names.toSorted((a, b) => endOf(a) - endOf(b) || (depths.get(a) ?? 0) - (depths.get(b) ?? 0)).at(-1)
  /** @type {Set<string>} */
  const path = new Set()
  for (let name = lastOf([...spans.keys()]); name !== undefined; name = lastOf(byName.get(name)?.predecessors ?? [])) {
    if (spans.has(name) || ['BLOCKED', 'NOT_NEEDED'].includes(byName.get(name)?.state ?? '')) path.add(name)
  }
  return path
}

/**
 * Returns the ID of a workflow's latest run if it has failed and no retry has continued it.
 * @param {Api<'StoredJob'>} job
 */
export function failedWorkflowRun({ run, parent, spec, summary }) {
  if (parent) return undefined
  if (run?.has_steps && ['FAILED', 'DEAD'].includes(run.state)) return run.retried_by ? undefined : run.run_id
  // The run of a periodic job may be its next occurrence, or a skipped one.
  const last = summary?.recent_runs?.[0]
  const isIdle = !run || run.state === 'SKIPPED' || (run.state === 'WAITING' && !run.manual)
  return isWorkflow(spec) && isIdle && ['FAILED', 'DEAD'].includes(last?.state) ? last.run_id : undefined
}

/**
 * Returns what a step did in one run. A retry takes over the steps of the run that it continues, so that run reports the retry's
 * progress: its steps that ran again are `RETRIED`. In the retry, the steps that did not run again are `isKept`.
 * @param {Api<'GetStepsResponse'>} response @param {Api<'StepStatus'>} status
 * @returns {{state: string, isKept: boolean, durationMs?: number}}
 */
export function outcomeInRun({ run, start_time, continued_by }, status) {
  const [start, end] = [Date.parse(status.start_time), Date.parse(status.end_time)]
  if (continued_by && !(end <= Date.parse(run.end_time))) return { state: 'RETRIED', isKept: false }
  const isKept = start < Date.parse(continued_by ? run.start_time : start_time)
  return { state: stepState(status), isKept, durationMs: isKept || Number.isNaN(end - start) ? undefined : end - start }
}

/** A step is slower if it took this many times its usual duration, and this much longer. Short steps vary too much for a ratio alone. */
const SLOWER = { ratioMin: 1.5, differenceMsMin: 1000, earlierRunsMin: 2 }

/**
 * Compares the last of some durations with the median of the earlier ones. Returns nothing unless it is well above.
 * @param {number[]} durations in milliseconds, oldest first
 */
export function slowdownOf(durations) {
  const earlier = durations.slice(0, -1).toSorted((a, b) => a - b)
  const usual = (earlier[(earlier.length - 1) >> 1] + earlier[earlier.length >> 1]) / 2
  return slowdownAgainst(durations[earlier.length], usual, earlier.length)
}

/** The same rule for a known median. @param {number} latest @param {number} usual @param {number} earlierRuns the runs behind `usual` */
export function slowdownAgainst(latest, usual, earlierRuns) {
  const isSlower = latest >= usual * SLOWER.ratioMin && latest - usual >= SLOWER.differenceMsMin
  return isSlower && earlierRuns >= SLOWER.earlierRunsMin ? { latest, usual } : undefined
}
