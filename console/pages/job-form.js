// A new job, a copy of one, or a change of one: what to run, where, and when, with the next instants as one types.
import { useEffect, useRef, useState } from 'preact/hooks'
import { act, jobPath, PREFIX, read, readText } from '../app/api.js'
import { html } from '../app/html.js'
import { leadership, useLive } from '../app/live.js'
import { asked, go, here, isNarrow, ownGroup, ownGroups } from '../app/route.js'
import { refusal, t, term } from '../app/i18n.js'
import { Card, Code, Heading, Trouble } from '../components/common.js'
import { Builder } from '../components/cron-builder.js'
import { Button } from '../components/permissions.js'
import { blank, changesOf, formOf, fresh, hasBytes, isStuck, jobOf, keep, recall, typed } from '../components/job-draft.js'
import { perform } from '../components/notifications.js'
import { Instants, preview } from '../components/schedule.js'
import { payloadOf } from './job-detail.js'

const WHEN = /** @type {const} */ (['now', 'at', 'delay', 'cron', 'repeat'])
const PRESETS = /** @type {const} */ ([['minute', '0 * * * * ?'], ['hour', '0 0 * * * ?'], ['night', '0 0 2 * * ?'], ['workday', '0 0 9 ? * MON-FRI'], ['month', '0 0 3 1 * ?']])
const ZONES = ['UTC', ...(Intl.supportedValuesOf?.('timeZone') ?? [])]
const RULES = ['AUTO', 'SKIP_SECOND', 'SKIP_FIRST', 'SHIFT_FIRST', 'SHIFT_BOTH']
const SPAN = '[0-9.]+ *(ms|s|m|min|h|d|w)( *[0-9.]+ *(ms|s|m|min|h|d))*'

/** Why a text that looks like JSON is none. @param {string} text */
function notJson(text) {
  if (!/^\s*[[{]/.test(text)) return ''
  try {
    JSON.parse(text)
    return ''
  } catch (error) {
    return t('json.bad', { why: /** @type {Error} */ (error).message })
  }
}

/** Each job that is copied or edited has a form of its own. */
export default () => html`<${Form} key=${here.value} view=${here.value} />`

/** @param {{view: string}} props */
function Form({ view }) {
  const from = asked('edit') || asked('copy')
  const editing = Boolean(asked('edit'))
  const [kept, forget] = useState(() => recall(view))
  // What the form has before anybody types.
  const [first, begin] = useState(() => (isNarrow() ? { ...blank(), node_group: ownGroup() } : blank()))
  const [draft, set] = useState({ ...first, ...kept?.typed })
  const [once, renew] = useState(() => kept?.once ?? fresh())
  const [fits, fit] = useState(true)
  const latest = useRef(draft)
  latest.current = draft
  const [before, remember] = useState(/** @type {any} */ (null))
  const [trouble, fail] = useState(/** @type {any} */ (null))
  const [busy, work] = useState(false)
  useEffect(() => {
    if (!from) return
    readText(jobPath(from)).then((text) => {
      const { job } = JSON.parse(text)
      const read = formOf({ spec: job.spec, payload: payloadOf(text, ['job', 'spec']) })
      const first = editing ? read : { ...read, task_id: '' }
      remember({ draft: read, revision: job.revision, id: job.job_id })
      begin(first)
      set({ ...first, ...kept?.typed })
    }, fail)
  }, [from])

  const node_group = isNarrow() ? draft.node_group : ''
  const known = useLive(async (signal) => {
    const [groups, nodes] = await Promise.all([read('/v1/groups', { node_group }, signal), read('/v1/nodes', { type: 'TASKTRACKER', node_group, online_only: true, page_size: 200 }, signal)])
    return { groups: groups.node_groups, nodes: nodes.nodes }
  }, [node_group], 10_000).data
  const own = ownGroups()
  const groups = known?.groups.map((/** @type {any} */ group) => group.name) ?? []
  const trackers = known?.nodes.filter((/** @type {any} */ node) => node.node_group === draft.node_group) ?? []
  const kinds = [...new Set(/** @type {string[]} */ (trackers.flatMap((/** @type {any} */ node) => node.kinds ?? [])))]
  const takesAll = trackers.some((/** @type {any} */ node) => !node.kinds?.length)
  const nobody = known && draft.node_group && !trackers.length ? t('nobody.there', { group: draft.node_group }) : known && draft.kind && !takesAll && !kinds.includes(draft.kind) ? t('nobody.takes', { kind: draft.kind }) : ''

  const cron = draft.when === 'cron' && { expression: draft.expression, time_zone: draft.time_zone, dst: draft.dst }
  const next = useLive(async (signal) => {
    if (!cron || cron.expression.trim() === '') return null
    // Who types on wants the last answer alone.
    await new Promise((resume) => setTimeout(resume, 120))
    signal.throwIfAborted()
    return preview(cron, signal)
  }, [JSON.stringify(cron)], 0)

  /** Another job than the one that was tried before, if one was. @param {import('../components/job-draft.js').Draft} draft */
  const change = (draft) => {
    const next = { typed: typed(first, draft), once: fresh() }
    set(draft)
    renew(next.once)
    fit(keep(view, Object.keys(next.typed).length ? next : undefined))
  }
  const clear = () => {
    change(first)
    forget(undefined)
    fail(null)
  }
  const named = draft.task_id.trim() || `${draft.kind || 'job'}-${once.name}`
  const job = jobOf({ ...draft, task_id: named })
  /** @param {keyof typeof draft} name */
  const bind = (name) => ({ name, value: draft[name], onInput: (/** @type {any} */ event) => change({ ...draft, [name]: event.target.type === 'checkbox' ? event.target.checked : event.target.value }) })
  /** What the API says of a field. @param {string} name */
  const wrong = (name) => trouble?.violations?.filter((/** @type {any} */ one) => one.field.replace(/^job\./, '').startsWith(name)).map((/** @type {any} */ one) => one.description).join('; ')
  /** @param {string} name @param {string} label @param {any} input @param {string} [hint] */
  const field = (name, label, input, hint) => html`<div class="field ${wrong(name) ? 'wrong' : ''}"><label><span>${label}</span>${input}</label>${(wrong(name) || hint) && html`<small>${wrong(name) || hint}</small>`}</div>`

  /** @param {SubmitEvent} event */
  const submit = async (event) => {
    event.preventDefault()
    work(true)
    fail(null)
    const refused = (/** @type {any} */ error) => {
      fail(error)
      // The same key would get the same refusal.
      if (!error.retryable) change(latest.current)
      throw error
    }
    if (editing) {
      const changes = changesOf(before.draft, draft)
      const body = { job: changes.job, update_mask: changes.names.join(','), expected_revision: before.revision }
      const answer = changes.names.length
        ? await perform(t('save'), () => act(`${jobPath(before.id)}/update`, body).catch(refused), (answer) => ({ tone: answer.outcome === 'UPDATED' ? 'good' : 'odd', text: term('did.update', answer.outcome) }))
        : { outcome: 'UPDATED' }
      if (answer && answer.outcome === 'UPDATED') {
        keep(view)
        go(`/jobs/${before.id}`)
      }
    } else {
      const body = { ...job, on_conflict: draft.on_conflict }
      keep(view, { typed: typed(first, draft), once })
      const answer = await perform(t('submit'), () => act('/v1/jobs', body, 'POST', once.key).catch(refused), (answer) => ({ tone: answer.outcome === 'EXISTS' ? 'odd' : 'good', text: html`<b>${named}</b> ${term('did.submit', answer.outcome)}` }))
      if (answer) {
        keep(view)
        go(`/jobs/${answer.job_id}`)
      }
    }
    work(false)
  }
  if (from && !before) return html`<${Heading} title=${t(editing ? 'edit' : 'copy.job')} /><${Trouble} error=${trouble} />`

  return html`
    <${Heading} title=${editing ? t('edit.title', { name: before.draft.task_id }) : t('menu.new')} />
    <form class="columns form" onSubmit=${submit}>
      <div>
        ${(kept || trouble?.retryable) && !busy && html`<p class="banner odd">${t(editing ? 'draft.edit' : 'draft.back')} <button type="button" class="quiet" onClick=${clear}>${t('draft.anew')}</button></p>`}
        ${!fits && html`<p class="banner odd" role="alert">${t('draft.unkept')}</p>`}
        ${fits && leadership.value.state === 'unreachable' && isStuck(view) && html`<p class="banner odd" role="alert">${t('draft.stays', { address: location.host })}</p>`}
        ${from && !editing && html`<p class="banner">${t('copy.secrets')}</p>`}
        <${Card} title=${t('what')}>
          <div class="fields">
            ${field('kind', t('kind'), html`<input ...${bind('kind')} required maxlength="64" list="kinds" autocomplete="off" spellcheck=${false} autofocus=${!from} />`, nobody || t('kind.hint'))}
            ${field('node_group', t('group'), own.length ? html`<select ...${bind('node_group')}>${own.map((one) => html`<option value=${one} selected=${draft.node_group === one}>${one}</option>`)}</select>` : html`<input ...${bind('node_group')} required maxlength="64" list="groups" autocomplete="off" spellcheck=${false} />`, t('group.hint'))}
          </div>
          ${kinds.length > 0 && !editing && html`<p class="presets">${kinds.slice(0, 12).map((kind) => html`<button type="button" class="quiet" onClick=${() => change({ ...draft, kind })}>${kind}</button>`)}</p>`}
          <datalist id="kinds">${kinds.map((kind) => html`<option value=${kind} />`)}</datalist>
          <datalist id="groups">${groups.map((/** @type {string} */ group) => html`<option value=${group} />`)}</datalist>
          ${field('payload', t('payload'), html`<textarea ...${bind('payload')} rows="5" spellcheck=${false} placeholder=${draft.kind === 'sh' ? 'echo hello' : '{"id": 7}'}></textarea>`, notJson(draft.payload) || t(hasBytes(draft) ? 'payload.bytes' : 'payload.hint'))}
          ${field('task_id', t('task.id'), html`<input ...${bind('task_id')} maxlength="64" placeholder=${editing ? '' : t('task.auto')} disabled=${editing} autocomplete="off" spellcheck=${false} />`, t('task.hint'))}
        <//>
        <${Card} title=${t('when')}>
          <div class="segments" role="group" aria-label=${t('when')}>${WHEN.map((when) => html`<button type="button" disabled=${editing && when !== draft.when} aria-pressed=${draft.when === when ? 'true' : 'false'} onClick=${() => change({ ...draft, when })}>${t(`when.${when}`)}</button>`)}</div>
          ${draft.when === 'at' && field('trigger_time', t('at.time'), html`<input type="datetime-local" step="1" required ...${bind('at')} />`)}
          ${draft.when === 'delay' && field('trigger_delay', t('after'), html`<input required pattern=${SPAN} ...${bind('delay')} />`, t('span.hint'))}
          ${draft.when === 'cron' && html`
            <div class="fields">
              ${field('cron.expression', t('expression'), html`<input class="code-like" required ...${bind('expression')} spellcheck=${false} autocomplete="off" aria-describedby="instants" />`)}
              ${field('cron.time_zone', t('zone'), html`<input ...${bind('time_zone')} list="zones" spellcheck=${false} autocomplete="off" />`)}
            </div>
            <datalist id="zones">${ZONES.map((zone) => html`<option value=${zone} />`)}</datalist>
            <${Builder} expression=${draft.expression} onChange=${(/** @type {string} */ expression) => change({ ...draft, expression })} />
            <p class="presets">${PRESETS.map(([name, expression]) => html`<button type="button" class="quiet" onClick=${() => change({ ...draft, expression })}>${t(`preset.${name}`)}</button>`)}</p>
            <div id="instants" aria-live="polite">${next.error ? html`<${Trouble} error=${next.error.violations?.[0] ? { message: next.error.violations[0].description, reason: '' } : next.error} />` : next.data && html`<${Instants} answer=${next.data} />`}</div>`}
          ${draft.when === 'repeat' && html`<div class="fields">
            ${field('repeat.interval', t('interval'), html`<input required pattern=${SPAN} ...${bind('interval')} />`, t('span.hint'))}
            ${field('repeat.count', t('times'), html`<input type="number" min="1" ...${bind('count')} placeholder=${t('for.ever')} />`)}
            ${field('repeat.first_time', t('first.time'), html`<input type="datetime-local" step="1" ...${bind('first')} />`)}</div>`}
        <//>
        <${Card}><details><summary>${t('more.settings')}</summary>
          <div class="fields">
            ${field('priority', t('priority'), html`<input type="number" ...${bind('priority')} placeholder="100" />`, t('priority.hint'))}
            ${field('run_timeout', t('timeout'), html`<input pattern=${SPAN} ...${bind('run_timeout')} placeholder=${t('none')} />`, t('timeout.hint'))}
            ${field('start_deadline', t('deadline'), html`<input pattern=${SPAN} ...${bind('start_deadline')} placeholder=${t('none')} />`, t('deadline.hint'))}
          </div><div class="fields">
            ${field('retry.retries_max', t('retries'), html`<input type="number" min="0" max="10000" ...${bind('retries')} placeholder="0" />`)}
            ${field('retry', t('pause.between'), html`<input pattern=${SPAN} ...${bind('pause')} />`)}
            ${field('retry.backoff', t('pause.grows'), html`<select ...${bind('backoff')}><option value="fixed" selected=${draft.backoff === 'fixed'}>${t('pause.fixed')}</option><option value="exponential" selected=${draft.backoff === 'exponential'}>${t('pause.doubles')}</option></select>`)}
          </div>
          ${(draft.when === 'cron' || draft.when === 'repeat') && html`<div class="fields">
            ${field('misfire', t('misfire'), html`<select ...${bind('misfire')}>${/** @type {const} */ (['once', 'skip', 'catch_up']).map((one) => html`<option value=${one} selected=${draft.misfire === one}>${t(`misfire.${one}`, { count: draft.catch_up })}</option>`)}</select>`, t('misfire.hint'))}
            ${draft.misfire === 'catch_up' && field('misfire.catch_up', t('times'), html`<input type="number" min="1" max="1000" ...${bind('catch_up')} />`)}
            ${draft.when === 'cron' && field('cron.dst', t('dst'), html`<select ...${bind('dst')}>${RULES.map((rule) => html`<option value=${rule === 'AUTO' ? '' : rule} selected=${(draft.dst || 'AUTO') === rule}>${term('dst', rule)}</option>`)}</select>`)}
          </div><label class="check"><input type="checkbox" name="relies" checked=${draft.relies} onChange=${bind('relies').onInput} /> ${t('relies.hint')}</label>`}
          ${field('params', t('params'), html`<textarea ...${bind('params')} rows="2" spellcheck=${false} placeholder="name=value"></textarea>`, t('params.hint'))}
          <div class="fields">
            ${field('submit_node_group', t('feedback.to'), html`<input ...${bind('feedback')} maxlength="64" placeholder=${t('nobody')} />`, t('feedback.hint'))}
            ${!editing && field('on_conflict', t('conflict'), html`<select ...${bind('on_conflict')}>${/** @type {const} */ (['REJECT', 'IGNORE', 'REPLACE']).map((one) => html`<option value=${one} selected=${draft.on_conflict === one}>${t(`conflict.${one}`)}</option>`)}</select>`)}
          </div>
        </details><//>
      </div>
      <div class="side">
        ${trouble && html`<p class="trouble" role="alert">${refusal(trouble)}</p>`}
        <${Button} needs="SUBMIT" type="submit" class="main big" disabled=${busy}>${t(editing ? 'save' : 'submit')}<//>
        ${!editing && html`<details><summary>${t('as.command')}</summary><${Code} text=${`curl -f --json '${JSON.stringify(job).replaceAll("'", "'\\''")}' ${location.origin}${PREFIX}/v1/jobs`} /></details>`}
      </div>
    </form>`
}
