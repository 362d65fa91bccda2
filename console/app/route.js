// The address bar has the whole view: path and query. Back and forward restore it.
import { computed, effect, signal } from '@preact/signals'
import { caller, PREFIX, queryText } from './api.js'

/** @param {Location | HTMLAnchorElement} address */
const viewAt = ({ pathname, search }) => pathname.slice(PREFIX.length) + search

/** The whole view, as another JobTracker would show it too. */
export const here = signal(viewAt(location))
addEventListener('popstate', () => (here.value = viewAt(location)))

// The page names its icon from where it was loaded, and a browser reads that name anew at each address.
const icon = /** @type {HTMLLinkElement} */ (document.querySelector('link[rel=icon]'))
icon.setAttribute('href', icon.href)

export const path = computed(() => here.value.split('?')[0])
const query = computed(() => new URLSearchParams(here.value.split('?')[1] ?? ''))

/** A word of the query; empty without it. @param {string} name */
export const asked = (name) => query.value.get(name) ?? ''

/** This view with some words of its query changed; an empty one goes. @param {Record<string, string | number | undefined>} changes */
export const changed = (changes) => path.value + queryText({ ...Object.fromEntries(query.value), ...changes })

/** Whether the reader's token is for some node groups or kinds alone: each of his calls has to name a group, or a job. */
export const isNarrow = () => Boolean(caller.value?.node_groups?.length || caller.value?.kinds?.length)
/** The node groups of his token; empty if he may name any. */
export const ownGroups = () => caller.value?.node_groups ?? []
/** @param {string} group */
export const isOwn = (group) => !ownGroups().length || ownGroups().includes(group)

const GROUP = 'raftsman.group'
/** The one that he sees where none is named: the one that he saw last. */
export function ownGroup() {
  const last = localStorage.getItem(GROUP)
  return last && isOwn(last) ? last : (ownGroups()[0] ?? 'default')
}

/** These are about all node groups unless the address names one. */
const OF_GROUPS = new Set(['/', '/jobs', '/groups', '/tasktrackers', '/logs', '/monitor', '/feedback'])

/** The word of the query that names the node group; empty where none is needed. @param {string} at @param {URLSearchParams} query */
function wordOfGroup(at, query) {
  if (!OF_GROUPS.has(at) || query.get('job') || query.get('run')) return ''
  if (at !== '/monitor') return 'group'
  const of = query.get('of')
  return of === 'JOBTRACKER' ? '' : of === 'TASKTRACKER' ? 'group' : 'name'
}
/** The node group that this view names, and by which word. */
export const viewed = computed(() => {
  const word = wordOfGroup(path.value, query.value)
  return { word, group: asked(word) }
})
effect(() => {
  const { group } = viewed.value
  if (isNarrow() && group && isOwn(group)) localStorage.setItem(GROUP, group)
})

/** The address with the node group that is shown there, so that it shows everybody the same. @param {string} url */
function settled(url) {
  const [at, text] = url.split('?')
  const query = new URLSearchParams(text)
  const word = isNarrow() && wordOfGroup(at, query)
  if (!word || query.get(word)) return url
  // A group that is unfolded is meant.
  const open = at === '/groups' && query.get('open')
  query.set(word, open && isOwn(open) ? open : ownGroup())
  return `${at}?${query}`
}

/** @param {string} to @param {{replace?: boolean}} [how] */
export function go(to, { replace = false } = {}) {
  const url = settled(to)
  if (url === here.peek()) return
  history[replace ? 'replaceState' : 'pushState'](null, '', PREFIX + url)
  here.value = url
}

/** Changes the query; typing leaves no trail in the history. @param {Record<string, string | number | undefined>} changes */
export const ask = (changes, replace = false) => go(changed(changes), { replace })

const SERVED = /^\/(v1|docs|openapi\.json|metrics|console)([/?]|$)/

// Links are links: a new tab, a copied address and a middle click work as anywhere.
document.addEventListener('click', (event) => {
  const link = event.target instanceof Element && event.target.closest('a[href]')
  if (!(link instanceof HTMLAnchorElement) || event.defaultPrevented || event.button !== 0) return
  if (event.metaKey || event.ctrlKey || event.shiftKey || event.altKey || link.target) return
  if (link.origin !== location.origin || SERVED.test(viewAt(link)) || link.hash) return
  event.preventDefault()
  go(viewAt(link))
})
