// The Feedback page: JobClient groups, their unacknowledged feedback and dead letters, and the subscribed JobClients.
import { encodeSegment, read, write } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { isRestricted, queryParam, runUrl, urlWith } from '../app/route.js'
import { number } from '../app/format.js'
import { enumLabel, t } from '../app/i18n.js'
import {
  Card,
  EmptyState,
  Heading,
  LoadError,
  OptionalGroupFilter,
  StateBadge,
  Table,
  Tabs,
  Time,
} from '../components/common.js'
import { Pager } from '../components/list-controls.js'
import { jobName } from '../components/job-name.js'
import { Button } from '../components/permissions.js'
import { confirm, errorDetails, notify, perform } from '../components/notifications.js'
import { Targets } from '../components/bulk-targets.js'

/** The API lists, and accepts, at most this many runs in one request. */
const BATCH = 1000

export default function Feedback() {
  const group = queryParam('group')
  const restrictedGroup = isRestricted() ? group : ''
  const { data, error } = usePolling(
    async (signal) => {
      const [groups, clients] = await Promise.all([
        !restrictedGroup && read('/v1/feedback', {}, signal),
        read('/v1/nodes', { type: 'JOBCLIENT', node_group: restrictedGroup, page_size: 200 }, signal),
      ])
      return { groups: groups ? groups.groups : undefined, clients: clients.nodes }
    },
    [restrictedGroup],
  )
  const columns = [
    {
      label: t('client.group'),
      class: 'main-cell',
      cell: (/** @type {Api<'FeedbackGroup'>} */ item) =>
        html`<a class="row" href=${urlWith({ group: item.node_group, page: undefined })}>${item.node_group}</a>`,
    },
    .../** @type {const} */ (['pending', 'dead', 'heard', 'failed', 'dropped', 'expired', 'discarded']).map((key) => ({
      label: enumLabel('feedback', key),
      class: 'number',
      cell: (/** @type {Api<'FeedbackGroup'>} */ item) =>
        html`<span class=${item[key] && ['dead', 'dropped', 'expired'].includes(key) ? 'bad' : ''}>
          ${number(item[key] ?? 0)}
        </span>`,
    })),
  ]
  const clients = [
    {
      label: t('identity'),
      class: 'main-cell',
      cell: (/** @type {Api<'Node'>} */ node) => html`<b>${node.identity}</b> <span class="muted">${node.host}</span>`,
    },
    { label: t('client.group'), cell: (/** @type {Api<'Node'>} */ node) => node.node_group },
    {
      label: t('state'),
      cell: (/** @type {Api<'Node'>} */ node) => html`<${StateBadge} state=${node.online ? 'ONLINE' : 'OFFLINE'} />`,
    },
    {
      label: t('since'),
      class: 'time',
      cell: (/** @type {Api<'Node'>} */ node) => html`<${Time} at=${node.since_time} />`,
    },
  ]
  return html`<${Heading} title=${t('menu.feedback')} about=${t('feedback.about')} />
    ${restrictedGroup && html`<${OptionalGroupFilter} />`}
    <${LoadError} error=${error} stale=${Boolean(data)} />
    ${
      data?.groups &&
      html`<${Card} title=${t('client.groups')}>
        ${
          data.groups.length
            ? html`<${Table}
              label=${t('client.groups')}
              columns=${columns}
              rows=${data.groups}
              keyOf=${(/** @type {Api<'FeedbackGroup'>} */ item) => item.node_group} />`
            : html`<${EmptyState} title=${t('feedback.none')}>${t('feedback.none.hint')}<//>`
        }
      <//>`
    }
    ${group && html`<${GroupFeedback} group=${group} />`}
    ${
      data &&
      html`<${Card} title=${t('subscribers')}>
        ${
          data.clients.length
            ? html`<${Table}
              label=${t('subscribers')}
              columns=${clients}
              rows=${data.clients}
              keyOf=${(/** @type {Api<'Node'>} */ node) => `${node.identity} ${node.id}`} />`
            : html`<${EmptyState} title=${t('subscribers.none')}>${t('subscribers.none.hint')}<//>`
        }
      <//>`
    }`
}

/** @param {{group: string}} props */
function GroupFeedback({ group }) {
  const state = queryParam('tab')
  const path = /** @type {const} */ (`/v1/feedback/${encodeSegment(group)}`)
  const query = { state, page_token: queryParam('page'), newest_first: true }
  const { data, error } = usePolling((signal) => read(path, query, signal), [group, JSON.stringify(query)])
  const retry = (/** @type {ApiInput<'FeedbackSelection'>} */ selection, /** @type {string} */ name) =>
    perform(
      `${t('feedback.retry')} ${name}`,
      () => write(`${path}/retry`, { selection }),
      (result) => ({ tone: 'good', text: t('feedback.retried', { count: result.moved }) }),
    )
  const discard = async (/** @type {ApiInput<'FeedbackSelection'>} */ selection, /** @type {string} */ name) => {
    const confirmed = await confirm({
      title: t('confirm.one', { action: t('discard'), name }),
      text: t('discard.text'),
      action: t('discard'),
      destructive: true,
    })
    if (confirmed)
      perform(
        `${t('discard')} ${name}`,
        () => write(`${path}/drop`, { selection }),
        (result) => ({ tone: 'good', text: t('discard.done', { count: result.moved }) }),
      )
  }
  const columns = [
    {
      label: t('run'),
      class: 'main-cell',
      cell: (/** @type {Api<'StoredFeedback'>} */ { feedback }) =>
        html`<a class="row" href=${runUrl(feedback.run_id)}>
          ${jobName(feedback)}
        </a> <span class="muted id">
            ${feedback.run_id}
          </span>`,
    },
    {
      label: t('final.state'),
      cell: (/** @type {Api<'StoredFeedback'>} */ { feedback }) => html`<${StateBadge} state=${feedback.state} />`,
    },
    {
      label: t('state'),
      cell: (/** @type {Api<'StoredFeedback'>} */ item) => enumLabel('feedback', (item.state ?? '').toLowerCase()),
    },
    {
      label: t('delivery.attempts'),
      class: 'number',
      cell: (/** @type {Api<'StoredFeedback'>} */ item) => item.tries ?? 0,
    },
    {
      label: t('handler.error'),
      class: 'error',
      cell: (/** @type {Api<'StoredFeedback'>} */ item) => item.handler_error,
    },
    {
      label: t('since'),
      class: 'time',
      cell: (/** @type {Api<'StoredFeedback'>} */ item) => html`<${Time}
        at=${item.since_time} />`,
    },
    {
      label: '',
      class: 'end',
      cell: (/** @type {Api<'StoredFeedback'>} */ { feedback }) => {
        const item = { runs: { run_ids: [feedback.run_id] } }
        return html`<${Button} needs="OPERATE" onClick=${() => retry(item, feedback.run_id)}>
          ${t('feedback.retry')}
        <//> <${Button} needs="OPERATE" class="danger-text" onClick=${() => discard(item, feedback.run_id)}>
            ${t('discard')}
          <//>`
      },
    },
  ]
  return html`<${Card}
    title=${t('unacknowledged', { name: group })}
    note=${html`<${Button}
      needs="OPERATE"
      onClick=${() => retryDeadLetters(group).catch((error) => notify('bad', errorDetails(error)))}>
      ${t('dead.letters.retry')}
    <//>`}>
    <${Tabs}
      label=${t('state')}
      items=${[
        { value: '', text: t('all') },
        { value: 'PENDING', text: enumLabel('feedback', 'pending') },
        { value: 'DEAD', text: enumLabel('feedback', 'dead') },
      ]} />
    <${LoadError} error=${error} />
    ${
      data &&
      (data.feedback.length
        ? html`<${Table}
          label=${t('unacknowledged', { name: group })}
          columns=${columns}
          rows=${data.feedback}
          keyOf=${(/** @type {Api<'StoredFeedback'>} */ item) => item.feedback.run_id} />
          <${Pager} next=${data.next_page_token} total=${data.total} rows=${data.feedback.length} />`
        : html`<${EmptyState} title=${t('unacknowledged.none')} />`)
    }
  <//>`
}

/** Retries the dead letters that the dialog lists, and none that arrive later. @param {string} group */
async function retryDeadLetters(group) {
  const path = /** @type {const} */ (`/v1/feedback/${encodeSegment(group)}`)
  /** Job names by run id. @type {Map<string, string>} */
  const tasks = new Map()
  let page_token
  do {
    /** @type {Api<'ListFeedbackResponse'>} */
    const page = await read(path, { state: 'DEAD', page_size: BATCH, page_token })
    for (const { feedback } of page.feedback) tasks.set(feedback.run_id, jobName(feedback))
    page_token = page.next_page_token
  } while (page_token)
  const ids = [...tasks.keys()]
  if (!ids.length) return notify('warn', t('dead.letters.none', { name: group }))
  const action = t('feedback.retry')
  const body = html`<${Targets} ids=${ids} describe=${(/** @type {string} */ id) => html`<b>${tasks.get(id)}</b>`} />`
  if (
    !(await confirm({
      title: t('confirm.runs', { action, count: number(ids.length) }),
      text: t('dead.letters.effect', { name: group }),
      body,
      action,
    }))
  )
    return
  const retry = async () => {
    let count = 0
    for (let from = 0; from < ids.length; from += BATCH)
      count += (await write(`${path}/retry`, { selection: { runs: { run_ids: ids.slice(from, from + BATCH) } } })).moved
    return count
  }
  return perform(`${action} ${group}`, retry, (count) => ({ tone: 'good', text: t('feedback.retried', { count }) }))
}
