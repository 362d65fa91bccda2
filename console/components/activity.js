// The counts and charts below the overview's list. Each count links to the matching list.
import { queryString, read } from '../app/api.js'
import { html } from '../app/html.js'
import { now, usePolling } from '../app/live.js'
import { isRestricted, queryParam, setQuery } from '../app/route.js'
import { compact, duration, parseDuration } from '../app/format.js'
import { t } from '../app/i18n.js'
import { Chart, linesOf } from './chart.js'
import { Card, EmptyState, LoadError, OptionalGroupFilter } from './common.js'
import { countJobs, formatCount, queueQuery } from './job-counts.js'

const RANGES = { hour: { span: 3_600_000, step: 60_000 }, day: { span: 86_400_000, step: 900_000 } }
const CHARTED = /** @type {const} */ (['succeeded', 'failed', 'dead', 'skipped'])
const CHART_HEIGHT = 100
/**
 * The queues that are counted through their lists, because the node groups' counters differ from them: the lists include upcoming
 * occurrences, and only those finished runs that are still retained.
 */
const LISTED = ['RETRYING', 'WAITING', 'CRON', 'REPEAT', 'DEAD']

export function Activity() {
  const node_group = queryParam('group')
  const { data, error } = usePolling(
    async (signal) => {
      const [groups, stats] = await Promise.all([
        read('/v1/groups', { node_group }, signal),
        read('/v1/stats', { node_group }, signal),
      ])
      return { groups: groups.node_groups, stats: stats.groups }
    },
    [node_group],
  )
  const counts = usePolling(
    async (signal) =>
      Object.fromEntries(
        await Promise.all(
          LISTED.map(async (queue) => [queue, await countJobs({ ...queueQuery(queue), node_group }, signal)]),
        ),
      ),
    [node_group],
    5000,
  ).data
  const filter = isRestricted() && html`<${OptionalGroupFilter} />`
  if (!data) return html`${filter}<${LoadError} error=${error} />`

  /** @param {(counts: Api<'JobCounts'>, group: Api<'NodeGroup'>) => number} part */
  const sum = (part) => data.groups.reduce((all, group) => all + part(group.counts, group), 0)
  const oldest = Math.max(0, ...data.stats.map((group) => parseDuration(group.oldest_ready)))
  // The counts include the children of workflows, so the lists that they link to do too.
  const jobs = (/** @type {string} */ queue, state = '') =>
    `/jobs${queryString({ queue, state, children: 1, group: node_group })}`
  const listed = (/** @type {string} */ queue) => (counts ? formatCount(counts[queue], data.groups, queue) : '–')
  const tiles = /** @type {[import('../app/i18n.js').MessageKey, string, string, string?][]} */ ([
    ['count.executing', compact(sum((c) => c.executing)), jobs('EXECUTING')],
    [
      'count.ready',
      compact(sum((c) => c.ready)),
      jobs('READY'),
      oldest ? t('oldest', { duration: duration(oldest) }) : '',
    ],
    ['count.retrying', listed('RETRYING'), jobs('RETRYING')],
    ['count.waiting', listed('WAITING'), jobs('WAITING')],
    ['count.crons', listed('CRON'), jobs('CRON')],
    ['count.repeats', listed('REPEAT'), jobs('REPEAT')],
    ['count.succeeded', compact(sum((c) => c.succeeded)), jobs('FINISHED', 'SUCCEEDED'), t('all.time')],
    ['count.failed', compact(sum((c) => c.failed + c.dead)), jobs('FINISHED', 'FAILED,DEAD'), t('all.time')],
    ['count.dead', listed('DEAD'), jobs('DEAD')],
  ])
  return html`${filter}
    <${LoadError} error=${error} stale=${true} />
    ${
      !sum((counts) => counts.submitted) &&
      html`<${Card}>
        <${EmptyState} title=${t(node_group ? 'empty.group' : 'empty.cluster', { name: node_group })}>
          <p>${t('empty.hint')}</p>
          <a class="button primary" href="/jobs/new">${t('menu.new')}</a>
        <//>
      <//>`
    }
    <p class="about">
      ${t('overview.about', { groups: data.groups.length, online: sum((_, group) => group.tasktrackers_online) })}
    </p>
    <ul class="tiles">
      ${tiles.map(
        ([key, value, url, note]) =>
          html`<li>
            <a href=${url} class=${key === 'count.repeats' ? 'crons' : key.slice(6)}>
              <span>${t(key)}</span>
              <strong>${value}</strong>
              <small>${note}</small>
            </a>
          </li>`,
      )}
    </ul>
    <${RunCharts} key=${node_group} group=${node_group} />`
}

/** Charts finished runs and queue wait times from the per-minute statistics. @param {{group: string}} props */
function RunCharts({ group }) {
  const range = queryParam('range') === 'day' ? 'day' : 'hour'
  const { span, step } = RANGES[range]
  const to = Math.ceil((now.value + 1) / step) * step
  const { data, error } = usePolling(
    (signal) =>
      read(
        '/v1/series',
        {
          node_group: group,
          names: [...CHARTED, 'waitP50', 'waitP99'],
          from_time: new Date(to - span).toISOString(),
          step: `${step / 1000}s`,
        },
        signal,
      ),
    [range, to],
    10_000,
  )
  /** @param {string} label @param {Parameters<typeof linesOf>[1]} styles @param {{bars?: boolean, unit?: string}} options */
  const chart = (label, styles, options) =>
    error
      ? html`<${LoadError} error=${error} />`
      : data?.series[0].points.length
        ? html`<${Chart}
          label=${label}
          lines=${linesOf(data, styles)}
          ...${{ from: to - span, to, step, height: CHART_HEIGHT, ...options }} />`
        : data && html`<p class="none">${t('monitor.none.hint')}</p>`
  const choice = html`<div class="segments" role="group" aria-label=${t('range')}>${
    /** @type {const} */ (['hour', 'day']).map(
      (name) =>
        html`<button type="button" aria-pressed=${range === name ? 'true' : 'false'} onClick=${() => setQuery({ range: name }, true)}>
          ${t(`range.${name}`)}
        </button>`,
    )
  }</div>`
  return html`<div class="columns charts">
    <${Card} title=${t('finished.runs')} note=${choice}>
      ${chart(t('finished.runs'), Object.fromEntries(CHARTED.map((name) => [name, [t(`finished.${name}`), name]])), { bars: true })}
    <//>
    <${Card} title=${t('queue.wait')}>
      ${chart(t('queue.wait'), { waitP50: [t('p50'), 'executing'], waitP99: [t('p99'), 'ready'] }, { unit: 'ms' })}
    <//>
  </div>`
}
