// The Calendars page: each business calendar with its weekend, its entries and the dates that it covers.
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { number } from '../app/format.js'
import { t } from '../app/i18n.js'
import { Coverage, createCalendar, weekendText } from '../components/calendar.js'
import { Card, EmptyState, Heading, LoadError, Table, Time } from '../components/common.js'
import { Button } from '../components/permissions.js'
import { calendarUrl } from '../components/schedule.js'

export default function Calendars() {
  const { data, error } = usePolling(
    async (signal) => (await read('/v1/calendars', {}, signal)).calendars ?? [],
    [],
    5000,
  )
  const columns = [
    {
      label: t('calendar'),
      class: 'main-cell',
      by: (/** @type {Api<'Calendar'>} */ row) => row.name,
      cell: (/** @type {Api<'Calendar'>} */ row) => html`<a class="row" href=${calendarUrl(row.name)}>${row.name}</a>`,
    },
    { label: t('calendar.weekend'), cell: weekendText },
    {
      label: t('calendar.covered'),
      class: 'time',
      by: (/** @type {Api<'Calendar'>} */ row) => Date.parse(row.covered_until) || Infinity,
      cell: (/** @type {Api<'Calendar'>} */ row) => html`<${Coverage} calendar=${row} />`,
    },
    .../** @type {const} */ (['holidays', 'workdays', 'jobs']).map((field) => ({
      label: t(`calendar.${field}`),
      class: 'number',
      by: (/** @type {Api<'Calendar'>} */ row) => row[field] ?? 0,
      cell: (/** @type {Api<'Calendar'>} */ row) => number(row[field] ?? 0),
    })),
    {
      label: t('calendar.updated'),
      class: 'time secondary',
      cell: (/** @type {Api<'Calendar'>} */ row) => html`<${Time} at=${row.update_time} />`,
    },
  ]
  return html`<${Heading} title=${t('menu.calendars')} about=${t('calendars.about')}>
    <${Button} needs="OPERATE" clusterWide=${true} class="primary" onClick=${createCalendar}>${t('calendar.new')}<//>
  <//>
    <${LoadError} error=${error} stale=${Boolean(data)} />
    ${
      data &&
      html`<${Card}>
        ${
          data.length
            ? html`<${Table}
              label=${t('menu.calendars')}
              columns=${columns}
              rows=${data}
              keyOf=${(/** @type {Api<'Calendar'>} */ row) => row.name} />`
            : html`<${EmptyState} title=${t('calendars.none')}>${t('calendars.none.hint')}<//>`
        }
      <//>`
    }`
}
