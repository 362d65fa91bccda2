// Who may do what: the tokens that people and programs show. One is made here, shown once, and revoked.
import { useEffect, useRef, useState } from 'preact/hooks'
import { act, caller, get, segment } from '../app/api.js'
import { html } from '../app/html.js'
import { now, useLive } from '../app/live.js'
import { asked, ask, changed } from '../app/route.js'
import { t, term } from '../app/i18n.js'
import { Card, Code, Empty, Filter, Heading, Table, Time, Trouble } from '../components/common.js'
import { Button } from '../components/permissions.js'
import { confirm, perform } from '../components/notifications.js'

/** By how much they may; the last is what one gets who does not choose. */
const ROLES = ['ADMIN', 'OPERATOR', 'SUBMITTER', 'TASKTRACKER', 'VIEWER']

const hasExpired = (/** @type {any} */ token) => Boolean(token.expire_time) && Date.parse(token.expire_time) <= now.value

/** Those that may be the reader's own. He is told his name and not his id, and names may be given twice. @param {any[]} tokens */
function ownOf(tokens) {
  const { asked, name, role } = caller.value ?? {}
  return tokens.filter((token) => asked && token.name === name && token.role === role && !token.node_groups?.length && !token.kinds?.length && !hasExpired(token))
}

/** @param {any} token @param {any[]} own */
async function revoke({ token_id, name }, own) {
  const isOwn = own.some((one) => one.token_id === token_id)
  const warning = isOwn && html` <strong>${own.length > 1 ? t('revoke.twin', { count: own.length }) : t('revoke.own')}</strong>`
  const answer = await confirm({ title: t('revoke.title', { name }), text: html`${t('revoke.text', { id: token_id })}${warning}`, action: t('revoke'), harm: true })
  if (answer) perform(`${t('revoke')} ${name}`, () => act(`/v1/access/tokens/${segment(token_id)}`, undefined, 'DELETE'), (told) => ({ tone: told.revoked ? 'good' : 'odd', text: t(told.revoked ? 'revoked' : 'revoked.before', { name }) }))
}

export default function Access() {
  const [made, show] = useState(/** @type {{name: string, secret: string} | null} */ (null))
  // While nobody leads nobody can tell which tokens hold.
  const { data, error } = useLive(async (signal) => (await get('/v1/access/tokens', {}, signal)).tokens, [], 5000)
  const part = asked('name').toLowerCase()
  const matching = data?.filter((/** @type {any} */ token) => token.name.toLowerCase().includes(part)) ?? []
  // The newest is what one looks for after making it.
  const tokens = matching.toSorted((/** @type {any} */ a, /** @type {any} */ b) => Date.parse(b.create_time) - Date.parse(a.create_time))
  const only = (/** @type {string[]} */ names = []) => (names.length ? names.join(', ') : html`<span class="faint">${t('all')}</span>`)
  const columns = [
    { label: t('name'), class: 'main-cell', by: (/** @type {any} */ token) => token.name, cell: (/** @type {any} */ token) => html`<b>${token.name}</b> <span class="faint id">${token.token_id}</span>` },
    { label: t('role'), by: (/** @type {any} */ token) => ROLES.indexOf(token.role), cell: (/** @type {any} */ token) => html`<span title=${term('role', token.role)}>${token.role.toLowerCase()}</span>` },
    { label: t('menu.groups'), cell: (/** @type {any} */ token) => only(token.node_groups) },
    { label: t('kinds'), cell: (/** @type {any} */ token) => only(token.kinds) },
    { label: t('made'), class: 'time', by: (/** @type {any} */ token) => token.create_time, cell: (/** @type {any} */ token) => html`<${Time} at=${token.create_time} /> <span class="faint">${token.created_by || t('audit.anybody')}</span>` },
    { label: t('last.use'), class: 'time', by: (/** @type {any} */ token) => token.last_use_time ?? '', cell: (/** @type {any} */ token) => html`<${Time} at=${token.last_use_time} />` },
    { label: t('expires'), class: 'time', by: (/** @type {any} */ token) => token.expire_time ?? '9', cell: (/** @type {any} */ token) => html`${hasExpired(token) && html`<span class="state offline">${t('expired')}</span> `}<${Time} at=${token.expire_time} />` },
    { label: '', class: 'end', cell: (/** @type {any} */ token) => html`<${Button} needs="ADMINISTER" class="harmful" aria-label=${`${t('revoke')} ${token.name}`} onClick=${() => revoke(token, ownOf(data))}>${t('revoke')}<//>` },
  ]
  return html`<${Heading} title=${t('menu.access')} about=${t('access.about')}><a class="button main" href=${changed({ new: 1 })}>${t('token.new')}</a><//>
    ${!caller.value?.asked && html`<p class="banner odd"><b>${t('access.open')}</b> ${t('access.how')}</p>`}
    ${made && html`<${Secret} key=${made.secret} ...${made} />`}
    ${asked('new') && html`<${New} onMade=${show} />`}
    <${Trouble} error=${error} stale=${Boolean(data)} />
    ${data?.length > 0 && html`<form class="filters" onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}><${Filter} name="name" label=${t('name')} /></form>`}
    ${data && html`<${Card}>${tokens.length ? html`<${Table} label=${t('menu.access')} columns=${columns} rows=${tokens} keyOf=${(/** @type {any} */ token) => token.token_id} />` : html`<${Empty} title=${t(data.length ? 'jobs.no.match' : 'tokens.none')} />`}<//>`}`
}

/** What nobody can show again. @param {{name: string, secret: string}} props */
function Secret({ name, secret }) {
  const place = useRef(/** @type {HTMLElement | null} */ (null))
  useEffect(() => place.current?.querySelector('button')?.focus(), [])
  return html`<div ref=${place}><${Card} title=${t('token.of', { name })} note=${t('token.once')}><${Code} text=${secret} /><//></div>`
}

/** @param {{onMade: (made: {name: string, secret: string}) => void}} props */
function New({ onMade }) {
  const first = useRef(/** @type {HTMLInputElement | null} */ (null))
  const [trouble, fail] = useState(/** @type {any} */ (null))
  const [busy, work] = useState(false)
  useEffect(() => first.current?.focus(), [])
  /** @param {string} name @param {string} label @param {any} input @param {string} [hint] */
  const field = (name, label, input, hint) => {
    const wrong = trouble?.violations?.filter((/** @type {any} */ one) => one.field.startsWith(name)).map((/** @type {any} */ one) => one.description).join('; ')
    return html`<div class="field ${wrong ? 'wrong' : ''}"><label><span>${label}</span>${input}</label>${(wrong || hint) && html`<small>${wrong || hint}</small>`}</div>`
  }
  /** @param {SubmitEvent} event */
  const submit = async (event) => {
    event.preventDefault()
    const typed = /** @type {Record<string, string>} */ (Object.fromEntries(new FormData(/** @type {HTMLFormElement} */ (event.target))))
    const lines = (/** @type {string} */ text) => text.split('\n').map((line) => line.trim()).filter(Boolean)
    const name = typed.name.trim()
    const body = { name, role: typed.role, node_groups: lines(typed.node_groups), kinds: lines(typed.kinds), lifetime: typed.lifetime.trim() || undefined }
    work(true)
    fail(null)
    const refused = (/** @type {any} */ error) => {
      fail(error)
      throw error
    }
    // Who asks again after the answer was lost hears that it is made, and no secret.
    const answer = await perform(t('token.new'), () => act('/v1/access/tokens', body).catch(refused), (told) => ({ tone: told.secret ? 'good' : 'bad', text: t(told.secret ? 'token.made' : 'token.lost', { name }) }))
    work(false)
    if (!answer) return
    if (answer.secret) onMade({ name, secret: answer.secret })
    ask({ new: undefined }, true)
  }
  return html`<form class="form" onSubmit=${submit}><${Card} title=${t('token.new')}>
    <div class="fields">
      ${field('name', t('name'), html`<input ref=${first} name="name" required maxlength="64" autocomplete="off" spellcheck=${false} />`, t('token.name.hint'))}
      ${field('role', t('role'), html`<select name="role">${ROLES.map((role) => html`<option value=${role} selected=${role === 'VIEWER'}>${role.toLowerCase()}: ${term('role', role)}</option>`)}</select>`)}
      ${field('lifetime', t('lasts'), html`<input name="lifetime" autocomplete="off" />`, t('lasts.hint'))}
    </div><div class="fields">
      ${field('node_groups', t('menu.groups'), html`<textarea name="node_groups" rows="2" spellcheck=${false}></textarea>`, t('lines.hint'))}
      ${field('kinds', t('kinds'), html`<textarea name="kinds" rows="2" spellcheck=${false}></textarea>`, t('lines.hint'))}
    </div>
    <div class="acts"><${Button} needs="ADMINISTER" type="submit" class="main" disabled=${busy}>${t('token.make')}<//><a class="button" href=${changed({ new: undefined })}>${t('leave')}</a></div>
  <//></form>`
}
