// Lines of the job log, as they come.
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { useStream } from '../app/live.js'
import { clock, dateTime } from '../app/format.js'
import { said, t, term } from '../app/i18n.js'
import { explained } from './notifications.js'

const KEPT = 1000
const NOTHING = { loaded: /** @type {any[] | null} */ (null), heard: /** @type {any[]} */ ([]) }

/** What a line says, and of what. @param {any} line */
const wordsOf = (line) => `${line.time} ${line.type} ${line.run_id ?? line.job_id} ${line.execution ?? ''} ${line.line_number} ${line.text ?? ''}`

/** Each line by a key, which counts equal lines: code may write the same twice in a millisecond. @param {any[]} lines @returns {Map<string, any>} */
function keyed(lines) {
  const counts = new Map()
  return new Map(lines.map((line) => {
    const words = wordsOf(line)
    counts.set(words, (counts.get(words) ?? 0) + 1)
    return [`${counts.get(words)} ${words}`, line]
  }))
}

/**
 * Two stretches of one log as one, where equal lines are as many as in the stretch that has more of them. Each is in its order, and
 * the later one is not over before the other.
 * @param {any[]} earlier @param {any[]} later
 */
function joined(earlier, later) {
  const more = keyed(later)
  const rest = more.entries()
  const all = new Map()
  for (const [key, line] of keyed(earlier)) {
    // What stands before it in either stretch comes before it.
    while (more.has(key) && !all.has(key)) all.set(.../** @type {[string, any]} */ (rest.next().value))
    all.set(key, line)
  }
  for (const [key, line] of rest) all.set(key, line)
  // Lines of one instant stay as they are.
  return [...all.values()].sort((a, b) => Date.parse(a.time) - Date.parse(b.time)).slice(-KEPT)
}

/** The last lines that a filter gives, and each new one. @param {{filter: Record<string, any>, stream: string, named?: boolean}} props `stream` is where they come */
export function Follow({ filter, stream, named = false }) {
  // What the stream brought is kept by itself since it began: only all of that tells which of equal lines are new.
  const [known, set] = useState(NOTHING)
  const [trouble, fail] = useState('')
  const box = useRef(/** @type {HTMLElement | null} */ (null))
  const atEnd = useRef(true)
  const wanted = JSON.stringify(filter)
  const latest = useRef(wanted)
  latest.current = wanted
  const load = async () => {
    try {
      const { entries } = await read('/v1/logs', { ...filter, newest_first: true, page_size: 200 })
      // Whoever chose another filter meanwhile does not want these.
      if (latest.current !== wanted) return
      entries.reverse()
      set((old) => ({ ...old, loaded: joined(old.loaded ?? [], entries) }))
      fail('')
    } catch (error) {
      fail(explained(error))
    }
  }
  useEffect(() => {
    set(NOTHING)
    atEnd.current = true
    load()
  }, [wanted])
  useStream(stream, (message) => {
    if (!message.gap && !message.missed && message.entries?.length) return set((old) => ({ ...old, heard: [...old.heard, ...message.entries].slice(-KEPT) }))
    // After a pause or a gap the search knows what was missed.
    set((old) => (old.heard.length ? { loaded: joined(old.loaded ?? [], old.heard), heard: [] } : old))
    load()
  })
  const lines = useMemo(() => (known.loaded || known.heard.length ? joined(known.loaded ?? [], known.heard) : null), [known])
  useEffect(() => {
    const element = box.current
    if (element && atEnd.current) element.scrollTop = element.scrollHeight
  }, [lines])
  return html`<div class="log" ref=${box} role="log" aria-label=${t('menu.logs')} tabindex="0" onScroll=${(/** @type {any} */ e) => (atEnd.current = e.target.scrollHeight - e.target.scrollTop - e.target.clientHeight < 40)}>
    ${trouble && html`<p class="trouble">${trouble}</p>`}
    ${lines && !lines.length && html`<p class="none">${t('log.none')}</p>`}
    ${lines && [...keyed(lines)].map(([key, line]) => html`<${Line} key=${key} line=${line} named=${named} />`)}
  </div>`
}

/** What code wrote stays as it is. @param {any} line */
function textOf({ type, text = '', tasktracker }) {
  if (!text) return tasktracker ? `→ ${tasktracker}` : ''
  if (type === 'BIZ') return text
  const [head, ...rest] = text.split(': ')
  return [said(`line.${head}`, head), ...rest].join(': ')
}

/** @param {{line: any, named?: boolean}} props */
export const Line = ({ line, named }) => html`<div class="entry ${(line.level ?? 'INFO').toLowerCase()} ${line.type === 'BIZ' ? 'biz' : ''}">
  <time datetime=${line.time} title=${`${dateTime(line.time)}\n${line.time}`}>${clock(line.time)}</time>
  <span class="type">${line.type === 'BIZ' ? line.level : term('log', line.type)}</span>
  <a class="of" href=${`/jobs/${line.job_id}${line.run_id ? `?open=${encodeURIComponent(line.run_id)}` : ''}`}>${named ? line.task_id || line.job_id : line.run_id?.split('/')[1] ?? '·'}</a>
  <span class="text">${textOf(line)}</span>
</div>`
