// The frame around all pages: where one can go, who leads, what just happened.
import { signal } from '@preact/signals'
import { render } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { Card, Empty, Heading, Icon } from '../components/common.js'
import { lacks, lacksAll } from '../components/permissions.js'
import { Notes, Questions, say } from '../components/notifications.js'
import { Caller, Login } from '../components/login.js'
import { caller, get, stranger } from './api.js'
import { html } from './html.js'
import { jobtrackers, leadership, now, paused } from './live.js'
import { asked, changed, go, here, isOwn, ownGroups, path, viewed } from './route.js'
import { span } from './format.js'
import { LANGUAGES, language, speak, speakAsReader, t } from './i18n.js'

/** @type {[string, () => Promise<{default: any}>, string?][]} what begins so, its module, its part of the menu */
const PAGES = [
  ['/jobs/new', () => import('../pages/job-form.js'), '/jobs/new'],
  ['/jobs/', () => import('../pages/job-detail.js'), '/jobs'],
  ['/jobs', () => import('../pages/jobs.js')],
  ['/groups', () => import('../pages/node-groups.js')],
  ['/tasktrackers', () => import('../pages/tasktrackers.js')],
  ['/logs', () => import('../pages/logs.js')],
  ['/monitor', () => import('../pages/monitoring.js')],
  ['/feedback', () => import('../pages/feedback.js')],
  ['/alarms', () => import('../pages/alarms.js')],
  ['/audit', () => import('../pages/audit.js')],
  ['/access', () => import('../pages/access.js')],
  ['/cluster', () => import('../pages/cluster.js')],
]
const OVERVIEW = /** @type {typeof PAGES[0]} */ (['/', () => import('../pages/overview.js')])
const MENU = /** @type {const} */ (['overview', 'jobs', 'groups', 'tasktrackers', 'logs', 'monitor', 'feedback', 'alarms', 'audit', 'access', 'cluster'])

const urlOf = (/** @type {string} */ name) => (name === 'overview' ? '/' : name === 'new' ? '/jobs/new' : `/${name}`)

/** What these tell is the whole cluster's. */
const OF_ALL = new Set(['alarms', 'audit', 'access', 'cluster'])
/** Why the reader may not see a page; empty if he may. @param {string} name */
const shut = (name) => (name === 'audit' && lacks('OPERATE')) || (name === 'access' && lacks('ADMINISTER')) || (OF_ALL.has(name) && lacksAll())

const pageOf = (/** @type {string} */ at) =>
  at === '/' ? OVERVIEW : PAGES.find(([start]) => at === start || at.startsWith(start.endsWith('/') ? start : `${start}/`))

const THEME = 'raftsman.theme'
const theme = signal(localStorage.getItem(THEME) ?? 'auto')
const dress = (/** @type {string} */ choice) => {
  theme.value = choice
  localStorage.setItem(THEME, choice)
  document.documentElement.dataset.theme = choice
}
dress(theme.value)

const menuOpen = signal(false)
/** How often the palette was asked for: each time it is a new one. */
const palettes = signal(0)
/** How far an act on many jobs is; no page waits for this. @type {import('@preact/signals').Signal<() => any>} */
const progress = signal(() => null)

function Page() {
  const page = pageOf(path.value)
  const [shown, show] = useState(/** @type {{of?: any, content?: any, failed?: boolean}} */ ({}))
  const main = useRef(/** @type {HTMLElement | null} */ (null))
  const first = useRef(true)
  useEffect(() => {
    menuOpen.value = false
    if (!page) return show({})
    // Who went on before a page was loaded does not want it any more.
    let left = false
    page[1]().then(
      (module) => left || show({ of: page, content: module.default }),
      () => left || show({ of: page, failed: true }),
    )
    return () => {
      left = true
    }
    // What could not be loaded is tried again when somebody answers.
  }, [page, shown.failed && leadership.value.state])
  useEffect(() => {
    if (!shown.content) return
    if (!first.current) {
      scrollTo(0, 0)
      const title = /** @type {HTMLElement | null | undefined} */ (main.current?.querySelector('h1'))
      // Who types already keeps his field.
      if (!document.activeElement?.matches('input, select, textarea')) title?.focus({ preventScroll: true })
    }
    first.current = false
  }, [shown.content, path.value])
  // Nothing is read before it is known who reads: a token for some node groups is refused what is about all.
  let content = caller.value && (withheld() ?? (shown.of === page && shown.content && html`<${shown.content} key=${path.value} />`))
  if (!page) content = html`<h1>${t('nothing.here')}</h1><p><a href="/">${t('menu.overview')}</a></p>`
  if (shown.failed) content = html`<h1>${t('unreachable')}</h1>`
  return html`<main id="main" ref=${main}>${content}</main>`
}

/** What stands where the reader may not see a view: why, and the way to what he may see. */
function withheld() {
  const name = MENU.find((name) => path.value === `/${name}`) ?? 'overview'
  const { word, group } = viewed.value
  const isOthers = group && !isOwn(group)
  const why = isOthers ? t('may.not.group', { name: caller.value?.name, of: ownGroups().join(', '), group }) : shut(name) || (name === 'monitor' && asked('of') === 'JOBTRACKER' && lacksAll())
  return why
    ? html`<${Heading} title=${t(`menu.${name}`)} /><${Card}><${Empty} title=${why}>
      ${isOthers ? ownGroups().map((one) => html`<a class="button" href=${changed({ [word]: one, page: undefined })}>${one}</a> `) : html`<a href="/">${t('menu.overview')}</a>`}<//><//>`
    : null
}

/** While nobody leads, or nobody answers, this is the first thing one reads. */
function Weather() {
  const { state, since } = leadership.value
  if (state === 'led' || state === 'connecting') return null
  const others = jobtrackers.value.filter((one) => one.client_address && one.client_address !== location.host)
  return html`<div class="weather ${state}" role="alert">
    <strong>${t(state === 'leaderless' ? 'leaderless' : 'unreachable')}</strong>
    <span>${t(state === 'leaderless' ? 'leaderless.more' : 'unreachable.more', { span: span(Math.max(1, Math.round((now.value - since) / 1000)) * 1000) })}</span>
    ${state === 'unreachable' && others.length > 0 && html`<span class="others">${t('open.at')} ${others.map((one) => html`<a class="button" href=${`${location.protocol}//${one.client_address}${here.value}`}>${one.name}</a>`)}</span>`}
  </div>`
}

/** Where to look for the id of a job, a run or a task. @param {string} text */
function sought(text) {
  const id = text.match(/^(\d+\.\d+)(\/\d+)?$/)
  return id ? `/jobs/${id[1]}${id[2] ? `?open=${encodeURIComponent(text)}` : ''}` : text ? `/jobs?task=${encodeURIComponent(text)}` : '/jobs'
}

function Search() {
  /** @param {SubmitEvent} event */
  const submit = (event) => {
    event.preventDefault()
    const field = /** @type {HTMLInputElement} */ (/** @type {HTMLFormElement} */ (event.target).elements.namedItem('search'))
    go(sought(field.value.trim()))
    field.blur()
  }
  return html`<form role="search" onSubmit=${submit}><${Icon} name="search" />
    <input name="search" type="search" placeholder=${t('search')} aria-label=${t('search')} autocomplete="off" spellcheck=${false} /><kbd>/</kbd></form>`
}

/** The pages that have this text in their name or their address, and then the search for it. @param {string} text */
function places(text) {
  const pages = /** @type {const} */ ([...MENU, 'new']).map((name) => ({ url: urlOf(name), icon: name === 'new' ? 'plus' : name, label: t(`menu.${name}`) }))
  const named = pages.filter(({ url, label }) => [label, url].some((one) => one.toLowerCase().includes(text.toLowerCase())))
  return text ? [...named, { url: sought(text), icon: 'search', label: t('palette.find', { text }) }] : named
}

/** Every page and every job in a few keys. The focus stays in the field; the arrows choose below it. */
function Palette() {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null))
  const [closed, close] = useState(false)
  const [{ text, at }, set] = useState({ text: '', at: 0 })
  // Before the next key comes, which would be a shortcut otherwise.
  useLayoutEffect(() => dialog.current?.showModal(), [])
  useEffect(() => {
    dialog.current?.querySelector('[aria-selected=true]')?.scrollIntoView({ block: 'nearest' })
  }, [at])
  if (closed) return null
  const offered = places(text.trim())
  /** @param {Event} event @param {string} url */
  const choose = (event, url) => {
    event.preventDefault()
    dialog.current?.close()
    go(url)
  }
  /** @param {KeyboardEvent} event */
  const move = (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    // Who types Chinese chooses among characters with the same keys.
    if (!step || event.isComposing) return
    event.preventDefault()
    set({ text, at: (at + step + offered.length) % offered.length })
  }
  return html`<dialog ref=${dialog} class="palette" closedby="any" aria-label=${t('palette')} onClose=${() => close(true)}>
    <form onSubmit=${(/** @type {Event} */ e) => choose(e, offered[at].url)}>
      <input role="combobox" aria-label=${t('palette.hint')} placeholder=${t('palette.hint')} aria-expanded="true" aria-autocomplete="list" aria-controls="places" aria-activedescendant=${`place-${at}`}
        autocomplete="off" spellcheck=${false} onInput=${(/** @type {any} */ e) => set({ text: e.target.value, at: 0 })} onKeyDown=${move} />
      <ul id="places" role="listbox" aria-label=${t('palette')}>${offered.map(
        ({ url, icon, label }, index) => html`<li id=${`place-${index}`} role="option" aria-selected=${index === at ? 'true' : 'false'} onClick=${(/** @type {Event} */ e) => choose(e, url)}><${Icon} name=${icon} />${label}</li>`,
      )}</ul>
    </form>
  </dialog>`
}

function Leader() {
  const { state, leader, term } = leadership.value
  return html`<a class="leader ${state}" href=${shut('cluster') ? undefined : '/cluster'}>${state === 'led' ? t('leads', { name: leader?.name, term }) : t(state === 'connecting' ? 'connecting' : state)}</a>`
}

function Menu() {
  const page = pageOf(path.value)
  const current = page?.[2] ?? page?.[0]
  return html`<aside class=${menuOpen.value ? 'open' : ''}>
    <a class="brand" href="/"><svg viewBox="0 0 32 32" aria-hidden="true"><rect width="32" height="32" rx="8" /><path d="M8 11h16M8 16.500h16" /><path class="water" d="M6 23c2.500-2 4.500-2 7 0s4.500 2 7 0 4.500-2 6 0" /></svg>Raftsman</a>
    <nav aria-label=${t('menu')}>
      <a class="button main" href="/jobs/new" aria-current=${current === '/jobs/new' ? 'page' : undefined}><${Icon} name="plus" />${t('menu.new')}</a>
      ${MENU.map((name) => {
        const url = urlOf(name)
        const why = shut(name) || undefined
        return html`<a href=${url} aria-current=${current === url ? 'page' : undefined} aria-disabled=${why && 'true'} aria-description=${why} title=${why}><${Icon} name=${name} />${t(`menu.${name}`)}</a>`
      })}
    </nav>
    <footer>
      <${Caller} />
      <a href="/docs">${t('menu.docs')}</a>
      <label><span class="unseen">${t('language')}</span><select value=${language()} onChange=${(/** @type {any} */ e) => speak(e.target.value)}>
        ${Object.entries(LANGUAGES).map(([value, name]) => html`<option value=${value}>${name}</option>`)}</select></label>
      <label><span class="unseen">${t('theme')}</span><select value=${theme.value} onChange=${(/** @type {any} */ e) => dress(e.target.value)}>
        ${/** @type {const} */ (['auto', 'light', 'dark']).map((value) => html`<option value=${value}>${t(`theme.${value}`)}</option>`)}</select></label>
    </footer>
  </aside>`
}

const App = () => html`
  <a class="skip" href="#main">${t('skip')}</a>
  <${Menu} />
  <div class="frame">
    <header class="bar">
      <button type="button" class="quiet burger" aria-label=${t('menu')} aria-expanded=${menuOpen.value ? 'true' : 'false'} onClick=${() => (menuOpen.value = !menuOpen.value)}><${Icon} name="menu" /></button>
      <${Search} />
      ${!stranger.value && html`<${Leader} />`}
      <button type="button" class="live ${paused.value ? 'off' : ''}" aria-pressed=${paused.value ? 'true' : 'false'} title=${t('live.hint')} onClick=${() => (paused.value = !paused.value)}>
        <${Icon} name=${paused.value ? 'play' : 'pause'} />${t(paused.value ? 'live.off' : 'live.on')}</button>
    </header>
    ${!stranger.value && html`<${Weather} />`}
    <${progress.value} />
    <${stranger.value ? Login : Page} />
  </div>
  <${Notes} /><${Questions} />
  ${palettes.value > 0 && html`<${Palette} key=${palettes.value} />`}`

document.addEventListener('keydown', (event) => {
  const typing = event.target instanceof HTMLElement && event.target.matches('input, select, textarea, dialog *')
  const field = /** @type {HTMLInputElement | null} */ (document.querySelector('[role=search] input'))
  if (event.key === 'k' && (event.metaKey || event.ctrlKey)) {
    event.preventDefault()
    // A question is answered first.
    if (!document.querySelector('dialog[open]')) palettes.value += 1
  }
  if (typing || event.metaKey || event.ctrlKey || event.altKey) return
  if (event.key === '/') {
    event.preventDefault()
    field?.select()
  } else if (event.key === 'n') go('/jobs/new')
  else if (event.key === '?') say('odd', t('keys'))
  else if (event.key === 'p') paused.value = !paused.value
  else if (event.key === 'j' || event.key === 'k') {
    const rows = /** @type {HTMLElement[]} */ ([...document.querySelectorAll('main tbody a.row')])
    const at = rows.indexOf(/** @type {HTMLElement} */ (document.activeElement))
    rows[event.key === 'j' ? at + 1 : Math.max(0, at - 1)]?.focus()
  }
})

/** Asks who calls until it is told. A stranger logs in, and then the page is loaded anew. */
async function meet() {
  while (!stranger.peek()) {
    try {
      caller.value = await get('/v1/access/caller')
      return go(here.peek(), { replace: true })
    } catch {
      await new Promise((resume) => setTimeout(resume, 500))
    }
  }
}

pageOf(path.peek())?.[1]()
meet()
await speakAsReader()
render(html`<${App} />`, /** @type {HTMLElement} */ (document.getElementById('app')))
import('../components/bulk-actions.js').then((bulk) => (progress.value = bulk.Progress), () => {})
// All pages are here before they are needed: their JobTracker may be gone by then.
setTimeout(() => Promise.allSettled(PAGES.map(([, load]) => load())), 1500)
