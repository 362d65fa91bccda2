// Lists the targets of a bulk action in its confirmation dialog.
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { queryParam } from '../app/route.js'
import { number } from '../app/format.js'
import { t } from '../app/i18n.js'
import { ChildTag } from './common.js'
import { Copy } from './code.js'
import { InputPreview, jobName } from './job-name.js'
import { Schedule } from './schedule.js'

/** The dialog lists this many targets, which keeps the lookup to one short URL. The ids of all can be copied. */
const LISTED_MAX = 50

/** @param {{ids: string[], describe: (id: string) => Content}} props `describe` returns the content that precedes an id */
export const Targets = ({ ids, describe }) => html`<div class="targets">
  <ul tabindex="0" aria-label=${t('bulk.targets')}>
    ${ids.slice(0, LISTED_MAX).map((id) => html`<li key=${id}>${describe(id)} <span class="muted id">${id}</span></li>`)}
  </ul>
  ${
    ids.length > LISTED_MAX &&
    html`<p>${t('bulk.unlisted', { count: number(ids.length - LISTED_MAX) })} <${Copy} text=${ids.join('\n')} /></p>`
  }
</div>`

/**
 * The ids appear at once. Names, node groups and schedules follow when they have been read.
 * @param {{ids: string[]}} props ids of jobs or runs
 */
export function JobTargets({ ids }) {
  const jobOf = (/** @type {string} */ id) => id.split('/')[0]
  const job_ids = [...new Set(ids.slice(0, LISTED_MAX).map(jobOf))]
  const { data } = usePolling(
    (signal) => read('/v1/jobs', { job_ids, node_group: queryParam('group'), page_size: LISTED_MAX }, signal),
    [ids],
    0,
  )
  /** @param {string} id */
  const describe = (id) => {
    const job = data?.jobs.find(({ job_id }) => job_id === jobOf(id))
    const spec = job?.spec
    return (
      spec &&
      html`<b>${jobName(job)}</b> <${ChildTag} job=${job} />
        ${!spec.cron && !spec.repeat && html`<${InputPreview} of=${job} />`}
        <span>${spec.node_group}</span> ${(spec.cron || spec.repeat) && html`<span><${Schedule} spec=${spec} /></span>`}`
    )
  }
  return html`<${Targets} ids=${ids} describe=${describe} />`
}
