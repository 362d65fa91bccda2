// The application shell: navigation, routing to pages, leadership status, the command palette and keyboard shortcuts.
import { signal } from '@preact/signals'
import { render } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { Card, EmptyState, Heading, Icon } from '../components/common.js'
import { missingClusterAccess, missingPermission } from '../components/permissions.js'
import { BULK_STATE_KEY, bulkProgress, confirm, ConfirmDialog, notify, Toasts } from '../components/notifications.js'
import { Account, Login } from '../components/login.js'
import { caller, loginRequired } from './api.js'
import { html } from './html.js'
import { loadCaller } from './identity.js'
import { jobtrackers, leadership, now, paused } from './live.js'
import {
  allowedGroups,
  currentUrl,
  isGroupAllowed,
  navigate,
  pageRunId,
  path,
  queryParam,
  runUrl,
  urlWith,
  viewedGroup,
} from './route.js'
import { BROWSER_ZONE, chooseZone, duration, zone, zoneLabel, zoneNames } from './format.js'
import { initLanguage, language, LANGUAGES, setLanguage, t } from './i18n.js'

/**
 * @type {[string, () => Promise<{default: import('preact').FunctionComponent}>, string?][]} the path prefix, module
 *   loader and menu entry of each page
 */
const PAGES = [
  ['/jobs/new', () => import('../pages/job-form.js'), '/jobs/new'],
  ['/jobs/', () => import('../pages/job-detail.js'), '/jobs'],
  ['/jobs', () => import('../pages/jobs.js')],
  ['/schedules', () => import('../pages/schedules.js')],
  ['/timeline', () => import('../pages/timeline.js')],
  ['/calendars/', () => import('../pages/calendar-detail.js'), '/calendars'],
  ['/calendars', () => import('../pages/calendars.js')],
  ['/gates/', () => import('../pages/gate-detail.js'), '/gates'],
  ['/gates', () => import('../pages/gates.js')],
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
const RUN_PAGE = /** @type {typeof PAGES[0]} */ (['/jobs/', () => import('../pages/run-detail.js'), '/jobs'])
const MENU_GROUPS = /** @type {const} */ ([
  ['watch', ['overview', 'timeline', 'alarms', 'logs', 'monitor']],
  ['work', ['jobs', 'schedules', 'calendars', 'gates', 'feedback']],
  ['workers', ['groups', 'tasktrackers']],
  ['admin', ['cluster', 'access', 'audit']],
])
const MENU = MENU_GROUPS.flatMap(([, names]) => names)

const urlOf = (/** @type {string} */ name) => (name === 'overview' ? '/' : name === 'new' ? '/jobs/new' : `/${name}`)

/** Pages that show cluster-wide data. */
const CLUSTER_PAGES = new Set(['audit', 'access', 'cluster'])
/** Returns why the user cannot open a page, or a falsy value if access is allowed. @param {string} name */
const denialReason = (name) =>
  (name === 'audit' && missingPermission('OPERATE')) ||
  (name === 'access' && missingPermission('ADMINISTER')) ||
  (CLUSTER_PAGES.has(name) && missingClusterAccess())

function currentPage() {
  const pathname = path.value
  if (pathname === '/') return OVERVIEW
  if (pageRunId.value) return RUN_PAGE
  return PAGES.find(([start]) => pathname === start || pathname.startsWith(start.endsWith('/') ? start : `${start}/`))
}

const THEME_KEY = 'raftsman.theme'
const theme = signal(localStorage.getItem(THEME_KEY) ?? 'auto')
const setTheme = (/** @type {string} */ choice) => {
  theme.value = choice
  localStorage.setItem(THEME_KEY, choice)
  document.documentElement.dataset.theme = choice
}
setTheme(theme.value)

const menuOpen = signal(false)
/** How often the command palette was opened. It is the palette's key, so each opening starts with fresh state. */
const paletteOpenings = signal(0)

/** @type {Promise<unknown> | undefined} */
let pageStyles
/** Loads the style sheet of the pages other than the Overview. After a failure, the next call tries again. */
function loadPageStyles() {
  pageStyles ??= new Promise((onload, reject) => {
    const href = new URL('../pages.css', import.meta.url)
    const onerror = () => {
      pageStyles = undefined
      reject(new Error(`${href} could not be loaded`))
    }
    document.head.append(Object.assign(document.createElement('link'), { rel: 'stylesheet', href, onload, onerror }))
  })
  return pageStyles
}

function Page() {
  const page = currentPage()
  const [loaded, setLoaded] = useState(
    /** @type {{page?: (typeof PAGES)[number], content?: import('preact').FunctionComponent, failed?: boolean}} */ ({}),
  )
  const main = useRef(/** @type {HTMLElement | null} */ (null))
  const first = useRef(true)
  useEffect(() => {
    menuOpen.value = false
    if (!page) return setLoaded({})
    // Ignore a page module that finishes loading after the user has navigated away.
    let cancelled = false
    Promise.all([page[1](), page === OVERVIEW || loadPageStyles()]).then(
      ([module]) => cancelled || setLoaded({ page, content: module.default }),
      () => cancelled || setLoaded({ page, failed: true }),
    )
    return () => {
      cancelled = true
    }
    // A failed import is retried when the connection state changes.
  }, [page, loaded.failed && leadership.value.state])
  useEffect(() => {
    if (!loaded.content) return
    if (!first.current) {
      scrollTo(0, 0)
      const title = /** @type {HTMLElement | null | undefined} */ (main.current?.querySelector('h1'))
      // Do not take the focus from a field in which the user is typing.
      if (!document.activeElement?.matches('input, select, textarea')) title?.focus({ preventScroll: true })
    }
    first.current = false
  }, [loaded.content, path.value])
  // A new time zone reloads the page's state, because a form holds times as local text.
  const key = `${path.value} ${zone.value.name}`
  // Pages wait for the user's identity, because cluster-wide requests with a restricted token would be rejected.
  let content =
    caller.value &&
    (accessDenied() ?? (loaded.page === page && loaded.content && html`<${loaded.content} key=${key} />`))
  if (!page) content = html`<h1>${t('page.not.found')}</h1><p><a href="/">${t('menu.overview')}</a></p>`
  if (loaded.failed) content = html`<h1>${t('unreachable')}</h1>`
  return html`<main id="main" ref=${main}>${content}</main>`
}

/** Renders the reason and links to permitted views if the user cannot open the current view. Otherwise returns null. */
function accessDenied() {
  const name = MENU.find((name) => path.value === `/${name}`) ?? 'overview'
  const { parameter, group } = viewedGroup.value
  const isOtherGroup = group && !isGroupAllowed(group)
  const reason = isOtherGroup
    ? t(caller.value?.login_session ? 'denied.group.person' : 'denied.group', {
        name: caller.value?.name,
        scope: allowedGroups().join(', '),
        group,
      })
    : denialReason(name) || (name === 'monitor' && queryParam('of') === 'JOBTRACKER' && missingClusterAccess())
  return reason
    ? html`<${Heading} title=${t(`menu.${name}`)} /><${Card}><${EmptyState} title=${reason}>
          ${
            isOtherGroup
              ? allowedGroups().map(
                  (allowed) =>
                    html`<a class="button" href=${urlWith({ [parameter]: allowed, page: undefined })}>${allowed}</a> `,
                )
              : html`<a href="/">${t('menu.overview')}</a>`
          }
        <//>
      <//>`
    : null
}

/** The banner that is shown while the cluster has no leader or this JobTracker is unreachable. */
function OutageBanner() {
  const { state, since } = leadership.value
  if (state === 'has-leader' || state === 'connecting') return null
  const others = jobtrackers.value.filter((node) => node.client_address && node.client_address !== location.host)
  return html`<div class="outage ${state}" role="alert">
    <strong>${t(state === 'leaderless' ? 'leaderless' : 'unreachable')}</strong>
    <span>
      ${t(state === 'leaderless' ? 'leaderless.detail' : 'unreachable.detail', {
        duration: duration(Math.max(1, Math.round((now.value - since) / 1000)) * 1000),
      })}
    </span>
    ${
      state === 'unreachable' &&
      others.length > 0 &&
      html`<span class="other-nodes">
        ${t('open.elsewhere')} ${others.map(
          (node) =>
            html`<a class="button" href=${`${location.protocol}//${node.client_address}${currentUrl.value}`}>${node.name}</a>`,
        )}
      </span>`
    }
  </div>`
}

/** Returns the URL that finds a job ID, run ID or task ID. @param {string} text */
function searchUrl(text) {
  if (/^\d+\.\d+\/\d+$/.test(text)) return runUrl(text)
  if (/^\d+\.\d+$/.test(text)) return `/jobs/${text}`
  return text ? `/jobs?task=${encodeURIComponent(text)}` : '/jobs'
}

function Search() {
  /** @param {SubmitEvent} event */
  const submit = (event) => {
    event.preventDefault()
    const field = /** @type {HTMLInputElement} */ (
      /** @type {HTMLFormElement} */ (event.target).elements.namedItem('search')
    )
    navigate(searchUrl(field.value.trim()))
    field.blur()
  }
  return html`<form role="search" onSubmit=${submit}><${Icon} name="search" />
    <input
      name="search"
      type="search"
      placeholder=${t('search')}
      aria-label=${t('search')}
      autocomplete="off"
      spellcheck=${false} />
    <kbd>/</kbd>
  </form>`
}

/** Returns the palette's entries: the pages whose name or URL contains the text, then the searches for the text. @param {string} text */
function paletteEntries(text) {
  const pages = /** @type {const} */ ([...MENU, 'new']).map((name) => ({
    url: urlOf(name),
    icon: name === 'new' ? 'plus' : name,
    label: t(`menu.${name}`),
  }))
  const matches = pages.filter(({ url, label }) =>
    [label, url].some((candidate) => candidate.toLowerCase().includes(text.toLowerCase())),
  )
  const searches = [
    { url: searchUrl(text), icon: 'search', label: t('palette.search', { text }) },
    { url: `/jobs?input=${encodeURIComponent(text)}`, icon: 'search', label: t('search.input.for', { text }) },
  ]
  return text ? [...matches, ...searches] : matches
}

/** The command palette, which opens any page or job. The focus stays in the input while the arrow keys select an entry. */
function Palette() {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null))
  const [closed, setClosed] = useState(false)
  const [{ text, selected }, setInput] = useState({ text: '', selected: 0 })
  // Open the dialog before the next key press, which would otherwise be handled as a shortcut.
  useLayoutEffect(() => dialog.current?.showModal(), [])
  useEffect(() => {
    dialog.current?.querySelector('[aria-selected=true]')?.scrollIntoView({ block: 'nearest' })
  }, [selected])
  if (closed) return null
  const entries = paletteEntries(text.trim())
  /** @param {Event} event @param {string} url */
  const choose = (event, url) => {
    event.preventDefault()
    dialog.current?.close()
    navigate(url)
  }
  /** @param {KeyboardEvent} event */
  const move = (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    // An input method, such as one for Chinese, uses the arrow keys to select characters.
    if (!step || event.isComposing) return
    event.preventDefault()
    setInput({ text, selected: (selected + step + entries.length) % entries.length })
  }
  return html`<dialog ref=${dialog} class="palette" closedby="any" aria-label=${t('palette')} onClose=${() => setClosed(true)}>
    <form onSubmit=${(/** @type {Event} */ e) => choose(e, entries[selected].url)}>
      <input
        role="combobox"
        aria-label=${t('palette.hint')}
        placeholder=${t('palette.hint')}
        aria-expanded="true"
        aria-autocomplete="list"
        aria-controls="palette-options"
        aria-activedescendant=${`palette-option-${selected}`}
        autocomplete="off"
        spellcheck=${false}
        onInput=${(/** @type {ControlEvent} */ e) => setInput({ text: e.target.value, selected: 0 })}
        onKeyDown=${move} />
      <ul id="palette-options" role="listbox" aria-label=${t('palette')}>${entries.map(
        ({ url, icon, label }, index) =>
          html`<li
            id=${`palette-option-${index}`}
            role="option"
            aria-selected=${index === selected ? 'true' : 'false'}
            onClick=${(/** @type {Event} */ e) => choose(e, url)}>
            <${Icon} name=${icon} />
            ${label}
          </li>`,
      )}</ul>
    </form>
  </dialog>`
}

function Leader() {
  const { state, leader, term } = leadership.value
  return html`<a class="leader ${state}" href=${denialReason('cluster') ? undefined : '/cluster'}>
    ${state === 'has-leader' ? t('leader', { name: leader?.name, term }) : t(state === 'connecting' ? 'connecting' : state)}
  </a>`
}

async function askForZone() {
  /** @type {[string, string][]} */
  const options = zoneNames().map((name) => [name, name])
  options.unshift(['', t('zone.browser', { name: BROWSER_ZONE })])
  const values = await confirm({
    title: t('zone.hint'),
    text: t('zone.text'),
    fields: [{ name: 'zone', label: t('zone'), value: zone.value.chosen, options }],
    action: t('save'),
  })
  if (values) chooseZone(values.zone)
}

function Menu() {
  const page = currentPage()
  const current = page?.[2] ?? page?.[0]
  /** @param {(typeof MENU)[number]} name */
  const link = (name) => {
    const url = urlOf(name)
    const reason = denialReason(name) || undefined
    return html`<a
      href=${url}
      aria-current=${current === url ? 'page' : undefined}
      aria-disabled=${reason && 'true'}
      aria-description=${reason}
      title=${reason}>
      <${Icon} name=${name} />
      ${t(`menu.${name}`)}
    </a>`
  }
  return html`<aside class=${menuOpen.value ? 'open' : ''}>
    <a class="brand" href="/">
      <svg viewBox="0 0 32 32" aria-hidden="true">
        <rect width="32" height="32" rx="8" />
        <path d="M8 11h16M8 16.500h16" />
        <path class="water" d="M6 23c2.500-2 4.500-2 7 0s4.500 2 7 0 4.500-2 6 0" />
      </svg>Raftsman</a>
    <nav aria-label=${t('menu')}>
      <a class="button primary" href="/jobs/new" aria-current=${current === '/jobs/new' ? 'page' : undefined}>
        <${Icon} name="plus" />
        ${t('menu.new')}
      </a>
      ${MENU_GROUPS.map(
        ([group, names]) => html`<div role="group" aria-labelledby="menu-${group}">
          <small id="menu-${group}">${t(`menu.group.${group}`)}</small>${names.map(link)}
        </div>`,
      )}
    </nav>
    <footer>
      ${!loginRequired.value && html`<${Account} />`}
      <a href="/docs">${t('menu.docs')}</a>
      <label>
        <span class="visually-hidden">${t('language')}</span>
        <select value=${language()} onChange=${(/** @type {ControlEvent} */ e) => setLanguage(e.target.value)}>
          ${Object.entries(LANGUAGES).map(([value, name]) => html`<option value=${value}>${name}</option>`)}</select></label>
      <label>
        <span class="visually-hidden">${t('theme')}</span>
        <select value=${theme.value} onChange=${(/** @type {ControlEvent} */ e) => setTheme(e.target.value)}>
          ${
            /** @type {const} */ (['auto', 'light', 'dark']).map(
              (value) => html`<option value=${value}>${t(`theme.${value}`)}</option>`,
            )
          }
        </select>
      </label>
    </footer>
  </aside>`
}

const App = () => html`
  <a class="skip" href="#main">${t('skip')}</a>
  <${Menu} />
  <div class="frame">
    <header class="bar">
      <button
        type="button"
        class="ghost burger"
        aria-label=${t('menu')}
        aria-expanded=${menuOpen.value ? 'true' : 'false'}
        onClick=${() => (menuOpen.value = !menuOpen.value)}>
        <${Icon} name="menu" />
      </button>
      <${Search} />
      ${!loginRequired.value && html`<${Leader} />`}
      <button type="button" class="ghost zone" title=${t('zone.hint')} onClick=${askForZone}>
        <${Icon} name="schedules" /><span class="visually-hidden">${t('zone.hint')} </span>${zoneLabel()}
      </button>
      <button
        type="button"
        class="refresh ${paused.value ? 'off' : ''}"
        title=${t('refresh.hint')}
        onClick=${() => (paused.value = !paused.value)}>
        <${Icon} name=${paused.value ? 'play' : 'pause'} />${t(paused.value ? 'refresh.resume' : 'refresh.pause')}</button>
    </header>
    ${!loginRequired.value && html`<${OutageBanner} />`}
    <${bulkProgress.value} />
    <${loginRequired.value ? Login : Page} />
  </div>
  <${Toasts} /><${ConfirmDialog} />
  ${paletteOpenings.value > 0 && html`<${Palette} key=${paletteOpenings.value} />`}`

document.addEventListener('keydown', (event) => {
  const typing = event.target instanceof HTMLElement && event.target.matches('input, select, textarea, dialog *')
  const field = /** @type {HTMLInputElement | null} */ (document.querySelector('[role=search] input'))
  if (event.key === 'k' && (event.metaKey || event.ctrlKey)) {
    event.preventDefault()
    // Do not open the palette over another dialog.
    if (!document.querySelector('dialog[open]')) paletteOpenings.value += 1
  }
  if (typing || event.metaKey || event.ctrlKey || event.altKey) return
  if (event.key === '/') {
    event.preventDefault()
    field?.select()
  } else if (event.key === 'n') navigate('/jobs/new')
  else if (event.key === '?') notify('warn', t('shortcuts'))
  else if (event.key === 'p') paused.value = !paused.value
  else if (event.key === 'j' || event.key === 'k') {
    const rows = /** @type {HTMLElement[]} */ ([...document.querySelectorAll('main :is(tbody, .timeline) a.row')])
    const at = rows.indexOf(/** @type {HTMLElement} */ (document.activeElement))
    rows[event.key === 'j' ? at + 1 : Math.max(0, at - 1)]?.focus()
  }
})

currentPage()?.[1]()
const languageLoaded = initLanguage()
loadCaller(() => {
  navigate(currentUrl.peek(), { replace: true })
  // This module restores an unfinished bulk action from storage, so the user must be known first.
  if (sessionStorage.getItem(BULK_STATE_KEY)) import('../components/bulk-actions.js').catch(() => {})
})
await languageLoaded
render(html`<${App} />`, /** @type {HTMLElement} */ (document.getElementById('app')))
// Prefetch all pages and their lazy parts, because this JobTracker may be down by the time that they are needed.
setTimeout(() => {
  const parts = [import('../components/activity.js'), import('../components/problem-action.js')]
  Promise.allSettled([...parts, loadPageStyles(), ...[RUN_PAGE, ...PAGES].map(([, load]) => load())])
}, 1500)
