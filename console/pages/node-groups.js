// Node groups: what waits for each, who works for it, and the switch that holds it back.
import { act, read, segment } from '../app/api.js'
import { html } from '../app/html.js'
import { useLive } from '../app/live.js'
import { asked } from '../app/route.js'
import { number, span, spanMs } from '../app/format.js'
import { t, term } from '../app/i18n.js'
import { Card, Empty, Facts, Fill, Heading, OneGroup, Table, Time, Trouble } from '../components/common.js'
import { Button } from '../components/permissions.js'
import { byField, confirm, perform, reasonField } from '../components/notifications.js'

/** @param {{group: any}} props */
function Hold({ group }) {
  const { name, paused } = group
  const at = `/v1/groups/${segment(name)}`
  const pause = async () => {
    const answer = await confirm({ title: t('pause.title', { name }), text: t('pause.text'), fields: [reasonField(), byField()], action: t('pause') })
    if (answer) perform(`${t('pause')} ${name}`, () => act(`${at}/pause`, answer), (told) => ({ tone: told.changed ? 'good' : 'odd', text: t(told.changed ? 'group.is.paused' : 'group.was.paused', { name }) }))
  }
  const resume = () => perform(`${t('resume')} ${name}`, () => act(`${at}/resume`), () => ({ tone: 'good', text: t('group.goes.on', { name }) }))
  return html`<${Button} needs="OPERATE" class=${paused ? 'main' : ''} onClick=${paused ? resume : pause} aria-label=${`${t(paused ? 'resume' : 'pause')} ${name}`}>${t(paused ? 'resume' : 'pause')}<//>`
}

/** @param {{quantiles?: any}} props */
const Half = ({ quantiles }) => (quantiles?.count ? html`<span title=${t('quantiles', { p90: quantiles.p90, p99: quantiles.p99, count: quantiles.count })}>${span(spanMs(quantiles.p50))}</span>` : html`<span class="faint">–</span>`)

export default function Groups() {
  const node_group = asked('group')
  const { data, error } = useLive(async (signal) => {
    const [groups, stats] = await Promise.all([read('/v1/groups', { node_group }, signal), read('/v1/stats', { node_group }, signal)])
    const of = new Map(stats.groups.map((/** @type {any} */ one) => [one.node_group, one]))
    return groups.node_groups.map((/** @type {any} */ group) => ({ ...group, stats: of.get(group.name) ?? {} }))
  }, [node_group])
  /** @param {string} queue @param {(group: any) => number} count */
  const counted = (queue, count) => (/** @type {any} */ group) => html`<a href=${`/jobs?queue=${queue}&group=${encodeURIComponent(group.name)}`}>${number(count(group))}</a>`
  const columns = [
    { label: t('group'), class: 'main-cell', by: (/** @type {any} */ group) => group.name, cell: (/** @type {any} */ group) => html`<a class="row" href=${`/jobs?group=${encodeURIComponent(group.name)}`}>${group.name}</a>${group.paused && html` <span class="state suspended" title=${group.paused.reason}>${t('paused')}</span>`}` },
    { label: t('tasktrackers'), cell: (/** @type {any} */ group) => html`<a href=${`/tasktrackers?group=${encodeURIComponent(group.name)}`}>${group.tasktrackers_online}</a>${group.tasktrackers_offline > 0 && html` <span class="faint">${t('offline.count', { count: group.tasktrackers_offline })}</span>`}` },
    { label: t('slots'), by: (/** @type {any} */ group) => group.counts.executing / (group.slots || 1), cell: (/** @type {any} */ group) => html`<${Fill} used=${group.counts.executing} of=${group.slots} />` },
    { label: term('state', 'READY'), class: 'number', by: (/** @type {any} */ group) => group.counts.ready, cell: counted('READY', (group) => group.counts.ready) },
    { label: term('state', 'WAITING'), class: 'number', by: (/** @type {any} */ group) => group.counts.waiting, cell: counted('WAITING', (group) => group.counts.waiting) },
    { label: t('oldest.ready'), class: 'number', by: (/** @type {any} */ group) => spanMs(group.stats.oldest_ready), cell: (/** @type {any} */ group) => (group.stats.oldest_ready ? span(spanMs(group.stats.oldest_ready)) : html`<span class="faint">–</span>`) },
    { label: t('waits'), class: 'number', cell: (/** @type {any} */ group) => html`<${Half} quantiles=${group.stats.wait} />` },
    { label: t('runs.for'), class: 'number', cell: (/** @type {any} */ group) => html`<${Half} quantiles=${group.stats.run} />` },
    { label: '', class: 'end', cell: (/** @type {any} */ group) => html`<${Hold} group=${group} />` },
  ]
  return html`<${Heading} title=${t('menu.groups')} about=${t('groups.about')} />
    <${OneGroup} />
    <${Trouble} error=${error} stale=${Boolean(data)} />
    ${data && (data.length ? html`<${Card}><${Table} label=${t('menu.groups')} columns=${columns} rows=${data} keyOf=${(/** @type {any} */ group) => group.name} unfold=${(/** @type {any} */ group) => html`<${More} group=${group} />`} /><//>` : html`<${Card}><${Empty} title=${t('groups.none')}>${t('groups.none.more')}<//><//>`)}`
}

/** @param {{group: any}} props */
function More({ group }) {
  const { counts, stats, paused, name } = group
  const remove = async () => {
    const answer = await confirm({ title: t('forget.title', { name }), text: t('forget.text'), action: t('forget'), harm: true })
    if (answer) perform(`${t('forget')} ${name}`, () => act(`/v1/groups/${segment(name)}`, undefined, 'DELETE'), () => ({ tone: 'good', text: t('forgotten', { name }) }))
  }
  return html`<${Facts} of=${[
      [t('paused'), paused && html`<${Time} at=${paused.since_time} /> ${paused.by} ${paused.reason}`],
      ...['submitted', 'dispatched', 'succeeded', 'failed', 'dead', 'cancelled', 'skipped', 'retried', 'reclaimed'].map((key) => [term('counter', key), number(counts[key])]),
      [term('counter', 'later'), stats.exe_later && number(stats.exe_later)],
      [term('counter', 'exception'), stats.exe_exception && number(stats.exe_exception)],
    ]} />
    <p class="acts"><a class="button" href=${`/monitor?name=${encodeURIComponent(name)}`}>${t('menu.monitor')}</a> <${Button} needs="OPERATE" class="harmful" onClick=${remove}>${t('forget')}<//></p>`
}
