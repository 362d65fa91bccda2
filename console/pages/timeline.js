// The Timeline page: what the schedules have run in the last hours, and what they will run in the next.
import { clockOffset, read } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { queryParam, urlWith } from '../app/route.js'
import { number } from '../app/format.js'
import { t } from '../app/i18n.js'
import { Card, EmptyState, Filter, GroupFilter, Heading, LoadError } from '../components/common.js'
import { DisplayOption, Pager, useGroups } from '../components/list-controls.js'
import { TimelineChart } from '../components/timeline-chart.js'

/** The choices of how many hours are shown before and after the present. */
const HOURS = [1, 3, 6, 12, 24]
const HOURS_DEFAULT = 6
const PAGE_SIZE = 50
/** Enough for a job that runs every minute in the default range. The server counts the further planned runs. */
const RUNS_MAX = 400
const REFRESH_MS = 10_000

/** @param {ApiQuery<'/v1/timeline'>} query @param {number} hours @param {AbortSignal} signal */
async function readTimeline(query, hours, signal) {
  const asked = Date.now() + clockOffset.peek()
  const [from, to] = [asked - hours * 3_600_000, asked + hours * 3_600_000]
  const times = { from_time: new Date(from).toJSON(), to_time: new Date(to).toJSON() }
  const page = await read('/v1/timeline', { ...query, ...times, page_size: PAGE_SIZE, runs_max: RUNS_MAX }, signal)
  return { ...page, range: { from, now: Date.parse(page.read.time), to } }
}

/** Says how many schedules are drawn, and which are not. @param {Api<'GetTimelineResponse'>} page */
function coverage({ rows, row_count = 0, idle_count = 0, counts_incomplete }) {
  /** @param {number} count */
  const atLeast = (count) => `${number(count)}${counts_incomplete ? '+' : ''}`
  return [
    t('timeline.about'),
    t(rows.length < row_count || counts_incomplete ? 'timeline.shown.some' : 'timeline.shown', {
      shown: number(rows.length),
      count: atLeast(row_count),
    }),
    idle_count > 0 ? t('timeline.idle', { count: atLeast(idle_count) }) : t('timeline.one.shot'),
  ].join(' ')
}

export default function Timeline() {
  const hours = HOURS.find((choice) => String(choice) === queryParam('hours')) ?? HOURS_DEFAULT
  const query = {
    search: queryParam('search'),
    node_group: queryParam('group'),
    by_next_time: queryParam('order') === 'next' || undefined,
    page_token: queryParam('page'),
  }
  const { data, error } = usePolling(
    (signal) => readTimeline(query, hours, signal),
    [JSON.stringify(query), hours],
    REFRESH_MS,
  )
  const groups = useGroups(REFRESH_MS)
  const emptyTitle = data?.next_page_token
    ? 'no.results.yet'
    : data?.idle_count
      ? 'timeline.none'
      : query.search
        ? 'no.results'
        : 'schedules.none'
  return html`<${Heading} title=${t('menu.timeline')} about=${data && coverage(data)} />
    <form class="filters" onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}>
      <${Filter} name="search" label=${t('search.jobs')} placeholder=${t('search.jobs.hint')} />
      <${GroupFilter} groups=${groups.map((group) => group.name)} />
      <${DisplayOption} name="order" label=${t('order')} options=${[['', t('timeline.order.failures')], ['next', t('next.run')]]} />
      <nav class="segments timeline-hours" aria-label=${t('timeline.range')}>${HOURS.map(
        (choice) =>
          html`<a
            href=${urlWith({ hours: choice === HOURS_DEFAULT ? undefined : choice, page: undefined })}
            aria-current=${choice === hours ? 'true' : undefined}>
            ${t('timeline.hours', { hours: choice })}
          </a>`,
      )}</nav>
    </form>
    <${LoadError} error=${error} stale=${Boolean(data)} />
    ${
      data &&
      html`${data.rows.length ? html`<${TimelineChart} rows=${data.rows} range=${data.range} />` : html`<${Card}><${EmptyState} title=${t(emptyTitle)} /><//>`}
        ${(data.next_page_token || query.page_token) && html`<${Pager} next=${data.next_page_token} rows=${data.rows.length} />`}`
    }`
}
