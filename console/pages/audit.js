// The audit: who changed what, from where and why.
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { useLive } from '../app/live.js'
import { asked } from '../app/route.js'
import { instant } from '../app/format.js'
import { t, term } from '../app/i18n.js'
import { Card, Empty, Filter, Heading, Pager, Table, Time, Trouble } from '../components/common.js'

/** The words of the command line, by their nouns. */
const NOUNS = ['job', 'group', 'tasktracker', 'feedback', 'alarm', 'auth', 'cluster', 'node', 'snapshot']

/** @param {any} record */
const who = (record) => (record.token_id ? record.by : term('audit', record.by))

/** @param {any} record */
function target({ what, target, task_id }) {
  const job = what.startsWith('job ') && target.split('/')[0]
  return html`${job ? html`<a href=${`/jobs/${job}`}>${task_id || target}</a>` : target} ${job && task_id && html`<span class="faint id">${target}</span>`}`
}

export default function Audit() {
  const query = { by: asked('by'), what: asked('what'), node_group: asked('group'), target: asked('target'), 'time.from_time': instant(asked('from')), 'time.to_time': instant(asked('to')), page_token: asked('page') }
  const { data, error } = useLive((signal) => read('/v1/audit', query, signal), [JSON.stringify(query)], 5000)
  const columns = [
    { label: t('time'), class: 'time', cell: (/** @type {any} */ record) => html`<${Time} at=${record.time} />` },
    { label: t('who'), cell: (/** @type {any} */ record) => html`<b>${who(record)}</b> <span class="faint">${record.signed} ${record.address}</span>` },
    { label: t('what'), cell: (/** @type {any} */ record) => record.what },
    { label: t('audit.target'), class: 'main-cell', cell: target },
    { label: t('group'), class: 'less', cell: (/** @type {any} */ record) => record.node_group },
    { label: t('outcome'), cell: (/** @type {any} */ record) => record.outcome },
    { label: t('reason'), cell: (/** @type {any} */ record) => record.reason },
  ]
  return html`<${Heading} title=${t('menu.audit')} about=${t('audit.about')} />
    <form class="filters" onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}>
      <${Filter} name="by" label=${t('who')} />
      <${Filter} name="what" label=${t('what')} options=${NOUNS} />
      <${Filter} name="group" label=${t('group')} />
      <${Filter} name="target" label=${t('audit.target')} />
      <${Filter} name="from" type="datetime-local" label=${t('from')} />
      <${Filter} name="to" type="datetime-local" label=${t('to')} />
    </form>
    <${Trouble} error=${error} stale=${Boolean(data)} />
    ${data && html`<${Card}>${data.records.length ? html`<${Table} label=${t('menu.audit')} columns=${columns} rows=${data.records} keyOf=${(/** @type {any} */ record) => record.number} />` : html`<${Empty} title=${t('audit.none')} />`}<//>
      <${Pager} next=${data.next_page_token} rows=${data.records.length} />`}`
}
