// Series over time, drawn as SVG in the colours of the theme: bars for what adds up, lines for what stands.
import { useEffect, useRef, useState } from 'preact/hooks'
import { html } from '../app/html.js'
import { clock, dateTime, inUnit } from '../app/format.js'
import { t } from '../app/i18n.js'

/** @typedef {{label: string, colour: string, points: [number, number][]}} Line `colour` is a class of the style sheet */

/** A digit or letter of a label, at most; a label that is longer than most pushes the plot to the right. */
const LETTER = 7
const BOTTOM = 20
const TOP = 6

/** A round number at or above the greatest value. @param {number} value @param {boolean} time */
function ceiling(value, time) {
  if (value <= 0) return time ? 100 : 4
  const steps = time && value > 10_000 ? [1, 2, 3, 6] : [1, 2, 4, 5, 10]
  const base = time && value > 10_000 ? 10_000 * 6 ** Math.floor(Math.log(value / 10_000) / Math.log(6)) : 10 ** Math.floor(Math.log10(value))
  return Math.max(time ? 0 : 4, (steps.find((step) => step * base >= value) ?? 10) * base)
}

/**
 * @param {{label: string, lines: Line[], from: number, to: number, step: number, bars?: boolean, unit?: string, height?: number}} props
 * times in milliseconds; `step` is how long one point is
 */
export function Chart({ label, lines, from, to, step, bars = false, unit, height = 150 }) {
  const box = useRef(/** @type {HTMLElement | null} */ (null))
  const [width, measure] = useState(0)
  const [at, point] = useState(/** @type {number | null} */ (null))
  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => measure(Math.floor(entry.contentRect.width)))
    if (box.current) observer.observe(box.current)
    return () => observer.disconnect()
  }, [])
  const values = lines.map((line) => new Map(line.points.map(([time, value]) => [Math.floor(time / step), value])))
  const slots = Math.max(1, Math.ceil((to - from) / step))
  const first = Math.floor(from / step)
  /** @param {number} slot */
  const sum = (slot) => values.reduce((all, one) => all + (one.get(slot) ?? 0), 0)
  const greatest = bars
    ? Math.max(0, ...Array.from({ length: slots + 1 }, (_, i) => sum(first + i)))
    : Math.max(0, ...lines.flatMap((line) => line.points.map(([, value]) => value)))
  const top = ceiling(greatest, unit === 'ms')
  const scale = [0, 0.5, 1].map((part) => ({ value: top * part, text: inUnit(top * part, unit) }))
  const left = Math.max(44, 12 + LETTER * Math.max(...scale.map(({ text }) => text.length)))
  const plot = { width: Math.max(1, width - left - 4), height: height - BOTTOM - TOP }
  /** @param {number} slot */
  const x = (slot) => left + ((slot * step - from) / (to - from)) * plot.width
  /** @param {number} value */
  const y = (value) => TOP + plot.height * (1 - value / top)
  const wide = Math.max(1, plot.width / slots - (plot.width / slots > 4 ? 1.5 : 0))

  /** @param {PointerEvent} event */
  const hover = (event) => {
    const at = event.clientX - /** @type {Element} */ (event.currentTarget).getBoundingClientRect().left
    const slot = Math.floor((from + ((at - left) / plot.width) * (to - from)) / step)
    point(at < left || slot * step > to ? null : slot)
  }
  /** @param {number} index */
  const shown = (index) => (at === null ? lines[index].points.at(-1)?.[1] : values[index].get(at)) ?? 0
  const ticks = width > 420 ? 4 : 2
  const day = to - from > 86_400_000

  return html`<figure class="chart" aria-label=${label}>
    <figcaption>${lines.map((line, index) => html`<span class="key ${line.colour}">${line.label} <b>${inUnit(shown(index), unit)}</b></span>`)}
      <span class="when">${at === null ? '' : day ? dateTime(at * step) : clock(at * step, step < 60_000)}</span></figcaption>
    <div ref=${box}>${width > 0 && html`<svg width=${width} height=${height} role="img" aria-label=${t('chart.says', { label, top: inUnit(greatest, unit) })} onPointerMove=${hover} onPointerLeave=${() => point(null)}>
      ${scale.map(({ value, text }) => html`<line class="grid" x1=${left} x2=${width} y1=${y(value)} y2=${y(value)} /><text class="scale" x=${left - 6} y=${y(value) + 4} text-anchor="end">${text}</text>`)}
      ${Array.from({ length: ticks + 1 }, (_, i) => {
        const time = from + ((to - from) * i) / ticks
        const anchor = i === 0 ? 'start' : i === ticks ? 'end' : 'middle'
        return html`<text x=${left + (plot.width * i) / ticks} y=${height - 4} text-anchor=${anchor}>${day ? new Date(time).toLocaleDateString() : clock(time, to - from < 900_000)}</text>`
      })}
      ${at !== null && html`<rect class="cursor" x=${x(at)} y=${TOP} width=${Math.max(1, plot.width / slots)} height=${plot.height} />`}
      ${
        bars
          ? Array.from({ length: slots + 1 }, (_, i) => first + i).map((slot) => {
              let below = 0
              return lines.map((line, index) => {
                const value = values[index].get(slot) ?? 0
                if (!value || x(slot) < left - 1) return null
                below += value
                return html`<rect class=${line.colour} x=${x(slot)} width=${wide} y=${y(below)} height=${Math.max(1, (plot.height * value) / top)} rx=${wide > 6 ? 1.5 : 0} />`
              })
            })
          : lines.map((line) => {
              const inside = line.points.filter(([time]) => time >= from - step)
              const path = inside.map(([time, value], i) => {
                const goesOn = i && time - inside[i - 1][0] <= 3 * step
                // A point alone is a dot.
                return `${goesOn ? 'L' : 'M'}${Math.max(left, x(time / step)).toFixed(1)} ${y(value).toFixed(1)}${goesOn ? '' : 'h0'}`
              }).join('')
              return html`<path class="line ${line.colour}" d=${path} />`
            })
      }
    </svg>`}</div>
  </figure>`
}

/** The lines of a `/v1/series` answer. @param {any} answer @param {Record<string, [label: string, colour: string]>} wanted @returns {Line[]} */
export const linesOf = (answer, wanted) =>
  Object.entries(wanted).map(([name, [label, colour]]) => {
    const series = answer?.series?.find((/** @type {any} */ one) => one.name === name)
    return { label, colour, points: (series?.points ?? []).map((/** @type {any} */ point) => [Date.parse(point.time), point.value]) }
  })
