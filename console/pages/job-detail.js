// One job: what it is, why it waits, what became of each run, and what can be done.
import { jobPath, PREFIX, read, readText, segment } from '../app/api.js'
import { html } from '../app/html.js'
import { useLive } from '../app/live.js'
import { asked, changed, go, path } from '../app/route.js'
import { dateTime, exact, pretty, span, spanMs } from '../app/format.js'
import { t, term } from '../app/i18n.js'
import { Act } from '../components/job-actions.js'
import { Card, Code, Empty, Facts, Heading, State, Time, Trouble } from '../components/common.js'
import { Follow } from '../components/log-tail.js'
import { isUnresolved, Runs } from '../components/run-timeline.js'
import { Instants, Schedule, preview, whyWaits } from '../components/schedule.js'

const LIVE = new Set(['WAITING', 'READY', 'EXECUTING', 'SUSPENDED'])

/** Bytes as text, or nothing if they are none. @param {string} base64 */
function textOf(base64) {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0)))
  } catch {
    return undefined
  }
}

/** The payload as it was submitted, of an answer's text. @param {string} text @param {string[]} at */
export function payloadOf(text, at) {
  const base64 = exact(text, [...at, 'payload_base64'])
  if (base64) return textOf(JSON.parse(base64))
  const payload = exact(text, [...at, 'payload'])
  return payload?.startsWith('"') ? JSON.parse(payload) : payload
}

/** @param {any} retry */
function retries(retry) {
  if (!retry?.retries_max) return t('none')
  const doubling = retry.exponential
  return t(doubling ? 'retry.doubling' : 'retry.fixed', { times: retry.retries_max, span: span(spanMs(doubling?.initial ?? retry.fixed ?? '30s')) })
}

export default function Job() {
  const id = decodeURIComponent(path.value.split('/')[2])
  const at = jobPath(id)
  const open = asked('open')
  const { data, error } = useLive(
    async (signal) => {
      const [text, runs] = await Promise.all([readText(at, {}, signal), read(`${at}/runs`, { newest_first: true, page_size: 20, page_token: asked('page') }, signal)])
      // Whoever links to a run means it, however old it is.
      const meant = open.startsWith(`${id}/`) && !runs.runs.some((/** @type {any} */ run) => run.run_id === open)
      const found = meant && (await read(jobPath(open), {}, signal).catch(() => null))
      if (found) runs.runs.push(found.run)
      return { job: JSON.parse(text).job, text, runs }
    },
    [at, asked('page'), open],
    1000,
  )
  const cron = data?.job.spec.cron
  const next = useLive(async (signal) => (cron ? preview(cron, signal, 5) : null), [cron?.expression, cron?.time_zone], 30_000).data
  if (!data) {
    const gone = error?.status === 404
    return html`<${Heading} title=${gone ? t('job.gone') : id} /><${Trouble} error=${!gone && error} />
      ${gone && html`<${Card}><${Empty} title=${error.message}><a href="/jobs">${t('menu.jobs')}</a><//><//>`}`
  }
  const { job, runs, text } = data
  const { spec } = job
  const live = LIVE.has(job.state)
  const periodic = spec.cron || spec.repeat
  const payload = payloadOf(text, ['job', 'spec'])
  const shown = exact(text, ['job', 'spec', 'payload'])
  const params = Object.entries(spec.params ?? {})
  const called = spec.task_id
  const executing = job.run?.state === 'EXECUTING'
  const command = `curl -f '${location.origin}${PREFIX}/v1/groups/${segment(spec.node_group)}/tasks/${segment(spec.task_id)}'`
  return html`
    <nav class="crumbs" aria-label=${t('place')}><a href="/jobs">${t('menu.jobs')}</a> / <a href=${`/jobs?group=${encodeURIComponent(spec.node_group)}`}>${spec.node_group}</a></nav>
    <${Heading} title=${called} about=${html`<${State} state=${job.state} /> <span class="id">${job.job_id}</span> · ${term('type', job.job_type)} · ${spec.kind}`}>
      <${Act} name="trigger" id=${job.job_id} called=${called} main=${true} />
      ${live && (job.state === 'SUSPENDED' || job.suspend_time ? html`<${Act} name="resume" id=${job.job_id} called=${called} />` : html`<${Act} name="suspend" id=${job.job_id} called=${called} />`)}
      ${executing && html`<${Act} name="terminate" id=${job.run.run_id} called=${called} />`}
      ${isUnresolved(job.run) && html`<${Act} name="retry" id=${job.job_id} called=${called} />`}
      ${live && html`<a class="button" href=${`/jobs/new?edit=${job.job_id}`}>${t('edit')}</a>`}
      <a class="button" href=${`/jobs/new?copy=${job.job_id}`}>${t('copy.job')}</a>
      ${live && html`<${Act} name="cancel" id=${job.job_id} called=${called} />`}
      ${!live && html`<${Act} name="delete" id=${job.job_id} called=${called} onDone=${(/** @type {any} */ answer) => answer.outcome === 'DELETED' && go('/jobs')} />`}
    <//>
    <${Trouble} error=${error} stale=${true} />
    ${job.why_waiting && html`<p class="banner ${job.state === 'READY' ? 'odd' : ''}"><b>${t('why')}</b> ${whyWaits(job)}</p>`}
    ${job.cancel_requested && html`<p class="banner odd">${t('cancel.asked')}</p>`}
    <div class="columns job">
      <div>
        <${Card} title=${t('runs')} note=${html`<${Counts} counts=${job.counts} />`}>
          ${runs.runs.length ? html`<${Runs} runs=${runs.runs} group=${spec.node_group} />` : html`<p class="none">${t('runs.none')}</p>`}
          <nav class="pager" aria-label=${t('pages')}>${asked('page') && html`<a href=${changed({ page: undefined })}>${t('first')}</a>`}${runs.next_page_token && html`<a href=${changed({ page: runs.next_page_token })}>${t('older')}</a>`}</nav>
        <//>
        <${Card} title=${t('menu.logs')} note=${html`<a href=${`/logs?job=${job.job_id}`}>${t('search.in')}</a>`}>
          <${Follow} filter=${{ 'filter.job_id': job.job_id }} stream=${`${at}/logs/tail`} /><//>
      </div>
      <div>
        <${Card} title=${t('schedule')}>
          <p class="plan"><${Schedule} spec=${spec} /></p>
          ${job.next_time && job.state !== 'SUSPENDED' && html`<p>${t('next')}: <b><${Time} at=${job.next_time} /></b> <span class="faint">${dateTime(job.next_time)}</span></p>`}
          ${next && live && html`<${Instants} answer=${next} />`}
          <${Facts} of=${[
            [t('relies'), periodic && t(spec.rely_on_previous_cycle === false ? 'no' : 'yes')],
            [t('misfire'), periodic && spec.misfire && (spec.misfire.catch_up ? t('misfire.catch_up', { count: spec.misfire.catch_up }) : t(spec.misfire.skip ? 'misfire.skip' : 'misfire.once'))],
            [t('deadline'), spec.start_deadline && span(spanMs(spec.start_deadline))],
          ]} />
        <//>
        <${Card} title=${t('payload')}>
          ${shown === undefined ? html`<p class="none">${t('payload.none')}</p>` : html`<${Code} text=${payload === undefined ? shown : shown.startsWith('"') ? payload : pretty(shown)} />`}
          ${params.length > 0 && html`<h3>${t('params')}</h3><${Facts} of=${params} />`}
        <//>
        <${Card} title=${t('settings')}>
          <${Facts} of=${[
            [t('group'), html`<a href=${`/groups?open=${encodeURIComponent(spec.node_group)}`}>${spec.node_group}</a>`],
            [t('kind'), spec.kind],
            [t('priority'), spec.priority ?? 100],
            [t('retry'), retries(spec.retry)],
            [t('timeout'), spec.run_timeout && span(spanMs(spec.run_timeout))],
            [t('feedback.to'), spec.need_feedback && spec.submit_node_group],
            [t('revision'), job.revision],
            [t('created'), dateTime(job.create_time)],
            [t('submitted.by'), job.submitted_by],
            [t('suspended.at'), job.suspend_time && dateTime(job.suspend_time)],
            [t('ended.at'), job.end_time && dateTime(job.end_time)],
          ]} />
          <details><summary>${t('as.command')}</summary><${Code} text=${command} /></details>
        <//>
      </div>
    </div>`
}

/** @param {{counts?: Record<string, number>}} props */
const Counts = ({ counts = {} }) => html`<span class="counts">${Object.entries(counts)
  .filter(([, count]) => count > 0)
  .map(([state, count]) => html`<span class="state ${state}">${count} ${term('state', state.toUpperCase())}</span>`)}</span>`
