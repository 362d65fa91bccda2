// Alarms: what is wrong, since when, who was told; silences, and whether the targets can be reached.
import { act, read, segment } from '../app/api.js'
import { html } from '../app/html.js'
import { useLive } from '../app/live.js'
import { asked, changed } from '../app/route.js'
import { inUnit, number } from '../app/format.js'
import { said, t } from '../app/i18n.js'
import { Card, Code, Empty, Heading, State, Table, Time, Trouble } from '../components/common.js'
import { Button } from '../components/permissions.js'
import { byField, confirm, perform } from '../components/notifications.js'

/** @param {string} rule @param {string} [subject] */
async function silence(rule, subject = '') {
  const answer = await confirm({ title: t('silence.title', { name: `${rule} ${subject}` }), text: t('silence.text'), fields: [{ name: 'span', label: t('for.span'), value: '2h', required: true, hint: t('span.hint') }, { ...byField(), required: true }], action: t('silence') })
  if (answer) perform(t('silence'), () => act(`/v1/alarms/${segment(rule)}/silence`, { subject, ...answer }), () => ({ tone: 'good', text: t('silenced', { name: `${rule} ${subject}` }) }))
}

/** @param {any} silence */
async function unsilence({ rule, subject = '' }) {
  const answer = await confirm({ title: t('unsilence.title', { name: `${rule} ${subject}` }), fields: [{ ...byField(), required: true }], action: t('unsilence') })
  if (answer) perform(t('unsilence'), () => act(`/v1/alarms/${segment(rule)}/unsilence`, { subject, ...answer }), () => ({ tone: 'good', text: t('unsilenced', { name: `${rule} ${subject}` }) }))
}

export default function Alarms() {
  const past = asked('past') === '1'
  const { data, error } = useLive((signal) => read('/v1/alarms', { raised_only: !past }, signal), [past])
  if (!data) return html`<${Heading} title=${t('menu.alarms')} /><${Trouble} error=${error} />`
  const measured = (/** @type {any} */ alarm, /** @type {number} */ value) => (alarm.unit === 'percent' ? `${value} %` : alarm.unit === 'runs' ? number(value) : inUnit(value, alarm.unit))
  const columns = [
    { label: t('severity'), cell: (/** @type {any} */ alarm) => html`<${State} state=${alarm.raised ? alarm.severity : 'RECOVERED'} />` },
    { label: t('alarm'), class: 'main-cell', cell: (/** @type {any} */ alarm) => html`<b>${alarm.subject}</b> ${said(`alarm.${alarm.rule}`, alarm.text, { value: measured(alarm, alarm.value) })}<br /><span class="faint">${alarm.rule}${alarm.local_to && ` · ${t('only.at', { name: alarm.local_to })}`}</span>` },
    { label: t('measured'), class: 'number', cell: (/** @type {any} */ alarm) => html`<span title=${t('threshold', { value: measured(alarm, alarm.threshold) })}>${measured(alarm, alarm.value)}</span>` },
    { label: t('since'), class: 'time', cell: (/** @type {any} */ alarm) => html`<${Time} at=${alarm.raised_time} />` },
    past && { label: t('over'), class: 'time', cell: (/** @type {any} */ alarm) => html`<${Time} at=${alarm.recovered_time} />` },
    { label: t('told'), class: 'less', cell: (/** @type {any} */ alarm) => (alarm.told ?? []).map((/** @type {any} */ told) => `${told.target}${told.times > 1 ? ` ×${told.times}` : ''}`).join(', ') || '–' },
    { label: '', class: 'end', cell: (/** @type {any} */ alarm) => (alarm.silenced_until ? html`${t('silent.until')} <${Time} at=${alarm.silenced_until} />` : alarm.raised && html`<${Button} needs="OPERATE" onClick=${() => silence(alarm.rule, alarm.subject)}>${t('silence')}<//>`) },
  ]
  const silences = [
    { label: t('rule'), class: 'main-cell', cell: (/** @type {any} */ one) => html`<b>${one.rule}</b> ${one.subject}` },
    { label: t('until'), class: 'time', cell: (/** @type {any} */ one) => html`<${Time} at=${one.until_time} />` },
    { label: t('who'), cell: (/** @type {any} */ one) => one.by },
    { label: '', class: 'end', cell: (/** @type {any} */ one) => html`<${Button} needs="OPERATE" onClick=${() => unsilence(one)}>${t('unsilence')}<//>` },
  ]
  const targets = [
    { label: t('name'), class: 'main-cell', cell: (/** @type {any} */ target) => html`<b>${target.name}</b> <span class="faint">${target.kind}</span>` },
    { label: t('sent'), class: 'number', cell: (/** @type {any} */ target) => number(target.sent ?? 0) },
    { label: t('failed'), class: 'number', cell: (/** @type {any} */ target) => number(target.failed ?? 0) },
    { label: t('error'), class: 'error', cell: (/** @type {any} */ target) => target.error },
    { label: '', class: 'end', cell: (/** @type {any} */ target) => html`<${Button} needs="OPERATE" onClick=${() => test(target.name)}>${t('test')}<//>` },
  ]
  const test = (/** @type {string} */ name) =>
    perform(`${t('test')} ${name}`, () => act(`/v1/alarms/targets/${segment(name)}/test`), (told) => ({ tone: told.delivered ? 'good' : 'bad', text: told.delivered ? t('tested', { name, node: told.node }) : `${name}: ${told.error}` }))
  return html`<${Heading} title=${t('menu.alarms')} about=${t('alarms.about')}><a class="button" href=${changed({ past: past ? undefined : 1 })}>${t(past ? 'only.raised' : 'also.past')}</a><//>
    <${Trouble} error=${error} stale=${true} />
    <${Card}>${data.alarms.length ? html`<${Table} label=${t('menu.alarms')} columns=${columns} rows=${data.alarms} keyOf=${(/** @type {any} */ alarm) => alarm.id || `${alarm.rule} ${alarm.subject} ${alarm.local_to}`} />` : html`<${Empty} title=${t('alarms.none')}>${t('alarms.none.more')}<//>`}<//>
    ${data.silences.length > 0 && html`<${Card} title=${t('silences')}><${Table} label=${t('silences')} columns=${silences} rows=${data.silences} keyOf=${(/** @type {any} */ one) => `${one.rule} ${one.subject}`} /><//>`}
    <${Card} title=${t('targets')} note=${t('targets.about')}>${data.targets.length ? html`<${Table} label=${t('targets')} columns=${targets} rows=${data.targets} keyOf=${(/** @type {any} */ target) => target.name} />` : html`<${Empty} title=${t('targets.none')}><p>${t('targets.how')}</p><${Code} text=${'[alarms]\nwebhooks = ["ops=https://example.org/hook"]'} /><//>`}<//>`
}
