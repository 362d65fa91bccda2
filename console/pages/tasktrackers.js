// TaskTrackers: how busy each is, whether it takes work, and who came and went.
import { act, get, read, segment } from '../app/api.js'
import { html } from '../app/html.js'
import { useLive } from '../app/live.js'
import { asked } from '../app/route.js'
import { bytes, instant, span, spanMs } from '../app/format.js'
import { t, term } from '../app/i18n.js'
import { Card, Code, Empty, Facts, Fill, Filter, GroupFilter, Heading, Pager, State, Table, Tabs, Time, Trouble, useGroups } from '../components/common.js'
import { Button } from '../components/permissions.js'
import { byField, confirm, perform, reasonField } from '../components/notifications.js'

export default function TaskTrackers() {
  const tab = asked('tab')
  const groups = useGroups(10_000)
  return html`<${Heading} title=${t('menu.tasktrackers')} about=${t('tasktrackers.about')} />
    <${Tabs} label=${t('menu.tasktrackers')} items=${[{ value: '', text: t('now') }, { value: 'history', text: t('history') }]} />
    <form class="filters" onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}>
      <${GroupFilter} groups=${groups.map((group) => group.name)} />
      <${Filter} name="identity" label=${t('identity')} />
      ${tab === 'history' && html`<${Filter} name="type" label=${t('type')} options=${['JOBTRACKER', 'TASKTRACKER', 'JOBCLIENT'].map((type) => [type, term('node', type)])} />
        <${Filter} name="event" label=${t('event')} options=${[['true', t('came')], ['false', t('went')]]} />
        <${Filter} name="from" type="datetime-local" label=${t('from')} /><${Filter} name="to" type="datetime-local" label=${t('to')} />`}
      ${tab !== 'history' && html`<${Filter} name="online" label=${t('state')} options=${[['true', t('online')]]} />`}
    </form>
    ${tab === 'history' ? html`<${History} />` : html`<${Now} />`}`
}

function Now() {
  const query = { type: 'TASKTRACKER', node_group: asked('group'), identity: asked('identity'), online_only: asked('online') === 'true', page_token: asked('page'), page_size: 100 }
  const { data, error } = useLive((signal) => read('/v1/nodes', query, signal), [JSON.stringify(query)])
  const columns = [
    { label: t('identity'), class: 'main-cell', by: (/** @type {any} */ node) => node.identity, cell: (/** @type {any} */ node) => html`<b>${node.identity}</b> <span class="faint">${node.host}</span>` },
    { label: t('group'), cell: (/** @type {any} */ node) => html`<a href=${`/groups?open=${encodeURIComponent(node.node_group)}`}>${node.node_group}</a>` },
    { label: t('state'), cell: (/** @type {any} */ node) => html`<${State} state=${!node.online ? 'OFFLINE' : node.drained || node.draining ? 'DRAINED' : 'ONLINE'} note=${node.drained?.reason} />` },
    { label: t('slots'), by: (/** @type {any} */ node) => node.executing / (node.capacity || 1), cell: (/** @type {any} */ node) => html`<a href=${`/jobs?queue=EXECUTING&tasktracker=${encodeURIComponent(node.identity)}`}><${Fill} used=${node.executing} of=${node.capacity} /></a>` },
    { label: t('kinds'), class: 'less', cell: (/** @type {any} */ node) => (node.kinds?.length ? node.kinds.join(', ') : t('all')) },
    { label: t('version'), class: 'less', by: (/** @type {any} */ node) => node.version ?? '', cell: (/** @type {any} */ node) => node.version },
    { label: t('since'), class: 'time', by: (/** @type {any} */ node) => node.since_time ?? '', cell: (/** @type {any} */ node) => html`<${Time} at=${node.since_time} />` },
    { label: '', class: 'end', cell: (/** @type {any} */ node) => html`<${Drain} node=${node} />` },
  ]
  return html`<${Trouble} error=${error} stale=${Boolean(data)} />
    ${data && (data.nodes.length
      ? html`<${Card}><${Table} label=${t('menu.tasktrackers')} columns=${columns} rows=${data.nodes} keyOf=${(/** @type {any} */ node) => `${node.node_group}/${node.identity}`} unfold=${(/** @type {any} */ node) => html`<${More} node=${node} />`} /><//><${Pager} next=${data.next_page_token} rows=${data.nodes.length} />`
      : html`<${Card}><${Empty} title=${t('tasktrackers.none')}><p>${t('tasktrackers.start')}</p><${Code} text=${`raftsman --addr ${location.host} tasktracker run -g default --runner shell --script-from-payload --kind sh`} /><//><//>`)}`
}

/** @param {{node: any}} props */
function Drain({ node }) {
  const { identity, node_group, drained } = node
  const at = `/v1/tasktrackers/${segment(identity)}`
  const drain = async () => {
    const answer = await confirm({ title: t('drain.title', { name: identity }), text: t('drain.text'), fields: [reasonField(), byField()], action: t('drain') })
    if (answer) perform(`${t('drain')} ${identity}`, () => act(`${at}/drain`, { node_group, ...answer }), () => ({ tone: 'good', text: t('drained', { name: identity }) }))
  }
  const undrain = () => perform(`${t('undrain')} ${identity}`, () => act(`${at}/undrain`, { node_group }), () => ({ tone: 'good', text: t('undrained', { name: identity }) }))
  return html`<${Button} needs="OPERATE" class=${drained ? 'main' : ''} onClick=${drained ? undrain : drain} aria-label=${`${t(drained ? 'undrain' : 'drain')} ${identity}`}>${t(drained ? 'undrain' : 'drain')}<//>`
}

/** @param {{node: any}} props */
function More({ node }) {
  const { identity, node_group } = node
  const process = useLive((signal) => get('/v1/process', { identity, node_group }, signal), [identity, node_group], 10_000).data?.process ?? {}
  const slots = async () => {
    const answer = await confirm({ title: t('slots.title', { name: identity }), text: t('slots.text'), fields: [{ name: 'slots', label: t('slots'), type: 'number', value: String(node.capacity) }], action: t('save') })
    if (!answer) return
    const body = { node_group, ...(answer.slots && { slots: Number(answer.slots) }) }
    perform(`${t('slots')} ${identity}`, () => act(`/v1/tasktrackers/${segment(identity)}/slots`, body), (told) => ({ tone: 'good', text: t('slots.now', { name: identity, count: told.slots }) }))
  }
  return html`<${Facts} of=${[
      [t('drained.why'), node.drained && html`<${Time} at=${node.drained.since_time} /> ${node.drained.by} ${node.drained.reason}`],
      [t('session'), node.id],
      [t('uptime'), process.uptime && span(spanMs(process.uptime))],
      ['PID', process.pid || ''],
      [t('memory'), process.memory_bytes && bytes(process.memory_bytes)],
      [t('threads'), process.threads || ''],
      [t('failstore'), process.fail_store_bytes ? bytes(process.fail_store_bytes) : ''],
      [t('own.slots'), node.own_capacity || ''],
    ]} />
    <p class="acts"><${Button} needs="OPERATE" onClick=${slots}>${t('slots.set')}<//>
      <a class="button" href=${`/monitor?of=TASKTRACKER&name=${encodeURIComponent(identity)}`}>${t('menu.monitor')}</a>
      <a class="button" href=${`/logs?tasktracker=${encodeURIComponent(identity)}`}>${t('menu.logs')}</a>
      <a class="button" href=${`/tasktrackers?tab=history&identity=${encodeURIComponent(identity)}`}>${t('history')}</a></p>`
}

function History() {
  const query = { node_group: asked('group'), identity: asked('identity'), type: asked('type'), online: asked('event'), 'time.from_time': instant(asked('from')), 'time.to_time': instant(asked('to')), page_token: asked('page') }
  const { data, error } = useLive((signal) => read('/v1/nodes/events', query, signal), [JSON.stringify(query)], 5000)
  const columns = [
    { label: t('time'), class: 'time', cell: (/** @type {any} */ event) => html`<${Time} at=${event.time} />` },
    { label: t('event'), cell: (/** @type {any} */ event) => html`<${State} state=${event.online ? 'ONLINE' : 'OFFLINE'} /> ${term('offline', event.offline_reason)}` },
    { label: t('identity'), class: 'main-cell', cell: (/** @type {any} */ event) => event.identity },
    { label: t('type'), cell: (/** @type {any} */ event) => term('node', event.type) },
    { label: t('group'), cell: (/** @type {any} */ event) => event.node_group },
  ]
  return html`<${Trouble} error=${error} stale=${Boolean(data)} />
    ${data && (data.events.length ? html`<${Card}><${Table} label=${t('history')} columns=${columns} rows=${data.events} keyOf=${(/** @type {any} */ event) => event.event_id} /><//><${Pager} next=${data.next_page_token} rows=${data.events.length} />` : html`<${Card}><${Empty} title=${t('history.none')} /><//>`)}`
}
