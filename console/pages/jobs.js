// All jobs, or one of the queues, with every filter in the address.
import { useLayoutEffect, useState } from 'preact/hooks'
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { useLive } from '../app/live.js'
import { asked, changed, isNarrow } from '../app/route.js'
import { instant, number } from '../app/format.js'
import { t, term } from '../app/i18n.js'
import { Card, Choice, Empty, Filter, GroupFilter, Heading, Icon, MoreFilters, Pager, State, Table, Tabs, Time, Trouble, useGroups } from '../components/common.js'
import { Picked, select } from '../components/bulk-actions.js'
import { count, counted } from '../components/job-counts.js'
import { download } from '../components/job-export.js'
import { lookFurther } from '../components/continue-search.js'
import { explained, say } from '../components/notifications.js'
import { Resolution } from '../components/run-timeline.js'
import { Schedule, whyWaits } from '../components/schedule.js'

const QUEUES = ['WAITING', 'READY', 'EXECUTING', 'CRON', 'REPEAT', 'SUSPENDED', 'FINISHED', 'DEAD']
/** In these a row is a run. */
const OF_RUNS = new Set(['WAITING', 'READY', 'EXECUTING', 'FINISHED', 'DEAD'])
const STATES = ['WAITING', 'READY', 'EXECUTING', 'SUSPENDED', 'SUCCEEDED', 'FAILED', 'DEAD', 'SKIPPED', 'CANCELLED']
const TYPES = ['REAL_TIME', 'TRIGGER_TIME', 'CRON', 'REPEAT']
const FILTERS = ['task', 'group', 'kind', 'state', 'type', 'tasktracker', 'from', 'to']
const GROUPED_MAX = 1000
/** Rows of a page; the first is what one gets who does not choose. */
const ROWS = [50, 100, 200, 500]

/** Queues of runs have their own order, but for what executes. @param {string} queue */
const hasOrder = (queue) => !OF_RUNS.has(queue) || queue === 'EXECUTING'

/** Whether a tab shows this filter. A filter that is not shown does not apply. @param {string} queue @param {string} name */
const offers = (queue, name) => (name === 'state' ? !queue || queue === 'FINISHED' : name !== 'type' || (queue !== 'CRON' && queue !== 'REPEAT'))
/** @param {string} queue @param {string} name */
const applied = (queue, name) => (offers(queue, name) ? asked(name) : '')

/** The bulk actions of a tab. Tabs of runs have no Delete, which would remove the whole job. @param {string} queue @returns {import('../components/job-actions.js').Name[]} */
function actionsOf(queue) {
  if (queue === 'DEAD') return ['retry', 'dismiss']
  if (queue === 'FINISHED') return ['retry', 'trigger']
  if (queue === 'EXECUTING') return ['terminate', 'suspend', 'cancel']
  return OF_RUNS.has(queue) ? ['suspend', 'resume', 'trigger', 'cancel'] : ['suspend', 'resume', 'trigger', 'cancel', 'delete']
}

/**
 * The selection of one view: tab, filters and page. It is empty in any other view, and after a return to this one.
 * @param {string} view @param {string} [loaded] the view whose rows are on the screen, which lags while the next one loads
 * @returns {[Set<string>, (keys: Set<string>) => void]}
 */
function useSelection(view, loaded) {
  const [selection, set] = useState(/** @type {{view?: string, keys: Set<string>} | null} */ (null))
  useLayoutEffect(() => set(null), [view])
  return [selection?.view === view ? selection.keys : new Set(), (keys) => set({ view: loaded, keys })]
}

function filter(queue = asked('queue')) {
  const span = queue === 'FINISHED' || queue === 'DEAD' ? 'end_time' : queue === 'WAITING' || queue === 'READY' ? 'due_time' : 'create_time'
  const suspended = queue === 'SUSPENDED'
  return {
    queue: suspended ? '' : queue,
    task_id_prefix: asked('task'),
    node_group: asked('group'),
    kind: asked('kind'),
    states: suspended ? [queue] : applied(queue, 'state') ? [asked('state')] : [],
    job_type: applied(queue, 'type'),
    tasktracker: asked('tasktracker'),
    [`${span}.from_time`]: instant(asked('from')),
    [`${span}.to_time`]: instant(asked('to')),
    newest_first: hasOrder(queue) && asked('order') !== 'oldest' ? true : undefined,
  }
}

export default function Jobs() {
  const [found, find] = useState(0)
  const queue = asked('queue')
  const byError = queue === 'DEAD' && asked('by') === 'error'
  const query = { ...filter(), page_size: byError ? GROUPED_MAX : Number(asked('rows')) || ROWS[0], page_token: byError ? '' : asked('page') }
  const view = JSON.stringify(query)
  const { data: latest, error } = useLive(async (signal) => ({ ...(await read('/v1/jobs', query, signal)), tab: queue, view }), [view], byError ? 10_000 : 2000)
  // While a filter is typed the previous rows stay. Those of another tab do not.
  const data = latest?.tab === queue ? latest : undefined
  const [picked, pick] = useSelection(view, data?.view)
  const groups = useGroups(5000)
  const counts = useLive(async (signal) => {
    // Who types on wants the last answer alone.
    await new Promise((resume) => setTimeout(resume, 120))
    signal.throwIfAborted()
    return Object.fromEntries(await Promise.all(QUEUES.map(async (one) => [one, await count(filter(one), signal)])))
  }, [JSON.stringify(filter(''))], 5000).data
  /** @param {any} row */
  const keyOf = (row) => (OF_RUNS.has(queue) && row.run ? row.run.run_id : row.job_id)
  const rows = data?.jobs ?? []
  const more = Boolean(data?.next_page_token) || Boolean(asked('page'))
  const filtered = FILTERS.some((name) => applied(queue, name) && !(name === 'group' && isNarrow()))
  // What the groups count is without any other filter.
  const whole = FILTERS.some((name) => name !== 'group' && asked(name)) ? [] : groups.filter((group) => !asked('group') || group.name === asked('group'))

  /** @param {() => Promise<void>} walk */
  const walking = async (walk) => {
    await walk().catch((error) => say('bad', explained(error)))
    find(0)
  }
  const all = () => walking(async () => {
    const { ids, more } = await select(filter())
    pick(new Set(ids))
    if (more) say('odd', t('pick.most', { count: number(ids.length) }))
  })
  const further = () => walking(() => lookFurther('/v1/jobs', query, data?.next_page_token, (page) => page.jobs, find))
  const save = () => walking(() => download(filter(), find))
  const ended = queue === 'FINISHED' || queue === 'DEAD'

  const columns = [
    { label: t('task.id'), class: 'main-cell', cell: (/** @type {any} */ row) => html`<a class="row" href=${`/jobs/${row.job_id}${OF_RUNS.has(queue) && row.run ? `?open=${encodeURIComponent(row.run.run_id)}` : ''}`}>${row.spec.task_id}</a> <span class="faint id">${keyOf(row)}</span>` },
    { label: t('state'), cell: (/** @type {any} */ row) => html`<${State} state=${row.state} note=${whyWaits(row)} />${ended && html` <${Resolution} run=${row.run} />`}` },
    { label: t('group'), cell: (/** @type {any} */ row) => html`<a href=${changed({ group: row.spec.node_group, page: undefined })}>${row.spec.node_group}</a>` },
    { label: t('kind'), class: 'less', cell: (/** @type {any} */ row) => row.spec.kind },
    { label: t('schedule'), cell: (/** @type {any} */ row) => html`<${Schedule} spec=${row.spec} />` },
    !ended && queue !== 'EXECUTING' && { label: t('next'), class: 'time', cell: (/** @type {any} */ row) => html`<${Time} at=${row.run?.state === 'WAITING' || row.run?.state === 'READY' ? row.run.due_time : row.next_time} />` },
    queue === 'EXECUTING' && { label: t('started'), class: 'time', cell: (/** @type {any} */ row) => html`<${Time} at=${row.run?.attempts?.at(-1)?.dispatch_time} />` },
    queue !== 'WAITING' && queue !== 'READY' && { label: t('tasktracker'), class: 'less', cell: (/** @type {any} */ row) => row.run?.attempts?.at(-1)?.tasktracker ?? '' },
    (ended || !queue) && { label: t('ended.at'), class: 'time', cell: (/** @type {any} */ row) => html`<${Time} at=${row.run?.end_time ?? row.end_time} />` },
    ended && { label: t('error'), class: 'error', cell: (/** @type {any} */ row) => row.run?.error && html`<span title=${row.run.error}>${row.run.error.slice(0, 120)}</span>` },
  ]
  return html`
    <${Heading} title=${t('menu.jobs')}>${rows.length > 0 && html`<button type="button" disabled=${found > 0} onClick=${save}>${found ? t('finding', { count: number(found) }) : t('export')}</button>`}<a class="button main" href="/jobs/new"><${Icon} name="plus" />${t('menu.new')}</a><//>
    <${Tabs} label=${t('queues')} name="queue" items=${[
      { value: '', text: t('all') },
      ...QUEUES.map((value) => ({ value, text: term('queue', value), count: counts?.[value].rows ? counted(counts[value], whole, value) : undefined })),
    ]} />
    <form class="filters" onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}>
      <${Filter} name="task" label=${t('task.prefix')} />
      <${GroupFilter} groups=${groups.map((group) => group.name)} />
      <${Filter} name="kind" label=${t('kind')} />
      ${offers(queue, 'state') && html`<${Filter} name="state" label=${t('state')} options=${STATES.map((state) => [state, term('state', state)])} />`}
      ${offers(queue, 'type') && html`<${Filter} name="type" label=${t('type')} options=${TYPES.map((type) => [type, term('type', type)])} />`}
      <${MoreFilters} filters=${['tasktracker', 'from', 'to']} options=${['order', 'rows']}>
        <${Filter} name="tasktracker" label=${t('tasktracker')} />
        <${Filter} name="from" type="datetime-local" label=${t('from')} />
        <${Filter} name="to" type="datetime-local" label=${t('to')} />
        ${hasOrder(queue) && html`<${Choice} name="order" label=${t('order')} options=${[['', t('order.newest')], ['oldest', t('order.oldest')]]} />`}
        <${Choice} name="rows" label=${t('rows.a.page')} options=${ROWS.map((rows, at) => [at ? String(rows) : '', String(rows)])} />
      <//>
      ${filtered && html`<a href=${changed({ ...Object.fromEntries(FILTERS.map((name) => [name, undefined])), page: undefined })}>${t('clear')}</a>`}
      ${queue === 'DEAD' && html`<a href=${changed({ by: byError ? undefined : 'error', page: undefined })}>${t(byError ? 'by.run' : 'by.error')}</a>`}
    </form>
    <${Trouble} error=${error} stale=${Boolean(data)} />
    ${picked.size > 0 && html`<${Picked} picked=${picked} names=${actionsOf(queue)} onClear=${() => pick(new Set())}>
      ${more && rows.every((/** @type {any} */ row) => picked.has(keyOf(row))) && html`<button type="button" onClick=${all}>${found ? t('finding', { count: number(found) }) : t('pick.matching', { count: data?.total ? number(data.total) : '' })}</button>`}<//>`}
    ${data && !rows.length && html`<${Card}><${Empty} title=${t(data.next_page_token ? 'jobs.no.match.yet' : filtered || more ? 'jobs.no.match' : 'jobs.none')}>
      ${data.next_page_token && html`<button type="button" class="main" disabled=${found > 0} onClick=${further}>${t(found ? 'looking' : 'look.further')}</button>`}
      ${!queue && !filtered && !more && html`<a class="button main" href="/jobs/new">${t('menu.new')}</a>`}<//><//>`}
    ${rows.length > 0 && (byError ? html`<${Errors} rows=${rows} picked=${picked} onPick=${pick} />` : html`<${Card}><${Table} label=${t('menu.jobs')} columns=${columns} rows=${rows} keyOf=${keyOf} picked=${picked} onPick=${pick} /><//>`)}
    ${data && !byError && html`<${Pager} next=${data.next_page_token} total=${data.total} rows=${rows.length} />`}`
}

/** Dead runs that died of the same: numbers and ids in their errors do not count. @param {{rows: any[], picked: Set<string>, onPick: (keys: Set<string>) => void}} props */
function Errors({ rows, picked, onPick }) {
  const alike = new Map()
  for (const row of rows) {
    const error = (row.run?.error ?? '').split('\n')[0]
    const key = `${row.spec.kind}\n${error.replace(/[0-9a-f]{8,}|\d+/gi, '#')}`
    const group = alike.get(key) ?? { key, error, kind: row.spec.kind, runs: [], last: row.run?.end_time, first: '' }
    group.runs.push(row.run.run_id)
    group.first = row.run?.end_time
    alike.set(key, group)
  }
  const sorted = [...alike.values()].sort((a, b) => b.runs.length - a.runs.length)
  const columns = [
    { label: t('runs'), class: 'number', cell: (/** @type {any} */ row) => number(row.runs.length) },
    { label: t('error'), class: 'main-cell error', cell: (/** @type {any} */ row) => row.error || t('error.none') },
    { label: t('kind'), cell: (/** @type {any} */ row) => row.kind },
    { label: t('first.seen'), class: 'time', cell: (/** @type {any} */ row) => html`<${Time} at=${row.first} />` },
    { label: t('last.seen'), class: 'time', cell: (/** @type {any} */ row) => html`<${Time} at=${row.last} />` },
    { label: '', cell: (/** @type {any} */ row) => html`<button type="button" onClick=${() => onPick(new Set([...picked, ...row.runs]))}>${t('pick')}</button>` },
  ]
  return html`<${Card} title=${t('by.error')} note=${rows.length === GROUPED_MAX ? t('newest', { count: number(GROUPED_MAX) }) : ''}><${Table} label=${t('by.error')} columns=${columns} rows=${sorted} keyOf=${(/** @type {any} */ row) => row.key} /><//>`
}
