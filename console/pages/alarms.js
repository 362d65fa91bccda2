// The Alarms page: active and resolved alarms, silences, and notification targets.
import { encodeSegment, read, write } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { queryParam, urlWith } from '../app/route.js'
import { number } from '../app/format.js'
import { t } from '../app/i18n.js'
import { alarmText, alarmValue, Card, Code, EmptyState, Heading, LoadError, StateBadge, Table, Time } from '../components/common.js'
import { Button } from '../components/permissions.js'
import { confirm, nameField, perform } from '../components/notifications.js'

/** @param {string} rule @param {string} [subject] */
async function silence(rule, subject = '') {
  const confirmed = await confirm({ title: t('silence.title', { name: `${rule} ${subject}` }), text: t('silence.text'), fields: [{ name: 'span', label: t('silence.duration'), value: '2h', required: true, hint: t('duration.hint') }, { ...nameField(), required: true }], action: t('silence') })
  if (confirmed) perform(t('silence'), () => write(`/v1/alarms/${encodeSegment(rule)}/silence`, { subject, ...confirmed }), () => ({ tone: 'good', text: t('silenced', { name: `${rule} ${subject}` }) }))
}

/** @param {any} silence */
async function unsilence({ rule, subject = '' }) {
  const confirmed = await confirm({ title: t('unsilence.title', { name: `${rule} ${subject}` }), fields: [{ ...nameField(), required: true }], action: t('unsilence') })
  if (confirmed) perform(t('unsilence'), () => write(`/v1/alarms/${encodeSegment(rule)}/unsilence`, { subject, ...confirmed }), () => ({ tone: 'good', text: t('unsilenced', { name: `${rule} ${subject}` }) }))
}

export default function Alarms() {
  const includeResolved = queryParam('past') === '1'
  const { data, error } = usePolling((signal) => read('/v1/alarms', { raised_only: !includeResolved }, signal), [includeResolved])
  if (!data) return html`<${Heading} title=${t('menu.alarms')} /><${LoadError} error=${error} />`
  const columns = [
    { label: t('severity'), cell: (/** @type {any} */ alarm) => html`<${StateBadge} state=${alarm.raised ? alarm.severity : 'RECOVERED'} />` },
    { label: t('alarm'), class: 'main-cell', cell: (/** @type {any} */ alarm) => html`<b>${alarm.subject}</b> ${alarmText(alarm)}<br /><span class="muted">${alarm.rule}${alarm.local_to && ` · ${t('local.to', { name: alarm.local_to })}`}</span>` },
    { label: t('alarm.value'), class: 'number', cell: (/** @type {any} */ alarm) => html`<span title=${t('threshold', { value: alarmValue(alarm, alarm.threshold) })}>${alarmValue(alarm, alarm.value)}</span>` },
    { label: t('since'), class: 'time', cell: (/** @type {any} */ alarm) => html`<${Time} at=${alarm.raised_time} />` },
    includeResolved && { label: t('resolved'), class: 'time', cell: (/** @type {any} */ alarm) => html`<${Time} at=${alarm.recovered_time} />` },
    { label: t('notified'), class: 'secondary', cell: (/** @type {any} */ alarm) => (alarm.told ?? []).map((/** @type {any} */ result) => `${result.target}${result.times > 1 ? ` ×${result.times}` : ''}`).join(', ') || '–' },
    { label: '', class: 'end', cell: (/** @type {any} */ alarm) => (alarm.silenced_until ? html`${t('silence.expires')} <${Time} at=${alarm.silenced_until} />` : alarm.raised && html`<${Button} needs="OPERATE" onClick=${() => silence(alarm.rule, alarm.subject)}>${t('silence')}<//>`) },
  ]
  const silences = [
    { label: t('rule'), class: 'main-cell', cell: (/** @type {any} */ silenced) => html`<b>${silenced.rule}</b> ${silenced.subject}` },
    { label: t('until'), class: 'time', cell: (/** @type {any} */ silenced) => html`<${Time} at=${silenced.until_time} />` },
    { label: t('actor'), cell: (/** @type {any} */ silenced) => silenced.by },
    { label: '', class: 'end', cell: (/** @type {any} */ silenced) => html`<${Button} needs="OPERATE" onClick=${() => unsilence(silenced)}>${t('unsilence')}<//>` },
  ]
  const targets = [
    { label: t('name'), class: 'main-cell', cell: (/** @type {any} */ target) => html`<b>${target.name}</b> <span class="muted">${target.kind}</span>` },
    { label: t('sent'), class: 'number', cell: (/** @type {any} */ target) => number(target.sent ?? 0) },
    { label: t('failed'), class: 'number', cell: (/** @type {any} */ target) => number(target.failed ?? 0) },
    { label: t('error'), class: 'error', cell: (/** @type {any} */ target) => target.error },
    { label: '', class: 'end', cell: (/** @type {any} */ target) => html`<${Button} needs="OPERATE" onClick=${() => test(target.name)}>${t('test')}<//>` },
  ]
  const test = (/** @type {string} */ name) =>
    perform(`${t('test')} ${name}`, () => write(`/v1/alarms/targets/${encodeSegment(name)}/test`), (result) => ({ tone: result.delivered ? 'good' : 'bad', text: result.delivered ? t('test.sent', { name, node: result.node }) : `${name}: ${result.error}` }))
  return html`<${Heading} title=${t('menu.alarms')} about=${t('alarms.about')}><div class="segments" role="group" aria-label=${t('state')}>
      <a href=${urlWith({ past: undefined })} aria-current=${includeResolved ? undefined : 'true'}>${t('alarms.show.active')}</a>
      <a href=${urlWith({ past: 1 })} aria-current=${includeResolved ? 'true' : undefined}>${t('alarms.show.resolved')}</a></div><//>
    <${LoadError} error=${error} stale=${true} />
    <${Card}>${data.alarms.length ? html`<${Table} label=${t('menu.alarms')} columns=${columns} rows=${data.alarms} keyOf=${(/** @type {any} */ alarm) => alarm.id || `${alarm.rule} ${alarm.subject} ${alarm.local_to}`} />` : html`<${EmptyState} title=${t('alarms.none')}>${t('alarms.none.hint')}<//>`}<//>
    ${data.silences.length > 0 && html`<${Card} title=${t('silences')}><${Table} label=${t('silences')} columns=${silences} rows=${data.silences} keyOf=${(/** @type {any} */ silenced) => `${silenced.rule} ${silenced.subject}`} /><//>`}
    <${Card} title=${t('targets')} note=${t('targets.about')}>${data.targets.length ? html`<${Table} label=${t('targets')} columns=${targets} rows=${data.targets} keyOf=${(/** @type {any} */ target) => target.name} />` : html`<${EmptyState} title=${t('targets.none')}><p>${t('targets.hint')}</p><${Code} text=${'[alarms]\nwebhooks = ["ops=https://example.org/hook"]'} /><//>`}<//>`
}
