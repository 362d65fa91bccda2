// The Overview page: counts, charts and short job lists. Each count links to the matching list.
import { useRef, useState } from 'preact/hooks'
import { queryString, read } from '../app/api.js'
import { html } from '../app/html.js'
import { leadership, now, usePolling } from '../app/live.js'
import { isRestricted, queryParam, runUrl, setQuery } from '../app/route.js'
import { compact, duration, lastNight, parseDuration, toLocalInput } from '../app/format.js'
import { t } from '../app/i18n.js'
import {
  alarmText,
  Card,
  ChildTag,
  EmptyState,
  Heading,
  LoadError,
  OptionalGroupFilter,
  StateBadge,
  Time,
  UsageMeter,
} from '../components/common.js'
import { Chart, linesOf } from '../components/chart.js'
import { countJobs, formatCount } from '../components/job-counts.js'
import { Schedule } from '../components/schedule.js'

const LIVE_MS = 300_000
const RANGES = /** @type {const} */ ({ live: LIVE_MS, hour: 3_600_000, day: 86_400_000 })
const COUNTED = /** @type {const} */ (['succeeded', 'failed', 'dead', 'skipped'])
/**
 * The queues that are counted through their lists, because the node groups' counters differ from them: the lists include upcoming
 * occurrences, and only those finished runs that are still retained.
 */
const LISTED = ['WAITING', 'CRON', 'REPEAT', 'DEAD']

export default function Overview() {
  const node_group = queryParam('group')
  const { data, error } = usePolling(
    async (signal) => {
      const [groups, stats, alarms] = await Promise.all([
        read('/v1/groups', { node_group }, signal),
        read('/v1/stats', { node_group }, signal),
        // Alarms are cluster-wide, so a restricted token cannot read them.
        isRestricted() ? { alarms: [] } : read('/v1/alarms', { raised_only: true }, signal),
      ])
      return { groups: groups.node_groups, stats: stats.groups, alarms: alarms.alarms }
    },
    [node_group],
  )
  const lists = usePolling(
    async (signal) => {
      const list = (/** @type {ApiQuery<'/v1/jobs'>} */ query) =>
        read('/v1/jobs', { page_size: 6, node_group, ...query }, signal).then((page) => page.jobs)
      const [executing, waiting, failed] = await Promise.all([
        list({ queue: 'EXECUTING', newest_first: true }),
        list({ queue: 'WAITING' }),
        list({ queue: 'FINISHED', states: ['FAILED', 'DEAD'] }),
      ])
      return { executing, waiting, failed }
    },
    [node_group],
    3000,
  )
  const counts = usePolling(
    async (signal) =>
      Object.fromEntries(
        await Promise.all(LISTED.map(async (queue) => [queue, await countJobs({ queue, node_group }, signal)])),
      ),
    [node_group],
    5000,
  ).data
  if (!data)
    return html`<${Heading} title=${t('menu.overview')} /><${OptionalGroupFilter} /><${LoadError} error=${error} />`

  /** @param {(counts: Api<'JobCounts'>, group: Api<'NodeGroup'>) => number} part */
  const sum = (part) =>
    data.groups.reduce(
      (/** @type {number} */ all, /** @type {Api<'NodeGroup'>} */ group) => all + part(group.counts, group),
      0,
    )
  const isNew = !sum((counts) => counts.submitted)
  const paused = data.groups.filter((group) => group.paused)
  const oldest = Math.max(0, ...data.stats.map((group) => parseDuration(group.oldest_ready)))
  const { leader } = leadership.value
  // The counts on this page include the children of workflows, so the lists that they link to do too.
  const jobs = (/** @type {string} */ part) =>
    `/jobs?${part}&children=1${node_group && `&group=${encodeURIComponent(node_group)}`}`
  const listed = (/** @type {string} */ queue) => (counts ? formatCount(counts[queue], data.groups, queue) : '–')
  const tiles = /** @type {[import('../app/i18n.js').MessageKey, string, string, string?][]} */ ([
    ['count.executing', compact(sum((c) => c.executing)), jobs('queue=EXECUTING')],
    [
      'count.ready',
      compact(sum((c) => c.ready)),
      jobs('queue=READY'),
      oldest ? t('oldest', { duration: duration(oldest) }) : '',
    ],
    ['count.waiting', listed('WAITING'), jobs('queue=WAITING')],
    ['count.crons', listed('CRON'), jobs('queue=CRON')],
    ['count.repeats', listed('REPEAT'), jobs('queue=REPEAT')],
    ['count.succeeded', compact(sum((c) => c.succeeded)), jobs('queue=FINISHED&state=SUCCEEDED'), t('all.time')],
    ['count.failed', compact(sum((c) => c.failed)), jobs('queue=FINISHED&state=FAILED'), t('all.time')],
    ['count.dead', listed('DEAD'), jobs('queue=DEAD')],
  ])
  return html`
    <${Heading}
      title=${t('menu.overview')}
      about=${
        leader &&
        t('overview.about', { groups: data.groups.length, online: sum((_, group) => group.tasktrackers_online) })
      } />
    <${OptionalGroupFilter} />
    <${LoadError} error=${error} stale=${true} />
    ${
      data.alarms.length > 0 &&
      html`<a class="banner bad" href="/alarms">
        <b>${t('alarms.active', { count: data.alarms.length })}</b> ${alarmText(data.alarms[0])}
      </a>`
    }
    <${ScheduleBanners} group=${node_group} />
    ${paused.map(
      (group) =>
        html`<a class="banner warn" href="/groups"><b>${t('group.paused', { name: group.name })}</b> ${group.paused.reason}</a>`,
    )}
    ${
      isNew &&
      html`<${Card}>
        <${EmptyState} title=${t(node_group ? 'empty.group' : 'empty.cluster', { name: node_group })}>
          <p>${t('empty.hint')}</p>
          <a class="button primary" href="/jobs/new">${t('menu.new')}</a>
        <//>
      <//>`
    }
    <ul class="tiles">
      ${tiles.map(
        ([key, value, url, note]) =>
          html`<li>
            <a href=${url} class=${key === 'count.repeats' ? 'crons' : key.slice(6)}>
              <span>${t(key)}</span>
              <strong>${value}</strong>
              <small>${note || ' '}</small>
            </a>
          </li>`,
      )}
    </ul>
    <${RunCharts}
      key=${node_group}
      group=${node_group}
      total=${Object.fromEntries(COUNTED.map((name) => [name, sum((counts) => counts[name])]))} />
    <div class="columns">
      <${Card} title=${t('running.now')} note=${html`<a href=${jobs('queue=EXECUTING')}>${t('all')}</a>`}>
        <${ShortList}
          rows=${lists.data?.executing}
          emptyText=${t('running.none')}
          cell=${(/** @type {Api<'StoredJob'>} */ row) => html`<${Time} at=${row.run?.attempts?.at(-1)?.dispatch_time} />`} />
      <//>
      <${Card} title=${t('upcoming')} note=${html`<a href=${jobs('queue=WAITING')}>${t('all')}</a>`}>
        <${ShortList}
          rows=${lists.data?.waiting}
          emptyText=${t('upcoming.none')}
          cell=${(/** @type {Api<'StoredJob'>} */ row) => html`<${Time} at=${row.run?.due_time ?? row.next_time} />`} />
      <//>
      <${Card} title=${t('recent.failures')} note=${html`<a href=${jobs('queue=DEAD')}>${t('all')}</a>`}>
        <${ShortList}
          rows=${lists.data?.failed}
          emptyText=${t('recent.failures.none')}
          opensRun=${true}
          cell=${(/** @type {Api<'StoredJob'>} */ row) => html`<${StateBadge} state=${row.state} />`} />
      <//>
      <${Card} title=${t('menu.groups')} note=${html`<a href="/groups">${t('all')}</a>`}>
        <ul class="short-list">${data.groups.slice(0, 6).map(
          (group) => html`<li>
            <a href=${`/groups?open=${encodeURIComponent(group.name)}`}>${group.name}</a>
            <span class="muted">${t('slots')}</span><${UsageMeter} used=${group.counts.executing} total=${group.slots} /></li>`,
        )}</ul>
        ${!data.groups.length && html`<${EmptyState} title=${t('groups.none')} />`}<//>
    </div>`
}

/** The most schedules that a banner counts, and the most that it names. */
const [SCHEDULES_COUNTED_MAX, SCHEDULES_NAMED_MAX] = [20, 3]

/** Links to the schedules that need attention now, and to those that have failed since last night. @param {{group: string}} props */
function ScheduleBanners({ group }) {
  const { data } = usePolling(
    async (signal) => {
      const since = lastNight(now.peek()).from
      const query = { node_group: group, page_size: SCHEDULES_COUNTED_MAX + 1 }
      const [all, failed] = await Promise.all([
        read('/v1/schedules', query, signal),
        read('/v1/schedules', { ...query, failed_since_time: new Date(since).toISOString() }, signal),
      ])
      return {
        since,
        unhealthy: all.schedules.filter(({ health }) => health === 'FAILING' || health === 'OVERDUE'),
        failed: failed.schedules,
      }
    },
    [group],
    10_000,
  )
  if (!data) return null
  /** @param {'schedules.unhealthy' | 'schedules.failed'} title @param {Api<'ScheduleStatus'>[]} rows @param {string} [failed] */
  const banner = (title, rows, failed) =>
    rows.length > 0 &&
    html`<a class="banner ${failed ? 'warn' : 'bad'}" href=${`/schedules${queryString({ group, failed })}`}>
      <b>${t(title, { count: rows.length > SCHEDULES_COUNTED_MAX ? `${SCHEDULES_COUNTED_MAX}+` : rows.length })}</b> ${rows
        .slice(0, SCHEDULES_NAMED_MAX)
        .map(({ job }) => job.spec.task_id)
        .join(', ')}${rows.length > SCHEDULES_NAMED_MAX && ', …'}</a>`
  return html`${banner('schedules.unhealthy', data.unhealthy)}
    ${banner('schedules.failed', data.failed, toLocalInput(data.since))}`
}

/** @param {{rows?: Api<'StoredJob'>[], emptyText: string, opensRun?: boolean, cell: (row: Api<'StoredJob'>) => Content}} props */
const ShortList = ({ rows, emptyText, opensRun, cell }) =>
  !rows
    ? null
    : rows.length === 0
      ? html`<p class="none">${emptyText}</p>`
      : html`<ul class="short-list">
        ${rows.map(
          (row) =>
            html`<li>
              <a href=${opensRun && row.run ? runUrl(row.run.run_id) : `/jobs/${row.job_id}`}>${row.spec.task_id}</a>
              <span class="muted">${row.parent ? html`<${ChildTag} job=${row} />` : html`<${Schedule} spec=${row.spec} />`}</span>
              ${cell(row)}
            </li>`,
        )}
      </ul>`

/**
 * Charts finished runs and queue wait times from the per-minute statistics. The 5-minute range instead samples the counters every two
 * seconds while the page is open.
 * @param {{group: string, total: Record<string, number>}} props
 */
function RunCharts({ group, total }) {
  const samples = useRef(/** @type {{time: number, total: Record<string, number>}[]} */ ([]))
  // A new cluster has no per-minute statistics yet, so it defaults to the 5-minute range.
  const [isNewCluster, setIsNewCluster] = useState(false)
  const range = /** @type {keyof typeof RANGES} */ (
    queryParam('range') in RANGES ? queryParam('range') : isNewCluster ? 'live' : 'hour'
  )
  const step = range === 'live' ? 2000 : range === 'hour' ? 60_000 : 900_000
  const to = Math.ceil((now.value + 1) / step) * step
  const from = to - RANGES[range]
  const { data } = usePolling(
    async (signal) => {
      if (range === 'live') return null
      const response = await read(
        '/v1/series',
        {
          node_group: group,
          names: [...COUNTED, 'waitP50', 'waitP99'],
          from_time: new Date(from).toISOString(),
          step: `${step / 1000}s`,
        },
        signal,
      )
      setIsNewCluster(response.series[0].points.length < 3)
      return response
    },
    [range],
    10_000,
  )
  const slot = Math.floor(now.value / 2000)
  const last = samples.current.at(-1)
  if (!last || last.time !== slot) samples.current = [...samples.current, { time: slot, total }].slice(-LIVE_MS / 2000)
  const names = /** @type {Record<string, [string, string]>} */ (
    Object.fromEntries(COUNTED.map((name) => [name, [t(`finished.${name}`), name]]))
  )
  const lines =
    range === 'live'
      ? COUNTED.map((name) => ({
          label: names[name][0],
          colour: name,
          points: samples.current
            .slice(1)
            .map(
              (now, i) =>
                /** @type {[number, number]} */ ([
                  now.time * 2000,
                  Math.max(0, now.total[name] - samples.current[i].total[name]),
                ]),
            ),
        }))
      : linesOf(data, names)
  const waits = linesOf(data, { waitP50: [t('p50'), 'executing'], waitP99: [t('p99'), 'ready'] })
  const choice = html`<div class="segments" role="group" aria-label=${t('range')}>${Object.keys(RANGES).map(
    (name) =>
      html`<button
        type="button"
        aria-pressed=${range === name ? 'true' : 'false'}
        onClick=${() => setQuery({ range: name }, true)}>
        ${t(`range.${/** @type {keyof typeof RANGES} */ (name)}`)}
      </button>`,
  )}</div>`
  return html`<div class="columns charts">
    <${Card} title=${t('finished.runs')} note=${choice}>
      <${Chart} label=${t('finished.runs')} lines=${lines} from=${from} to=${to} step=${step} bars=${true} />
    <//>
    ${
      range !== 'live' &&
      html`<${Card} title=${t('queue.wait')}>
        <${Chart} label=${t('queue.wait')} lines=${waits} from=${from} to=${to} step=${step} unit="ms" />
      <//>`
    }
  </div>`
}
