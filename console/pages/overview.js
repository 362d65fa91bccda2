// The state of everything on one page; each number leads to what it counts.
import { useRef, useState } from 'preact/hooks'
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { leadership, now, useLive } from '../app/live.js'
import { ask, asked, isNarrow } from '../app/route.js'
import { short, span, spanMs } from '../app/format.js'
import { t } from '../app/i18n.js'
import { Card, Empty, Fill, Heading, OneGroup, State, Time, Trouble } from '../components/common.js'
import { Chart, linesOf } from '../components/chart.js'
import { count, counted } from '../components/job-counts.js'
import { Schedule } from '../components/schedule.js'

const LIVE_MS = 300_000
const RANGES = /** @type {const} */ ({ live: LIVE_MS, hour: 3_600_000, day: 86_400_000 })
const COUNTED = /** @type {const} */ (['succeeded', 'failed', 'dead', 'skipped'])
/** What the groups count otherwise than these lists do, which have the next instants too, and of what ended what is kept. */
const LISTED = ['WAITING', 'CRON', 'REPEAT', 'DEAD']

export default function Overview() {
  const node_group = asked('group')
  const { data, error } = useLive(async (signal) => {
    const [groups, stats, alarms] = await Promise.all([
      read('/v1/groups', { node_group }, signal),
      read('/v1/stats', { node_group }, signal),
      // Alarms are the whole cluster's.
      isNarrow() ? { alarms: [] } : read('/v1/alarms', { raised_only: true }, signal),
    ])
    return { groups: groups.node_groups, stats: stats.groups, alarms: alarms.alarms }
  }, [node_group])
  const lists = useLive(async (signal) => {
    const list = (/** @type {any} */ query) => read('/v1/jobs', { page_size: 6, node_group, ...query }, signal).then((page) => page.jobs)
    const [executing, waiting, failed] = await Promise.all([
      list({ queue: 'EXECUTING', newest_first: true }),
      list({ queue: 'WAITING' }),
      list({ queue: 'FINISHED', states: ['FAILED', 'DEAD'] }),
    ])
    return { executing, waiting, failed }
  }, [node_group], 3000)
  const counts = useLive(async (signal) => Object.fromEntries(await Promise.all(LISTED.map(async (queue) => [queue, await count({ queue, node_group }, signal)]))), [node_group], 5000).data
  if (!data) return html`<${Heading} title=${t('menu.overview')} /><${OneGroup} /><${Trouble} error=${error} />`

  /** @param {(counts: any, group: any) => number} of */
  const sum = (of) => data.groups.reduce((/** @type {number} */ all, /** @type {any} */ group) => all + of(group.counts, group), 0)
  const isNew = !sum((counts) => counts.submitted)
  const paused = data.groups.filter((/** @type {any} */ group) => group.paused)
  const oldest = Math.max(0, ...data.stats.map((/** @type {any} */ group) => spanMs(group.oldest_ready)))
  const { leader } = leadership.value
  const jobs = (/** @type {string} */ of) => `/jobs?${of}${node_group && `&group=${encodeURIComponent(node_group)}`}`
  const listed = (/** @type {string} */ queue) => (counts ? counted(counts[queue], data.groups, queue) : '–')
  const tiles = /** @type {[import('../app/i18n.js').Word, string, string, string?][]} */ ([
    ['count.executing', short(sum((c) => c.executing)), jobs('queue=EXECUTING')],
    ['count.ready', short(sum((c) => c.ready)), jobs('queue=READY'), oldest ? t('oldest', { span: span(oldest) }) : ''],
    ['count.waiting', listed('WAITING'), jobs('queue=WAITING')],
    ['count.crons', listed('CRON'), jobs('queue=CRON')],
    ['count.repeats', listed('REPEAT'), jobs('queue=REPEAT')],
    ['count.succeeded', short(sum((c) => c.succeeded)), jobs('queue=FINISHED&state=SUCCEEDED'), t('in.all')],
    ['count.failed', short(sum((c) => c.failed)), jobs('queue=FINISHED&state=FAILED'), t('in.all')],
    ['count.dead', listed('DEAD'), jobs('queue=DEAD')],
  ])
  return html`
    <${Heading} title=${t('menu.overview')} about=${leader && t('overview.about', { groups: data.groups.length, online: sum((_, group) => group.tasktrackers_online) })} />
    <${OneGroup} />
    <${Trouble} error=${error} stale=${true} />
    ${data.alarms.length > 0 && html`<a class="banner bad" href="/alarms"><b>${t('alarms.raised', { count: data.alarms.length })}</b> ${data.alarms[0].text}</a>`}
    ${paused.map((/** @type {any} */ group) => html`<a class="banner odd" href="/groups"><b>${t('group.is.paused', { name: group.name })}</b> ${group.paused.reason}</a>`)}
    ${isNew && html`<${Card}><${Empty} title=${t(node_group ? 'first.group' : 'first.title', { name: node_group })}><p>${t('first.text')}</p><a class="button main" href="/jobs/new">${t('menu.new')}</a><//><//>`}
    <ul class="tiles">${tiles.map(([word, value, url, note]) => html`<li><a href=${url} class=${word === 'count.repeats' ? 'crons' : word.slice(6)}><span>${t(word)}</span><strong>${value}</strong><small>${note || ' '}</small></a></li>`)}</ul>
    <${Ends} key=${node_group} group=${node_group} total=${Object.fromEntries(COUNTED.map((name) => [name, sum((counts) => counts[name])]))} />
    <div class="columns">
      <${Card} title=${t('running.now')} note=${html`<a href=${jobs('queue=EXECUTING')}>${t('all')}</a>`}>
        <${Short} rows=${lists.data?.executing} none=${t('running.none')} cell=${(/** @type {any} */ row) => html`<${Time} at=${row.run?.attempts?.at(-1)?.dispatch_time} />`} /><//>
      <${Card} title=${t('next.up')} note=${html`<a href=${jobs('queue=WAITING')}>${t('all')}</a>`}>
        <${Short} rows=${lists.data?.waiting} none=${t('next.none')} cell=${(/** @type {any} */ row) => html`<${Time} at=${row.run?.due_time ?? row.next_time} />`} /><//>
      <${Card} title=${t('failed.last')} note=${html`<a href=${jobs('queue=DEAD')}>${t('all')}</a>`}>
        <${Short} rows=${lists.data?.failed} none=${t('failed.none')} cell=${(/** @type {any} */ row) => html`<${State} state=${row.state} />`} /><//>
      <${Card} title=${t('menu.groups')} note=${html`<a href="/groups">${t('all')}</a>`}>
        <ul class="short">${data.groups.slice(0, 6).map((/** @type {any} */ group) => html`<li>
          <a href=${`/groups?open=${encodeURIComponent(group.name)}`}>${group.name}</a>
          <span class="faint">${t('slots')}</span><${Fill} used=${group.counts.executing} of=${group.slots} /></li>`)}</ul>
        ${!data.groups.length && html`<${Empty} title=${t('groups.none')} />`}<//>
    </div>`
}

/** @param {{rows?: any[], none: string, cell: (row: any) => any}} props */
const Short = ({ rows, none, cell }) =>
  !rows
    ? null
    : rows.length === 0
      ? html`<p class="none">${none}</p>`
      : html`<ul class="short">${rows.map((row) => html`<li><a href=${`/jobs/${row.job_id}`}>${row.spec.task_id}</a><span class="faint"><${Schedule} spec=${row.spec} /></span>${cell(row)}</li>`)}</ul>`

/** How runs end: each minute as the cluster counted it, or each two seconds since this page is open. @param {{group: string, total: Record<string, number>}} props */
function Ends({ group, total }) {
  const seen = useRef(/** @type {{time: number, total: Record<string, number>}[]} */ ([]))
  // A cluster that has just begun has no minutes to show yet.
  const [young, judge] = useState(false)
  const range = /** @type {keyof typeof RANGES} */ (asked('range') in RANGES ? asked('range') : young ? 'live' : 'hour')
  const step = range === 'live' ? 2000 : range === 'hour' ? 60_000 : 900_000
  const to = Math.ceil((now.value + 1) / step) * step
  const from = to - RANGES[range]
  const { data } = useLive(
    async (signal) => {
      if (range === 'live') return null
      const answer = await read('/v1/series', { node_group: group, names: [...COUNTED, 'waitP50', 'waitP99'], from_time: new Date(from).toISOString(), step: `${step / 1000}s` }, signal)
      judge(answer.series[0].points.length < 3)
      return answer
    },
    [range],
    10_000,
  )
  const slot = Math.floor(now.value / 2000)
  const last = seen.current.at(-1)
  if (!last || last.time !== slot) seen.current = [...seen.current, { time: slot, total }].slice(-LIVE_MS / 2000)
  const names = /** @type {Record<string, [string, string]>} */ (Object.fromEntries(COUNTED.map((name) => [name, [t(`ended.${name}`), name]])))
  const lines =
    range === 'live'
      ? COUNTED.map((name) => ({
          label: names[name][0],
          colour: name,
          points: seen.current.slice(1).map((now, i) => /** @type {[number, number]} */ ([now.time * 2000, Math.max(0, now.total[name] - seen.current[i].total[name])])),
        }))
      : linesOf(data, names)
  const waits = linesOf(data, { waitP50: [t('half'), 'executing'], waitP99: [t('p99'), 'ready'] })
  const choice = html`<div class="segments" role="group" aria-label=${t('range')}>${Object.keys(RANGES).map(
    (name) => html`<button type="button" aria-pressed=${range === name ? 'true' : 'false'} onClick=${() => ask({ range: name }, true)}>${t(`range.${/** @type {keyof typeof RANGES} */ (name)}`)}</button>`,
  )}</div>`
  return html`<div class="columns charts">
    <${Card} title=${t('ended')} note=${choice}><${Chart} label=${t('ended')} lines=${lines} from=${from} to=${to} step=${step} bars=${true} /><//>
    ${range !== 'live' && html`<${Card} title=${t('waited')}><${Chart} label=${t('waited')} lines=${waits} from=${from} to=${to} step=${step} unit="ms" /><//>`}
  </div>`
}
