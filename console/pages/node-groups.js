// The Node groups page: each group's queue, TaskTrackers and latencies, with buttons to pause, resume or delete it.
import { encodeSegment, read, write } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { queryParam } from '../app/route.js'
import { duration, number, parseDuration } from '../app/format.js'
import { enumLabel, t } from '../app/i18n.js'
import {
  Card,
  EmptyState,
  Heading,
  LoadError,
  OptionalGroupFilter,
  Properties,
  Table,
  UsageMeter,
} from '../components/common.js'
import { Button } from '../components/permissions.js'
import { confirm, perform } from '../components/notifications.js'
import { pauseAllGroups, pauseGroup, resumeAllGroups, resumeGroup } from '../components/pause-actions.js'
import { pauseText } from '../components/wait-reason.js'

/** @typedef {Api<'NodeGroup'> & {stats: Partial<Api<'GroupStats'>>}} Group */

/** @param {{group: Group}} props */
function PauseButton({ group }) {
  const { name, paused } = group
  return html`<${Button}
    needs="OPERATE"
    class=${paused ? 'primary' : ''}
    onClick=${() => (paused ? resumeGroup(name) : pauseGroup(name))}
    aria-label=${`${t(paused ? 'resume' : 'pause')} ${name}`}>
    ${t(paused ? 'resume' : 'pause')}
  <//>`
}

/** @param {Api<'Hold'>} hold */
const describePause = (hold) => [hold.all_groups && t('pause.all.with'), pauseText(hold)].filter(Boolean).join(' · ')

/** A failed read is not reported, because pausing all groups a second time does no harm. */
function PauseAllButton() {
  const { data } = usePolling((signal) => read('/v1/pauses', { jobs_max: 1 }, signal), [], 5000)
  const click = () => (data?.all_groups ? resumeAllGroups(Boolean(data.all_alarms)) : pauseAllGroups())
  return html`<${Button} needs="OPERATE" clusterWide=${true} onClick=${click}>${t(data?.all_groups ? 'resume.all' : 'pause.all')}<//>`
}

/** @param {{quantiles?: Api<'Quantiles'>}} props */
const Median = ({ quantiles }) =>
  quantiles?.count
    ? html`<span title=${t('quantiles', { p90: quantiles.p90, p99: quantiles.p99, count: quantiles.count })}>
      ${duration(parseDuration(quantiles.p50))}
    </span>`
    : html`<span class="muted">–</span>`

export default function NodeGroups() {
  const node_group = queryParam('group')
  const { data, error } = usePolling(
    async (signal) => {
      const [groups, stats] = await Promise.all([
        read('/v1/groups', { node_group }, signal),
        read('/v1/stats', { node_group }, signal),
      ])
      const statsByGroup = new Map(stats.groups.map((item) => [item.node_group, item]))
      return groups.node_groups.map((group) => ({
        ...group,
        stats: statsByGroup.get(group.name) ?? {},
      }))
    },
    [node_group],
  )
  /** @param {string} queue @param {(group: Group) => number} count */
  const countLink = (queue, count) => (/** @type {Group} */ group) =>
    html`<a href=${`/jobs?queue=${queue}&children=1&group=${encodeURIComponent(group.name)}`}>${number(count(group))}</a>`
  const columns = [
    {
      label: t('group'),
      class: 'main-cell',
      by: (/** @type {Group} */ group) => group.name,
      cell: (/** @type {Group} */ group) =>
        html`<a class="row" href=${`/jobs?group=${encodeURIComponent(group.name)}`}>${group.name}</a>
          ${group.paused && html` <span class="state suspended">${t('paused')}</span>`}
          ${group.paused && html`<p class="muted pause-note">${describePause(group.paused)}</p>`}`,
    },
    {
      label: t('tasktrackers'),
      cell: (/** @type {Group} */ group) =>
        html`<a href=${`/tasktrackers?group=${encodeURIComponent(group.name)}`}>${group.tasktrackers_online}</a>
          ${
            group.tasktrackers_offline > 0 &&
            html` <span class="muted">${t('offline.count', { count: group.tasktrackers_offline })}</span>`
          }`,
    },
    {
      label: t('slots'),
      by: (/** @type {Group} */ group) => group.counts.executing / (group.slots || 1),
      cell: (/** @type {Group} */ group) => html`<${UsageMeter} used=${group.counts.executing} total=${group.slots} />`,
    },
    {
      label: enumLabel('state', 'READY'),
      class: 'number',
      by: (/** @type {Group} */ group) => group.counts.ready,
      cell: countLink('READY', (group) => group.counts.ready),
    },
    {
      label: enumLabel('state', 'WAITING'),
      class: 'number',
      by: (/** @type {Group} */ group) => group.counts.waiting,
      cell: countLink('WAITING', (group) => group.counts.waiting),
    },
    {
      label: t('oldest.ready'),
      class: 'number',
      by: (/** @type {Group} */ group) => parseDuration(group.stats.oldest_ready),
      cell: (/** @type {Group} */ group) =>
        group.stats.oldest_ready
          ? duration(parseDuration(group.stats.oldest_ready))
          : html`<span class="muted">–</span>`,
    },
    {
      label: t('wait.p50'),
      class: 'number',
      cell: (/** @type {Group} */ group) => html`<${Median} quantiles=${group.stats.wait} />`,
    },
    {
      label: t('duration.p50'),
      class: 'number',
      cell: (/** @type {Group} */ group) => html`<${Median} quantiles=${group.stats.run} />`,
    },
    { label: '', class: 'end', cell: (/** @type {Group} */ group) => html`<${PauseButton} group=${group} />` },
  ]
  return html`<${Heading} title=${t('menu.groups')} about=${t('groups.about')}><${PauseAllButton} /><//>
    <${OptionalGroupFilter} />
    <${LoadError} error=${error} stale=${Boolean(data)} />
    ${
      data &&
      (data.length
        ? html`<${Card}>
          <${Table}
            label=${t('menu.groups')}
            columns=${columns}
            rows=${data}
            keyOf=${(/** @type {Group} */ group) => group.name}
            renderDetails=${(/** @type {Group} */ group) => html`<${GroupDetails} group=${group} />`} />
        <//>`
        : html`<${Card}><${EmptyState} title=${t('groups.none')}>${t('groups.none.hint')}<//><//>`)
    }`
}

/** @param {{group: Group}} props */
function GroupDetails({ group }) {
  const { counts, stats, name } = group
  const remove = async () => {
    const confirmed = await confirm({
      title: t('group.delete.title', { name }),
      text: t('group.delete.text'),
      action: t('group.delete'),
      destructive: true,
    })
    if (confirmed)
      perform(
        `${t('group.delete')} ${name}`,
        () => write(`/v1/groups/${encodeSegment(name)}`, undefined, 'DELETE'),
        () => ({ tone: 'good', text: t('group.deleted', { name }) }),
      )
  }
  return html`<${Properties} items=${[
    .../** @type {const} */ ([
      'submitted',
      'dispatched',
      'succeeded',
      'failed',
      'dead',
      'cancelled',
      'skipped',
      'retried',
      'reclaimed',
    ]).map((key) => [enumLabel('counter', key), number(counts[key])]),
    [enumLabel('counter', 'later'), stats.exe_later && number(stats.exe_later)],
    [enumLabel('counter', 'exception'), stats.exe_exception && number(stats.exe_exception)],
  ]} />
    <p class="actions">
      <a class="button" href=${`/monitor?name=${encodeURIComponent(name)}`}>
        ${t('menu.monitor')}
      </a> <${Button} needs="OPERATE" class="danger-text" onClick=${remove}>
        ${t('group.delete')}
      <//>
    </p>`
}
