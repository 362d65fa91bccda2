// The part of the job form that is folded until the user expands it.
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { isRestricted } from '../app/route.js'
import { enumLabel, t } from '../app/i18n.js'
import { Card } from './common.js'
import { limitInput, limitsOfMode, modeOptions } from './gate.js'
import { SHARDINGS } from './job-draft.js'
import { DURATION_PATTERN } from './job-form-controls.js'

/** @typedef {import('./job-form-basics.js').SectionProps} SectionProps */

const DST_RULES = ['AUTO', 'SKIP_SECOND', 'SKIP_FIRST', 'SHIFT_FIRST', 'SHIFT_BOTH']
const BACKOFF_PATTERN = `${DURATION_PATTERN}( *\\.\\. *${DURATION_PATTERN})?`

/** @param {SectionProps & {secrets: Content}} props */
export const MoreSettings = ({ secrets, ...props }) => html`
  ${props.controls.draft.work === 'command' && html`<${EnvironmentCard} ...${props} />`}
  ${props.controls.draft.work === 'http' && html`<${RequestCard} ...${props} />`}
  <${RetriesCard} ...${props} />
  <${TimingCard} ...${props} />
  <${NotifyCard} ...${props} />
  <${Card} title=${t('secrets')}>${secrets}<//>
  <${AboutCard} ...${props} />
  <${GateCard} ...${props} />
  <${RoutingCard} ...${props} />
  <${AdvancedCard} ...${props} />`

/** @param {SectionProps} props */
function EnvironmentCard({ controls: { draft, bind, field } }) {
  const shells = ['', 'bash', 'sh'].map(
    (name) => html`<option value=${name} selected=${draft.shell === name}>${name || t('none')}</option>`,
  )
  return html`<${Card} title=${t('form.environment')}>
    <div class="fields">
      ${field('env', t('env'), html`<textarea ...${bind('env')} rows="2" spellcheck=${false} placeholder="PGHOST=db1"></textarea>`, t('env.hint'))}
      ${field('dir', t('dir'), html`<input ...${bind('dir')} autocomplete="off" spellcheck=${false} placeholder="/srv/shop" />`, t('dir.hint'))}
      ${field('shell', t('shell'), html`<select ...${bind('shell')}>${shells}</select>`, t('shell.hint'))}
    </div>
  <//>`
}

/** @param {SectionProps} props */
function RequestCard({ controls: { bind, field, checkField } }) {
  /** @param {'bearer_token' | 'user' | 'password' | 'success' | 'retry_statuses' | 'expect_body'} name @param {string} placeholder */
  const input = (name, placeholder) =>
    html`<input ...${bind(name)} autocomplete="off" spellcheck=${false} placeholder=${placeholder} />`
  return html`<${Card} title=${t('request')}>
    ${field(
      'headers',
      t('request.headers'),
      html`<textarea ...${bind('headers')} rows="2" spellcheck=${false} placeholder="X-Api-Key: {secret: key}"></textarea>`,
      t('request.headers.hint'),
    )}
    <div class="fields">
      ${field('bearer_token', t('request.token'), input('bearer_token', '{secret: token}'), t('request.secret.hint'))}
      ${field('user', t('request.user'), input('user', ''))}
      ${field('password', t('request.password'), input('password', '{secret: password}'), t('request.secret.hint'))}
      ${field('success', t('request.success'), input('success', '2xx'), t('request.success.hint'))}
      ${field('retry_statuses', t('request.retry'), input('retry_statuses', ''), t('request.retry.hint'))}
      ${field('expect_body', t('request.expect'), input('expect_body', ''), t('request.expect.hint'))}
      ${checkField('secret_payload', t('payload.secret'), bind('secret_payload'), t('payload.secret.hint'))}
      ${checkField('log_response', t('request.log'), bind('log_response'), t('request.log.hint'))}
      ${checkField('follow_redirects', t('request.redirects'), bind('follow_redirects'), t('request.redirects.hint'))}
      ${checkField('send_metadata', t('request.metadata'), bind('send_metadata'), t('request.metadata.hint'))}
    </div>
  <//>`
}

/** @param {SectionProps} props */
function RetriesCard({ controls: { draft, bind, field, checkField }, job }) {
  const noTimeout = draft.work === 'http' ? '30s' : t('none')
  return html`<${Card} title=${t('form.retries')}>
    <div class="fields">
      ${field(
        'run_timeout',
        t('timeout'),
        html`<input pattern=${DURATION_PATTERN} ...${bind('run_timeout')} placeholder=${noTimeout} />`,
        t('timeout.hint'),
      )}
      ${field(
        'start_deadline',
        t('deadline'),
        html`<input pattern=${DURATION_PATTERN} ...${bind('start_deadline')} placeholder=${t('none')} />`,
        t('deadline.hint'),
      )}
    </div>${
      !job.steps?.length &&
      html`<div class="fields">
        ${field(
          'retry.retries_max',
          t('retries'),
          html`<input type="number" min="0" max="10000" ...${bind('retries')} placeholder="0" />`,
        )}
        ${field('retry', t('backoff'), html`<input pattern=${BACKOFF_PATTERN} ...${bind('backoff')} placeholder="30s" />`, t('backoff.hint'))}
      </div>`
    }
    <div class="fields">
      ${field(
        'failure_handler',
        t('handler'),
        html`<input maxlength="64" ...${bind('failure_handler')} placeholder=${t('none')} />`,
        t('handler.hint'),
      )}
      ${field(
        'reclaims_max',
        t('reclaims.max'),
        html`<input type="number" min="0" max="1000" ...${bind('reclaims_max')} />`,
        t('reclaims.max.hint'),
      )}
    </div>
    ${checkField('at_most_once', t('at.most.once'), bind('at_most_once'), t('at.most.once.hint'))}
    ${
      (draft.when === 'cron' || draft.when === 'repeat') &&
      checkField('close_failures', t('close.failures'), bind('close_failures'), t('close.failures.hint'))
    }
  <//>`
}

/** @param {SectionProps} props */
function TimingCard({ controls: { draft, bind, field, checkField, timeField }, editing }) {
  // Suggestions are optional, so a failure to load them is not reported.
  const isCron = draft.when === 'cron'
  const calendars =
    usePolling(async (signal) => (isCron ? (await read('/v1/calendars', {}, signal)).calendars : []), [isCron], 0)
      .data ?? []
  const periodic = isCron || draft.when === 'repeat'
  if (!periodic && (draft.when !== 'now' || (editing && !draft.debounce))) return null
  return html`<${Card} title=${t('form.timing')}>
    ${
      draft.when === 'now' &&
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
        ${checkField('rely_on_previous_cycle', t('allow.overlap'), bind('allow_overlap'), t('allow.overlap.hint'))}`
    }
    ${
      isCron &&
      html`<div class="fields">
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
        </datalist>`
    }
    ${
      draft.when === 'repeat' &&
      html`<div class="fields">
        ${field('repeat.count', t('run.count'), html`<input type="number" min="1" ...${bind('count')} placeholder=${t('unlimited')} />`)}
        ${timeField('repeat.first_time', t('first.run'), 'first')}
      </div>
        ${checkField('repeat.fixed_delay', t('fixed.delay'), bind('fixed_delay'), t('fixed.delay.hint'))}
        ${checkField('repeat.count_runs', t('count.runs'), bind('counts_skipped'), t('count.runs.hint'))}`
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
  <//>`
}

/** @param {SectionProps} props */
function NotifyCard({ controls: { draft, bind, field }, job }) {
  const periodic = draft.when === 'cron' || draft.when === 'repeat'
  /** @param {'on_failure' | 'on_recovery'} name */
  const notifyOption = (name) =>
    html`<label class="check">
      <input type="checkbox" name=${name} checked=${draft[name]} onChange=${bind(name).onInput} /> ${t(`notify.${name}`)}
    </label>`
  return html`<${Card} title=${t('notify')}>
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
      ${field(
        'notify.report_on',
        t('notify.report_on'),
        html`<select ...${bind('report_on')}>
          ${['', 'OUTPUT', 'SUCCESS'].map(
            (runs) =>
              html`<option value=${runs} selected=${draft.report_on === runs}>${enumLabel('report_on', runs || 'NEVER')}</option>`,
          )}
        </select>`,
        t('notify.report_on.hint'),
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
  <//>`
}

/** @param {SectionProps} props */
function AboutCard({ controls: { bind, field } }) {
  return html`<${Card} title=${t('form.about')}>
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
  <//>`
}

/** @param {SectionProps} props */
function GateCard({ controls: { draft, bind, field }, job }) {
  const node_group = isRestricted() ? draft.node_group : ''
  const gates =
    usePolling(async (signal) => (await read('/v1/gates', { node_group }, signal)).gates, [node_group], 0).data ?? []
  return html`<${Card} title=${t('form.flow')}>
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
      ${gates.filter((gate) => gate.node_group === job.node_group).map((gate) => html`<option value=${gate.name} />`)}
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
  <//>`
}

/** @param {SectionProps} props */
function RoutingCard({ controls: { draft, bind, field }, job }) {
  return html`<${Card} title=${t('form.routing')}>
    ${
      !job.steps?.length &&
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
  <//>`
}

/** @param {SectionProps} props */
function AdvancedCard({ controls: { draft, bind, field }, job, editing }) {
  return html`<${Card} title=${t('advanced')}>
    <div class="fields">
      ${field(
        'priority',
        t('priority'),
        html`<input type="number" ...${bind('priority')} placeholder="100" />`,
        t('priority.hint'),
      )}
    </div>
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
  <//>`
}
