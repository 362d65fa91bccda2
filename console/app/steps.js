// Calculations on the steps of a workflow, as the API reports them: their state, their depth and the critical path.

/** Returns the state to display. A running step that waits for an operator has a state of its own. @param {Api<'StepStatus'>} status */
export const stepState = (status) => (status.awaiting_approval ? 'AWAITING_APPROVAL' : status.state)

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
