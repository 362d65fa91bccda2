// Monitoring as LTS-Admin had it, by group, node and minute; as charts, and as the numbers themselves.
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { now, useLive } from '../app/live.js'
import { asked, changed, isNarrow } from '../app/route.js'
import { clock, dateTime, inUnit } from '../app/format.js'
import { t, term } from '../app/i18n.js'
import { Card, Empty, Filter, GroupFilter, Heading, Table, Tabs, Trouble } from '../components/common.js'
import { lacksAll } from '../components/permissions.js'
import { Chart, linesOf } from '../components/chart.js'

/** @typedef {{title: import('../app/i18n.js').Word, names: Record<string, string>, bars?: boolean, unit?: string}} Plan what a chart shows: series and their colours */

/** @type {Record<string, Plan[]>} */
const CHARTS = {
  NODE_GROUP: [
    { title: 'chart.flow', names: { receiveJobNum: 'waiting', pushJobNum: 'executing' } },
    { title: 'chart.said', names: { exeSuccessNum: 'succeeded', exeLaterNum: 'ready', exeExceptionNum: 'dead', exeFailedNum: 'failed' }, bars: true },
    { title: 'chart.fates', names: { succeeded: 'succeeded', failed: 'failed', dead: 'dead', skipped: 'skipped', cancelled: 'cancelled' }, bars: true },
    { title: 'chart.queues', names: { ready: 'ready', executing: 'executing', waiting: 'waiting' } },
    { title: 'chart.wait', names: { waitP50: 'executing', waitP99: 'ready', cronLatenessP99: 'dead' }, unit: 'ms' },
    { title: 'chart.run', names: { runP50: 'executing', runP99: 'ready' }, unit: 'ms' },
    { title: 'chart.repaired', names: { fixExecutingJobNum: 'dead', retried: 'ready', stale: 'waiting' }, bars: true },
  ],
  TASKTRACKER: [
    { title: 'chart.said', names: { exeSuccessNum: 'succeeded', exeLaterNum: 'ready', exeExceptionNum: 'dead', exeFailedNum: 'failed' }, bars: true },
    { title: 'chart.slots', names: { running: 'executing', slots: 'waiting' } },
    { title: 'chart.memory', names: { memoryBytes: 'executing', failStoreBytes: 'dead' }, unit: 'bytes' },
    { title: 'chart.cpu', names: { cpuTime: 'executing' }, unit: 'ms' },
    { title: 'chart.threads', names: { threads: 'executing', openFiles: 'ready' } },
  ],
  JOBTRACKER: [
    { title: 'chart.cpu', names: { cpuTime: 'executing' }, unit: 'ms' },
    { title: 'chart.memory', names: { memoryBytes: 'executing', memtableBytes: 'ready', blockCacheBytes: 'waiting' }, unit: 'bytes' },
    { title: 'chart.disk', names: { sstBytes: 'executing', pendingCompactionBytes: 'dead' }, unit: 'bytes' },
    { title: 'chart.threads', names: { threads: 'executing', openFiles: 'ready', tasks: 'waiting' } },
    { title: 'chart.lag', names: { applyLag: 'dead' } },
  ],
}
const SCOPES = Object.keys(CHARTS)
/** Hours, and minutes a point. */
const SPANS = /** @type {Record<string, [number, number]>} */ ({ '1h': [1, 1], '3h': [3, 1], '12h': [12, 5], '1d': [24, 10], '3d': [72, 30] })

export default function Monitor() {
  const scope = SCOPES.includes(asked('of')) ? asked('of') : 'NODE_GROUP'
  const [hours, minutes] = SPANS[asked('span')] ?? SPANS['1h']
  const step = minutes * 60_000
  const until = Date.parse(asked('until')) || now.value + 1
  const to = Math.ceil(until / step) * step
  const from = to - hours * 3_600_000
  const ofGroups = scope === 'NODE_GROUP'
  const [group, identity] = ofGroups ? [asked('name'), ''] : [asked('group'), asked('name')]
  const known = useLive(async (signal) => {
    if (ofGroups) return isNarrow() ? [] : (await read('/v1/groups', {}, signal)).node_groups.map((/** @type {any} */ group) => group.name)
    return [...new Set((await read('/v1/nodes', { type: scope, node_group: group, page_size: 500 }, signal)).nodes.map((/** @type {any} */ node) => node.identity))]
  }, [scope, ofGroups || group], 30_000).data ?? []
  const names = [...new Set(CHARTS[scope].flatMap((chart) => Object.keys(chart.names)))]
  const { data, error } = useLive(
    (signal) => read('/v1/series', { scope, names, node_group: group, identity, from_time: new Date(from).toISOString(), to_time: new Date(to).toISOString(), step: `${minutes * 60}s` }, signal),
    [scope, group, identity, hours, to],
    10_000,
  )
  const table = asked('as') === 'table'
  const none = data?.series.every((/** @type {any} */ series) => !series.points.length)
  return html`<${Heading} title=${t('menu.monitor')} about=${t('monitor.about')}>
      <a class="button" href=${changed({ as: table ? undefined : 'table' })}>${t(table ? 'as.charts' : 'as.table')}</a><//>
    <${Tabs} label=${t('of')} name="of" items=${SCOPES.map((value) => ({ value: value === 'NODE_GROUP' ? '' : value, text: term('scope', value), why: value === 'JOBTRACKER' ? lacksAll() : '' }))} />
    <form class="filters" onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}>
      ${ofGroups ? html`<${GroupFilter} name="name" groups=${known} />` : html`${group && html`<${GroupFilter} />`}<${Filter} name="name" label=${term('scope.one', scope)} options=${known} />`}
      <div class="segments" role="group" aria-label=${t('range')}>${Object.keys(SPANS).map((span) => html`<a href=${changed({ span: span === '1h' ? undefined : span })} aria-current=${(asked('span') || '1h') === span ? 'true' : undefined}>${span}</a>`)}</div>
      <${Filter} name="until" type="datetime-local" label=${t('range.until')} />
    </form>
    <${Trouble} error=${error} stale=${Boolean(data)} />
    ${data && (none
      ? html`<${Card}><${Empty} title=${t(asked('until') ? 'monitor.past' : 'monitor.none')}>${!asked('until') && t('monitor.none.more')}<//><//>`
      : table
      ? html`<${Minutes} data=${data} />`
      : html`<div class="columns charts">${CHARTS[scope].map(({ title, names, bars, unit }) => {
          const lines = linesOf(data, Object.fromEntries(Object.entries(names).map(([name, colour]) => [name, [term('series', name), colour]])))
          return html`<${Card} title=${t(title)}><${Chart} label=${t(title)} lines=${lines} from=${from} to=${to} step=${step} bars=${bars} unit=${unit} /><//>`
        })}</div>`)}`
}

/** A row a step, the newest first. @param {{data: any}} props */
function Minutes({ data }) {
  /** @type {Map<string, Record<string, number>>} */
  const rows = new Map()
  for (const series of data.series) for (const { time, value } of series.points) rows.set(time, { ...rows.get(time), [series.name]: value })
  const sorted = [...rows].sort(([a], [b]) => (a < b ? 1 : -1)).slice(0, 500)
  const columns = [
    { label: t('time'), class: 'time', cell: (/** @type {any} */ [time]) => html`<time datetime=${time} title=${dateTime(time)}>${clock(time, false)}</time>` },
    ...data.series.map((/** @type {any} */ series) => ({ label: term('series', series.name), class: 'number', cell: (/** @type {any} */ [, values]) => (values[series.name] === undefined ? '–' : inUnit(values[series.name], series.unit)) })),
  ]
  return html`<${Card}><${Table} label=${t('menu.monitor')} columns=${columns} rows=${sorted} keyOf=${(/** @type {any} */ [time]) => time} plain /><//>`
}
