// The Jobs page: all jobs or one queue, with filters, selection and export. The URL holds every filter.
import { useState } from 'preact/hooks'
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { isRestricted, queryParam, runUrl, setQuery, urlWith } from '../app/route.js'
import { number, toTimestamp } from '../app/format.js'
import { enumLabel, t } from '../app/i18n.js'
import {
  Card,
  ChildTag,
  EmptyState,
  Filter,
  GroupFilter,
  Heading,
  Icon,
  LoadError,
  StateBadge,
  Table,
  Tabs,
  Time,
} from '../components/common.js'
import { DisplayOption, MoreFilters, Pager, TaskTrackerFilter, useGroups } from '../components/list-controls.js'
import { SelectionBar, selectMatching, useSelection } from '../components/bulk-actions.js'
import { RowActions, suspendOrResume } from '../components/job-actions.js'
import { countJobs, formatCount, queueQuery } from '../components/job-counts.js'
import { download } from '../components/job-export.js'
import { findNextMatch } from '../components/continue-search.js'
import { errorLine } from '../components/error-line.js'
import { InputPreview, jobLabel, jobName } from '../components/job-name.js'
import { searchJobs, selectKept } from '../components/job-search.js'
import { errorDetails, notify } from '../components/notifications.js'
import { Ownership } from '../components/run-summary.js'
import { hasFailed, Resolution, RunTag } from '../components/run-timeline.js'
import { Schedule } from '../components/schedule.js'
import { HealthBadge, healthReason, isInProgress } from '../components/schedule-health.js'
import { waitReason } from '../components/wait-reason.js'
import { TimePresets, TimeRange } from '../components/time-filter.js'

const QUEUES = ['WAITING', 'RETRYING', 'READY', 'EXECUTING', 'CRON', 'REPEAT', 'SUSPENDED', 'FINISHED', 'DEAD']
/** The queues whose rows are runs rather than jobs. */
const RUN_QUEUES = new Set(['WAITING', 'RETRYING', 'READY', 'EXECUTING', 'FINISHED', 'DEAD'])
const FAILED_STATES = 'FAILED,DEAD'
const ACTIVE_STATES = ['WAITING', 'READY', 'EXECUTING', 'SUSPENDED']
const STATES = [...ACTIVE_STATES, 'SUCCEEDED', FAILED_STATES, 'SKIPPED', 'CANCELLED']
const TYPES = ['REAL_TIME', 'TRIGGER_TIME', 'CRON', 'REPEAT', 'ON_DEMAND']
const FILTERS = [
  'task',
  'input',
  'group',
  'kind',
  'state',
  'type',
  'owner',
  'tag',
  'tasktracker',
  'from',
  'to',
  'failures',
]
/** A search can read every job, so it is rarely repeated. */
const SEARCH_REFRESH_MS = 20_000
const GROUPED_MAX = 1000
/** This many job IDs keep a URL short enough for proxies. */
const HEALTH_BATCH = 200
/** The available page sizes. The first is the default. */
const PAGE_SIZES = [50, 100, 200, 500]

const stateOptions = () =>
  STATES.map((states) => [
    states,
    states === 'WAITING' ? t('jobs.waiting.or.healthy') : enumLabel('state', states.split(',')[0]),
  ])

/** Whether a tab can be sorted. Queues of runs have a fixed order, except for the executing queue. @param {string} queue */
const hasOrder = (queue) => !RUN_QUEUES.has(queue) || queue === 'EXECUTING'

/** Whether a tab shows this filter. A filter that is not shown does not apply. @param {string} queue @param {string} name */
const hasFilter = (queue, name) =>
  name === 'failures'
    ? queue === 'DEAD'
    : name === 'state'
      ? !queue || queue === 'FINISHED'
      : name !== 'type' || (queue !== 'CRON' && queue !== 'REPEAT')
/** @param {string} queue @param {string} name */
const filterValue = (queue, name) => (hasFilter(queue, name) ? queryParam(name) : '')

/** Whether the lists include the children of workflows. */
const showsChildren = () => Boolean(queryParam('children'))

/**
 * The bulk actions of a tab. Tabs of runs have no Delete, which would remove the whole job, and no Run now, which would use the job's
 * input instead of the run's.
 * @param {string} queue
 * @returns {import('../components/job-actions.js').ActionName[]}
 */
function actionsOf(queue) {
  if (queue === 'DEAD') return ['retry', 'dismiss']
  if (queue === 'FINISHED') return ['retry']
  if (queue === 'RETRYING') return ['suspend', 'cancel']
  if (queue === 'EXECUTING') return ['terminate', 'suspend', 'cancel']
  return RUN_QUEUES.has(queue) ? ['suspend', 'resume', 'cancel'] : ['suspend', 'resume', 'trigger', 'cancel', 'delete']
}

/**
 * The actions of one row.
 * @param {string} queue
 * @param {Api<'StoredJob'>} row
 * @returns {import('../components/job-actions.js').ActionName[]}
 */
function rowActionsOf(queue, row) {
  // A finished child runs again only through its workflow.
  if (row.parent && row.end_time) return []
  // Resuming a child can grant an approval, whose details only its page shows.
  if (row.parent && row.state === 'SUSPENDED') return []
  if (queue === 'DEAD') return ['dismiss']
  if (queue === 'FINISHED') return []
  if (needsAdvice(row)) return row.end_time ? [] : [suspendOrResume(row)]
  if (queue === 'EXECUTING') return ['terminate']
  if (row.end_time) return ['trigger']
  return RUN_QUEUES.has(queue) ? [suspendOrResume(row)] : ['trigger', suspendOrResume(row)]
}

/** Lists have no advice, so a row leaves it to the run's page whether failed work should run again. @param {Api<'StoredJob'>} row */
const needsAdvice = ({ run }) => hasFailed(run) || run?.outcome_unknown

/** @param {Api<'StoredJob'>} row */
const errorOf = ({ run }) => errorLine(run) || errorLine(run?.attempts?.at(-1))

/**
 * The API lists a failing schedule in one of the active states, but its label is Failed. Two filters therefore also check each row.
 * @param {string} queue @returns {import('../components/job-search.js').RowFilter | undefined}
 */
function labelFilter(queue) {
  const state = queryParam('state')
  if (queue || (state !== FAILED_STATES && state !== 'WAITING')) return undefined
  return async (rows, signal) => {
    const health = await readHealth(rows, signal)
    const isFailed = (/** @type {Api<'StoredJob'>} */ row) =>
      !ACTIVE_STATES.includes(row.state) || health.get(row.job_id)?.health === 'FAILING'
    return rows.filter((row) => isFailed(row) === (state === FAILED_STATES))
  }
}

function filter(queue = queryParam('queue')) {
  const timeField =
    queue === 'FINISHED' || queue === 'DEAD'
      ? 'end_time'
      : ['WAITING', 'RETRYING', 'READY'].includes(queue)
        ? 'due_time'
        : 'create_time'
  const suspended = queue === 'SUSPENDED'
  const type = filterValue(queue, 'type')
  const states = filterValue(queue, 'state').split(',').filter(Boolean)
  if (!queue && queryParam('state') === FAILED_STATES) states.push(...ACTIVE_STATES)
  return {
    ...queueQuery(suspended ? '' : queue),
    failure_group: filterValue(queue, 'failures'),
    search: queryParam('task'),
    input_contains: queryParam('input'),
    owner: queryParam('owner'),
    tags: queryParam('tag') ? [queryParam('tag')] : [],
    node_group: queryParam('group'),
    kind: queryParam('kind'),
    states: suspended ? [queue] : states,
    job_type: type === 'ON_DEMAND' ? 'REPEAT' : type,
    on_demand: type === 'ON_DEMAND' ? true : [type, queue].includes('REPEAT') ? false : undefined,
    tasktracker: queryParam('tasktracker'),
    // A workflow itself never waits for a retry, so its steps stand for it.
    top_level_only: showsChildren() || queue === 'RETRYING' ? undefined : true,
    [`${timeField}.from_time`]: toTimestamp(queryParam('from')),
    [`${timeField}.to_time`]: toTimestamp(queryParam('to')),
    newest_first: hasOrder(queue) && queryParam('order') !== 'oldest' ? true : undefined,
  }
}

/**
 * Reads the health of the active periodic jobs among the rows, because a job's state does not say whether its schedule works.
 * @param {Api<'StoredJob'>[]} rows @param {AbortSignal} [signal] @returns {Promise<Map<string, Api<'ScheduleStatus'>>>}
 */
async function readHealth(rows, signal) {
  const ids = rows
    .filter(({ spec, end_time }) => (spec.cron || spec.repeat || spec.on_demand) && !end_time)
    .map(({ job_id }) => job_id)
  const health = new Map()
  for (let start = 0; start < ids.length; start += HEALTH_BATCH) {
    const query = {
      job_ids: ids.slice(start, start + HEALTH_BATCH),
      node_group: queryParam('group'),
      page_size: HEALTH_BATCH,
    }
    for (const schedule of (await read('/v1/schedules', query, signal)).schedules)
      health.set(schedule.job.job_id, schedule)
  }
  return health
}

/**
 * A schedule has its health, as on the Schedules page, and the state of its run in progress.
 * @param {Api<'ScheduleStatus'>} schedule @param {Api<'NodeGroup'>[]} groups
 */
const scheduleState = (schedule, groups) =>
  html`<span title=${healthReason(schedule, groups) || waitReason(schedule.job)}><${HealthBadge} schedule=${schedule} /></span>
    ${isInProgress(schedule.job.run) && html`<p><${StateBadge} state=${schedule.job.run.state} /></p>`}`

/** Further typing aborts the request before it is sent. @param {AbortSignal} signal */
async function debounce(signal) {
  await new Promise((resolve) => setTimeout(resolve, 120))
  signal.throwIfAborted()
}

export default function Jobs() {
  const [found, setFound] = useState(0)
  const queue = queryParam('queue')
  const byError = queue === 'DEAD' && queryParam('by') === 'error'
  const query = {
    ...filter(),
    page_size: byError ? GROUPED_MAX : Number(queryParam('rows')) || PAGE_SIZES[0],
    page_token: byError ? '' : queryParam('page'),
  }
  const keep = labelFilter(queue)
  const isSearch = Boolean(query.input_contains || keep)
  const view = JSON.stringify(query)
  const { data: latest, error } = usePolling(
    async (signal) => {
      if (query.input_contains) await debounce(signal)
      const page = await searchJobs(query, keep, signal)
      return { ...page, health: await readHealth(RUN_QUEUES.has(queue) ? [] : page.jobs, signal), tab: queue, view }
    },
    [view],
    isSearch ? SEARCH_REFRESH_MS : byError ? 10_000 : 2000,
  )
  // While a filter is typed the previous rows stay. Those of another tab do not, and a search, which can take long, shows none.
  const data = latest?.tab === queue && (!isSearch || latest.view === view) ? latest : undefined
  const [selected, setSelected, matching] = useSelection(view, data?.view)
  const groups = useGroups(5000)
  const counts = usePolling(
    async (signal) => {
      // Counting would repeat a search by input for every tab.
      if (query.input_contains) return undefined
      await debounce(signal)
      return Object.fromEntries(
        await Promise.all(QUEUES.map(async (item) => [item, await countJobs(filter(item), signal)])),
      )
    },
    [JSON.stringify(filter('')), queryParam('failures')],
    5000,
  ).data
  /** @param {Api<'StoredJob'>} row */
  const keyOf = (row) => (RUN_QUEUES.has(queue) && row.run ? row.run.run_id : row.job_id)
  const rows = data?.jobs ?? []
  const more = Boolean(data?.next_page_token) || Boolean(queryParam('page'))
  const filtered = FILTERS.some((name) => filterValue(queue, name) && !(name === 'group' && isRestricted()))
  // The node groups' counters apply only if no other filter is set.
  const countedGroups = FILTERS.some((name) => name !== 'group' && queryParam(name))
    ? []
    : groups.filter((group) => !queryParam('group') || group.name === queryParam('group'))
  /** The counter of waiting runs includes children. @param {string} tab */
  const countedGroupsOf = (tab) => (tab === 'WAITING' && !showsChildren() ? [] : countedGroups)

  /** @param {() => Promise<void>} task */
  const withProgress = async (task) => {
    await task().catch((error) => notify('bad', errorDetails(error)))
    setFound(0)
  }
  const selectAll = () =>
    withProgress(async () => {
      const matching = filter()
      if (keep) return setSelected(new Set(await selectKept(matching, keep, setFound)))
      const { ids, more } = await selectMatching(matching)
      setSelected(new Set(ids), more ? matching : undefined)
    })
  const continueSearch = () =>
    withProgress(() =>
      findNextMatch('/v1/jobs', query, data?.next_page_token, ({ jobs }) => keep?.(jobs) ?? jobs, setFound),
    )
  const exportRows = () => withProgress(() => download(filter(), setFound, keep))
  const ended = queue === 'FINISHED' || queue === 'DEAD'
  const scope = { ...(RUN_QUEUES.has(queue) && queueQuery(queue)), node_group: queryParam('group') }

  const columns = [
    {
      label: t('name'),
      class: 'main-cell',
      cell: (/** @type {Api<'StoredJob'>} */ row) =>
        html`<a
          class="row"
          href=${RUN_QUEUES.has(queue) && row.run ? runUrl(row.run.run_id) : `/jobs/${row.job_id}`}>
          ${jobName(row)}
        </a> <${ChildTag} job=${row} />
          <span class="muted id">${keyOf(row)}</span>
          <${InputPreview} of=${row} />
          <${Ownership} spec=${row.spec} />`,
    },
    {
      label: t('state'),
      cell: (/** @type {Api<'StoredJob'>} */ row) => {
        const schedule = data?.health.get(row.job_id)
        if (schedule) return scheduleState(schedule, groups)
        return html`<${StateBadge} state=${row.state} note=${waitReason(row)} />
          <${RunTag} run=${row.run} />
          ${ended && html` <${Resolution} run=${row.run} />`}`
      },
    },
    {
      label: t('group'),
      cell: (/** @type {Api<'StoredJob'>} */ row) =>
        html`<a href=${urlWith({ group: row.spec.node_group, page: undefined })}>${row.spec.node_group}</a>`,
    },
    { label: t('kind'), class: 'secondary', cell: (/** @type {Api<'StoredJob'>} */ row) => row.spec.kind },
    { label: t('schedule'), cell: (/** @type {Api<'StoredJob'>} */ row) => html`<${Schedule} spec=${row.spec} />` },
    !ended &&
      queue !== 'EXECUTING' && {
        label: t('next.run'),
        class: 'time',
        cell: (/** @type {Api<'StoredJob'>} */ row) =>
          html`<${Time} at=${row.run?.state === 'WAITING' || row.run?.state === 'READY' ? row.run.due_time : row.next_time} />`,
      },
    queue === 'EXECUTING' && {
      label: t('started'),
      class: 'time',
      cell: (/** @type {Api<'StoredJob'>} */ row) => html`<${Time} at=${row.run?.attempts?.at(-1)?.dispatch_time} />`,
    },
    !['WAITING', 'RETRYING', 'READY'].includes(queue) && {
      label: t('tasktracker'),
      class: 'secondary',
      cell: (/** @type {Api<'StoredJob'>} */ row) => row.run?.attempts?.at(-1)?.tasktracker ?? '',
    },
    (ended || !queue) && {
      label: t('finished.at'),
      class: 'time',
      cell: (/** @type {Api<'StoredJob'>} */ row) => html`<${Time} at=${row.run?.end_time ?? row.end_time} />`,
    },
    queue === 'RETRYING' && {
      label: t('retries'),
      class: 'number',
      cell: (/** @type {Api<'StoredJob'>} */ { run, spec }) => `${run.retries ?? 0}/${spec.retry?.retries_max ?? 0}`,
    },
    (ended || queue === 'RETRYING') && {
      label: t('error'),
      class: 'error',
      cell: (/** @type {Api<'StoredJob'>} */ row) =>
        errorOf(row) && html`<span title=${errorOf(row)}>${errorOf(row).slice(0, 120)}</span>`,
    },
    {
      label: '',
      class: 'end row-actions',
      cell: (/** @type {Api<'StoredJob'>} */ row) =>
        html`${
          needsAdvice(row) &&
          html`<a class="button" href=${runUrl(row.run.run_id)} aria-label=${`${t('details')} ${jobLabel(row)}`}>
          ${t('details')}
        </a>`
        }<${RowActions}
          names=${rowActionsOf(queue, row)}
          id=${keyOf(row)}
          label=${row.parent ? `${jobName(row)} · ${row.parent.step}` : jobLabel(row)}
          job=${row} />`,
    },
  ]
  return html`
    <${Heading} title=${t('menu.jobs')}>
      ${
        rows.length > 0 &&
        html`<button type="button" disabled=${found > 0} onClick=${exportRows}>
          ${found ? t('found', { count: number(found) }) : t('export')}
        </button>`
      }
      <a class="button primary" href="/jobs/new"><${Icon} name="plus" />${t('menu.new')}</a>
    <//>
    <${Tabs} label=${t('queues')} name="queue" items=${[
      { value: '', text: t('all') },
      ...QUEUES.map((value) => ({
        value,
        text: enumLabel('queue', value),
        count: counts?.[value].rows ? formatCount(counts[value], countedGroupsOf(value), value) : undefined,
      })),
    ]} />
    <form class="filters" onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}>
      <${Filter} name="task" label=${t('search.jobs')} placeholder=${t('search.jobs.hint')} />
      <${Filter} name="input" label=${t('search.input')} />
      <${GroupFilter} groups=${groups.map((group) => group.name)} />
      <${Filter} name="kind" label=${t('kind')} />
      ${hasFilter(queue, 'state') && html`<${Filter} name="state" label=${t('state')} options=${stateOptions()} />`}
      ${
        hasFilter(queue, 'type') &&
        html`<${Filter} name="type" label=${t('type')} options=${TYPES.map((type) => [type, enumLabel('type', type)])} />`
      }
      ${queue !== 'WAITING' && queue !== 'RETRYING' && html`<${TimePresets} />`}
      <label class="check">
        <input
          type="checkbox"
          checked=${showsChildren() || queue === 'RETRYING'}
          disabled=${queue === 'RETRYING'}
          onChange=${(/** @type {ControlEvent} */ event) =>
            setQuery({ children: event.target.checked ? 1 : undefined, page: undefined })} /> ${t('jobs.children')}
      </label>
      <${MoreFilters} filters=${['owner', 'tag', 'tasktracker', 'from', 'to']} options=${['order', 'rows']}>
        <${Filter} name="owner" label=${t('owner')} />
        <${Filter} name="tag" label=${t('tag')} />
        <${TaskTrackerFilter} />
        <${TimeRange} />
        ${
          hasOrder(queue) &&
          html`<${DisplayOption}
            name="order"
            label=${t('order')}
            options=${[['', t('order.newest')], ['oldest', t('order.oldest')]]} />`
        }
        <${DisplayOption}
          name="rows"
          label=${t('page.size')}
          options=${PAGE_SIZES.map((rows, at) => [at ? String(rows) : '', String(rows)])} />
      <//>
      ${
        filtered &&
        html`<a href=${urlWith({ ...Object.fromEntries(FILTERS.map((name) => [name, undefined])), page: undefined })}>
          ${t('clear')}
        </a>`
      }
      ${
        queue === 'DEAD' &&
        html`<a href=${urlWith({ by: byError ? undefined : 'error', page: undefined })}>${t(byError ? 'by.run' : 'by.error')}</a>`
      }
    </form>
    <${LoadError} error=${error} stale=${Boolean(data)} />
    ${
      selected.size > 0 &&
      html`<${SelectionBar} selected=${selected} matching=${matching} scope=${scope} names=${actionsOf(queue)} onClear=${() => setSelected(new Set())}>
        ${
          more &&
          rows.every((row) => selected.has(keyOf(row))) &&
          html`<button type="button" onClick=${selectAll}>
            ${
              found
                ? t('found', { count: number(found) })
                : t('select.matching', { count: data?.total ? number(data.total) : '' })
            }
          </button>`
        }
      <//>`
    }
    ${isSearch && !data && !error && html`<p class="loading" role="status">${t('searching')}</p>`}
    ${
      data &&
      !rows.length &&
      html`<${Card}>
        <${EmptyState} title=${t(data.next_page_token ? 'no.results.yet' : filtered || more ? 'no.results' : 'jobs.none')}>
          ${
            data.next_page_token &&
            html`<button type="button" class="primary" disabled=${found > 0} onClick=${continueSearch}>
              ${t(found ? 'searching' : 'search.continue')}
            </button>`
          }
          ${
            queryParam('task') &&
            html`<a class="button" href=${urlWith({ task: undefined, input: queryParam('task'), page: undefined })}>
              ${t('search.input.for', { text: queryParam('task') })}
            </a>`
          }
          ${!queue && !filtered && !more && html`<a class="button primary" href="/jobs/new">${t('menu.new')}</a>`}<//><//>`
    }
    ${
      rows.length > 0 &&
      (byError
        ? html`<${ErrorGroups} rows=${rows} selected=${selected} onSelect=${setSelected} />`
        : html`<${Card}>
          <${Table}
            label=${t('menu.jobs')}
            columns=${columns}
            rows=${rows}
            keyOf=${keyOf}
            selected=${selected}
            onSelect=${setSelected} />
        <//>`)
    }
    ${data && !byError && html`<${Pager} next=${data.next_page_token} total=${data.total} rows=${rows.length} />`}`
}

/**
 * One row for each of the server's failure groups. As in the Overview, unknown outcomes have rows of their own.
 * @param {{rows: Api<'StoredJob'>[], selected: Set<string>, onSelect: (keys: Set<string>) => void}} props
 */
function ErrorGroups({ rows, selected, onSelect }) {
  /** @type {Map<string, {key: string, error: string, newest: Api<'StoredJob'>, runs: string[], first: string}>} */
  const groups = new Map()
  for (const row of rows) {
    const { failure_group, outcome_unknown, run_id, end_time } = row.run
    const key = `${failure_group} ${Boolean(outcome_unknown)}`
    const group = groups.get(key) ?? { key, error: errorOf(row), newest: row, runs: [], first: '' }
    group.runs.push(run_id)
    group.first = end_time
    groups.set(key, group)
  }
  const sorted = [...groups.values()].sort((a, b) => b.runs.length - a.runs.length)
  const columns = [
    {
      label: t('runs'),
      class: 'number',
      cell: (/** @type {(typeof sorted)[number]} */ row) => number(row.runs.length),
    },
    {
      label: t('error'),
      class: 'main-cell error',
      cell: (/** @type {(typeof sorted)[number]} */ row) =>
        html`${row.error || t('error.none')} <${RunTag} run=${row.newest.run} />`,
    },
    {
      label: t('name'),
      cell: (/** @type {(typeof sorted)[number]} */ { newest, newest: { spec, run }, runs }) =>
        html`<a href=${urlWith({ failures: run.failure_group, by: undefined })}>
          ${runs.length > 1 && !spec.cron && !spec.repeat && !spec.on_demand ? spec.kind : jobName(newest)}
        </a>`,
    },
    { label: t('group'), cell: (/** @type {(typeof sorted)[number]} */ row) => row.newest.spec.node_group },
    {
      label: t('first.seen'),
      class: 'time',
      cell: (/** @type {(typeof sorted)[number]} */ row) => html`<${Time}
        at=${row.first} />`,
    },
    {
      label: t('last.seen'),
      class: 'time',
      cell: (/** @type {(typeof sorted)[number]} */ row) => html`<${Time}
        at=${row.newest.run.end_time} />`,
    },
    {
      label: '',
      cell: (/** @type {(typeof sorted)[number]} */ row) =>
        html`<button type="button" onClick=${() => onSelect(new Set([...selected, ...row.runs]))}>${t('select')}</button>`,
    },
  ]
  return html`<${Card}
    title=${t('by.error')}
    note=${rows.length === GROUPED_MAX ? t('newest', { count: number(GROUPED_MAX) }) : ''}>
    <${Table}
      label=${t('by.error')}
      columns=${columns}
      rows=${sorted}
      keyOf=${(/** @type {(typeof sorted)[number]} */ row) => row.key} />
  <//>`
}
