// What every page is made of: states, times, tables, choices, messages.
import { useEffect, useRef } from 'preact/hooks'
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { now, useLive } from '../app/live.js'
import { ask, asked, changed, isNarrow, ownGroups } from '../app/route.js'
import { dateTime, relative } from '../app/format.js'
import { refusal, t, term } from '../app/i18n.js'

const SHAPES = {
  overview: 'M4 13h6V4H4zM14 20h6V4h-6zM4 20h6v-3H4z',
  jobs: 'M4 6h16M4 12h16M4 18h10',
  groups: 'M12 4 4 8l8 4 8-4zM4 12l8 4 8-4M4 16l8 4 8-4',
  tasktrackers: 'M5 5h14v6H5zM5 14h14v6H5zM8 8h.01M8 17h.01',
  logs: 'M6 4h12v16H6zM9 8h6M9 12h6M9 16h3',
  monitor: 'M4 18l5-6 4 3 7-9M4 21h16',
  feedback: 'M4 5h16v11H9l-5 4z',
  alarms: 'M12 4a5 5 0 0 0-5 5v4l-2 3h14l-2-3V9a5 5 0 0 0-5-5zM10 19h4',
  cluster: 'M12 5m-2 0a2 2 0 1 0 4 0 2 2 0 1 0-4 0M5 18m-2 0a2 2 0 1 0 4 0 2 2 0 1 0-4 0M19 18m-2 0a2 2 0 1 0 4 0 2 2 0 1 0-4 0M11 7l-5 9M13 7l5 9M7 18h10',
  audit: 'M8 4h8l3 3v13H5V7zM9 12l2 2 4-4',
  access: 'M8 12m-4 0a4 4 0 1 0 8 0 4 4 0 1 0-8 0M12 12h8v4M16 12v3',
  plus: 'M12 5v14M5 12h14',
  search: 'M11 11m-6 0a6 6 0 1 0 12 0 6 6 0 1 0-12 0M20 20l-4-4',
  pause: 'M9 6v12M15 6v12',
  play: 'M8 5l11 7-11 7z',
  more: 'M6 12h.01M12 12h.01M18 12h.01',
  close: 'M6 6l12 12M18 6 6 18',
  menu: 'M4 7h16M4 12h16M4 17h16',
  fold: 'M9 6l6 6-6 6',
  copy: 'M9 9h10v11H9zM15 9V4H5v11h4',
}

/** @param {{name: keyof typeof SHAPES}} props */
export const Icon = ({ name }) => html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${SHAPES[name]} /></svg>`

/** The state of a job or run: a colour, a shape and a word. @param {{state?: string, note?: string}} props */
export const State = ({ state, note }) => html`<span class="state ${(state ?? '').toLowerCase()}" title=${note}>${term('state', state)}</span>`

/** How long ago, or how soon; the exact time stands behind it. @param {{at?: string, live?: boolean}} props */
export function Time({ at, live = true }) {
  if (!at) return html`<span class="faint">–</span>`
  const text = live ? relative(Date.parse(at), now.value) : dateTime(at)
  return html`<time datetime=${at} title=${`${dateTime(at)}\n${at}`}>${text}</time>`
}

/** @param {{title: string, about?: any, children?: any}} props */
export function Heading({ title, about, children }) {
  useEffect(() => {
    document.title = `${title} · Raftsman`
  }, [title])
  return html`<header class="heading">
    <div><h1 tabindex="-1">${title}</h1>${about && html`<p class="about">${about}</p>`}</div>
    <div class="acts">${children}</div>
  </header>`
}

/** @param {{title?: string, note?: any, class?: string, children?: any}} props */
export const Card = ({ title, note, class: name = '', children }) => html`<section class="card ${name}" aria-label=${title}>
  ${title && html`<div class="card-head"><h2>${title}</h2>${note && html`<div class="note">${note}</div>`}</div>`}
  ${children}
</section>`

/** Why there is nothing, and what to do about it. @param {{title: string, children?: any}} props */
export const Empty = ({ title, children }) => html`<div class="empty"><p><strong>${title}</strong></p>${children && html`<div>${children}</div>`}</div>`

/** What went wrong with reading; old data may still stand below. @param {{error: any, stale?: boolean}} props */
export const Trouble = ({ error, stale }) =>
  error
    ? html`<p class="trouble" role="alert">${error.reason === 'UNREACHABLE' ? t('unreachable') : refusal(error)}${stale ? ` ${t('stale')}` : ''}</p>`
    : null

/** @param {{text: string}} props */
export const Code = ({ text }) => html`<div class="code"><pre tabindex="0">${text}</pre><${Copy} text=${text} /></div>`

/** @param {{text: string}} props */
export function Copy({ text }) {
  const button = useRef(/** @type {HTMLButtonElement | null} */ (null))
  const copy = async () => {
    // The clipboard is there on https and loopback alone.
    if (navigator.clipboard) await navigator.clipboard.writeText(text)
    else {
      const field = document.body.appendChild(document.createElement('textarea'))
      field.value = text
      field.select()
      document.execCommand('copy')
      field.remove()
    }
    button.current?.classList.add('done')
    setTimeout(() => button.current?.classList.remove('done'), 1200)
  }
  return html`<button type="button" ref=${button} class="quiet copy" onClick=${copy} aria-label=${t('copy')} title=${t('copy')}><${Icon} name="copy" /></button>`
}

/** @typedef {{label: string, cell: (row: any) => any, class?: string, by?: (row: any) => string | number}} Column `by` sorts tables that are whole */

/**
 * @param {{label: string, columns: (Column | false)[], rows: any[], keyOf: (row: any) => string,
 *   picked?: Set<string>, onPick?: (keys: Set<string>) => void, unfold?: (row: any) => any, plain?: boolean}} props
 * `plain` tables have nothing to click, so the keyboard reaches them themselves
 */
export function Table({ label, columns, rows, keyOf, picked, onPick, unfold, plain }) {
  const open = asked('open')
  const shown = /** @type {Column[]} */ (columns.filter(Boolean))
  const sort = Number(asked('sort') || 0)
  const by = shown[Math.abs(sort) - 1]?.by
  if (by) rows = rows.toSorted((a, b) => (by(a) < by(b) ? -1 : by(a) > by(b) ? 1 : 0) * Math.sign(sort))
  const all = picked && rows.length > 0 && rows.every((row) => picked.has(keyOf(row)))
  const width = shown.length + (picked ? 1 : 0) + (unfold ? 1 : 0)
  /** @param {string[]} keys @param {boolean} yes */
  const pick = (keys, yes) => {
    const next = new Set(picked)
    for (const key of keys) yes ? next.add(key) : next.delete(key)
    onPick?.(next)
  }
  return html`<div class="scroll" tabindex=${plain ? 0 : undefined}><table aria-label=${label}>
    <thead><tr>
      ${picked && html`<th class="tick"><input type="checkbox" aria-label=${t('pick.all')} checked=${all} onChange=${(/** @type {any} */ e) => pick(rows.map(keyOf), e.target.checked)} /></th>`}
      ${unfold && html`<th class="tick"><span class="unseen">${t('details')}</span></th>`}
      ${shown.map((column, index) => {
        const at = index + 1
        const order = Math.abs(sort) === at && by ? (sort > 0 ? 'ascending' : 'descending') : undefined
        const label = column.label || html`<span class="unseen">${t('acts')}</span>`
        return html`<th scope="col" class=${column.class} aria-sort=${order}>${column.by ? html`<a href=${changed({ sort: sort === at ? -at : at })}>${label}</a>` : label}</th>`
      })}
    </tr></thead>
    <tbody>${rows.map((row) => {
      const key = keyOf(row)
      const unfolded = unfold && open === key
      return html`<tr key=${key} class=${picked?.has(key) ? 'picked' : ''}>
          ${picked && html`<td class="tick"><input type="checkbox" aria-label=${t('pick.one', { name: key })} checked=${picked.has(key)} onChange=${(/** @type {any} */ e) => pick([key], e.target.checked)} /></td>`}
          ${unfold && html`<td class="tick"><button type="button" class="quiet fold" aria-expanded=${unfolded ? 'true' : 'false'} aria-label=${`${t('details')} ${key}`} onClick=${() => ask({ open: unfolded ? undefined : key }, true)}><${Icon} name="fold" /></button></td>`}
          ${shown.map((column) => html`<td class=${column.class} data-label=${column.label}>${column.cell(row)}</td>`)}
        </tr>
        ${unfolded && html`<tr key=${`${key} more`} class="more"><td colspan=${width}>${unfold(row)}</td></tr>`}`
    })}</tbody>
  </table></div>`
}

/** The way to older pages and back to the first. @param {{next?: string, total?: number, rows: number}} props */
export const Pager = ({ next, total, rows }) => html`<nav class="pager" aria-label=${t('pages')}>
  <span class="faint">${total === undefined ? t('rows', { rows }) : t('rows.of', { rows, total })}</span>
  ${asked('page') && html`<a href=${changed({ page: undefined })}>${t('first')}</a>`}
  ${next && html`<a href=${changed({ page: next })}>${t('next')}</a>`}
</nav>`

/**
 * Links to parts of a page that the address names. What one part knows by `name`, another does not.
 * @param {{label: string, name?: string, items: {value: string, text: string, count?: string, why?: string}[]}} props
 * `why` the reader may not see a part
 */
export const Tabs = ({ label, name = 'tab', items }) => html`<nav class="tabs" aria-label=${label}>${items.map(
  ({ value, text, count, why }) => html`<a href=${changed({ name: undefined, [name]: value, page: undefined, open: undefined })} aria-current=${asked(name) === value ? 'page' : undefined} aria-disabled=${why ? 'true' : undefined} title=${why || undefined} aria-description=${why || undefined}>
    ${text}${count && html`<span class="count">${count}</span>`}</a>`,
)}</nav>`

/**
 * A filter that lives in the address.
 * @param {{name: string, label: string, type?: string, options?: (string | [string, string])[], suggest?: string[], always?: boolean}} props
 * with `always` it is never empty
 */
export function Filter({ name, label, type = 'search', options, suggest, always }) {
  const value = asked(name)
  /** @param {any} event */
  const change = (event) => {
    ask({ [name]: event.target.value, page: undefined, open: undefined }, !options)
    // What was emptied may have got its value back.
    if (always) event.target.value = asked(name)
  }
  if (!options) {
    return html`<label class="filter"><span>${label}</span>
      <input type=${type} value=${value} ...${{ [always ? 'onChange' : 'onInput']: change }} list=${suggest && `of-${name}`} spellcheck=${false} autocomplete="off" step=${type === 'datetime-local' ? 1 : undefined} />
      ${suggest && html`<datalist id=${`of-${name}`}>${suggest.map((one) => html`<option value=${one} />`)}</datalist>`}</label>`
  }
  return html`<label class="filter"><span>${label}</span><select value=${value} onChange=${change}>
    ${!(always && value) && html`<option value="">${t('any')}</option>`}
    ${options.map((option) => (typeof option === 'string' ? [option, option] : option)).map(([one, text]) => html`<option value=${one}>${text}</option>`)}
    ${value && !options.some((option) => (typeof option === 'string' ? option : option[0]) === value) && html`<option value=${value}>${value}</option>`}
  </select></label>`
}

/** Less common filters. They are expanded while any is set, and the summary counts those that are. @param {{filters: string[], options?: string[], children?: any}} props */
export function MoreFilters({ filters, options = [], children }) {
  const active = filters.filter(asked).length
  return html`<details open=${active > 0 || options.some(asked)}><summary>${active ? t('more.active', { count: active }) : t('more')}</summary><div class="filters">${children}</div></details>`
}

/** How something is shown, kept in the address; the first one needs no word there. @param {{name: string, label: string, options: [string, string][]}} props */
export const Choice = ({ name, label, options }) => html`<label class="filter"><span>${label}</span><select onChange=${(/** @type {any} */ event) => ask({ [name]: event.target.value, page: undefined })}>
  ${options.map(([value, text]) => html`<option value=${value} selected=${asked(name) === value}>${text}</option>`)}</select></label>`

/** The node groups that a page offers, with their counts; of a narrow reader's the one that is shown. @param {number} every */
export function useGroups(every) {
  const node_group = isNarrow() ? asked('group') : ''
  const load = async (/** @type {AbortSignal} */ signal) => (isNarrow() && !node_group ? [] : (await read('/v1/groups', { node_group }, signal)).node_groups)
  return /** @type {any[]} */ (useLive(load, [node_group], every).data ?? [])
}

/** The choice of a node group. Who has a token for some chooses among those, and one always. @param {{name?: string, groups?: string[]}} props */
export function GroupFilter({ name = 'group', groups = [] }) {
  const own = ownGroups()
  // A token for kinds alone may name any group, but not ask which there are.
  return html`<${Filter} name=${name} label=${t('group')} options=${own.length ? own : isNarrow() ? undefined : groups} always=${isNarrow()} />`
}

/** The same where all are shown unless the address names one. */
export const OneGroup = () => (isNarrow() || asked('group')) && html`<form class="filters" onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}><${GroupFilter} /></form>`

/** How full something is. @param {{used: number, of: number}} props */
export const Fill = ({ used, of }) => html`<span class="fill"><meter min="0" max=${Math.max(of, 1)} value=${used} aria-hidden="true"></meter>${used}<span class="faint">/${of}</span></span>`

/** Names and what they are. @param {{of: [string, any][]}} props */
export const Facts = ({ of }) => html`<dl class="facts">${of
  .filter(([, value]) => value !== undefined && value !== '' && value !== null && value !== false)
  .map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`
