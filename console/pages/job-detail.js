// The page of one job: its state, wait reason, runs, log, settings and actions.
import { encodeSegment, jobPath, PREFIX, queryString, read, readText, runPath } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { path, queryParam, urlWith } from '../app/route.js'
import { isWorkflow } from '../app/steps.js'
import { dateTime, duration, parseDuration } from '../app/format.js'
import { enumLabel, t } from '../app/i18n.js'
import { celeryHeaders, CeleryTask } from '../components/celery-task.js'
import { Card, EmptyState, Heading, Labels, LoadError, Properties, StateBadge, Time } from '../components/common.js'
import { Code } from '../components/code.js'
import { Explanation, useExplanation, withoutCommand } from '../components/explanation.js'
import { describeLimits, GateLink, GateWaitLinks } from '../components/gate.js'
import { HandledFailure, isHandled } from '../components/handled-failure.js'
import { HeaderActions } from '../components/job-header-actions.js'
import { InputPreview, jobName } from '../components/job-name.js'
import { INLINE_PAYLOAD_BYTES_MAX, PayloadCard } from '../components/job-payload.js'
import { JobProblems } from '../components/job-problems.js'
import { LogDownload } from '../components/log-download.js'
import { LifecycleToggle, LogTail, outputFilter } from '../components/log-tail.js'
import { isFailure } from '../components/problems.js'
import { RevisionHistory } from '../components/revisions.js'
import { RunLink } from '../components/run-parts.js'
import { DurationTrend, RunStrip } from '../components/run-summary.js'
import { hasEnded, RunTimeline } from '../components/run-timeline.js'
import { calendarUrl, Occurrences, previewCron, Schedule, zonedTime } from '../components/schedule.js'
import { HealthBadge, isInProgress } from '../components/schedule-health.js'
import { pauseText, waitReason } from '../components/wait-reason.js'
import { describeFanOut } from '../components/step-details.js'
import { ExpiredWorkflow, ParentLinks, Workflow } from '../components/workflow.js'

/** Lists the conditions under which a job notifies. @param {ApiInput<'NotifyPolicy'>} policy */
function notifyConditions({
  on_failure = true,
  on_recovery = true,
  failures_in_a_row = 1,
  running_longer_than = '',
  no_success_for = '',
  finish_within = '',
  report_on = undefined,
} = {}) {
  const conditions = [
    on_failure && (failures_in_a_row > 1 ? t('failures.in.a.row', { count: failures_in_a_row }) : t('failure')),
    running_longer_than && `${t('notify.running_longer_than')} ${duration(parseDuration(running_longer_than))}`,
    no_success_for && `${t('notify.no_success_for')} ${duration(parseDuration(no_success_for))}`,
    finish_within && `${t('notify.finish_within')} ${duration(parseDuration(finish_within))}`,
  ].filter(Boolean)
  if (conditions.length && on_recovery) conditions.push(t('recovery'))
  if (report_on) conditions.push(`${t('notify.report_on')}: ${enumLabel('report_on', report_on)}`)
  return conditions.join(' · ') || t('none')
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

/** Between its runs, a schedule shows its health, as in Jobs and Schedules. @param {{job: Api<'StoredJob'>}} props */
function JobState({ job }) {
  const { job_id, spec, state, run } = job
  const isIdle = Boolean(spec.cron || spec.repeat || spec.on_demand) && state === 'WAITING' && !isInProgress(run)
  const query = { job_ids: [job_id], node_group: spec.node_group }
  const { data, error } = usePolling(
    async (signal) => (isIdle ? read('/v1/schedules', query, signal) : null),
    [job_id, isIdle],
  )
  if (isIdle && !data && !error) return null
  const schedule = isIdle && !error && data?.schedules?.find((it) => it.job.job_id === job_id)
  return schedule ? html`<${HealthBadge} schedule=${schedule} />` : html`<${StateBadge} state=${state} />`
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
      const { job, backfill_ids } = /** @type {Api<'GetJobResponse'>} */ (JSON.parse(text))
      return { job, backfill_ids, text, runs, goneRun: found.gone && open }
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
  const openRun = data?.runs.runs.find((run) => run.run_id === open)
  const explained = openRun ?? data?.job.run
  const explanation = useExplanation(data && (openRun?.run_id ?? id), {
    state: [
      (openRun ?? data?.job)?.state,
      explained?.run_id,
      explained?.retried_by,
      explained?.dismissed,
      data?.job.revision,
    ].join(),
    isActive: !(openRun ?? data?.job)?.end_time,
  })
  if (!data) {
    const notFound = error?.status === 404
    if (notFound && via) return html`<${Heading} title=${id} /><${ExpiredWorkflow} jobId=${id} via=${via} />`
    return html`<${Heading} title=${notFound ? t('job.not.found') : id} /><${LoadError} error=${!notFound && error} />
      ${notFound && html`<${Card}><${EmptyState} title=${error.message}><a href="/jobs">${t('menu.jobs')}</a><//><//>`}`
  }
  const { job, runs, text } = data
  const { spec, problems = [] } = job
  const active = !hasEnded(job)
  const periodic = !spec.on_demand && (spec.cron || spec.repeat)
  const failing = active && problems.some(({ code }) => code === 'failed')
  const name = job.parent ? `${jobName(job)} · ${job.parent.step}` : jobName(job)
  const isChild = Boolean(job.parent)
  const celery = celeryHeaders(job)
  const retry = explanation?.causes.map(({ advice }) => advice).find((advice) => advice?.code === 'retry')
  const shown = openRun ?? runs.runs.find((run) => run.has_steps || run.attempts?.length)
  const isWaitStated = problems.some(
    ({ waiting, run_id, child_run_id }) => waiting && [run_id, child_run_id].includes(job.run?.run_id),
  )
  const isProblem = problems.some(
    (problem) => isFailure(problem) && problem.run_id === (open || job.run?.run_id) && problem.code !== 'step_failed',
  )
  const isPastFailure = !isChild && !isProblem && isHandled(explained)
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
      title=${name}
      about=${html`${failing && html`<${StateBadge} state="FAILING" /> `}
        ${!(failing && job.state === 'WAITING') && html`<${JobState} job=${job} />`} <span class="id">
          ${job.job_id}
        </span> · ${enumLabel('type', spec.on_demand ? 'ON_DEMAND' : job.job_type)} · ${spec.kind}
        ${!job.run?.overrides && !problems.some(isFailure) && !isPastFailure && html`<${InputPreview} of=${job} />`}`}>
      <${HeaderActions} job=${job} label=${name} shown=${shown} retry=${retry} />
    <//>
    <${LoadError} error=${error} stale=${true} />
    ${isChild && html`<${ParentLinks} parent=${job.parent} via=${via} />`}
    ${spec.description && html`<p class="description">${spec.description}</p>`}
    ${isPastFailure && html`<${HandledFailure} job=${job} run=${explained} runs=${runs.runs} />`}
    <${JobProblems} problems=${problems} runs=${runs.runs} />
    ${open && data.goneRun === open && html`<p class="banner warn">${t('run.gone', { id: open })}</p>`}
    ${
      job.why_waiting &&
      !isWaitStated &&
      // The schedule card names the next run, so this would only distract from a problem.
      !(problems.length && job.state === 'WAITING') &&
      html`<p class="banner ${job.state === 'READY' ? 'warn' : ''}">
        <b>${t('wait.reason')}</b> ${job.waiting?.gate ? html`<${GateWait} job=${job} />` : withoutCommand(waitReason(job))}
      </p>`
    }
    ${job.cancel_requested && html`<p class="banner warn">${t('cancel.requested')}</p>`}
    ${(isWorkflow(spec) || shown?.has_steps) && html`<${Workflow} job=${job} runs=${runs.runs} shown=${shown} />`}
    <div class="columns job">
      <div>
        ${celery && html`<${CeleryTask} job=${job} headers=${celery} text=${text} />`}
        <${Card} title=${t('runs')} note=${html`<${Counts} counts=${job.counts} />`}>
          ${
            runs.runs.length
              ? html`<${RunTimeline}
                runs=${runs.runs}
                spec=${spec}
                isChild=${isChild}
                retry=${retry}
                isErrorShown=${isProblem || (isPastFailure && !openRun?.has_steps)} />`
              : html`<p class="none">${t('runs.none')}</p>`
          }
          <nav class="pager" aria-label=${t('pagination')}>
            ${queryParam('page') && html`<a href=${urlWith({ page: undefined })}>${t('page.first')}</a>`}
            ${runs.next_page_token && html`<a href=${urlWith({ page: runs.next_page_token })}>${t('page.older')}</a>`}
          </nav>
        <//>
        ${!openRun && !shown?.has_steps && html`<${JobLog} id=${job.job_id} />`}
        <${RevisionHistory} job=${job} active=${active} />
      </div>
      <div>
        <${Explanation} job=${job} run=${openRun} explanation=${explanation} isErrorShown=${isPastFailure} />
        <${Card} title=${t('schedule')}>
          <p class="schedule"><${Schedule} spec=${spec} /></p>
          ${
            job.next_time &&
            // The time of a parked one-shot job is the end of its wait, and not a further run.
            (periodic || !job.run?.parked) &&
            job.state !== 'SUSPENDED' &&
            html`<p>
              ${t('next.run')}: <b><${Time} at=${job.next_time} /></b> <span class="muted">${zonedTime(job.next_time, spec)}</span>
            </p>`
          }
          ${next && active && html`<${Occurrences} preview=${next} />`}
          <${Properties} items=${[
            [
              t('recent.runs'),
              job.summary &&
                html`<${RunStrip} summary=${job.summary} /><${DurationTrend} summary=${job.summary} run=${job.run} />`,
            ],
            [t('last.success'), job.summary?.last_success_time && zonedTime(job.summary.last_success_time, spec)],
            [
              t('backfills'),
              !!data.backfill_ids?.length && data.backfill_ids.map((id) => html`<a href=${`/jobs/${id}`}>${id}</a> `),
            ],
            [t('calendar'), cron?.calendar && html`<a href=${calendarUrl(cron.calendar)}>${cron.calendar}</a>`],
            [
              t('shift'),
              !!cron?.shift && t(cron.shift > 0 ? 'shift.after' : 'shift.before', { count: Math.abs(cron.shift) }),
            ],
            [t('window.start'), start_time && zonedTime(start_time, spec)],
            [t('window.end'), end_time && zonedTime(end_time, spec)],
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
        ${!celery && html`<${PayloadCard} job=${job} text=${text} />`}
        <${Card} title=${t('settings')}>
          <${Properties} items=${[
            [t('group'), html`<a href=${`/groups?open=${encodeURIComponent(spec.node_group)}`}>${spec.node_group}</a>`],
            [t('task.id'), jobName(job) !== spec.task_id && spec.task_id],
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
            [t('at.most.once'), spec.at_most_once && t('yes')],
            [t('reclaims.max'), spec.reclaims_max?.toString()],
            [t('handler'), spec.failure_handler],
            [t('handler.of'), job.failure && html`<${RunLink} id=${job.failure.run_id} />`],
            [t('close.failures'), spec.close_failures === 'ON_SUCCESS' && t('yes')],
            [t('timeout'), spec.run_timeout && duration(parseDuration(spec.run_timeout))],
            [t('feedback.group'), spec.need_feedback && spec.submit_node_group],
            [t('revision'), job.revision],
            [t('created'), dateTime(job.create_time)],
            [t('submitted.by'), job.submitted_by],
            [
              t('suspended.at'),
              job.suspension ? pauseText(job.suspension) : job.suspend_time && dateTime(job.suspend_time),
            ],
            [t('finished.at'), job.end_time && dateTime(job.end_time)],
          ]} />
          <details><summary>${t('as.curl')}</summary><${Code} text=${command} /></details>
        <//>
      </div>
    </div>`
}

/** The log of all runs. It gives way to the log of the run that the page shows. @param {{id: string}} props */
function JobLog({ id }) {
  const filter = { 'filter.job_id': id }
  const note = html`<div class="actions">
    <${LifecycleToggle} />
    <a href=${`/logs?job=${id}`}>${t('search.log')}</a>
    <${LogDownload} filter=${filter} name=${id} />
  </div>`
  return html`<${Card} title=${t('menu.logs')} note=${note}>
    <${LogTail} filter=${{ ...filter, ...outputFilter() }} stream=${`${jobPath(id)}/logs/tail${queryString(outputFilter())}`} />
  <//>`
}

/** Why a gate holds the job back. @param {{job: Api<'StoredJob'>}} props */
const GateWait = ({ job }) =>
  html`${waitReason(job)}<br /><${GateWaitLinks} group=${job.spec.node_group} gate=${job.waiting.gate} />`

/** @param {{counts?: Record<string, number>}} props */
const Counts = ({ counts: { dead = 0, ...counts } = {} }) =>
  html`<span class="counts">${Object.entries({ ...counts, failed: (counts.failed ?? 0) + dead })
    .filter(([, count]) => count > 0)
    .map(
      ([state, count]) => html`<span class="state ${state}">${count} ${enumLabel('state', state.toUpperCase())}</span>`,
    )}</span>`
