// The graph of a workflow's steps. dagre computes the layout, and is loaded when the first graph is shown.
import { useEffect, useRef } from 'preact/hooks'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { depthsOf, isFanOut, isNested, stepState } from '../app/steps.js'
import { t } from '../app/i18n.js'
import { StateBadge } from './common.js'
import { selectedStep, StepProgress, stepUrl } from './step-progress.js'

const NODE = { width: 168, height: 56, fanOutHeight: 76 }
const MARGIN = 6
/** The layout's work grows with the number of columns that the edges cross. Beyond this total it would block the page for seconds. */
const EDGE_LENGTH_MAX = 1000

/** @typedef {{x: number, y: number}} Point */

/** @param {Api<'StepStatus'>[]} steps */
function isTooLarge(steps) {
  const depths = depthsOf(steps)
  const lengths = steps.flatMap(({ step, predecessors = [] }) =>
    predecessors.map((/** @type {string} */ name) => (depths.get(step.name) ?? 0) - (depths.get(name) ?? 0)),
  )
  return lengths.reduce((sum, length) => sum + length, 0) > EDGE_LENGTH_MAX
}

/** Returns an SVG path that leaves and enters each point horizontally. @param {Point[]} points */
const curveThrough = (points) =>
  points
    .map(({ x, y }, at) => {
      const before = points[at - 1]
      return before ? `C${(before.x + x) / 2},${before.y} ${(before.x + x) / 2},${y} ${x},${y}` : `M${x},${y}`
    })
    .join('')

/** Returns the box of each step, in the order of `steps`, and the edges between them. @param {Api<'StepStatus'>[]} steps */
async function layOut(steps) {
  const { Graph, layout } = await import('@dagrejs/dagre')
  const graph = new Graph()
  graph.setGraph({ rankdir: 'LR', nodesep: 14, ranksep: 44, marginx: MARGIN, marginy: MARGIN })
  // dagre keeps nodes in plain objects, where a name such as `constructor` would collide, so they are numbered.
  const ids = new Map(steps.map(({ step }, at) => [step.name, `step${at}`]))
  const idOf = (/** @type {string} */ name) => ids.get(name) ?? ''
  /** @type {{from: string, to: string}[]} */
  const edges = steps.flatMap(({ step, predecessors = [] }) =>
    predecessors.map((/** @type {string} */ from) => ({ from, to: step.name })),
  )
  for (const { step } of steps)
    graph.setNode(idOf(step.name), { width: NODE.width, height: isFanOut(step) ? NODE.fanOutHeight : NODE.height })
  for (const { from, to } of edges) graph.setEdge(idOf(from), idOf(to), {})
  layout(graph)
  // dagre measures the graph without the edges that pass above or below all steps.
  /** @type {Point[]} */
  const points = edges.flatMap(({ from, to }) => graph.edge(idOf(from), idOf(to)).points)
  const shift = Math.max(0, ...points.map(({ y }) => MARGIN - y))
  const height = shift + Math.max(graph.graph().height, ...points.map(({ y }) => y + MARGIN))
  for (const point of [...points, ...steps.map(({ step }) => graph.node(idOf(step.name)))]) point.y += shift
  /** @param {string} name @param {number} side -1 for the left and 1 for the right */
  const port = (name, side) => ({ x: graph.node(idOf(name)).x + (side * NODE.width) / 2, y: graph.node(idOf(name)).y })
  /** An edge passes other steps in a straight line, at the heights that dagre has kept free. @param {string} from @param {string} to */
  const route = (from, to) => {
    /** @type {Point[]} */
    const between = graph
      .edge(idOf(from), idOf(to))
      .points.slice(1, -1)
      .filter((/** @type {Point} */ _, /** @type {number} */ at) => at % 2 === 1)
    const end = port(to, -1)
    return `${curveThrough([
      port(from, 1),
      ...between.flatMap(({ x, y }) => [
        { x: x - NODE.width / 2, y },
        { x: x + NODE.width / 2, y },
      ]),
      { ...end, x: end.x - 7 },
    ])}h6`
  }
  return {
    width: Math.ceil(graph.graph().width),
    height: Math.ceil(height),
    boxes: steps
      .map(({ step }) => graph.node(idOf(step.name)))
      .map(({ x, y, width, height }) => ({
        left: `${x - width / 2}px`,
        top: `${y - height / 2}px`,
        width: `${width}px`,
        height: `${height}px`,
      })),
    edges: edges.map(({ from, to }) => ({ from, to, path: route(from, to) })),
  }
}

/**
 * The key gives each shape its own layout, so that a change of state moves nothing.
 * @param {{steps: Api<'StepStatus'>[], critical: Set<string>}} props
 */
export const StepGraph = ({ steps, critical }) =>
  isTooLarge(steps)
    ? html`<p class="none">${t('graph.too.large')}</p>`
    : html`<${Drawing}
      key=${JSON.stringify(steps.map(({ step, predecessors }) => [step.name, isFanOut(step), predecessors]))}
      steps=${steps}
      critical=${critical} />`

/** @param {{steps: Api<'StepStatus'>[], critical: Set<string>}} props */
function Drawing({ steps, critical }) {
  const computed = useRef(/** @type {Awaited<ReturnType<typeof layOut>> | null} */ (null))
  const { data, error } = usePolling(async () => (computed.current ??= await layOut(steps)), [], 0)
  const frame = useRef(/** @type {HTMLElement | null} */ (null))
  // A large graph opens at the step that matters most.
  useEffect(() => {
    const node = ['[aria-current]', '.failed', '.awaiting_approval', '.awaiting_signal', '.running']
      .map((kind) => frame.current?.querySelector(`.step-node${kind}`))
      .find(Boolean)
    if (node instanceof HTMLElement && frame.current)
      frame.current.scrollTo(
        node.offsetLeft + NODE.width * 1.5 - frame.current.clientWidth,
        node.offsetTop + NODE.height * 2 - frame.current.clientHeight,
      )
  }, [data])
  if (!data) return error ? html`<p class="none">${t('graph.not.loaded')}</p>` : null
  const order = [...critical]
  const isCritical = (/** @type {string} */ from, /** @type {string} */ to) =>
    critical.has(to) && order[order.indexOf(to) + 1] === from
  const conditions = new Map(steps.map(({ step }) => [step.name, step.when]))
  return html`<div class="step-graph" role="group" aria-label=${t('graph')} ref=${frame}>
    <div style=${{ width: `${data.width}px`, height: `${data.height}px` }}>
      <svg width=${data.width} height=${data.height} aria-hidden="true">
        <marker id="step-arrow" markerUnits="userSpaceOnUse" markerWidth="8" markerHeight="8" refX="7" refY="4" orient="auto">
          <path d="M0,0L8,4L0,8z" />
        </marker>
        ${data.edges.map(
          ({ from, to, path }) =>
            html`<path
              class="edge ${isCritical(from, to) ? 'on-path' : ''} ${
                ['FAILURE', 'ALWAYS'].includes(conditions.get(to) ?? '') ? 'conditional' : ''
              }"
              d=${path}
              marker-end="url(#step-arrow)" />`,
        )}
      </svg>
      ${steps.map((status, at) => {
        const { name } = status.step
        return html`<a
          key=${name}
          class="step-node ${stepState(status).toLowerCase()} ${isNested(status.step, status.child) ? 'nested' : ''}"
          style=${data.boxes[at]}
          href=${stepUrl(name)}
          title=${name}
          aria-current=${selectedStep() === name ? 'true' : undefined}>
          <b>${name}</b>
          <${StateBadge} state=${stepState(status)} />
          ${isFanOut(status.step) && html`<${StepProgress} status=${status} />`}
        </a>`
      })}
    </div></div>`
}
