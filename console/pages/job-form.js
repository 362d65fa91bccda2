// The form that creates, clones or edits a job. It previews a cron expression's next occurrences as the user types.
import { signal } from '@preact/signals'
import { useEffect, useRef, useState } from 'preact/hooks'
import { jobPath, PREFIX, read, readText, write } from '../app/api.js'
import { html } from '../app/html.js'
import { leadership, usePolling } from '../app/live.js'
import { allowedGroups, currentUrl, defaultGroup, isRestricted, navigate, queryParam } from '../app/route.js'
import { isWorkflow } from '../app/steps.js'
import { clockChangeNote, zoneNames } from '../app/format.js'
import { enumLabel, errorText, t, violationText } from '../app/i18n.js'
import { Card, Heading, LoadError } from '../components/common.js'
import { Code } from '../components/code.js'
import { CronBuilder } from '../components/cron-builder.js'
import { limitInput, limitsOfMode, modeOptions } from '../components/gate.js'
import { Button } from '../components/permissions.js'
import {
  changesOf,
  draftOf,
  editedFields,
  emptyDraft,
  hasBinaryPayload,
  isTooLargeForUrl,
  jobOf,
  loadDraft,
  newIdentity,
  rebase,
  saveDraft,
  SHARDINGS,
} from '../components/job-draft.js'
import { payloadOf } from '../components/job-payload.js'
import { errorDetails, notify, perform } from '../components/notifications.js'
import { confirmPlan, dryRun, reportWarnings } from '../components/plan.js'
import { readRevisions, RevisionList } from '../components/revisions.js'
import { Occurrences, previewCron } from '../components/schedule.js'
import { SecretParams, secretParamsOf } from '../components/secret-params.js'

const SCHEDULE_TYPES = /** @type {const} */ (['now', 'at', 'delay', 'cron', 'repeat', 'on_demand'])
const PRESETS = /** @type {const} */ ([
  ['minute', '0 * * * * ?'],
  ['hour', '0 0 * * * ?'],
  ['night', '0 0 2 * * ?'],
  ['workday', '0 0 9 ? * MON-FRI'],
  ['month', '0 0 3 1 * ?'],
])
const ZONES = zoneNames()
const DST_RULES = ['AUTO', 'SKIP_SECOND', 'SKIP_FIRST', 'SHIFT_FIRST', 'SHIFT_BOTH']
const DURATION_PATTERN = '[0-9.]+ *(ms|s|m|min|h|d|w)( *[0-9.]+ *(ms|s|m|min|h|d))*'

/** Returns a warning if a text looks like JSON but is invalid, or else an empty string. @param {string} text */
function jsonWarning(text) {
  if (!/^\s*[[{]/.test(text)) return ''
  try {
    JSON.parse(text)
    return ''
  } catch (error) {
    return t('json.invalid', { error: /** @type {Error} */ (error).message })
  }
}

/** Reads a job with its whole payload, however large, because a clone submits it again. @param {string} id */
async function readOriginal(id) {
  const text = await readText(jobPath(id))
  /** @type {Api<'GetJobResponse'>} */
  const { job } = JSON.parse(text)
  const draft = draftOf({ spec: job.spec, payload: payloadOf(text, ['job', 'spec']) })
  return {
    draft,
    revision: job.revision,
    base: { revision: job.revision, params: draft.params },
    id: job.job_id,
    set: job.job_set,
    ended: Boolean(job.end_time),
    secrets: job.secret_param_names ?? [],
  }
}

/**
 * The changes that were saved while the form was open. It takes the focus, because the form may be scrolled down.
 * @param {{revisions: Api<'Revision'>[]}} props
 */
function Conflict({ revisions }) {
  const banner = useRef(/** @type {HTMLElement | null} */ (null))
  useEffect(() => banner.current?.focus(), [revisions])
  return html`<div class="banner warn conflict" role="alert" tabindex="-1" ref=${banner}>
    <p><b>${t('edit.conflict')}</b> ${t('edit.conflict.text')}</p>
    <${RevisionList} revisions=${revisions} />
  </div>`
}

/** The typed values of secrets are never stored. They outlast the form's state, which a new time zone resets, but not the view. */
const secretValues = signal(/** @type {string[]} */ ([]))
currentUrl.subscribe(() => (secretValues.value = []))

/** The key gives each cloned or edited job its own form state. */
export default () => html`<${Form} key=${currentUrl.value} view=${currentUrl.value} />`

/** @param {{view: string}} props */
function Form({ view }) {
  const sourceId = queryParam('edit') || queryParam('copy')
  const editing = Boolean(queryParam('edit'))
  const [saved, setSaved] = useState(() => loadDraft(view))
  // The form's values before any input.
  const [initial, setInitial] = useState(() =>
    isRestricted() ? { ...emptyDraft(), node_group: defaultGroup() } : emptyDraft(),
  )
  const [draft, setDraft] = useState({ ...initial, ...saved?.typed })
  const [identity, setIdentity] = useState(() => saved?.once ?? newIdentity())
  const [isSaved, setIsSaved] = useState(true)
  const latest = useRef(draft)
  latest.current = draft
  const [original, setOriginal] = useState(/** @type {Awaited<ReturnType<typeof readOriginal>> | null} */ (null))
  const [failure, setFailure] = useState(/** @type {import('../app/api.js').ApiError | null} */ (null))
  const [busy, setBusy] = useState(false)
  const [conflict, setConflict] = useState(/** @type {Api<'Revision'>[] | null} */ (null))
  useEffect(() => {
    if (!sourceId) return
    readOriginal(sourceId)
      .then(async (source) => {
        // The job may have changed since its draft was saved.
        const base = (editing && saved?.base) || source.base
        if (base.revision < source.revision)
          setConflict((await readRevisions(source.id)).filter(({ revision }) => revision > base.revision))
        const initial = editing ? source.draft : { ...source.draft, task_id: '' }
        setOriginal(source)
        setInitial(initial)
        const older = { ...initial, params: base.params }
        setDraft(rebase(older, { ...older, ...saved?.typed }, initial))
      })
      .catch(setFailure)
  }, [sourceId])

  const node_group = isRestricted() ? draft.node_group : ''
  const known = usePolling(
    async (signal) => {
      const [groups, nodes] = await Promise.all([
        read('/v1/groups', { node_group }, signal),
        read('/v1/nodes', { type: 'TASKTRACKER', node_group, online_only: true, page_size: 200 }, signal),
      ])
      return { groups: groups.node_groups, nodes: nodes.nodes }
    },
    [node_group],
    10_000,
  ).data
  const allowed = allowedGroups()
  const groups = known?.groups.map((group) => group.name) ?? []
  const trackers = known?.nodes.filter((node) => node.node_group === draft.node_group) ?? []
  const kinds = [...new Set(/** @type {string[]} */ (trackers.flatMap((node) => node.kinds ?? [])))]
  const acceptsAnyKind = trackers.some((node) => !node.kinds?.length)
  /** The form does not edit steps. They stay as they are stored. */
  const steps = draft.stored?.spec.steps ?? []
  const noTrackerWarning = steps.length
    ? ''
    : known && draft.node_group && !trackers.length
      ? t('no.tasktracker.online', { group: draft.node_group })
      : known && draft.kind && !acceptsAnyKind && !kinds.includes(draft.kind)
        ? t('no.tasktracker.for.kind', { kind: draft.kind })
        : ''

  // Suggestions are optional, so a failure to load them is not reported.
  const isCron = draft.when === 'cron'
  const calendars =
    usePolling(async (signal) => (isCron ? (await read('/v1/calendars', {}, signal)).calendars : []), [isCron], 0)
      .data ?? []
  const gates =
    usePolling(async (signal) => (await read('/v1/gates', { node_group }, signal)).gates, [node_group], 0).data ?? []

  const taskId = draft.task_id.trim() || `${draft.kind || 'job'}-${identity.name}`
  const job = jobOf({ ...draft, task_id: taskId })
  const { cron, start_time, end_time } = job
  const next = usePolling(
    async (signal) => {
      if (!cron || cron.expression === '') return null
      // Debounce: further typing aborts this request before it is sent.
      await new Promise((resolve) => setTimeout(resolve, 120))
      signal.throwIfAborted()
      return previewCron(job, signal)
    },
    [JSON.stringify(cron), start_time, end_time],
    0,
  )

  /**
   * Updates and saves the draft. A changed draft is a different job, so it gets a new idempotency key.
   * @param {import('../components/job-draft.js').Draft} draft
   */
  const change = (draft) => {
    const next = { typed: editedFields(initial, draft), once: newIdentity(), base: original?.base }
    setDraft(draft)
    setIdentity(next.once)
    setIsSaved(saveDraft(view, Object.keys(next.typed).length ? next : undefined))
  }
  const clear = () => {
    change(initial)
    secretValues.value = []
    setSaved(undefined)
    setFailure(null)
  }
  /** @param {keyof typeof draft} name */
  const bind = (name) => ({
    name,
    value: draft[name],
    onInput: (/** @type {ControlEvent} */ event) =>
      change({ ...draft, [name]: event.target.type === 'checkbox' ? event.target.checked : event.target.value }),
  })
  /** Returns the API's validation errors for a field. @param {string} name */
  const fieldError = (name) =>
    failure?.violations
      ?.filter((item) => item.field.replace(/^job\./, '').startsWith(name))
      .map(violationText)
      .join('; ')
  /** @param {string} name @param {string} label @param {Content} input @param {string} [hint] */
  const field = (name, label, input, hint) =>
    html`<div class="field ${fieldError(name) ? 'wrong' : ''}">
      <label><span>${label}</span>${input}</label>
      ${(fieldError(name) || hint) && html`<small>${fieldError(name) || hint}</small>`}
    </div>`

  /** @param {string} name @param {string} label @param {ReturnType<typeof bind>} input @param {string} hint */
  const checkField = (name, label, input, hint) =>
    html`<div class="field ${fieldError(name) ? 'wrong' : ''}">
      <label class="check"><input type="checkbox" name=${input.name} checked=${input.value} onChange=${input.onInput} /> ${label}</label>
      <small>${fieldError(name) || hint}</small>
    </div>`

  /**
   * A time that the user has not edited keeps its stored instant, so it needs no note.
   * @param {string} name @param {string} label @param {'at' | 'first' | 'start' | 'end'} key
   */
  const timeField = (name, label, key) =>
    field(
      name,
      label,
      html`<input type="datetime-local" step="1" required=${key === 'at'} ...${bind(key)} />`,
      draft[key] === initial[key] ? '' : clockChangeNote(draft[key]),
    )

  /** Shows what someone else has changed, and moves the user's input to that revision, so that saving again keeps both. */
  const showConflict = async () => {
    if (!original) return
    // The job is read first, so that the list covers every change in it.
    const newer = await readOriginal(original.id)
    const revisions = await readRevisions(original.id)
    const merged = rebase(initial, latest.current, newer.draft)
    setConflict(revisions.filter(({ revision }) => revision > original.revision))
    setOriginal(newer)
    setInitial(newer.draft)
    setDraft(merged)
    setIsSaved(saveDraft(view, { typed: editedFields(newer.draft, merged), once: identity, base: newer.base }))
  }

  /** @param {SubmitEvent} event */
  const submit = async (event) => {
    event.preventDefault()
    setBusy(true)
    setFailure(null)
    const onRejected = (/** @type {import('../app/api.js').ApiError} */ error) => {
      setFailure(error)
      // A retry with the same idempotency key would return the same rejection, so the key is renewed.
      if (!error.retryable) change(latest.current)
      throw error
    }
    /** @param {string} action @param {'/v1/jobs' | '/v1/jobs/{}/update'} path @param {object} body */
    const confirmChange = (action, path, body) =>
      confirmPlan(action, () => dryRun(path, body).catch(onRejected), {
        title: t('confirm.one', { action, name: taskId }),
        action,
      })
    // Removing every row is a change only if the job has secret parameters.
    const setsSecrets = draft.secret_names || (editing && draft.replaces_secrets && original?.secrets.length)
    const secrets = setsSecrets ? { secret_params: secretParamsOf(draft, secretValues.value) } : {}
    if (editing && original) {
      const changes = changesOf(original.draft, draft)
      const names = [...changes.names, ...Object.keys(secrets)]
      const body = {
        job: { ...changes.job, ...secrets },
        update_mask: names.join(','),
        expected_revision: original.revision,
      }
      // A conflict has its own banner. A toast would outlast it and contradict the next save.
      const describe = (/** @type {Api<'UpdateResponse'>} */ { outcome }) =>
        outcome === 'REVISION_CONFLICT'
          ? null
          : {
              tone: /** @type {'good' | 'warn'} */ (outcome === 'UPDATED' ? 'good' : 'warn'),
              text: enumLabel('outcome.update', outcome),
            }
      const path = /** @type {const} */ (`${jobPath(original.id)}/update`)
      if (names.length && !(await confirmChange(t('save'), path, body))) return setBusy(false)
      const response = names.length
        ? await perform(t('save'), () => write(path, body).then(reportWarnings, onRejected), describe)
        : { outcome: 'UPDATED' }
      if (response && response.outcome === 'UPDATED') {
        saveDraft(view)
        navigate(`/jobs/${original.id}`)
      }
      if (response && response.outcome === 'REVISION_CONFLICT')
        await showConflict().catch((error) =>
          notify('bad', `${enumLabel('outcome.update', response.outcome)}\n${errorDetails(error)}`),
        )
    } else {
      const body = { ...job, ...secrets, on_conflict: job.debounce ? 'REPLACE' : draft.on_conflict }
      saveDraft(view, { typed: editedFields(initial, draft), once: identity })
      if (body.on_conflict === 'REPLACE' && !(await confirmChange(t('submit'), '/v1/jobs', body))) return setBusy(false)
      const response = await perform(
        t('submit'),
        () => write('/v1/jobs', body, 'POST', identity.key).then(reportWarnings, onRejected),
        (response) => ({
          tone: response.outcome === 'EXISTS' ? 'warn' : 'good',
          text: html`<b>${taskId}</b> ${enumLabel('outcome.submit', response.outcome)}`,
        }),
      )
      if (response) {
        saveDraft(view)
        navigate(`/jobs/${response.job_id}`)
      }
    }
    setBusy(false)
  }
  /** Entering the values of a restored draft again keeps its idempotency key. @param {string[]} values */
  const changeSecretValues = (values) => {
    secretValues.value = values
    if (failure) setIdentity(newIdentity())
  }
  const periodic = draft.when === 'cron' || draft.when === 'repeat'
  /** @param {'on_failure' | 'on_recovery'} name */
  const notifyOption = (name) =>
    html`<label class="check">
      <input type="checkbox" name=${name} checked=${draft[name]} onChange=${bind(name).onInput} /> ${t(`notify.${name}`)}
    </label>`
  if (sourceId && !original)
    return html`<${Heading} title=${t(editing ? 'edit' : 'clone')} /><${LoadError} error=${failure} />`

  return html`
    <${Heading} title=${editing && original ? t('edit.title', { name: original.draft.task_id }) : t('menu.new')} />
    <form class="columns form" onSubmit=${submit}>
      <div>
        ${
          (saved || failure?.retryable) &&
          !busy &&
          html`<p class="banner warn">
            ${t(editing ? 'draft.restored.edit' : 'draft.restored')} <button type="button" class="ghost" onClick=${clear}>
              ${t('draft.discard')}
            </button>
          </p>`
        }
        ${!isSaved && html`<p class="banner warn" role="alert">${t('draft.not.saved')}</p>`}
        ${
          isSaved &&
          leadership.value.state === 'unreachable' &&
          isTooLargeForUrl(view) &&
          html`<p class="banner warn" role="alert">${t('draft.not.transferable', { address: location.host })}</p>`
        }
        ${original && !editing && original.secrets.length > 0 && html`<p class="banner">${t('clone.secrets')} ${original.secrets.join(', ')}</p>`}
        ${editing && original?.set && html`<p class="banner warn">${t('job.set.warning', { name: original.set })}</p>`}
        ${editing && original?.ended && isWorkflow(job) && html`<p class="banner">${t('edit.ended')}</p>`}
        ${
          steps.length > 0 &&
          html`<p class="banner">${t('form.steps', { names: steps.map((step) => step.name).join(', ') })}</p>`
        }
        ${conflict && html`<${Conflict} revisions=${conflict} />`}
        <${Card} title=${t('form.job')}>
          <div class="fields">
            ${field(
              'kind',
              t('kind'),
              html`<input
                ...${bind('kind')}
                required
                maxlength="64"
                list="kinds"
                autocomplete="off"
                spellcheck=${false}
                autofocus=${!sourceId} />`,
              noTrackerWarning || t('kind.hint'),
            )}
            ${field(
              'node_group',
              t('group'),
              allowed.length
                ? html`<select ...${bind('node_group')}>
                  ${allowed.map((item) => html`<option value=${item} selected=${draft.node_group === item}>${item}</option>`)}
                </select>`
                : html`<input
                  ...${bind('node_group')}
                  required
                  maxlength="64"
                  list="groups"
                  autocomplete="off"
                  spellcheck=${false} />`,
              t('group.hint'),
            )}
          </div>
          ${
            kinds.length > 0 &&
            !editing &&
            html`<p class="presets">
              ${kinds
                .slice(0, 12)
                .map(
                  (kind) =>
                    html`<button type="button" class="ghost" onClick=${() => change({ ...draft, kind })}>${kind}</button>`,
                )}
            </p>`
          }
          <datalist id="kinds">${kinds.map((kind) => html`<option value=${kind} />`)}</datalist>
          <datalist id="groups">${groups.map((/** @type {string} */ group) => html`<option value=${group} />`)}</datalist>
          ${field(
            'payload',
            t('payload'),
            html`<textarea
              ...${bind('payload')}
              rows="5"
              spellcheck=${false}
              placeholder=${draft.kind === 'sh' ? 'echo hello' : '{"id": 7}'}>
            </textarea>`,
            jsonWarning(draft.payload) || t(hasBinaryPayload(draft) ? 'payload.binary' : 'payload.hint'),
          )}
          ${field(
            'task_id',
            t('task.id'),
            html`<input
              ...${bind('task_id')}
              maxlength="64"
              required=${Boolean(job.debounce)}
              placeholder=${editing || job.debounce ? '' : t('task.auto')}
              disabled=${editing}
              autocomplete="off"
              spellcheck=${false} />`,
            t('task.hint'),
          )}
        <//>
        <${Card} title=${t('form.schedule')}>
          <div class="segments" role="group" aria-label=${t('form.schedule')}>
            ${SCHEDULE_TYPES.map(
              (when) =>
                html`<button
                  type="button"
                  disabled=${editing && when !== draft.when}
                  aria-pressed=${draft.when === when ? 'true' : 'false'}
                  onClick=${() => change({ ...draft, when })}>
                  ${t(`when.${when}`)}
                </button>`,
            )}
          </div>
          ${
            draft.when === 'now' &&
            (!editing || draft.debounce) &&
            html`<div class="fields">
              ${field(
                'debounce.delay',
                t('debounce'),
                html`<input pattern=${DURATION_PATTERN} ...${bind('debounce')} disabled=${editing} placeholder=${t('none')} />`,
                t(editing ? 'debounce.fixed' : 'debounce.hint'),
              )}
              ${
                draft.debounce &&
                field(
                  'debounce.max_wait',
                  t('debounce.max'),
                  html`<input pattern=${DURATION_PATTERN} ...${bind('debounce_max')} disabled=${editing} />`,
                  t('debounce.max.hint'),
                )
              }
            </div>`
          }
          ${job.on_demand && html`<p class="muted">${t('on.demand.hint')}</p>`}
          ${draft.when === 'at' && timeField('trigger_time', t('run.at'), 'at')}
          ${
            draft.when === 'delay' &&
            field(
              'trigger_delay',
              t('delay'),
              html`<input required pattern=${DURATION_PATTERN} ...${bind('delay')} />`,
              t('duration.hint'),
            )
          }
          ${
            draft.when === 'cron' &&
            html`
              <div class="fields">
                ${field(
                  'cron.expression',
                  t('expression'),
                  html`<input
                    class="code-like"
                    required
                    ...${bind('expression')}
                    spellcheck=${false}
                    autocomplete="off"
                    aria-describedby="occurrences" />`,
                )}
                ${field(
                  'cron.time_zone',
                  t('zone'),
                  html`<input ...${bind('time_zone')} list="zones" spellcheck=${false} autocomplete="off" />`,
                )}
              </div>
              <datalist id="zones">${ZONES.map((zone) => html`<option value=${zone} />`)}</datalist>
              <${CronBuilder}
                expression=${draft.expression}
                onChange=${(/** @type {string} */ expression) => change({ ...draft, expression })} />
              <p class="presets">
                ${PRESETS.map(
                  ([name, expression]) =>
                    html`<button type="button" class="ghost" onClick=${() => change({ ...draft, expression })}>
                      ${t(`preset.${name}`)}
                    </button>`,
                )}
              </p>
              <div class="fields">
                ${field(
                  'cron.calendar',
                  t('calendar'),
                  html`<input
                    ...${bind('calendar')}
                    maxlength="64"
                    list="calendars"
                    placeholder=${t('none')}
                    autocomplete="off"
                    spellcheck=${false} />`,
                  t('calendar.hint'),
                )}
                ${
                  draft.calendar.trim() &&
                  field(
                    'cron.shift',
                    t('shift'),
                    html`<input type="number" min="-31" max="31" ...${bind('shift')} placeholder=${t('none')} />`,
                    t('shift.hint'),
                  )
                }
              </div>
              <datalist id="calendars">
                ${calendars.map((calendar) => html`<option value=${calendar.name} />`)}
              </datalist>
              <div id="occurrences" aria-live="polite">
                ${
                  next.error
                    ? html`<${LoadError}
                      error=${
                        next.error.violations?.[0]
                          ? { message: violationText(next.error.violations[0]), reason: '' }
                          : next.error
                      } />`
                    : next.data && html`<${Occurrences} preview=${next.data} />`
                }
              </div>`
          }
          ${
            draft.when === 'repeat' &&
            html`<div class="fields">
              ${field(
                'repeat.interval',
                t('interval'),
                html`<input required pattern=${DURATION_PATTERN} ...${bind('interval')} />`,
                t('duration.hint'),
              )}
              ${field(
                'repeat.count',
                t('run.count'),
                html`<input type="number" min="1" ...${bind('count')} placeholder=${t('unlimited')} />`,
              )}
              ${timeField('repeat.first_time', t('first.run'), 'first')}
            </div>
              ${checkField('repeat.fixed_delay', t('fixed.delay'), bind('fixed_delay'), t('fixed.delay.hint'))}`
          }
          ${
            periodic &&
            html`<div class="fields">
              ${timeField('start_time', t('window.start'), 'start')}
              ${timeField('end_time', t('window.end'), 'end')}
              ${field(
                'spread',
                t('spread'),
                html`<input pattern=${DURATION_PATTERN} ...${bind('spread')} placeholder=${t('none')} />`,
                t('spread.hint'),
              )}
            </div>`
          }
        <//>
        <${Card} title=${t('form.retries')}>
          <div class="fields">
            ${field(
              'run_timeout',
              t('timeout'),
              html`<input pattern=${DURATION_PATTERN} ...${bind('run_timeout')} placeholder=${t('none')} />`,
              t('timeout.hint'),
            )}
            ${field(
              'start_deadline',
              t('deadline'),
              html`<input pattern=${DURATION_PATTERN} ...${bind('start_deadline')} placeholder=${t('none')} />`,
              t('deadline.hint'),
            )}
          </div>${
            !steps.length &&
            html`<div class="fields">
              ${field(
                'retry.retries_max',
                t('retries'),
                html`<input type="number" min="0" max="10000" ...${bind('retries')} placeholder="0" />`,
              )}
              ${field('retry', t('retry.delay'), html`<input pattern=${DURATION_PATTERN} ...${bind('pause')} />`)}
              ${field(
                'retry.backoff',
                t('backoff'),
                html`<select ...${bind('backoff')}>
                  <option value="fixed" selected=${draft.backoff === 'fixed'}>${t('backoff.fixed')}</option>
                  <option value="exponential" selected=${draft.backoff === 'exponential'}>${t('backoff.exponential')}</option>
                </select>`,
              )}
            </div>`
          }
          ${checkField('at_most_once', t('at.most.once'), bind('at_most_once'), t('at.most.once.hint'))}
        <//>
        <${Card} title=${t('secrets')}>
          <${SecretParams}
            draft=${draft}
            values=${secretValues.value}
            stored=${editing ? original?.secrets : []}
            error=${fieldError('secret_params')}
            onChange=${change}
            onValues=${changeSecretValues} />
        <//>
        <${Card} title=${t('form.flow')}>
          <div class="fields">
            ${field(
              'gate.name',
              t('gate'),
              html`<input
                ...${bind('gate')}
                maxlength="64"
                list="gates"
                placeholder=${t('none')}
                autocomplete="off"
                spellcheck=${false} />`,
              t('gate.hint'),
            )}
            ${
              job.gate &&
              field(
                'gate.key',
                t('gate.key'),
                html`<input ...${bind('gate_key')} maxlength="256" autocomplete="off" spellcheck=${false} />`,
                t(job.on_demand ? 'gate.key.param.hint' : 'gate.key.hint'),
              )
            }
          </div>
          <datalist id="gates">
            ${gates
              .filter((gate) => gate.node_group === job.node_group)
              .map((gate) => html`<option value=${gate.name} />`)}
          </datalist>
          ${
            job.gate &&
            html`<label class="check">
              <input
                type="checkbox"
                name="declares_gate"
                checked=${draft.declares_gate}
                onChange=${bind('declares_gate').onInput} /> ${t('gate.declare')}
            </label>`
          }
          ${
            job.gate &&
            draft.declares_gate &&
            html`
              ${field(
                'gate.limits.hold',
                t('gate.mode'),
                html`<select ...${bind('gate_mode')}>
                  ${modeOptions().map(
                    ([mode, text]) => html`<option value=${mode} selected=${draft.gate_mode === mode}>${text}</option>`,
                  )}
                </select>`,
                t('gate.declare.hint'),
              )}
              <div class="fields">${limitsOfMode(draft.gate_mode).map((name) => {
                const { label, pattern, hint } = limitInput(name)
                return field(
                  `gate.limits.${name}`,
                  label,
                  html`<input pattern=${pattern} ...${bind(`gate_${name}`)} autocomplete="off" />`,
                  hint,
                )
              })}</div>`
          }
        <//>
        <${Card} title=${t('form.routing')}>
          ${
            !steps.length &&
            html`<div class="fields">
              ${field(
                'sharding',
                t('sharding'),
                html`<select ...${bind('sharding')}>
                  <option value="" selected=${!draft.sharding}>${t('none')}</option>
                  ${SHARDINGS.map(
                    (item) =>
                      html`<option value=${item} selected=${draft.sharding === item}>${t(`sharding.${item}`)}</option>`,
                  )}
                </select>`,
                t('sharding.hint'),
              )}
              ${
                draft.sharding === 'shards' &&
                field(
                  'shards',
                  t('shards'),
                  html`<input type="number" required min="1" max="1000000" ...${bind('shards')} />`,
                )
              }
            </div>`
          }
          ${
            draft.sharding &&
            html`<div class="fields">
              ${field(
                'parallel',
                t('parallel'),
                html`<input type="number" min="1" max="4096" ...${bind('parallel')} placeholder="1024" />`,
              )}
              ${field(
                'tolerate',
                t('tolerate'),
                html`<input type="number" min="-1" ...${bind('tolerate')} placeholder="0" />`,
                t('tolerate.hint'),
              )}
            </div>`
          }
          <div class="fields">
            ${field(
              'labels',
              t('labels'),
              html`<textarea ...${bind('labels')} rows="2" spellcheck=${false} placeholder="gpu=a100"></textarea>`,
              t('labels.hint'),
            )}
            ${field(
              'sticky_key',
              t('sticky.key'),
              html`<input ...${bind('sticky_key')} maxlength="256" autocomplete="off" spellcheck=${false} />`,
              t('sticky.key.hint'),
            )}
          </div>
        <//>
        <${Card} title=${t('form.about')}>
          ${field(
            'description',
            t('description'),
            html`<textarea ...${bind('description')} class="prose" rows="2" maxlength="1024"></textarea>`,
          )}
          <div class="fields">
            ${field(
              'owner',
              t('owner'),
              html`<input ...${bind('owner')} maxlength="64" autocomplete="off" spellcheck=${false} />`,
              t('owner.hint'),
            )}
            ${field(
              'tags',
              t('tags'),
              html`<textarea ...${bind('tags')} rows="2" spellcheck=${false}></textarea>`,
              t('one.per.line'),
            )}
          </div>
        <//>
        <${Card} title=${t('notify')}>
          ${notifyOption('on_failure')}${notifyOption('on_recovery')}
          <div class="fields">
            ${
              (periodic || job.on_demand) &&
              field(
                'notify.failures_in_a_row',
                t('notify.failures_in_a_row'),
                html`<input type="number" min="1" max="10000" ...${bind('failures_in_a_row')} placeholder="1" />`,
                t('notify.failures.hint'),
              )
            }
            ${field(
              'notify.running_longer_than',
              t('notify.running_longer_than'),
              html`<input pattern=${DURATION_PATTERN} ...${bind('running_longer_than')} placeholder=${t('none')} />`,
              t('duration.hint'),
            )}
            ${field(
              'notify.finish_within',
              t('notify.finish_within'),
              html`<input pattern=${DURATION_PATTERN} ...${bind('finish_within')} placeholder=${t('none')} />`,
              t('notify.finish_within.hint'),
            )}
            ${
              (periodic || job.on_demand) &&
              field(
                'notify.no_success_for',
                t('notify.no_success_for'),
                html`<input pattern=${DURATION_PATTERN} ...${bind('no_success_for')} placeholder=${t('none')} />`,
                t('duration.hint'),
              )
            }
          </div>
        <//>
        <${Card}><details><summary>${t('advanced')}</summary>
            <div class="fields">
              ${field(
                'priority',
                t('priority'),
                html`<input type="number" ...${bind('priority')} placeholder="100" />`,
                t('priority.hint'),
              )}
            </div>
            ${
              periodic &&
              html`<div class="fields">
                ${field(
                  'misfire',
                  t('misfire'),
                  html`<select ...${bind('misfire')}>
                    ${
                      /** @type {const} */ (['once', 'skip', 'catch_up']).map(
                        (item) =>
                          html`<option value=${item} selected=${draft.misfire === item}>
                            ${t(`misfire.${item}`, { count: draft.catch_up })}
                          </option>`,
                      )
                    }
                  </select>`,
                  t('misfire.hint'),
                )}
                ${
                  draft.misfire === 'catch_up' &&
                  field(
                    'misfire.catch_up',
                    t('run.count'),
                    html`<input type="number" min="1" max="1000" ...${bind('catch_up')} />`,
                  )
                }
                ${
                  draft.when === 'cron' &&
                  field(
                    'cron.dst',
                    t('dst'),
                    html`<select ...${bind('dst')}>
                      ${DST_RULES.map(
                        (rule) =>
                          html`<option value=${rule === 'AUTO' ? '' : rule} selected=${(draft.dst || 'AUTO') === rule}>
                            ${enumLabel('dst', rule)}
                          </option>`,
                      )}
                    </select>`,
                  )
                }
              </div>
                <label class="check">
                  <input
                    type="checkbox"
                    name="relies"
                    checked=${draft.relies}
                    onChange=${bind('relies').onInput} /> ${t('no.overlap.hint')}
                </label>`
            }
            ${field(
              'params',
              t('params'),
              html`<textarea ...${bind('params')} rows="2" spellcheck=${false} placeholder="name=value"></textarea>`,
              t('params.hint'),
            )}
            <div class="fields">
              ${field(
                'submit_node_group',
                t('feedback.group'),
                html`<input ...${bind('feedback')} maxlength="64" placeholder=${t('none')} />`,
                t('feedback.hint'),
              )}
              ${
                !editing &&
                !job.debounce &&
                field(
                  'on_conflict',
                  t('conflict'),
                  html`<select ...${bind('on_conflict')}>
                    ${
                      /** @type {const} */ (['REJECT', 'IGNORE', 'REPLACE']).map(
                        (item) =>
                          html`<option value=${item} selected=${draft.on_conflict === item}>${t(`conflict.${item}`)}</option>`,
                      )
                    }
                  </select>`,
                )
              }
            </div>
          </details><//>
      </div>
      <div class="side">
        ${failure && html`<p class="error-text" role="alert">${errorText(failure)}</p>`}
        <${Button} needs="SUBMIT" type="submit" class="primary big" disabled=${busy}>${t(editing ? 'save' : 'submit')}<//>
        ${
          !editing &&
          html`<details>
            <summary>${t('as.curl')}</summary>
            ${draft.secret_names && html`<p class="muted">${t('secrets.curl')}</p>`}
            <${Code}
              text=${`curl -f --json '${JSON.stringify(job).replaceAll("'", "'\\''")}' ${location.origin}${PREFIX}/v1/jobs`} />
          </details>`
        }
      </div>
    </form>`
}
