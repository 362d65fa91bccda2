// The page of one gate: its limits, its use, its notable keys, and a lookup for any other key.
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { now, usePolling } from '../app/live.js'
import { path, queryParam, setQuery, urlWith } from '../app/route.js'
import { number } from '../app/format.js'
import { enumLabel, t } from '../app/i18n.js'
import { Card, EmptyState, Heading, LoadError, Properties, Table, Time, UsageMeter } from '../components/common.js'
import { describeLimits, gatePath, Key, keyQuery, limitItems, modeOf, RunLinks } from '../components/gate.js'
import { deleteGate, editGate, keyName, overrideKey, releaseKey, resetBreaker } from '../components/gate-actions.js'
import { Button } from '../components/permissions.js'

const KEY_LISTS = /** @type {const} */ ([
  'halted_keys',
  'tripped_keys',
  'busiest_keys',
  'most_delayed_keys',
  'overridden_keys',
])
/** The length of each list of keys: at first, and at the API's maximum. */
const [KEYS_SHOWN, KEYS_MAX] = [10, 1000]

export default function Gate() {
  const [group = '', name = ''] = path.value.split('/').slice(2).map(decodeURIComponent)
  const key = queryParam('key') || (queryParam('empty') ? '' : undefined)
  const keys_max = queryParam('more') ? KEYS_MAX : KEYS_SHOWN
  const { data, error } = usePolling((signal) => read(gatePath(group, name), { keys_max }, signal), [keys_max])
  const crumbs = html`<nav class="crumbs" aria-label=${t('breadcrumb')}>
    <a href="/gates">${t('menu.gates')}</a> / <a href=${`/gates?group=${encodeURIComponent(group)}`}>${group}</a>
  </nav>`
  if (error?.status === 404)
    return html`${crumbs}
      <${Heading} title=${name} />
      <${Card}><${EmptyState} title=${t('gate.not.found')}><a href="/gates">${t('menu.gates')}</a><//><//>`
  if (!data) return html`${crumbs}<${Heading} title=${name} /><${LoadError} error=${error} />`
  const { gate } = data
  const { limits } = gate
  return html`${crumbs}
    <${Heading} title=${name}>
      <${Button} needs="OPERATE" class="primary" onClick=${() => editGate(gate)}>${t('gate.edit')}<//>
      ${limits && html`<${Button} needs="OPERATE" class="danger-text" onClick=${() => deleteGate(gate)}>${t('gate.delete')}<//>`}
    <//>
    <${LoadError} error=${error} stale=${true} />
    ${!limits && html`<p class="banner bad">${t('gate.missing.text')}</p>`}
    ${limits?.total_concurrency === 0 && html`<p class="banner warn">${t('gate.paused.text')}</p>`}
    <div class="columns">
      ${
        limits &&
        html`<${Card} title=${t('gate.limits')}><${Properties} items=${[
          [t('gate.mode'), t(`gate.mode.${modeOf(limits)}`)],
          ...limitItems(limits),
          [
            t('gate.source'),
            t(
              gate.declared
                ? 'gate.source.job'
                : gate.job_set && !gate.overridden
                  ? 'gate.source.set'
                  : 'gate.source.operator',
            ),
          ],
          [t('job.set'), gate.job_set],
          [t('revision'), gate.revision],
        ]} /><//>`
      }
      <${Card} title=${t('gate.use')}><${Properties} items=${[
        [t('gate.permits'), permits(gate.permits, limits?.total_concurrency)],
        [enumLabel('state', 'READY'), number(gate.ready_runs ?? 0)],
        [t('gate.active.runs'), number(gate.active_runs ?? 0)],
        [t('gate.active.keys'), number(gate.active_keys ?? 0)],
        [t('gate.halted_keys'), number(gate.halted_keys ?? 0)],
        [t('gate.tripped_keys'), limits?.breaker && number(gate.tripped_keys ?? 0)],
        [t('gate.overridden_keys'), number(gate.overridden_keys ?? 0)],
        [t('gate.next.start'), gate.throttled_until_time && html`<${Time} at=${gate.throttled_until_time} />`],
      ]} /><//>
    </div>
    <${Lookup} key=${JSON.stringify([key])} gate=${gate} name=${key} />
    ${KEY_LISTS.filter((list) => data[list]?.length).map(
      (list) => html`<${Card} key=${list} title=${t(`gate.${list}`)}
        note=${
          data[list].length === keys_max &&
          (keys_max === KEYS_MAX
            ? t('gate.keys.truncated', { count: number(KEYS_MAX) })
            : html`<a href=${urlWith({ more: 1 })}>${t('gate.keys.more')}</a>`)
        }>
        <${Keys} label=${t(`gate.${list}`)} gate=${gate} rows=${data[list]} /><//>`,
    )}`
}

/** @param {number} [used] @param {number} [limit] */
const permits = (used = 0, limit) =>
  limit === undefined ? number(used) : html`<${UsageMeter} used=${used} total=${limit} />`

/** @param {{gate: Api<'Gate'>, name?: string}} props `name` is the key, or undefined before the first lookup */
function Lookup({ gate, name }) {
  const { data, error } = usePolling(
    async (signal) =>
      name === undefined
        ? null
        : (await read(gatePath(gate.node_group, gate.name), { key: [name], keys_max: 1 }, signal)).key,
    [name],
  )
  /** @param {SubmitEvent & {target: HTMLFormElement}} event */
  const submit = (event) => {
    event.preventDefault()
    setQuery(keyQuery(/** @type {HTMLInputElement} */ (event.target.elements.namedItem('key')).value))
  }
  return html`<${Card} title=${t('gate.lookup')}>
    <form class="filters" onSubmit=${submit}>
      <label class="filter wide">
        <span>${t('gate.key')}</span>
        <input name="key" defaultValue=${name} maxlength="256" autocomplete="off" spellcheck=${false} />
      </label>
      <button type="submit">${t('gate.lookup.action')}</button>
    </form>
    <${LoadError} error=${error} stale=${Boolean(data)} />
    ${data && html`<${Keys} label=${t('gate.lookup')} gate=${gate} rows=${[data]} />`}<//>`
}

/** The time passes while no run of the key can start. @param {{at: string}} props */
const NextProbe = ({ at }) =>
  Date.parse(at) < now.value ? t('gate.probe.due') : html`${t('gate.next.probe')} <${Time} at=${at} />`

/** @param {{breaker: Api<'BreakerStatus'>}} props */
const Trip = ({ breaker: { trip_time, next_probe_time, probe_run_id, gave_up, last_error } }) => html`
  <div><span class="state failed">${t('gate.tripped')}</span> <${Time} at=${trip_time} /></div>
  <div class="muted">${gave_up ? t('gate.gave.up') : html`<${NextProbe} at=${next_probe_time} />`}</div>
  ${probe_run_id && html`<div class="muted">${t('gate.probe.run')} <${RunLinks} ids=${[probe_run_id]} /></div>`}
  ${last_error && html`<div class="muted gate-key">${last_error}</div>`}`

/** @param {{label: string, gate: Api<'Gate'>, rows: Api<'GateKeyStatus'>[]}} props */
function Keys({ label, gate, rows }) {
  /** @param {Api<'GateKeyStatus'>} row */
  const title = ({ key, concurrency, halted_by_run_id, throttled_until_time, breaker }) => html`
    <b><${Key} name=${key} /></b>
    ${breaker && html`<${Trip} breaker=${breaker} />`}
    ${concurrency === 0 && html` <span class="state suspended">${t('paused')}</span>`}
    ${
      halted_by_run_id &&
      html`<div><span class="state failed">${t('gate.halted.by')}</span> <${RunLinks} ids=${[halted_by_run_id]} /></div>`
    }
    ${throttled_until_time && html`<div class="muted">${t('gate.next.start')} <${Time} at=${throttled_until_time} /></div>`}`
  /** @param {Api<'GateKeyStatus'>} row */
  const actions = ({ key = '', halted_by_run_id, breaker }) => html`
    ${
      breaker &&
      html`<${Button}
        needs="OPERATE"
        aria-label=${`${t('gate.reset')} ${keyName(key)}`}
        onClick=${() => resetBreaker(gate, key)}>
        ${t('gate.reset')}
      <//> `
    }
    ${
      halted_by_run_id &&
      html`<${Button}
        needs="OPERATE"
        aria-label=${`${t('gate.release')} ${keyName(key)}`}
        onClick=${() => releaseKey(gate, key, [halted_by_run_id])}>
        ${t('gate.release')}
      <//> `
    }
    ${
      gate.limits &&
      html`<${Button}
        needs="OPERATE"
        aria-label=${`${t('gate.override')} ${keyName(key)}`}
        onClick=${() => overrideKey(gate, key)}>
        ${t('gate.override')}
      <//>`
    }`
  const columns = [
    { label: t('gate.key'), class: 'main-cell', cell: title },
    {
      label: t('gate.permits'),
      cell: (/** @type {Api<'GateKeyStatus'>} */ row) => permits(row.permits, row.concurrency),
    },
    {
      label: t('gate.holders'),
      class: 'wrapping',
      cell: (/** @type {Api<'GateKeyStatus'>} */ row) => html`<${RunLinks} ids=${row.holder_run_ids} />`,
    },
    {
      label: enumLabel('state', 'READY'),
      class: 'number',
      cell: (/** @type {Api<'GateKeyStatus'>} */ row) => number(row.ready_runs ?? 0),
    },
    {
      label: t('gate.oldest.due'),
      class: 'time',
      cell: (/** @type {Api<'GateKeyStatus'>} */ row) => html`<${Time} at=${row.oldest_due_time} />`,
    },
    {
      label: t('gate.key.limits'),
      class: 'wrapping',
      cell: (/** @type {Api<'GateKeyStatus'>} */ row) => row.limits && describeLimits(row.limits),
    },
    { label: '', class: 'end', cell: actions },
  ]
  return html`<${Table}
    label=${label}
    columns=${columns}
    rows=${rows}
    keyOf=${(/** @type {Api<'GateKeyStatus'>} */ row) => `key ${row.key ?? ''}`} />`
}
