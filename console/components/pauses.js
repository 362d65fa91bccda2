// The Overview's list of pauses: all node groups, single groups, suspended jobs and the silence of all alarms.
import { queryString } from '../app/api.js'
import { html } from '../app/html.js'
import { number } from '../app/format.js'
import { t } from '../app/i18n.js'
import { lazy } from './lazy.js'
import { Button } from './permissions.js'
import { pauseEndText, pauseOriginText } from './wait-reason.js'

/** Further pauses are folded, so that the problems stay on the first screen too. */
const UNFOLDED_MAX = 4

// The dialogs do not fit in the first page.
const actions = () => import('./pause-actions.js')
const ActionButton = lazy(async () => (await import('./job-actions.js')).ActionButton)

/** @param {{title: Content, hold?: Partial<Api<'Hold'>>, children: Content}} props */
const Pause = ({ title, hold = {}, children }) => html`<li>
  <div><p><b>${title}</b> ${pauseEndText(hold)}</p><p class="muted">${pauseOriginText(hold)}</p></div>
  <div class="actions">${children}</div>
</li>`

/**
 * @param {{name: string, hold: Api<'Hold'>, label: string, clusterWide?: boolean, lift: () => unknown, extend: () => unknown}} props
 *   `label` is the text of the button that lifts the pause
 */
function Buttons({ name, hold, label, clusterWide, lift, extend }) {
  const button = (/** @type {string} */ text, /** @type {() => unknown} */ onClick) =>
    html`<${Button} needs="OPERATE" ...${{ clusterWide, onClick }} aria-label=${`${text} ${name}`}>${text}<//>`
  return html`${hold.until_time && button(t('pause.extend'), extend)}${button(label, lift)}`
}

/** @param {{pauses: Api<'ListPausesResponse'>, group: string}} props */
export function Pauses({ pauses, group }) {
  const { all_groups, resumed_groups = [], all_alarms, groups = [], jobs = [], more_jobs } = pauses
  const items = [
    all_groups &&
      html`<${Pause} key="groups" hold=${all_groups}
        title=${t(resumed_groups.length ? 'pause.all.except' : 'pause.all.paused', { names: resumed_groups.join(', ') })}>
        <${Buttons} name=${t('pause.all.name')} hold=${all_groups} label=${t('resume')} clusterWide=${true}
          lift=${async () => (await actions()).resumeAllGroups(Boolean(all_alarms))}
          extend=${async () => (await actions()).pauseAllGroups(all_groups, Boolean(all_alarms))} />
      <//>`,
    all_alarms &&
      html`<${Pause} key="alarms" hold=${all_alarms} title=${t('silence.all.silenced')}>
        <${Buttons} name=${t('silence.all.name')} hold=${all_alarms} label=${t('unsilence')} clusterWide=${true}
          lift=${async () => (await actions()).unsilenceAllAlarms()}
          extend=${async () => (await actions()).silenceAllAlarms(all_alarms)} />
      <//>`,
    ...groups.map(
      ({
        node_group: name,
        hold,
      }) => html`<${Pause} key=${`group ${name}`} hold=${hold} title=${t('pause.group.paused', { name })}>
        <${Buttons} name=${name} hold=${hold} label=${t('resume')}
          lift=${async () => (await actions()).confirmResumeGroup(name)}
          extend=${async () => (await actions()).pauseGroup(name, hold)} />
      <//>`,
    ),
    ...jobs.map(
      ({ job_id, name, suspension }) => html`<${Pause} key=${job_id} hold=${suspension}
        title=${html`<a href=${`/jobs/${job_id}`}>${t('pause.job.suspended', { name })}</a>`}>
        <${ActionButton} name="resume" id=${job_id} label=${name} inRow=${true} />
      <//>`,
    ),
  ].filter(Boolean)
  if (!items.length) return null
  const folded = items.slice(UNFOLDED_MAX)
  return html`<section class="banner warn pauses" aria-label=${t('pauses')}>
    <ul>${items.slice(0, UNFOLDED_MAX)}</ul>
    ${
      folded.length > 0 &&
      html`<details>
        <summary>${t('pauses.more', { count: `${number(folded.length)}${more_jobs ? '+' : ''}` })}</summary>
        <ul>${folded}</ul>
        ${more_jobs && html`<p><a href=${`/jobs${queryString({ queue: 'SUSPENDED', group })}`}>${t('pauses.all.jobs')}</a></p>`}
      </details>`
    }
  </section>`
}
