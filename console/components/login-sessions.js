// The list of people who are logged in through single sign-on, on the Access page.
import { caller, encodeSegment, get, write } from '../app/api.js'
import { html } from '../app/html.js'
import { t } from '../app/i18n.js'
import { usePolling } from '../app/live.js'
import { queryParam } from '../app/route.js'
import { Card, EmptyState, Table, Time } from './common.js'
import { confirm, perform } from './notifications.js'
import { Button } from './permissions.js'

/** @typedef {import('../app/api.js').LoginSession} LoginSession */

/** The table shows the newest sessions. The name filter finds the others. */
const ROWS_MAX = 200

const isOwn = (/** @type {LoginSession} */ session) => session.session_id === caller.value?.login_session?.session_id

/** @param {LoginSession} session */
async function end(session) {
  const { session_id, name, method } = session
  const text = html`${t(
    method === 'proxy' ? 'session.end.proxy' : 'session.end.text',
  )} ${isOwn(session) && html`<strong>${t('session.end.own')}</strong>`}`
  if (!(await confirm({ title: t('session.end.title', { name }), text, action: t('session.end'), destructive: true })))
    return
  perform(
    `${t('session.end')} ${name}`,
    () => write(`/v1/access/tokens/${encodeSegment(session_id)}`, undefined, 'DELETE'),
    () => ({ tone: 'good', text: t('session.ended', { name }) }),
  )
}

/** The table of sessions, which is hidden while there are none. */
export function LoginSessions() {
  const { data } = usePolling(async (signal) => (await get('/v1/access/sessions', {}, signal)).sessions, [], 5000)
  if (!data?.length) return null
  const search = queryParam('name').toLowerCase()
  const matching = /** @type {LoginSession[]} */ (data).filter((session) => session.name.toLowerCase().includes(search))
  /** @type {{label: string, class?: string, by?: (session: LoginSession) => string, cell: (session: LoginSession) => unknown}[]} */
  const columns = [
    {
      label: t('name'),
      class: 'main-cell',
      by: (session) => session.name,
      cell: (session) =>
        html`<b title=${session.subject}>${session.name}</b> <span class="muted id">${session.session_id}</span>
          ${isOwn(session) && html` <span class="muted">${t('session.own')}</span>`}`,
    },
    { label: t('role'), by: (session) => session.role, cell: (session) => session.role.toLowerCase() },
    {
      label: t('menu.groups'),
      cell: (session) => session.node_groups?.join(', ') || html`<span class="muted">${t('all')}</span>`,
    },
    {
      label: t('session.started'),
      class: 'time',
      by: (session) => session.create_time,
      cell: (session) => html`<${Time} at=${session.create_time} />`,
    },
    {
      label: t('expires'),
      class: 'time',
      by: (session) => session.expire_time,
      cell: (session) => html`<${Time} at=${session.expire_time} />`,
    },
    {
      label: '',
      class: 'end',
      cell: (session) =>
        html`<${Button}
          needs="ADMINISTER"
          class="danger-text"
          aria-label=${`${t('session.end')} ${session.name}`}
          onClick=${() => end(session)}>
          ${t('session.end')}
        <//>`,
    },
  ]
  return html`<${Card}
    title=${t('sessions')}
    note=${matching.length > ROWS_MAX ? t('sessions.newest', { shown: ROWS_MAX, total: matching.length }) : undefined}>
    ${
      matching.length
        ? html`<${Table}
          label=${t('sessions')}
          columns=${columns}
          rows=${matching.slice(0, ROWS_MAX)}
          keyOf=${(/** @type {LoginSession} */ session) => session.session_id} />`
        : html`<${EmptyState} title=${t('no.results')} />`
    }
  <//>`
}
