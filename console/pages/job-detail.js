// The page of one job: its state, wait reason, runs, log, settings and actions.
import { encodeSegment, jobPath, PREFIX, queryString, read, readText, runPath } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { navigate, path, queryParam, urlWith } from '../app/route.js'
import { isWorkflow } from '../app/steps.js'
import { dateTime, duration, parseDuration } from '../app/format.js'
import { enumLabel, t } from '../app/i18n.js'
import { ActionButton, suspendOrResume, wouldOverlap } from '../components/job-actions.js'
import { BackfillButton } from '../components/backfill.js'
import {
  Card,
  Code,
  EmptyState,
  Heading,
  Labels,
  LoadError,
  Properties,
  StateBadge,
  Time,
} from '../components/common.js'
import { Explanation, withCommands } from '../components/explanation.js'
import { describeLimits, GateLink, RunLinks } from '../components/gate.js'
import { INLINE_PAYLOAD_BYTES_MAX, OverrideButton, PayloadCard } from '../components/job-payload.js'
import { LogDownload } from '../components/log-download.js'
import { LogTail } from '../components/log-tail.js'
import { RevisionHistory } from '../components/revisions.js'
import { DurationTrend, LastFailure, RunStrip } from '../components/run-summary.js'
import { hasEnded, isUnresolved, RunTimeline } from '../components/run-timeline.js'
import { calendarUrl, Occurrences, previewCron, Schedule, waitReason } from '../components/schedule.js'
import { describeFanOut } from '../components/step-details.js'
import { ExpiredWorkflow, ParentLinks, Workflow } from '../components/workflow.js'

const ACTIVE_STATES = new Set(['WAITING', 'READY', 'EXECUTING', 'SUSPENDED'])

/** Lists the conditions under which a job notifies. @param {ApiInput<'NotifyPolicy'>} policy */
function notifyConditions({
  on_failure = true,
  on_recovery = true,
  failures_in_a_row = 1,
  running_longer_than = '',
  no_success_for = '',
} = {}) {
  const conditions = [
    on_failure && (failures_in_a_row > 1 ? t('failures.in.a.row', { count: failures_in_a_row }) : t('failure')),
    running_longer_than && `${t('notify.running_longer_than')} ${duration(parseDuration(running_longer_than))}`,
    no_success_for && `${t('notify.no_success_for')} ${duration(parseDuration(no_success_for))}`,
  ].filter(Boolean)
  return conditions.length ? [...conditions, ...(on_recovery ? [t('recovery')] : [])].join(' · ') : t('none')
}

/** @param {Api<'RetryPolicy'>} retry */
function retryPolicy(retry) {
  if (!retry?.retries_max) return t('none')
  const exponential = retry.exponential
  return t(exponential ? 'retry.exponential' : 'retry.fixed', {
    times: retry.retries_max,
    duration: duration(parseDuration(exponential?.initial ?? retry.fixed ?? '30s')),
  })
}

export default function Job() {
  const id = decodeURIComponent(path.value.split('/')[2])
  const apiPath = jobPath(id)
  const open = queryParam('open')
  const via = queryParam('via')
  const { data, error } = usePolling(
    async (signal) => {
      const [text, runs] = await Promise.all([
        readText(apiPath, { payload_bytes_max: INLINE_PAYLOAD_BYTES_MAX }, signal),
        read(`${apiPath}/runs`, { newest_first: true, page_size: 20, page_token: queryParam('page') }, signal),
      ])
      // A linked run is loaded separately if it is not on this page of the history.
      const isLinkedRunMissing = open.startsWith(`${id}/`) && !runs.runs.some((run) => run.run_id === open)
      /** @type {{run?: Api<'Run'>, gone?: boolean}} */
      const found = isLinkedRunMissing
        ? await read(runPath(open), {}, signal).catch((error) => ({ gone: error.status === 404 }))
        : {}
      if (found.run) runs.runs.push(found.run)
      return {
        job: /** @type {Api<'GetJobResponse'>} */ (JSON.parse(text)).job,
        text,
        runs,
        goneRun: found.gone && open,
      }
    },
    [apiPath, queryParam('page'), open],
    1000,
  )
  const { cron, start_time, end_time } = data?.job.spec ?? {}
  const next = usePolling(
    async (signal) => (cron ? previewCron({ cron, start_time, end_time }, signal, 5) : null),
    [JSON.stringify(cron), start_time, end_time],
    30_000,
  ).data
  if (!data) {
    const notFound = error?.status === 404
    if (notFound && via) return html`<${Heading} title=${id} /><${ExpiredWorkflow} jobId=${id} via=${via} />`
    return html`<${Heading} title=${notFound ? t('job.not.found') : id} /><${LoadError} error=${!notFound && error} />
      ${notFound && html`<${Card}><${EmptyState} title=${error.message}><a href="/jobs">${t('menu.jobs')}</a><//><//>`}`
  }
  const { job, runs, text } = data
  const { spec } = job
  const active = ACTIVE_STATES.has(job.state)
  const periodic = !spec.on_demand && (spec.cron || spec.repeat)
  const failing = active && job.summary?.failures_in_a_row > 0
  const logFilter = { 'filter.job_id': job.job_id }
  const taskId = job.parent ? `${spec.task_id} · ${job.parent.step}` : spec.task_id
  const executing = job.run?.state === 'EXECUTING'
  const isChild = Boolean(job.parent)
  const isBackfill = Boolean(spec.steps?.[0]?.planned_times)
  const canCorrect =
    isWorkflow(spec) && !isChild && !spec.cron && !spec.repeat && ['DEAD', 'FAILED'].includes(job.state)
  const canTrigger = active || !spec.on_demand
  const openRun = runs.runs.find((run) => run.run_id === open)
  const shownId = openRun?.run_id ?? job.job_id
  // A child shows the task ID of its root, so only its job ID finds it.
  const taskPath = `/v1/groups/${encodeSegment(spec.node_group)}/tasks/${encodeSegment(spec.task_id)}`
  const command = `curl -f '${location.origin}${PREFIX}${isChild ? apiPath : taskPath}'`
  return html`
    <nav class="crumbs" aria-label=${t('breadcrumb')}>
      <a href="/jobs">
        ${t('menu.jobs')}
      </a> / <a href=${`/jobs?group=${encodeURIComponent(spec.node_group)}`}>
        ${spec.node_group}
      </a>
    </nav>
    <${Heading}
      title=${taskId}
      about=${html`${failing && html`<${StateBadge} state="FAILING" /> `}
        ${!(failing && job.state === 'WAITING') && html`<${StateBadge} state=${job.state} />`} <span class="id">
          ${job.job_id}
        </span> · ${enumLabel('type', spec.on_demand ? 'ON_DEMAND' : job.job_type)} · ${spec.kind}`}>
      ${
        canTrigger &&
        (!isChild || job.state === 'WAITING') &&
        html`<${ActionButton} name="trigger" id=${job.job_id} label=${taskId} primary=${true} overlaps=${wouldOverlap(job)} />`
      }
      ${canTrigger && !isChild && html`<${OverrideButton} job=${job} />`}
      ${periodic && html`<${BackfillButton} job=${job} />`}
      ${active && html`<${ActionButton} name=${suspendOrResume(job)} id=${job.job_id} label=${taskId} />`}
      ${executing && html`<${ActionButton} name="terminate" id=${job.run.run_id} label=${taskId} />`}
      ${!isChild && isUnresolved(job.run) && html`<${ActionButton} name="retry" id=${job.job_id} label=${taskId} />`}
      ${(active || canCorrect) && html`<a class="button" href=${`/jobs/new?edit=${job.job_id}`}>${t('edit')}</a>`}
      ${!isChild && !isBackfill && html`<a class="button" href=${`/jobs/new?copy=${job.job_id}`}>${t('clone')}</a>`}
      ${active && html`<${ActionButton} name="cancel" id=${job.job_id} label=${taskId} />`}
      ${
        !active &&
        html`<${ActionButton}
          name="delete"
          id=${job.job_id}
          label=${taskId}
          onDone=${(/** @type {Api<'DeleteResponse'>} */ response) => response.outcome === 'DELETED' && navigate('/jobs')} />`
      }
    <//>
    <${LoadError} error=${error} stale=${true} />
    ${isChild && html`<${ParentLinks} parent=${job.parent} via=${via} />`}
    ${spec.description && html`<p class="description">${spec.description}</p>`}
    ${failing && job.summary.last_failure && html`<p class="banner bad"><${LastFailure} summary=${job.summary} /></p>`}
    ${open && data.goneRun === open && html`<p class="banner warn">${t('run.gone', { id: open })}</p>`}
    ${
      job.why_waiting &&
      html`<p class="banner ${job.state === 'READY' ? 'warn' : ''}">
        <b>${t('wait.reason')}</b> ${job.waiting?.gate ? html`<${GateWait} job=${job} />` : withCommands(waitReason(job))}
      </p>`
    }
    ${job.cancel_requested && html`<p class="banner warn">${t('cancel.requested')}</p>`}
    ${(isWorkflow(spec) || (openRun ?? job.run)?.has_steps) && html`<${Workflow} key=${shownId} id=${shownId} />`}
    <div class="columns job">
      <div>
        <${Card} title=${t('runs')} note=${html`<${Counts} counts=${job.counts} />`}>
          ${
            runs.runs.length
              ? html`<${RunTimeline} runs=${runs.runs} group=${spec.node_group} isChild=${isChild} onDemand=${spec.on_demand} />`
              : html`<p class="none">${t('runs.none')}</p>`
          }
          <nav class="pager" aria-label=${t('pagination')}>
            ${queryParam('page') && html`<a href=${urlWith({ page: undefined })}>${t('page.first')}</a>`}
            ${runs.next_page_token && html`<a href=${urlWith({ page: runs.next_page_token })}>${t('page.older')}</a>`}
          </nav>
        <//>
        <${Card}
          title=${t('menu.logs')}
          note=${html`<div class="actions">
            <a href=${`/logs?job=${job.job_id}`}>${t('search.log')}</a>
            <${LogDownload} filter=${logFilter} name=${job.job_id} />
          </div>`}>
          <${LogTail} filter=${logFilter} stream=${`${apiPath}/logs/tail`} /><//>
        <${RevisionHistory} job=${job} active=${active} />
      </div>
      <div>
        <${Explanation}
          id=${shownId}
          state=${openRun?.state ?? `${job.state} ${job.run?.run_id}`}
          isActive=${openRun ? !hasEnded(openRun) : active} />
        <${Card} title=${t('schedule')}>
          <p class="schedule"><${Schedule} spec=${spec} /></p>
          ${
            job.next_time &&
            job.state !== 'SUSPENDED' &&
            html`<p>
              ${t('next.run')}: <b><${Time} at=${job.next_time} /></b> <span class="muted">${dateTime(job.next_time)}</span>
            </p>`
          }
          ${next && active && html`<${Occurrences} preview=${next} />`}
          <${Properties} items=${[
            [
              t('recent.runs'),
              job.summary && html`<${RunStrip} summary=${job.summary} /><${DurationTrend} summary=${job.summary} />`,
            ],
            [t('last.success'), job.summary?.last_success_time && dateTime(job.summary.last_success_time)],
            [t('calendar'), cron?.calendar && html`<a href=${calendarUrl(cron.calendar)}>${cron.calendar}</a>`],
            [
              t('shift'),
              !!cron?.shift && t(cron.shift > 0 ? 'shift.after' : 'shift.before', { count: Math.abs(cron.shift) }),
            ],
            [t('window.start'), start_time && dateTime(start_time)],
            [t('window.end'), end_time && dateTime(end_time)],
            [t('spread'), spec.spread && duration(parseDuration(spec.spread))],
            [t('debounce'), spec.debounce && duration(parseDuration(spec.debounce.delay))],
            [t('debounce.max'), spec.debounce?.max_wait && duration(parseDuration(spec.debounce.max_wait))],
            [t('no.overlap'), periodic && t(spec.rely_on_previous_cycle === false ? 'no' : 'yes')],
            [
              t('misfire'),
              periodic &&
                spec.misfire &&
                (spec.misfire.catch_up
                  ? t('misfire.catch_up', { count: spec.misfire.catch_up })
                  : t(spec.misfire.skip ? 'misfire.skip' : 'misfire.once')),
            ],
            [t('deadline'), spec.start_deadline && duration(parseDuration(spec.start_deadline))],
          ]} />
        <//>
        <${PayloadCard} job=${job} text=${text} />
        <${Card} title=${t('settings')}>
          <${Properties} items=${[
            [t('group'), html`<a href=${`/groups?open=${encodeURIComponent(spec.node_group)}`}>${spec.node_group}</a>`],
            [t('kind'), spec.kind],
            [t('owner'), spec.owner && html`<a href=${`/jobs${queryString({ owner: spec.owner })}`}>${spec.owner}</a>`],
            [
              t('tags'),
              spec.tags?.length > 0 &&
                html`<span class="ownership">
                  ${spec.tags.map(
                    (/** @type {string} */ tag) =>
                      html`<a class="tag" href=${`/jobs${queryString({ tag })}`}>${tag}</a>`,
                  )}
                </span>`,
            ],
            [t('sharding'), describeFanOut(spec)],
            [t('labels'), Labels(spec)],
            [t('sticky.key'), spec.sticky_key],
            [t('gate'), spec.gate && html`<${GateLink} group=${spec.node_group} gate=${spec.gate} />`],
            [t('gate.declared'), spec.gate?.limits && describeLimits(spec.gate.limits)],
            [t('job.set'), job.job_set],
            [t('schedule.set'), job.schedule_set],
            [t('notify'), notifyConditions(spec.notify)],
            [t('priority'), spec.priority ?? 100],
            [t('retry.policy'), retryPolicy(spec.retry)],
            [t('timeout'), spec.run_timeout && duration(parseDuration(spec.run_timeout))],
            [t('feedback.group'), spec.need_feedback && spec.submit_node_group],
            [t('revision'), job.revision],
            [t('created'), dateTime(job.create_time)],
            [t('submitted.by'), job.submitted_by],
            [t('suspended.at'), job.suspend_time && dateTime(job.suspend_time)],
            [t('finished.at'), job.end_time && dateTime(job.end_time)],
          ]} />
          <details><summary>${t('as.curl')}</summary><${Code} text=${command} /></details>
        <//>
      </div>
    </div>`
}

/** Why a gate holds the job back, with links to the gate and to the runs that are in the way. @param {{job: Api<'StoredJob'>}} props */
const GateWait = ({
  job,
}) => html`${waitReason(job)}<br />${t('gate')}: <${GateLink} group=${job.spec.node_group} gate=${job.waiting.gate} />
  ${job.waiting.gate.run_ids?.length > 0 && html` <${RunLinks} ids=${job.waiting.gate.run_ids} />`}`

/** @param {{counts?: Record<string, number>}} props */
const Counts = ({ counts = {} }) =>
  html`<span class="counts">${Object.entries(counts)
    .filter(([, count]) => count > 0)
    .map(
      ([state, count]) => html`<span class="state ${state}">${count} ${enumLabel('state', state.toUpperCase())}</span>`,
    )}</span>`
