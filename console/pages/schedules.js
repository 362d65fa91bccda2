// The Schedules page: every active periodic job with its health and recent results. The server lists failing and overdue jobs first.
import { useState } from 'preact/hooks'
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { now, usePolling } from '../app/live.js'
import { isRestricted, queryParam, runUrl, urlWith } from '../app/route.js'
import { lastNight, toTimestamp } from '../app/format.js'
import { t } from '../app/i18n.js'
import {
  Card,
  EmptyState,
  Filter,
  GroupFilter,
  Heading,
  LoadError,
  Pager,
  StateBadge,
  Table,
  Time,
  useGroups,
} from '../components/common.js'
import { findNextMatch } from '../components/continue-search.js'
import { RowActions, suspendOrResume, wouldOverlap } from '../components/job-actions.js'
import { errorDetails, notify } from '../components/notifications.js'
import { DurationTrend, LastFailure, Ownership, RunStrip } from '../components/run-summary.js'
import { Schedule, waitReason } from '../components/schedule.js'
import { TimePresets } from '../components/time-filter.js'

const FILTERS = ['search', 'group', 'owner', 'tag', 'failed']
const PAGE_SIZE = 100

/** Whether a run has become due and has not ended. @param {Api<'Run'>} run */
const isInProgress = (run) =>
  run?.state === 'EXECUTING' || run?.state === 'READY' || (run?.state === 'WAITING' && run.retries > 0)

/** The run in progress and why it waits, which explains an overdue job. @param {{job: Api<'StoredJob'>}} props */
function CurrentRun({ job }) {
  const { run_id, state, attempts, due_time } = job.run
  const executing = state === 'EXECUTING'
  return html`<a href=${runUrl(run_id)}>
    <${StateBadge} state=${state} /> <${Time} at=${(executing && attempts?.at(-1)?.dispatch_time) || due_time} />
  </a>
    ${!executing && job.why_waiting && html`<p class="muted">${waitReason(job)}</p>`}`
}

/**
 * The last result. A failure stays visible after a success if it is recent, or if the user searches for failures.
 * @param {{job: Api<'StoredJob'>}} props
 */
function LastResult({ job: { summary, run } }) {
  const last = summary?.recent_runs[0]
  if (!last) return isInProgress(run) ? null : html`<span class="muted">${t('runs.none')}</span>`
  const failure = summary.last_failure
  const showFailure =
    failure &&
    (summary.failures_in_a_row > 0 ||
      queryParam('failed') ||
      Date.parse(failure.end_time) >= lastNight(now.peek()).from)
  const isShownFailure = showFailure && failure.run_id === last.run_id
  return html`${
    !isShownFailure &&
    html`<a href=${runUrl(last.run_id)}><${StateBadge} state=${last.state} /> <${Time} at=${last.end_time} /></a>`
  }
    ${showFailure && html`<${LastFailure} summary=${summary} />`}`
}

export default function Schedules() {
  const query = {
    search: queryParam('search'),
    node_group: queryParam('group'),
    owner: queryParam('owner'),
    tags: queryParam('tag') ? [queryParam('tag')] : [],
    failed_since_time: toTimestamp(queryParam('failed')),
    page_size: PAGE_SIZE,
    page_token: queryParam('page'),
  }
  const { data, error } = usePolling((signal) => read('/v1/schedules', query, signal), [JSON.stringify(query)], 5000)
  const groups = useGroups(10_000)
  const [pagesSearched, setPagesSearched] = useState(0)
  const continueSearch = async () => {
    await findNextMatch(
      '/v1/schedules',
      query,
      data?.next_page_token,
      (page) => page.schedules,
      setPagesSearched,
    ).catch((error) => notify('bad', errorDetails(error)))
    setPagesSearched(0)
  }
  const filtered = FILTERS.some((name) => queryParam(name) && !(name === 'group' && isRestricted()))
  const columns = [
    {
      label: t('task.id'),
      class: 'main-cell',
      cell: (/** @type {Api<'ScheduleStatus'>} */ { job }) =>
        html`<a class="row" href=${`/jobs/${job.job_id}`} title=${job.spec.description}>
          ${job.spec.task_id}
        </a> <span class="muted">
            ${job.spec.node_group}
          </span>
          <${Ownership} spec=${job.spec} />`,
    },
    {
      label: t('health'),
      cell: (/** @type {Api<'ScheduleStatus'>} */ { health }) => html`<${StateBadge} state=${health} />`,
    },
    {
      label: t('last.result'),
      class: 'result-cell',
      cell: (/** @type {Api<'ScheduleStatus'>} */ { job }) =>
        html`${isInProgress(job.run) && html`<${CurrentRun} job=${job} />`}<${LastResult} job=${job} />`,
    },
    {
      label: t('recent.runs'),
      class: 'time',
      cell: (/** @type {Api<'ScheduleStatus'>} */ { job }) =>
        html`<${RunStrip} summary=${job.summary} /><${DurationTrend} summary=${job.summary} />`,
    },
    {
      label: t('next.run'),
      cell: (/** @type {Api<'ScheduleStatus'>} */ { job }) =>
        html`<${Time} at=${job.state === 'SUSPENDED' ? undefined : job.next_time} /><br /><${Schedule} spec=${job.spec} />`,
    },
    {
      label: '',
      class: 'end row-actions',
      cell: (/** @type {Api<'ScheduleStatus'>} */ { job }) =>
        html`<${RowActions}
          names=${['trigger', suspendOrResume(job)]}
          id=${job.job_id}
          label=${job.spec.task_id}
          overlaps=${wouldOverlap(job)} />`,
    },
  ]
  return html`<${Heading} title=${t('menu.schedules')} about=${t('schedules.about')} />
    <form class="filters" onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}>
      <${Filter} name="search" label=${t('search.jobs')} placeholder=${t('search.jobs.hint')} />
      <${GroupFilter} groups=${groups.map((group) => group.name)} />
      <${Filter} name="owner" label=${t('owner')} />
      <${Filter} name="tag" label=${t('tag')} />
      <div class="filters">
        <${Filter} name="failed" type="datetime-local" label=${t('failed.since')} />
        <${TimePresets} since="failed" />
      </div>
      ${
        filtered &&
        html`<a href=${urlWith({ ...Object.fromEntries(FILTERS.map((name) => [name, undefined])), page: undefined })}>
          ${t('clear')}
        </a>`
      }
    </form>
    <${LoadError} error=${error} stale=${Boolean(data)} />
    ${
      data &&
      html`<${Card} class="schedules">${
        data.schedules.length
          ? html`<${Table}
            label=${t('menu.schedules')}
            columns=${columns}
            rows=${data.schedules}
            keyOf=${(/** @type {Api<'ScheduleStatus'>} */ { job }) => job.job_id} />`
          : html`<${EmptyState} title=${t(data.next_page_token ? 'no.results.yet' : filtered ? 'no.results' : 'schedules.none')}>
            ${
              data.next_page_token &&
              html`<button type="button" class="primary" disabled=${pagesSearched > 0} onClick=${continueSearch}>
                ${t(pagesSearched ? 'searching' : 'search.continue')}
              </button>`
            }
          <//>`
      }<//><${Pager} next=${data.next_page_token} rows=${data.schedules.length} />`
    }`
}
