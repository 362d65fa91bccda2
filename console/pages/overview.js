// The Overview page: the pauses, and one list of what needs a person, with the approvals as a tab of it. The failures of recovered
// schedules and the recovering alarms are folded below it. The counts and charts load after the list.
import { plainText } from '../app/ansi.js'
import { queryString, read } from '../app/api.js'
import { html } from '../app/html.js'
import { now, usePolling } from '../app/live.js'
import { isRestricted, queryParam, runUrl, urlWith } from '../app/route.js'
import { lastNight, number, toLocalInput } from '../app/format.js'
import { enumLabel, t } from '../app/i18n.js'
import {
  alarmText,
  Card,
  EmptyState,
  Heading,
  isJobRule,
  LoadError,
  OptionalGroupFilter,
  StateBadge,
  Table,
  Tabs,
  Time,
} from '../components/common.js'
import { ErrorLine } from '../components/error-line.js'
import { InputPreview, jobName } from '../components/job-name.js'
import { lazy } from '../components/lazy.js'
import { Pauses } from '../components/pauses.js'
import { Button } from '../components/permissions.js'
import { groupByCause, isFailure, ProblemBadge, problemText, problemUrl } from '../components/problems.js'

const Activity = lazy(async () => (await import('../components/activity.js')).Activity)
// The dialogs behind the buttons do not fit in the first page, so a row of failures begins with disabled ones.
const ProblemAction = lazy(
  async () => (await import('../components/problem-action.js')).ProblemAction,
  ({ problem: { runs, advice, failure_selection }, hasRecovered }) =>
    failure_selection &&
    !hasRecovered &&
    (runs > 1 || advice?.code === 'retry') &&
    /** @type {const} */ (['retry', 'dismiss']).map(
      (name) =>
        html`<button disabled aria-hidden="true">${t(runs > 1 ? `failures.${name}` : `job.action.${name}`)}</button>`,
    ),
)
const SharedActions = lazy(async () => (await import('../components/problem-action.js')).SharedActions)
const DismissRecovered = lazy(async () => (await import('../components/problem-action.js')).DismissRecovered)

const APPROVAL = 'awaiting_approval'
/** The alarm rules whose subject is a node group, or `GROUP/IDENTITY`. */
const GROUP_RULES =
  /^(no_tasktracker|tasktracker_offline|backlog_|failure_ratio|dead_run|cron_lateness|feedback_backlog)/
/** The rules that add nothing while their node group has no TaskTracker. */
const OUTAGE_SYMPTOMS = /^(tasktracker_offline|backlog_|cron_lateness)/
/** Further rows are shown on request, so that the counts stay within reach. */
const ROWS_SHOWN = 20
/** An example has room for about twice as many. */
const SHARED_CHARS_MAX = 12
/** Each refresh makes the server examine every schedule. */
const REFRESH_MS = 5000

/** @typedef {Api<'Problem'> | Api<'Problem'>[] | Api<'Alarm'>} Item */
/** @typedef {{key: string, subject: Content, cause: Content, time: Content, action: Content}} Row */

/**
 * The server describes only the rows that are shown.
 * @param {string} node_group @param {string} tab @param {boolean} isWhole @param {AbortSignal} signal
 */
async function readProblems(node_group, tab, isWhole, signal) {
  const query = { node_group, described_max: isWhole ? 0 : ROWS_SHOWN }
  const all = await read('/v1/problems', { ...query, separate_recovered: true }, signal)
  const approvals = tab === 'all' ? undefined : await read('/v1/problems', { ...query, code: APPROVAL }, signal)
  return { node_group, isWhole, all, approvals }
}

/** Whether the problems already say what an alarm says. @param {Api<'Alarm'>} alarm @param {Api<'Problem'>[]} problems */
const isCovered = ({ rule, subject }, problems) =>
  isJobRule(rule) ||
  problems.some(
    (problem) =>
      problem.node_group === subject && (problem.rule === rule || (rule === 'dead_run' && problem.failure_group)),
  )

/** @param {Api<'Alarm'>} alarm */
const groupOf = ({ subject }) => subject.split('/')[0]

/** @param {string} text */
const sentence = (text) => html`<p class="sentence" title=${text}>${text}</p>`

/** Returns the first words that all inputs share, if they would fill an example. @param {string[]} inputs */
function sharedStart(inputs) {
  const [first = ''] = inputs
  const last = [...`${first} `.matchAll(/ /g)].findLast(({ index }) =>
    inputs.every((it) => `${it} `.startsWith(`${first.slice(0, index)} `)),
  )
  return last && last.index > SHARED_CHARS_MAX ? first.slice(0, last.index) : ''
}

/**
 * A few of the runs that a row counts. Each opens its failure. Runs of one command differ only at its end, so its start is shown once.
 * @param {{problem: Api<'Problem'>}} props
 */
function Examples({ problem: { examples = [], kind, periodic } }) {
  const inputs = examples.map((example) => example.input_preview ?? '')
  const shared = sharedStart(inputs)
  return html`<${InputPreview} of=${{ input_preview: shared && inputs.some((it) => it !== shared) ? `${shared} …` : shared }} />
    <ul class="examples" aria-label=${t('failure.examples')}>${examples.map((example, index) => {
      const name = periodic ? example.run_id : example.name !== kind && example.name
      const rest = inputs[index].slice(shared.length)
      return html`<li><a href=${runUrl(example.run_id)} title=${example.error_line}>
        ${name || (!rest && example.run_id)} <${InputPreview} of=${{ input_preview: shared && rest ? `…${rest}` : rest }} />
      </a></li>`
    })}</ul>`
}

/** A count, with a `+` if it is a lower bound. @param {number} count @param {boolean | undefined} isCut */
const countText = (count, isCut) => `${number(count)}${isCut ? '+' : ''}`

/**
 * Open failures with one cause are one row.
 * @param {Api<'Problem'>} problem @param {{isCountCut?: boolean, hasRecovered?: boolean}} list @returns {Row}
 */
function problemRow(problem, { isCountCut, hasRecovered }) {
  const { code, node_group, job_id, run_id, step, child_run_id, runs, failure_group, periodic, first_time } = problem
  const count = { count: countText(runs, isCountCut && Boolean(failure_group)) }
  const isGroup = runs > 1 && Boolean(failure_group)
  const name = (isGroup && !periodic && problem.kind) || jobName(problem)
  const list = `/jobs${queryString({ queue: 'DEAD', group: node_group, failures: failure_group })}`
  const others = isGroup
    ? html`<a href=${list}>${t(periodic ? 'plan.runs' : 'failure.jobs', count)}</a>`
    : t('attention.runs', count)
  return {
    key: [
      code,
      ...(failure_group ? [failure_group, problem.outcome_unknown] : [job_id, run_id, step, child_run_id]),
    ].join(' '),
    subject: html`<a class="row" href=${problemUrl(problem)}>${name}</a>
      ${!isGroup && html`<${InputPreview} of=${problem} />`}
      <p class="muted">${node_group}${runs > 1 && html` · ${others}`}</p>`,
    cause: html`<${ProblemBadge} problem=${problem} />
      ${isFailure(problem) && step && html` <span class="muted">${t('step.named', { name: step })}</span>`}
      ${isFailure(problem) ? html`<${ErrorLine} failure=${problem} />` : sentence(problemText(problem))}
      ${isGroup && !hasRecovered && html`<${Examples} problem=${problem} />`}`,
    time:
      isGroup && first_time
        ? html`<p>${t('failure.last')} <${Time} at=${problem.last_time} /></p>
          <p class="muted">${t('failure.first')} <${Time} at=${first_time} /></p>`
        : html`<${Time} at=${problem.since_time} />`,
    action: html`<${ProblemAction} problem=${problem} name=${name} withDismiss=${true} hasRecovered=${hasRecovered} />`,
  }
}

/** The schedules that fail for one cause. @param {Api<'Problem'>[]} problems @param {{isCountCut?: boolean}} list @returns {Row} */
function sharedRow(problems, { isCountCut }) {
  const name = t('failure.schedules', { count: number(problems.length) })
  const runs = problems.reduce((sum, problem) => sum + problem.runs, 0)
  const groups = [...new Set(problems.map(({ node_group }) => node_group))]
  const times = problems.flatMap(({ first_time, last_time }) => [first_time, last_time].map(Date.parse))
  return {
    key: problems[0].shared_cause,
    subject: html`<b>${name}</b>
      <p class="muted">${groups.join(', ')} · ${t('plan.runs', { count: countText(runs, isCountCut) })}</p>`,
    cause: html`<${ProblemBadge} problem=${problems[0]} /><${ErrorLine} failure=${problems[0]} />
      <ul class="examples">${problems.slice(0, ROWS_SHOWN).map((it) => html`<li><a href=${problemUrl(it)}>${jobName(it)}</a></li>`)}</ul>`,
    time: html`<p>${t('failure.last')} <${Time} at=${new Date(Math.max(...times)).toISOString()} /></p>
      <p class="muted">${t('failure.first')} <${Time} at=${new Date(Math.min(...times)).toISOString()} /></p>`,
    action: html`<${SharedActions} problems=${problems} name=${name} />`,
  }
}

/** @param {Api<'Alarm'>} alarm @param {{hasRecovered?: boolean}} list @returns {Row} */
const alarmRow = (alarm, { hasRecovered }) => ({
  key: [alarm.rule, alarm.subject, alarm.local_to].join(' '),
  subject: html`<a class="row" href="/alarms">${alarm.subject}</a><p class="muted">${enumLabel('rule', alarm.rule)}</p>`,
  cause: html`<${StateBadge} state=${hasRecovered ? 'RECOVERING' : alarm.severity} />${sentence(plainText(alarmText(alarm)))}`,
  time: html`<${Time} at=${alarm.raised_time} />`,
  action: html`<a class="button" href="/alarms">${t('attention.open.alarm')}</a>`,
})

/**
 * Critical alarms come first, because they often cause the problems.
 * @param {Partial<Api<'ListProblemsResponse'>> | undefined} found @param {Api<'Alarm'>[]} raised @param {string} group
 */
function rowsOf(found, raised, group) {
  const { problems = [], recovered = [] } = found ?? {}
  const known = [...problems, ...recovered]
  const ofGroup = raised.filter((alarm) => !group || groupOf(alarm) === group || !GROUP_RULES.test(alarm.rule))
  const unserved = [
    ...problems.filter(({ rule }) => rule === 'no_tasktracker').map(({ node_group }) => node_group),
    ...raised.filter(({ rule, recovering }) => rule === 'no_tasktracker' && !recovering).map(groupOf),
  ]
  const listed = ofGroup.filter(
    (alarm) => !isCovered(alarm, known) && !(OUTAGE_SYMPTOMS.test(alarm.rule) && unserved.includes(groupOf(alarm))),
  )
  const recovering = listed.filter((alarm) => alarm.recovering)
  const alarms = listed.filter((alarm) => !alarm.recovering)
  const all = [
    ...alarms.filter(({ severity }) => severity === 'CRITICAL'),
    ...groupByCause(problems),
    ...alarms.filter(({ severity }) => severity !== 'CRITICAL'),
  ]
  return { all, recovering }
}

export default function Overview() {
  // A restricted user always has a selected node group. It must not hide the problems of the user's other groups.
  const group = isRestricted() ? '' : queryParam('group')
  const tab = queryParam('tab') === 'approvals' ? 'approvals' : 'all'
  const isWhole = queryParam('rows') === 'all'
  const problems = usePolling((signal) => readProblems(group, tab, isWhole, signal), [group, tab, isWhole], REFRESH_MS)
  const alarms = usePolling((signal) => read('/v1/alarms', { raised_only: true }, signal), [], REFRESH_MS)
  const pauses = usePolling((signal) => read('/v1/pauses', { node_group: group }, signal), [group], REFRESH_MS)
  const found = problems.data?.node_group === group ? problems.data : undefined
  const isSettled = Boolean(
    (found?.[tab] || problems.error) && (alarms.data || alarms.error) && (pauses.data || pauses.error),
  )
  const isStale = found?.all.read?.consistency === 'STALE'
  const { all, recovering } = rowsOf(found?.all, alarms.data?.alarms ?? [], group)
  const errors = { all: problems.error ?? alarms.error, approvals: problems.error }
  /** @param {unknown} error @param {number} count @param {boolean | undefined} incomplete */
  const countOf = (error, count, incomplete) =>
    isSettled && !error && !isStale ? countText(count, incomplete) : undefined
  const pauseAll = async () => (await import('../components/pause-actions.js')).pauseAllGroups()
  const failed = toLocalInput(lastNight(now.peek()).from)
  return html`<${Heading} title=${t('menu.overview')}>
      <a href=${`/schedules${queryString({ group: queryParam('group'), failed })}`}>${t('schedules.failed')}</a>
      <span class="muted">·</span>
      <a href=${`/schedules${queryString({ group: queryParam('group'), health: 'slower' })}`}>${t('schedules.slower')}</a>
      ${!pauses.data?.all_groups && html`<${Button} needs="OPERATE" clusterWide=${true} onClick=${pauseAll}>${t('pause.all')}<//>`}
    <//>
    ${!isRestricted() && html`<${OptionalGroupFilter} />`}
    ${pauses.error && !problems.error && html`<div class="banner warn"><b>${t('pauses.not.loaded')}</b><${LoadError} error=${pauses.error} /></div>`}
    ${isSettled && pauses.data && html`<${Pauses} pauses=${pauses.data} group=${group} />`}
    <${Tabs} label=${t('attention.all')} items=${[
      { value: '', text: t('attention.all'), count: countOf(errors.all, all.length, found?.all.incomplete) },
      {
        value: 'approvals',
        text: t('attention.approvals'),
        count: countOf(errors.approvals, found?.all.approvals ?? 0, found?.all.search_incomplete),
      },
    ]} />
    ${
      isSettled
        ? html`<${AttentionList} tab=${tab} rows=${tab === 'all' ? all : (found?.approvals?.problems ?? [])} error=${errors[tab]}
            incomplete=${found?.[tab]?.incomplete} isStale=${isStale} isWhole=${isWhole && found?.isWhole}
            isCountCut=${tab === 'all' && found?.all.open_failures_incomplete} />
          ${
            tab === 'all' &&
            found &&
            found.all.recovered?.length > 0 &&
            html`<${Recovered} found=${found.all} group=${group} isWhole=${isWhole && found.isWhole} />`
          }
          ${tab === 'all' && recovering.length > 0 && html`<${Recovering} alarms=${recovering} />`}
          <${Activity} />`
        : html`<p class="loading" role="status">${t('attention.loading')}</p>`
    }`
}

/**
 * An empty list is good news only if it is complete and current.
 * @param {{tab: 'all' | 'approvals', rows: Item[], error?: import('../app/api.js').Failure,
 *   incomplete?: boolean, isStale: boolean, isWhole?: boolean, isCountCut?: boolean}} props
 */
function AttentionList({ tab, rows, error, incomplete, isStale, isWhole, isCountCut }) {
  return html`${
    error &&
    html`<div class="banner bad"><b>${t('attention.not.loaded')}</b><${LoadError} error=${error} stale=${rows.length > 0} /></div>`
  }
    ${isStale && html`<p class="banner warn">${t('attention.stale')}</p>`}
    ${incomplete && html`<p class="banner warn">${t('attention.incomplete')}</p>`}
    ${isCountCut && rows.length > 0 && html`<p class="muted">${t('attention.counts.cut')}</p>`}
    ${
      rows.length > 0
        ? html`<${Rows} label=${t(`attention.${tab}`)} ...${{ rows, isWhole, isCountCut }} />`
        : !error &&
          !incomplete &&
          !isStale &&
          html`<${Card} class="attention"><${EmptyState} title=${t(`attention.${tab}.none`)} /><//>`
    }`
}

/** The failures of schedules that have succeeded since. @param {{found: Api<'ListProblemsResponse'>, group: string, isWhole: boolean}} props */
function Recovered({ found, group, isWhole }) {
  const { recovered, recovered_schedules, recovered_incomplete, open_failures_incomplete } = found
  const count = countText(recovered_schedules, recovered_incomplete)
  return html`<details class="recovered">
    <summary>${t('attention.recovered')} <span class="count">${t('attention.recovered.count', { count })}</span></summary>
    <div>
      <div class="actions"><p class="muted">${t('attention.recovered.text')}</p><${DismissRecovered} node_group=${group} /></div>
      <${Rows} label=${t('attention.recovered')} rows=${recovered} isWhole=${isWhole}
        isCountCut=${open_failures_incomplete} hasRecovered=${true} />
    </div>
  </details>`
}

/** @param {{alarms: Api<'Alarm'>[]}} props */
const Recovering = ({ alarms }) => html`<details class="recovering">
  <summary>${t('attention.recovering')} <span class="count">${number(alarms.length)}</span></summary>
  <div><${Rows} label=${t('attention.recovering')} rows=${alarms} isWhole=${true} hasRecovered=${true} /></div>
</details>`

/**
 * @param {{label: string, rows: Item[], isWhole?: boolean, isCountCut?: boolean, hasRecovered?: boolean}} props
 */
function Rows({ label, rows, isWhole, ...list }) {
  const shown = (isWhole ? rows : rows.slice(0, ROWS_SHOWN)).map((it) =>
    Array.isArray(it) ? sharedRow(it, list) : 'code' in it ? problemRow(it, list) : alarmRow(it, list),
  )
  /** @type {import('../components/common.js').Column<Row>[]} */
  const columns = [
    { label: t('attention.subject'), class: 'main-cell', cell: (row) => row.subject },
    { label: t('attention.cause'), class: 'cause', cell: (row) => row.cause },
    { label: t('time'), class: 'time', cell: (row) => row.time },
    { label: '', class: 'end row-actions', cell: (row) => row.action },
  ]
  return html`<${Card} class="attention">
      <${Table} label=${label} columns=${columns} rows=${shown} keyOf=${(/** @type {Row} */ row) => row.key} />
    <//>
    ${
      shown.length < rows.length &&
      html`<p><a href=${urlWith({ rows: 'all' })}>${t('attention.more', { count: number(rows.length) })}</a></p>`
    }`
}
