// The job log of all jobs: searched by page, or followed as it is written.
import { useState } from 'preact/hooks'
import { queryText, read } from '../app/api.js'
import { html } from '../app/html.js'
import { useLive } from '../app/live.js'
import { asked, changed } from '../app/route.js'
import { instant } from '../app/format.js'
import { t, term } from '../app/i18n.js'
import { Card, Empty, Filter, GroupFilter, Heading, MoreFilters, Pager, Trouble, useGroups } from '../components/common.js'
import { lookFurther } from '../components/continue-search.js'
import { Follow, Line } from '../components/log-tail.js'
import { explained, say } from '../components/notifications.js'

const TYPES = ['RECEIVE', 'SENT', 'FINISHED', 'BIZ', 'FIXED_DEAD', 'RETURNED', 'RETRY', 'DEAD', 'SKIPPED', 'UPDATE', 'SUSPEND', 'RESUME', 'TRIGGER', 'TERMINATE', 'CANCEL', 'RESEND']

export default function Logs() {
  const following = asked('follow') === '1'
  const filter = {
    'filter.node_group': asked('group'),
    'filter.task_id': asked('task'),
    // The API takes a job or a run, not both. A run of that job implies the job.
    'filter.job_id': asked('run').startsWith(`${asked('job')}/`) ? '' : asked('job'),
    'filter.run_id': asked('run'),
    'filter.types': asked('type') ? [asked('type')] : [],
    'filter.level_min': asked('level'),
    'filter.success': asked('success'),
    'filter.tasktracker': asked('tasktracker'),
    'filter.text': asked('text'),
  }
  const query = { ...filter, 'time.from_time': instant(asked('from')), 'time.to_time': instant(asked('to')), newest_first: true, page_size: 100, page_token: asked('page') }
  const { data, error } = useLive((signal) => (following ? Promise.resolve(null) : read('/v1/logs', query, signal)), [following, JSON.stringify(query)], 5000)
  const groups = useGroups(10_000)
  const [looked, look] = useState(0)
  const further = async () => {
    await lookFurther('/v1/logs', query, data?.next_page_token, (page) => page.entries, look).catch((error) => say('bad', explained(error)))
    look(0)
  }
  return html`<${Heading} title=${t('menu.logs')} about=${t('logs.about')}>
      <a class="button ${following ? '' : 'main'}" href=${changed({ follow: following ? undefined : 1, page: undefined })}>${t(following ? 'search.page' : 'follow')}</a><//>
    <form class="filters" onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}>
      <${GroupFilter} groups=${groups.map((group) => group.name)} />
      <${Filter} name="text" label=${t('text')} />
      <${Filter} name="task" label=${t('task.id')} />
      <${Filter} name="job" label=${t('job.id')} />
      <${Filter} name="type" label=${t('event')} options=${TYPES.map((type) => [type, term('log', type)])} />
      <${Filter} name="level" label=${t('level')} options=${['INFO', 'WARN', 'ERROR']} />
      <${MoreFilters} filters=${['success', 'tasktracker', 'run', ...(following ? [] : ['from', 'to'])]}>
        <${Filter} name="success" label=${t('outcome')} options=${[['true', t('good')], ['false', t('bad')]]} />
        <${Filter} name="tasktracker" label=${t('tasktracker')} />
        <${Filter} name="run" label=${t('run')} />
        ${!following && html`<${Filter} name="from" type="datetime-local" label=${t('from')} /><${Filter} name="to" type="datetime-local" label=${t('to')} />`}
      <//>
    </form>
    <${Trouble} error=${error} stale=${Boolean(data)} />
    <${Card} class="tall">${
      following
        ? html`<${Follow} filter=${filter} stream=${`/v1/logs/tail${queryText(filter)}`} named=${true} />`
        : data && (data.entries.length ? html`<div class="log" role="region" aria-label=${t('menu.logs')} tabindex="0">${data.entries.map((/** @type {any} */ line) => html`<${Line} line=${line} named=${true} />`)}</div>` : html`<${Empty} title=${t(data.next_page_token ? 'jobs.no.match.yet' : 'log.none')}>
          ${data.next_page_token && html`<button type="button" class="main" disabled=${looked > 0} onClick=${further}>${t(looked ? 'looking' : 'look.further')}</button>`}<//>`)
    }<//>
    ${!following && data && html`<${Pager} next=${data.next_page_token} rows=${data.entries.length} />`}`
}
