// Acts on many jobs. What is meant is a list of ids that this page keeps, so that neither a leader that dies nor a reload stops it.
import { signal } from '@preact/signals'
import { act, freshKey } from '../app/api.js'
import { html } from '../app/html.js'
import { acts } from '../app/live.js'
import { number } from '../app/format.js'
import { t } from '../app/i18n.js'
import { HARM, OF_RUNS, refusal } from './job-actions.js'
import { Copy } from './common.js'
import { Button } from './permissions.js'
import { confirm, explained, reasonField, say } from './notifications.js'
import { JobTargets } from './bulk-targets.js'

/** @typedef {import('./job-actions.js').Name} Name */
/**
 * @typedef {{name: Name, reason: string, key: string, began: number, of: number, asked: number, refused: Record<string, string[]>, halted?: string}} Work
 * `asked` of all ids have their answer. `key` and that number name each step, so that none is done twice. `halted` says why it
 * stands still.
 */

const STEP = 250
/** Of each reason the ids of so many are shown. */
const SHOWN = 200

/** Shorter than the cluster remembers which steps it has done. */
const KEPT_MS = 12 * 3_600_000

/** What a reload finds again: it is this tab's alone. */
const IDS = 'raftsman.bulk.ids'
const WORK = 'raftsman.bulk.work'

/** @type {import('@preact/signals').Signal<Work | null>} */
const work = signal(null)
/** @type {string[]} */
let ids = []
let running = false

/** The ids of all that a filter gives now, and whether there are more than can be taken. @param {Record<string, any>} filter @returns {Promise<{ids: string[], more?: boolean}>} */
export const select = (filter) => {
  const nested = /** @type {Record<string, any>} */ ({})
  for (const [name, value] of Object.entries(filter)) {
    const [of, part] = name.split('.')
    if (value === undefined || value === '') continue
    if (part) nested[of] = { ...nested[of], [part]: value }
    else nested[of] = value
  }
  return act('/v1/jobs/select', nested)
}

/** Once as it begins and once as the page goes: steps that were done since are asked for again, and answer the same. */
function keep() {
  if (!work.peek()) return
  try {
    sessionStorage.setItem(IDS, ids.join(' '))
    sessionStorage.setItem(WORK, JSON.stringify(work.peek()))
  } catch {
    // A browser that keeps nothing still does it, as long as the page is open.
  }
}
addEventListener('pagehide', keep)

function forget() {
  work.value = null
  sessionStorage.removeItem(IDS)
  sessionStorage.removeItem(WORK)
}

/** @param {Name} name @param {string[]} picked @param {() => void} onStart */
async function begin(name, picked, onStart) {
  if (running) return say('odd', t('bulk.busy'))
  // Of a job with many runs that were picked, the job is meant once.
  const targets = OF_RUNS.has(name) ? picked : [...new Set(picked.map((id) => id.split('/')[0]))]
  const what = t(`act.${name}`)
  const count = number(targets.length)
  const widens = !OF_RUNS.has(name) && picked.some((id) => id.includes('/'))
  const text = html`${widens && html`<strong>${t('bulk.whole.jobs')}</strong> `}${t(`bulk.effect.${name}`)}`
  const body = html`<${JobTargets} ids=${targets} /><small class="faint">${t('ask.many.more')}</small>`
  const answer = await confirm({ title: t(OF_RUNS.has(name) ? 'ask.runs' : 'ask.jobs', { what, count }), text, body, fields: [reasonField()], action: what, harm: HARM.has(name) })
  if (!answer || running) return
  onStart()
  ids = targets
  work.value = { name, reason: answer.reason, key: freshKey(), began: Date.now(), of: ids.length, asked: 0, refused: {} }
  keep()
  go()
}

/** Step after step from where it is. */
async function go() {
  if (running) return
  running = true
  for (let now = work.value; now && !now.halted && now.asked < now.of; now = work.value) {
    const { name, reason, key, asked } = now
    const step = ids.slice(asked, asked + STEP)
    try {
      const answer = await act('/v1/jobs/act', { act: name.toUpperCase(), ids: step, reason }, 'POST', `${key}-${asked}`)
      const refused = { ...now.refused }
      for (const one of answer.refused ?? []) {
        const why = refusal(name, one)
        refused[why] ??= []
        refused[why].push(one.id)
      }
      if (work.value) work.value = { ...work.value, asked: asked + step.length, refused }
    } catch (error) {
      if (work.value) work.value = { ...work.value, halted: explained(error) }
    }
  }
  running = false
  acts.value += 1
  const end = work.value
  if (end && end.asked === end.of) say(refusedOf(end) ? 'odd' : 'good', summary(end))
}

/** @param {Work} of */
const refusedOf = (of) => Object.values(of.refused).reduce((sum, some) => sum + some.length, 0)
/** @param {Work} of */
const summary = (of) => t('bulk.done', { what: t(`act.${of.name}`), done: number(of.asked - refusedOf(of)), of: number(of.of) })

/** What to do with what is picked. @param {{picked: Set<string>, names: Name[], onClear: () => void, children?: any}} props */
export const Picked = ({ picked, names, onClear, children }) => html`<div class="picked-bar" role="region" aria-label=${t('picked')}>
  <strong>${t('picked.count', { count: number(picked.size) })}</strong>${children}
  ${names.map((name) => html`<${Button} needs="SUBMIT" onClick=${() => begin(name, [...picked], onClear)}>${t(`act.${name}`)}<//>`)}
  <button type="button" class="quiet" onClick=${onClear}>${t('clear')}</button>
</div>`

/** How far it is, on whichever page one is, and each refusal with its jobs. */
export function Progress() {
  const now = work.value
  if (!now) return null
  const over = now.asked === now.of
  /** @param {string} [why] */
  const halt = (why) => {
    work.value = { ...now, halted: why }
    go()
  }
  return html`<section class="card progress" aria-label=${t('progress')}>
    <div class="card-head"><h2>${summary(now)}</h2><div class="acts">
      ${!over && (now.halted ? html`<button type="button" class="main" onClick=${() => halt()}>${t('bulk.go.on')}</button>` : html`<button type="button" onClick=${() => halt(t('bulk.halted'))}>${t('stop')}</button>`)}
      ${(over || now.halted) && html`<button type="button" class="quiet" onClick=${forget}>${t('close')}</button>`}</div></div>
    <progress max=${now.of} value=${now.asked} aria-label=${t('progress')}></progress>
    ${!over && html`<p class=${now.halted ? 'trouble' : 'faint'}>${now.halted} ${t('bulk.left', { count: number(now.of - now.asked) })}</p>`}
    ${Object.entries(now.refused).map(([why, some]) => html`<details><summary>${number(some.length)} × ${why}</summary><p class="ids">${some.slice(0, SHOWN).map((id) => html`<a href=${`/jobs/${id.split('/')[0]}`}>${id}</a> `)}${some.length > SHOWN ? '…' : ''}<${Copy} text=${some.join('\n')} /></p></details>`)}
  </section>`
}

/** What this tab had begun before it was loaded again goes on. */
function goOn() {
  const kept = sessionStorage.getItem(WORK)
  if (!kept) return
  const was = /** @type {Work} */ (JSON.parse(kept))
  ids = (sessionStorage.getItem(IDS) ?? '').split(' ')
  const isOver = was.asked === was.of
  if (ids.length !== was.of || (!isOver && Date.now() - was.began > KEPT_MS)) return forget()
  work.value = was
  if (!isOver) go()
}
goOn()
