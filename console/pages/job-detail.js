// The page of one job: its state, wait reason, runs, log, settings and actions.
import { encodeSegment, jobPath, PREFIX, read, readText } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { navigate, path, queryParam, urlWith } from '../app/route.js'
import { dateTime, duration, parseDuration, prettyJson, rawField } from '../app/format.js'
import { enumLabel, t } from '../app/i18n.js'
import { ActionButton } from '../components/job-actions.js'
import { Card, Code, EmptyState, Heading, LoadError, Properties, StateBadge, Time } from '../components/common.js'
import { LogTail } from '../components/log-tail.js'
import { isUnresolved, RunTimeline } from '../components/run-timeline.js'
import { Occurrences, previewCron, Schedule, waitReason } from '../components/schedule.js'

const ACTIVE_STATES = new Set(['WAITING', 'READY', 'EXECUTING', 'SUSPENDED'])

/** Decodes base64 as UTF-8 text. Returns undefined for binary data. @param {string} base64 */
function textOf(base64) {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0)))
  } catch {
    return undefined
  }
}

/** Extracts the payload from the JSON text of a response, exactly as it was submitted. @param {string} text @param {string[]} fields */
export function payloadOf(text, fields) {
  const base64 = rawField(text, [...fields, 'payload_base64'])
  if (base64) return textOf(JSON.parse(base64))
  const payload = rawField(text, [...fields, 'payload'])
  return payload?.startsWith('"') ? JSON.parse(payload) : payload
}

/** @param {any} retry */
function retryPolicy(retry) {
  if (!retry?.retries_max) return t('none')
  const exponential = retry.exponential
  return t(exponential ? 'retry.exponential' : 'retry.fixed', { times: retry.retries_max, duration: duration(parseDuration(exponential?.initial ?? retry.fixed ?? '30s')) })
}

export default function Job() {
  const id = decodeURIComponent(path.value.split('/')[2])
  const apiPath = jobPath(id)
  const open = queryParam('open')
  const { data, error } = usePolling(
    async (signal) => {
      const [text, runs] = await Promise.all([readText(apiPath, {}, signal), read(`${apiPath}/runs`, { newest_first: true, page_size: 20, page_token: queryParam('page') }, signal)])
      // A linked run is loaded separately if it is not on this page of the history.
      const isLinkedRunMissing = open.startsWith(`${id}/`) && !runs.runs.some((/** @type {any} */ run) => run.run_id === open)
      const found = isLinkedRunMissing && (await read(jobPath(open), {}, signal).catch(() => null))
      if (found) runs.runs.push(found.run)
      return { job: JSON.parse(text).job, text, runs }
    },
    [apiPath, queryParam('page'), open],
    1000,
  )
  const cron = data?.job.spec.cron
  const next = usePolling(async (signal) => (cron ? previewCron(cron, signal, 5) : null), [cron?.expression, cron?.time_zone], 30_000).data
  if (!data) {
    const notFound = error?.status === 404
    return html`<${Heading} title=${notFound ? t('job.not.found') : id} /><${LoadError} error=${!notFound && error} />
      ${notFound && html`<${Card}><${EmptyState} title=${error.message}><a href="/jobs">${t('menu.jobs')}</a><//><//>`}`
  }
  const { job, runs, text } = data
  const { spec } = job
  const active = ACTIVE_STATES.has(job.state)
  const periodic = spec.cron || spec.repeat
  const payload = payloadOf(text, ['job', 'spec'])
  const rawPayload = rawField(text, ['job', 'spec', 'payload'])
  const params = Object.entries(spec.params ?? {})
  const taskId = spec.task_id
  const executing = job.run?.state === 'EXECUTING'
  const command = `curl -f '${location.origin}${PREFIX}/v1/groups/${encodeSegment(spec.node_group)}/tasks/${encodeSegment(spec.task_id)}'`
  return html`
    <nav class="crumbs" aria-label=${t('breadcrumb')}><a href="/jobs">${t('menu.jobs')}</a> / <a href=${`/jobs?group=${encodeURIComponent(spec.node_group)}`}>${spec.node_group}</a></nav>
    <${Heading} title=${taskId} about=${html`<${StateBadge} state=${job.state} /> <span class="id">${job.job_id}</span> · ${enumLabel('type', job.job_type)} · ${spec.kind}`}>
      <${ActionButton} name="trigger" id=${job.job_id} label=${taskId} primary=${true} />
      ${active && (job.state === 'SUSPENDED' || job.suspend_time ? html`<${ActionButton} name="resume" id=${job.job_id} label=${taskId} />` : html`<${ActionButton} name="suspend" id=${job.job_id} label=${taskId} />`)}
      ${executing && html`<${ActionButton} name="terminate" id=${job.run.run_id} label=${taskId} />`}
      ${isUnresolved(job.run) && html`<${ActionButton} name="retry" id=${job.job_id} label=${taskId} />`}
      ${active && html`<a class="button" href=${`/jobs/new?edit=${job.job_id}`}>${t('edit')}</a>`}
      <a class="button" href=${`/jobs/new?copy=${job.job_id}`}>${t('clone')}</a>
      ${active && html`<${ActionButton} name="cancel" id=${job.job_id} label=${taskId} />`}
      ${!active && html`<${ActionButton} name="delete" id=${job.job_id} label=${taskId} onDone=${(/** @type {any} */ response) => response.outcome === 'DELETED' && navigate('/jobs')} />`}
    <//>
    <${LoadError} error=${error} stale=${true} />
    ${job.why_waiting && html`<p class="banner ${job.state === 'READY' ? 'warn' : ''}"><b>${t('wait.reason')}</b> ${waitReason(job)}</p>`}
    ${job.cancel_requested && html`<p class="banner warn">${t('cancel.requested')}</p>`}
    <div class="columns job">
      <div>
        <${Card} title=${t('runs')} note=${html`<${Counts} counts=${job.counts} />`}>
          ${runs.runs.length ? html`<${RunTimeline} runs=${runs.runs} group=${spec.node_group} />` : html`<p class="none">${t('runs.none')}</p>`}
          <nav class="pager" aria-label=${t('pagination')}>${queryParam('page') && html`<a href=${urlWith({ page: undefined })}>${t('page.first')}</a>`}${runs.next_page_token && html`<a href=${urlWith({ page: runs.next_page_token })}>${t('page.older')}</a>`}</nav>
        <//>
        <${Card} title=${t('menu.logs')} note=${html`<a href=${`/logs?job=${job.job_id}`}>${t('search.log')}</a>`}>
          <${LogTail} filter=${{ 'filter.job_id': job.job_id }} stream=${`${apiPath}/logs/tail`} /><//>
      </div>
      <div>
        <${Card} title=${t('schedule')}>
          <p class="schedule"><${Schedule} spec=${spec} /></p>
          ${job.next_time && job.state !== 'SUSPENDED' && html`<p>${t('next.run')}: <b><${Time} at=${job.next_time} /></b> <span class="muted">${dateTime(job.next_time)}</span></p>`}
          ${next && active && html`<${Occurrences} preview=${next} />`}
          <${Properties} items=${[
            [t('no.overlap'), periodic && t(spec.rely_on_previous_cycle === false ? 'no' : 'yes')],
            [t('misfire'), periodic && spec.misfire && (spec.misfire.catch_up ? t('misfire.catch_up', { count: spec.misfire.catch_up }) : t(spec.misfire.skip ? 'misfire.skip' : 'misfire.once'))],
            [t('deadline'), spec.start_deadline && duration(parseDuration(spec.start_deadline))],
          ]} />
        <//>
        <${Card} title=${t('payload')}>
          ${rawPayload === undefined ? html`<p class="none">${t('payload.none')}</p>` : html`<${Code} text=${payload === undefined ? rawPayload : rawPayload.startsWith('"') ? payload : prettyJson(rawPayload)} />`}
          ${params.length > 0 && html`<h3>${t('params')}</h3><${Properties} items=${params} />`}
        <//>
        <${Card} title=${t('settings')}>
          <${Properties} items=${[
            [t('group'), html`<a href=${`/groups?open=${encodeURIComponent(spec.node_group)}`}>${spec.node_group}</a>`],
            [t('kind'), spec.kind],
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

/** @param {{counts?: Record<string, number>}} props */
const Counts = ({ counts = {} }) => html`<span class="counts">${Object.entries(counts)
  .filter(([, count]) => count > 0)
  .map(([state, count]) => html`<span class="state ${state}">${count} ${enumLabel('state', state.toUpperCase())}</span>`)}</span>`
