// Draws the timeline: a legend, a time axis, and the schedules of each node group. The arrow keys move between the marks.
import { signal } from '@preact/signals'
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { queryString } from '../app/api.js'
import { html } from '../app/html.js'
import { timeOfDay } from '../app/format.js'
import { language, t } from '../app/i18n.js'
import { jobName } from './job-name.js'
import { Schedule } from './schedule.js'
import { jobUrl, LOOKS, marksOf, noteOffset, offsetOf, pauseMark, ticksOf } from './timeline-marks.js'

/** @typedef {import('./timeline-marks.js').Mark} Mark */
/** @typedef {import('./timeline-marks.js').Scale} Scale */

/** A label of the axis needs this distance from the edges and from the label of the present. */
const LABEL_PX = { edge: 16, now: 68, nowNarrow: 46 }
/** In a narrower chart, the label of the present has only the time. */
const NARROW_PX = 500
/** The approximate width of a character. A row's only note ends at the right edge if it does not fit behind its mark. */
const CHARACTER_PX = 7
const TIP_PX = { width: 340, margin: 8 }

/** The mark under the pointer or with the focus. @type {import('@preact/signals').Signal<Element | null>} */
const pointed = signal(null)

/** @param {{rows: Api<'TimelineRow'>[], range: Omit<Scale, 'width'>}} props */
export function TimelineChart({ rows, range }) {
  const axis = useRef(/** @type {HTMLElement | null} */ (null))
  const [width, setWidth] = useState(0)
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([{ contentRect }]) => setWidth(contentRect.width))
    if (axis.current) observer.observe(axis.current)
    return () => observer.disconnect()
  }, [])
  const scale = { ...range, width }
  const groups = useMemo(() => (width ? groupsOf(rows, scale) : []), [rows, width, language()])
  const ticks = width ? ticksOf(scale) : []
  const looks = new Set(
    groups.flatMap(({ pause, members }) => [
      pause?.look,
      ...members.flatMap(({ marks }) => marks.map(({ look }) => look)),
    ]),
  )
  const now = offsetOf(scale.now, scale)
  const isNarrow = width < NARROW_PX
  const time = timeOfDay(scale.now, false)
  /** @param {number} left */
  const hasRoom = (left) =>
    Math.min(left, width - left) >= LABEL_PX.edge &&
    Math.abs(left - now) >= (isNarrow ? LABEL_PX.nowNarrow : LABEL_PX.now)
  /** @param {Event} event */
  const point = ({ target }) => (pointed.value = /** @type {Element} */ (target).closest('a.mark'))
  const clear = () => (pointed.value = null)
  return html`<section class="card timeline" aria-label=${t('menu.timeline')}>
    <div class="timeline-axis" aria-hidden="true"><div ref=${axis}>
      ${ticks.map(({ at, label, isDay }) => {
        const left = offsetOf(at, scale)
        return hasRoom(left) && html`<span class=${isDay ? 'day' : ''} style=${pixels({ left })}>${label}</span>`
      })}
      <b style=${pixels({ left: now })}>${isNarrow ? time : t('timeline.now', { time })}</b>
    </div></div>
    <div class="timeline-body" onKeyDown=${moveFocus} onPointerOver=${point} onFocusIn=${point} onPointerLeave=${clear} onFocusOut=${clear}>
      <div class="timeline-grid" aria-hidden="true">
        ${ticks.map(({ at }) => html`<i style=${pixels({ left: offsetOf(at, scale) })}></i>`)}<b style=${pixels({ left: now })}></b>
      </div>
      ${groups.map((group) => html`<${Group} key=${group.name} ...${group} scale=${scale} />`)}
    </div>
    <ul class="timeline-legend" aria-label=${t('timeline.legend')}>
      ${LOOKS.filter((look) => looks.has(look)).map((look) => html`<li><span class="mark as-${look}"></span>${t(`timeline.${look}`)}</li>`)}
    </ul>
    <${Tip} />
  </section>`
}

/** Returns the node groups in the order of their first rows. @param {Api<'TimelineRow'>[]} rows @param {Scale} scale */
function groupsOf(rows, scale) {
  return [...new Set(rows.map(({ spec }) => spec.node_group))].map((name) => {
    const members = rows
      .filter(({ spec }) => spec.node_group === name)
      .map((row) => ({ row, marks: marksOf(row, scale) }))
    const pause = members[0].row.pauses?.find(({ of_group }) => of_group)
    const url = `/groups${queryString({ open: name })}`
    return { name, url, members, pause: pause && pauseMark(pause, url, scale) }
  })
}

/** @param {ReturnType<typeof groupsOf>[number] & {scale: Scale}} props */
const Group = ({
  name,
  url,
  pause,
  members,
  scale,
}) => html`<div class="timeline-group" role="group" aria-label=${`${t('group')} ${name}`}>
  ${pause && html`<div class="timeline-pause"><i style=${extent(pause.from, pause.to, scale)}></i></div>`}
  <div class="timeline-row head">
    <div class="timeline-name"><a href=${url} title=${t('group')}>${name}</a></div>
    <${Track} marks=${pause ? [pause] : []} scale=${scale} />
  </div>
  ${members.map(
    ({ row, marks }) => html`<div key=${row.job_id} class="timeline-row" role="group" aria-label=${jobName(row)}>
      <div class="timeline-name">
        <a class="row" href=${jobUrl(row)} title=${row.spec.task_id}>${jobName(row)}</a><p><${Schedule} spec=${row.spec} /></p>
      </div>
      <${Track} marks=${marks} scale=${scale} />
    </div>`,
  )}
</div>`

/** Converts lengths to a style. @param {Record<string, number | undefined>} lengths */
const pixels = (lengths) => Object.fromEntries(Object.entries(lengths).map(([name, length]) => [name, `${length}px`]))

/** @param {number} from @param {number} to @param {Scale} scale */
const extent = (from, to, scale) =>
  pixels({ left: offsetOf(from, scale), width: offsetOf(to, scale) - offsetOf(from, scale) })

/** The marks are not tab stops, because a page has thousands. @param {{marks: Mark[], scale: Scale}} props */
function Track({ marks, scale }) {
  const noted = marks
    .filter(({ note }) => note)
    .map((mark) => ({ ...mark, left: noteOffset(mark, scale) }))
    .sort((a, b) => a.left - b.left)
  return html`<div class="timeline-track">
    ${marks
      .flatMap(({ key, look, from, to, url, lines, due, expectedEnd = 0, count = 1 }) => [
        due && html`<i key=${`${key} wait`} class="delay" style=${extent(due, from, scale)}></i>`,
        expectedEnd > to &&
          html`<i key=${`${key} rest`} class="mark as-planned" style=${extent(from, expectedEnd, scale)}></i>`,
        html`<a
        key=${key}
        class="mark as-${look} ${count > 1 ? 'many' : ''}"
        style=${extent(from, to, scale)}
        href=${url}
        tabindex="-1"
        aria-label=${lines.join('\n')}>
      </a>`,
      ])
      .filter(Boolean)}
    ${noted.map(({ look, left, note = '' }, index) => {
      const room = (noted[index + 1]?.left ?? scale.width) - left
      const style =
        noted.length === 1 && room < note.length * CHARACTER_PX
          ? { right: 0, maxWidth: scale.width, minWidth: room }
          : { left, maxWidth: room - 4 }
      return html`<span class="mark-note as-${look}" style=${pixels(style)} aria-hidden="true">${note}</span>`
    })}
  </div>`
}

/** Shows the description of a mark. Unlike a title, it also appears for the keyboard. */
function Tip() {
  useEffect(() => {
    const clear = () => (pointed.value = null)
    // The tip has a fixed position, and a key press can scroll the focused mark into view.
    const follow = () => setScrolled(scrollY)
    addEventListener('scroll', follow)
    return () => {
      removeEventListener('scroll', follow)
      clear()
    }
  }, [])
  const [, setScrolled] = useState(0)
  const mark = pointed.value
  if (!mark?.isConnected) return null
  const [heading, ...lines] = (mark.getAttribute('aria-label') ?? '').split('\n')
  const box = mark.getBoundingClientRect()
  const left = Math.max(TIP_PX.margin, Math.min(box.left, innerWidth - TIP_PX.width - TIP_PX.margin))
  const place =
    box.top > innerHeight / 2 ? { bottom: innerHeight - box.top + TIP_PX.margin } : { top: box.bottom + TIP_PX.margin }
  return html`<div class="timeline-tip" style=${pixels({ left, maxWidth: TIP_PX.width, ...place })} aria-hidden="true">
    <b>${heading}</b>${lines.map((line) => html`<p>${line}</p>`)}
  </div>`
}

/** Left and right move within a row. Up and down move to the nearest link of the next row. @param {KeyboardEvent} event */
function moveFocus(event) {
  if (event.key === 'Escape') pointed.value = null
  if (event.metaKey || event.ctrlKey || event.altKey || event.shiftKey) return
  const current = /** @type {HTMLElement} */ (event.target)
  const row = /** @type {Element} */ (current.closest('.timeline-row'))
  const rows = [.../** @type {Element} */ (event.currentTarget).querySelectorAll('.timeline-row')]
  const links = [...row.querySelectorAll('a')]
  const index = links.indexOf(/** @type {HTMLAnchorElement} */ (current))
  /** @param {Element} link */
  const distance = (link) => Math.abs(link.getBoundingClientRect().left - current.getBoundingClientRect().left)
  /** @param {number} step */
  const nearest = (step) => {
    const [name, ...marks] = rows[rows.indexOf(row) + step]?.querySelectorAll('a') ?? []
    return (index > 0 && marks.sort((a, b) => distance(a) - distance(b))[0]) || name
  }
  const target = {
    ArrowLeft: () => links[index - 1],
    ArrowRight: () => links[index + 1],
    ArrowUp: () => nearest(-1),
    ArrowDown: () => nearest(1),
    Home: () => links[0],
    End: () => links.at(-1),
  }[event.key]
  if (!target) return
  event.preventDefault()
  target()?.focus()
}
