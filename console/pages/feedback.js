// JobClients and what they have not heard yet: how the runs of their jobs ended.
import { act, read, segment } from '../app/api.js'
import { html } from '../app/html.js'
import { useLive } from '../app/live.js'
import { asked, changed, isNarrow } from '../app/route.js'
import { number } from '../app/format.js'
import { t, term } from '../app/i18n.js'
import { Card, Empty, Heading, OneGroup, Pager, State, Table, Tabs, Time, Trouble } from '../components/common.js'
import { Button } from '../components/permissions.js'
import { confirm, explained, perform, say } from '../components/notifications.js'
import { Targets } from '../components/bulk-targets.js'

/** The API lists, and accepts, at most this many runs in one request. */
const BATCH = 1000

export default function Feedback() {
  const group = asked('group')
  const only = isNarrow() ? group : ''
  const { data, error } = useLive(async (signal) => {
    const [groups, clients] = await Promise.all([!only && read('/v1/feedback', {}, signal), read('/v1/nodes', { type: 'JOBCLIENT', node_group: only, page_size: 200 }, signal)])
    return { groups: groups?.groups, clients: clients.nodes }
  }, [only])
  const columns = [
    { label: t('client.group'), class: 'main-cell', cell: (/** @type {any} */ one) => html`<a class="row" href=${changed({ group: one.node_group, page: undefined })}>${one.node_group}</a>` },
    ...['pending', 'dead', 'heard', 'failed', 'dropped', 'expired', 'discarded'].map((key) => ({ label: term('feedback', key), class: 'number', cell: (/** @type {any} */ one) => html`<span class=${one[key] && ['dead', 'dropped', 'expired'].includes(key) ? 'bad' : ''}>${number(one[key] ?? 0)}</span>` })),
  ]
  const clients = [
    { label: t('identity'), class: 'main-cell', cell: (/** @type {any} */ node) => html`<b>${node.identity}</b> <span class="faint">${node.host}</span>` },
    { label: t('client.group'), cell: (/** @type {any} */ node) => node.node_group },
    { label: t('state'), cell: (/** @type {any} */ node) => html`<${State} state=${node.online ? 'ONLINE' : 'OFFLINE'} />` },
    { label: t('since'), class: 'time', cell: (/** @type {any} */ node) => html`<${Time} at=${node.since_time} />` },
  ]
  return html`<${Heading} title=${t('menu.feedback')} about=${t('feedback.about')} />
    ${only && html`<${OneGroup} />`}
    <${Trouble} error=${error} stale=${Boolean(data)} />
    ${data?.groups && html`<${Card} title=${t('client.groups')}>${data.groups.length ? html`<${Table} label=${t('client.groups')} columns=${columns} rows=${data.groups} keyOf=${(/** @type {any} */ one) => one.node_group} />` : html`<${Empty} title=${t('feedback.none')}>${t('feedback.none.more')}<//>`}<//>`}
    ${group && html`<${Group} group=${group} />`}
    ${data && html`<${Card} title=${t('listeners')}>${data.clients.length ? html`<${Table} label=${t('listeners')} columns=${clients} rows=${data.clients} keyOf=${(/** @type {any} */ node) => `${node.identity} ${node.id}`} />` : html`<${Empty} title=${t('listeners.none')}>${t('listeners.none.more')}<//>`}<//>`}`
}

/** @param {{group: string}} props */
function Group({ group }) {
  const state = asked('tab')
  const at = `/v1/feedback/${segment(group)}`
  const query = { state, page_token: asked('page'), newest_first: true }
  const { data, error } = useLive((signal) => read(at, query, signal), [group, JSON.stringify(query)])
  const tell = (/** @type {any} */ selection, /** @type {string} */ name) => perform(`${t('tell.again')} ${name}`, () => act(`${at}/retry`, { selection }), (told) => ({ tone: 'good', text: t('telling', { count: told.moved }) }))
  const drop = async (/** @type {any} */ selection, /** @type {string} */ name) => {
    const answer = await confirm({ title: t('ask.one', { what: t('drop'), name }), text: t('drop.text'), action: t('drop'), harm: true })
    if (answer) perform(`${t('drop')} ${name}`, () => act(`${at}/drop`, { selection }), (told) => ({ tone: 'good', text: t('dropped', { count: told.moved }) }))
  }
  const columns = [
    { label: t('run'), class: 'main-cell', cell: (/** @type {any} */ { feedback }) => html`<a class="row" href=${`/jobs/${feedback.job_id}?open=${encodeURIComponent(feedback.run_id)}`}>${feedback.task_id}</a> <span class="faint id">${feedback.run_id}</span>` },
    { label: t('ended.as'), cell: (/** @type {any} */ { feedback }) => html`<${State} state=${feedback.state} />` },
    { label: t('state'), cell: (/** @type {any} */ one) => term('feedback', (one.state ?? '').toLowerCase()) },
    { label: t('tries'), class: 'number', cell: (/** @type {any} */ one) => one.tries ?? 0 },
    { label: t('handler.error'), class: 'error', cell: (/** @type {any} */ one) => one.handler_error },
    { label: t('since'), class: 'time', cell: (/** @type {any} */ one) => html`<${Time} at=${one.since_time} />` },
    { label: '', class: 'end', cell: (/** @type {any} */ { feedback }) => {
        const one = { runs: { run_ids: [feedback.run_id] } }
        return html`<${Button} needs="OPERATE" onClick=${() => tell(one, feedback.run_id)}>${t('tell.again')}<//> <${Button} needs="OPERATE" class="harmful" onClick=${() => drop(one, feedback.run_id)}>${t('drop')}<//>`
      } },
  ]
  return html`<${Card} title=${t('unheard', { name: group })} note=${html`<${Button} needs="OPERATE" onClick=${() => retryDeadLetters(group).catch((error) => say('bad', explained(error)))}>${t('tell.dead')}<//>`}>
    <${Tabs} label=${t('state')} items=${[{ value: '', text: t('all') }, { value: 'PENDING', text: term('feedback', 'pending') }, { value: 'DEAD', text: term('feedback', 'dead') }]} />
    <${Trouble} error=${error} />
    ${data && (data.feedback.length ? html`<${Table} label=${t('unheard', { name: group })} columns=${columns} rows=${data.feedback} keyOf=${(/** @type {any} */ one) => one.feedback.run_id} /><${Pager} next=${data.next_page_token} total=${data.total} rows=${data.feedback.length} />` : html`<${Empty} title=${t('unheard.none')} />`)}<//>`
}

/** Retries the dead letters that the dialog lists, and none that arrive later. @param {string} group */
async function retryDeadLetters(group) {
  const at = `/v1/feedback/${segment(group)}`
  /** Task ids by run id. @type {Map<string, string>} */
  const tasks = new Map()
  let page_token
  do {
    const page = await read(at, { state: 'DEAD', page_size: BATCH, page_token })
    for (const { feedback } of page.feedback) tasks.set(feedback.run_id, feedback.task_id)
    page_token = page.next_page_token
  } while (page_token)
  const ids = [...tasks.keys()]
  if (!ids.length) return say('odd', t('dead.letters.none', { name: group }))
  const action = t('tell.again')
  const body = html`<${Targets} ids=${ids} describe=${(/** @type {string} */ id) => html`<b>${tasks.get(id)}</b>`} />`
  if (!(await confirm({ title: t('ask.runs', { what: action, count: number(ids.length) }), text: t('dead.letters.effect', { name: group }), body, action }))) return
  const retry = async () => {
    let count = 0
    for (let from = 0; from < ids.length; from += BATCH) count += (await act(`${at}/retry`, { selection: { runs: { run_ids: ids.slice(from, from + BATCH) } } })).moved
    return count
  }
  return perform(`${action} ${group}`, retry, (count) => ({ tone: 'good', text: t('telling', { count }) }))
}
