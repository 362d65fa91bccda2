// The JobTrackers: who leads, how far each has followed, and the limits that all of them keep.
import { act, get, read, segment } from '../app/api.js'
import { html } from '../app/html.js'
import { useLive } from '../app/live.js'
import { bytes, inUnit, number, span, spanMs } from '../app/format.js'
import { said, t, term } from '../app/i18n.js'
import { Card, Facts, Heading, State, Table, Trouble } from '../components/common.js'
import { Button } from '../components/permissions.js'
import { confirm, perform } from '../components/notifications.js'

const MEMBERS = new Set(['LEADER', 'FOLLOWER', 'CANDIDATE', 'LEARNER'])

export default function Cluster() {
  const { data, error } = useLive((signal) => get('/v1/cluster', {}, signal), [], 1000)
  if (!data) return html`<${Heading} title=${t('menu.cluster')} /><${Trouble} error=${error} />`
  const voters = data.nodes.filter((/** @type {any} */ node) => MEMBERS.has(node.role) && node.role !== 'LEARNER')
  const up = voters.filter((/** @type {any} */ node) => node.health === 'UP').length
  const spare = up - (Math.floor(voters.length / 2) + 1)
  const levels = data.nodes.map((/** @type {any} */ node) => node.feature_level_max ?? 0)
  const behind = Math.min(...levels) > (data.feature_level ?? 0)
  const transfer = async (/** @type {any} */ node) => {
    const name = node?.name ?? ''
    const answer = await confirm({ title: t('transfer.title', { name: name || t('the.best') }), text: t('transfer.text'), action: t('transfer') })
    if (answer) perform(t('transfer'), () => act('/v1/cluster/transfer-leader', { node: name, term: data.term }), (told) => ({ tone: 'good', text: t('leads', { name: told.leader?.name, term: told.term }) }))
  }
  const change = async (/** @type {'promote' | 'remove'} */ what, /** @type {any} */ node) => {
    // Whoever removes the wrong one loses a vote: the name has to be typed.
    const name = { name: 'name', label: t('type.name', { name: node.name }), required: true, pattern: node.name.replace(/[\\^$.*+?()[\]{}|/]/g, '\\$&') }
    const answer = await confirm({ title: t('ask.one', { what: t(what), name: node.name }), text: t(`${what}.text`), fields: what === 'remove' ? [name] : [], action: t(what), harm: what === 'remove' })
    const at = `/v1/cluster/nodes/${segment(node.node_id)}`
    if (answer) perform(`${t(what)} ${node.name}`, () => (what === 'remove' ? act(at, undefined, 'DELETE') : act(`${at}/promote`)), (told) => ({ tone: 'good', text: t('voters.now', { count: told.voters.length }) }))
  }
  const add = async () => {
    const answer = await confirm({ title: t('add.title'), text: t('add.text'), fields: [{ name: 'peer_address', label: t('peer.address'), hint: 'n4:5871', required: true }], action: t('add') })
    if (answer) perform(t('add'), () => act('/v1/cluster/nodes', answer), (told) => ({ tone: 'good', text: t('added', { name: told.node?.name }) }))
  }
  const finish = async () => {
    const answer = await confirm({ title: t('finish.title'), text: t('finish.text'), action: t('finish') })
    if (answer) perform(t('finish'), () => act('/v1/cluster/finish-upgrade'), (told) => ({ tone: 'good', text: t('finished', { level: told.feature_level }) }))
  }
  const columns = [
    { label: t('name'), class: 'main-cell', cell: (/** @type {any} */ node) => html`<b>${node.name}</b>${node.node_id === data.node_id && html` <span class="faint">${t('here')}</span>`}` },
    { label: t('role'), cell: (/** @type {any} */ node) => html`<${State} state=${node.role} />` },
    { label: t('state'), cell: (/** @type {any} */ node) => html`<${State} state=${node.health === 'WAITING' ? 'OUTSIDER' : node.health === 'UP' ? 'ONLINE' : 'OFFLINE'} note=${node.note} />` },
    { label: t('lag'), class: 'number', cell: (/** @type {any} */ node) => (node.health === 'UP' ? html`<span class=${node.lag > 1000 ? 'bad' : ''}>${number(node.lag ?? 0)}</span>` : '–') },
    { label: t('applied'), class: 'number less', cell: (/** @type {any} */ node) => number(node.applied_index ?? 0) },
    { label: t('snapshot'), class: 'number less', cell: (/** @type {any} */ node) => number(node.snapshot_index ?? 0) },
    { label: t('address'), class: 'less', cell: (/** @type {any} */ node) => html`<a href=${`${location.protocol}//${node.client_address}/cluster`}>${node.client_address}</a>` },
    { label: t('version'), class: 'less', cell: (/** @type {any} */ node) => node.version },
    { label: t('uptime'), class: 'time', cell: (/** @type {any} */ node) => (node.uptime ? span(spanMs(node.uptime)) : '–') },
    { label: '', class: 'end', cell: (/** @type {any} */ node) =>
        node.role === 'FOLLOWER' && node.health === 'UP'
          ? html`<${Button} needs="ADMINISTER" onClick=${() => transfer(node)} aria-label=${`${t('make.leader')} ${node.name}`}>${t('make.leader')}<//>`
          : node.role === 'LEARNER' && html`<${Button} needs="ADMINISTER" onClick=${() => change('promote', node)}>${t('promote')}<//>` },
  ]
  return html`<${Heading} title=${t('menu.cluster')} about=${t(voters.length === 1 ? 'cluster.single' : spare > 0 ? 'cluster.spare' : spare === 0 ? 'cluster.edge' : 'cluster.lost', { up, voters: voters.length, spare })}>
      ${behind && html`<${Button} needs="ADMINISTER" onClick=${finish}>${t('finish')}<//>`}
      <${Button} needs="ADMINISTER" onClick=${add}>${t('add')}<//>
      ${voters.length > 1 && html`<${Button} needs="ADMINISTER" onClick=${() => transfer(null)}>${t('transfer')}<//>`}<//>
    <${Trouble} error=${error} stale=${true} />
    ${data.nodes.filter((/** @type {any} */ node) => node.note).map((/** @type {any} */ node) => html`<p class="banner odd"><b>${node.name}</b> ${node.note}</p>`)}
    <${Card}><${Table} label=${t('jobtrackers')} columns=${columns} rows=${data.nodes} keyOf=${(/** @type {any} */ node) => node.node_id || node.name} unfold=${(/** @type {any} */ node) => html`<${Process} node=${node} onRemove=${() => change('remove', node)} />`} /><//>
    <${Limits} />`
}

/** @param {{node: any, onRemove: () => void}} props */
function Process({ node, onRemove }) {
  const { data, error } = useLive((signal) => get('/v1/process', { identity: node.name }, signal), [node.name], 3000)
  const of = data?.process ?? {}
  return html`<${Trouble} error=${error} />
    <${Facts} of=${[
      ['ID', node.node_id],
      [t('host'), of.host],
      ['PID', of.pid],
      [t('memory'), of.memory_bytes && `${bytes(of.memory_bytes)} / ${bytes(of.machine_memory_bytes ?? 0)}`],
      [t('cpu'), of.cpu_cores !== undefined && t('cpu.of', { used: Number(of.cpu_cores).toFixed(2), all: of.machine_processors })],
      [t('load'), of.machine_load?.map((/** @type {number} */ load) => load.toFixed(2)).join(' ')],
      [t('threads'), of.threads],
      [t('files'), of.open_files && `${number(of.open_files)} / ${number(of.open_files_max ?? 0)}`],
      [t('disk'), of.sst_bytes !== undefined && bytes(of.sst_bytes)],
      [t('log.last'), number(node.last_log_index ?? 0)],
      [t('committed'), number(node.commit_index ?? 0)],
    ]} />
    <p class="acts"><a class="button" href=${`/monitor?of=JOBTRACKER&name=${encodeURIComponent(node.name)}`}>${t('menu.monitor')}</a>
      ${MEMBERS.has(node.role) && html`<${Button} needs="ADMINISTER" class="harmful" onClick=${onRemove}>${t('remove')}<//>`}</p>`
}

function Limits() {
  const meaning = (/** @type {any} */ limit) => said(`limit.${limit.name}`, limit.meaning)
  const { data, error } = useLive((signal) => read('/v1/limits', {}, signal), [], 10_000)
  const set = async (/** @type {any} */ limit) => {
    const answer = await confirm({ title: limit.name, text: meaning(limit), fields: [{ name: 'value', label: term('unit', limit.unit), type: 'number', value: String(limit.value), required: true, hint: t('default', { value: limit.default_value }) }], action: t('save') })
    if (answer) perform(limit.name, () => act('/v1/limits', { changes: [{ name: limit.name, value: Number(answer.value) }] }), () => ({ tone: 'good', text: t('limit.set', { name: limit.name }) }))
  }
  const columns = [
    { label: t('name'), class: 'main-cell', cell: (/** @type {any} */ limit) => html`<code>${limit.name}</code>` },
    { label: t('value'), class: 'number', cell: (/** @type {any} */ limit) => html`<span class=${limit.value !== limit.default_value ? 'strong' : ''} title=${t('default', { value: inUnit(limit.default_value, limit.unit) })}>${limit.unit === 'COUNT' ? number(limit.value) : inUnit(limit.value, limit.unit)}</span>` },
    { label: t('meaning'), cell: meaning },
    { label: '', class: 'end', cell: (/** @type {any} */ limit) => html`<${Button} needs="ADMINISTER" class="quiet" aria-label=${`${t('edit')} ${limit.name}`} onClick=${() => set(limit)}>${t('edit')}<//>` },
  ]
  return html`<${Card} title=${t('limits')} note=${t('limits.about')}><${Trouble} error=${error} />
    ${data && html`<${Table} label=${t('limits')} columns=${columns} rows=${data.limits} keyOf=${(/** @type {any} */ limit) => limit.name} />`}<//>`
}
