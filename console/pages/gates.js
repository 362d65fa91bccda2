// The Gates page: each gate with its limits and current use.
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { queryParam } from '../app/route.js'
import { number } from '../app/format.js'
import { enumLabel, t } from '../app/i18n.js'
import { Card, EmptyState, Heading, LoadError, OptionalGroupFilter, Table } from '../components/common.js'
import { describeLimits, gateUrl } from '../components/gate.js'
import { createGate } from '../components/gate-actions.js'
import { Button } from '../components/permissions.js'

/** @param {Api<'Gate'>} gate */
const title = ({ node_group, name, limits }) => html`<a class="row" href=${gateUrl(node_group, name)}>${name}</a>
  ${!limits && html` <span class="state failed">${t('gate.missing')}</span>`}
  ${limits?.total_concurrency === 0 && html` <span class="state suspended">${t('paused')}</span>`}`

/** @param {string} label @param {'active_keys' | 'active_runs' | 'halted_keys' | 'tripped_keys' | 'ready_runs' | 'permits'} field */
const countColumn = (label, field) => ({
  label,
  class: 'number',
  by: (/** @type {Api<'Gate'>} */ gate) => gate[field] ?? 0,
  cell: (/** @type {Api<'Gate'>} */ gate) =>
    html`<span class=${/halted|tripped/.test(field) && gate[field] ? 'bad' : ''}>${number(gate[field] ?? 0)}</span>`,
})

export default function Gates() {
  const node_group = queryParam('group')
  const { data, error } = usePolling(
    async (signal) => (await read('/v1/gates', { node_group }, signal)).gates ?? [],
    [node_group],
  )
  const columns = [
    { label: t('gate'), class: 'main-cell', by: (/** @type {Api<'Gate'>} */ gate) => gate.name, cell: title },
    {
      label: t('group'),
      by: (/** @type {Api<'Gate'>} */ gate) => gate.node_group,
      cell: (/** @type {Api<'Gate'>} */ gate) => gate.node_group,
    },
    {
      label: t('gate.limits'),
      class: 'wrapping',
      cell: (/** @type {Api<'Gate'>} */ gate) => gate.limits && describeLimits(gate.limits),
    },
    countColumn(t('gate.permits'), 'permits'),
    countColumn(enumLabel('state', 'READY'), 'ready_runs'),
    countColumn(t('gate.active.keys'), 'active_keys'),
    countColumn(t('gate.halted_keys'), 'halted_keys'),
    countColumn(t('gate.tripped_keys'), 'tripped_keys'),
  ]
  return html`<${Heading} title=${t('menu.gates')} about=${t('gates.about')}>
    <${Button} needs="OPERATE" class="primary" onClick=${createGate}>${t('gate.new')}<//>
  <//>
    <${OptionalGroupFilter} />
    <${LoadError} error=${error} stale=${Boolean(data)} />
    ${
      data &&
      html`<${Card}>
        ${
          data.length
            ? html`<${Table}
              label=${t('menu.gates')}
              columns=${columns}
              rows=${data}
              keyOf=${(/** @type {Api<'Gate'>} */ gate) => gateUrl(gate.node_group, gate.name)} />`
            : html`<${EmptyState} title=${t('gates.none')}>${t('gates.none.hint')}<//>`
        }
      <//>`
    }`
}
