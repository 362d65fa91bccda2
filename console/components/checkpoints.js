// A run's checkpoints and unread signals, and the dialog that sends it a signal.
import { useState } from 'preact/hooks'
import { readText, runPath, write } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { bytes, dateTime } from '../app/format.js'
import { rawField, rawItems } from '../app/raw-json.js'
import { enumLabel, t } from '../app/i18n.js'
import { LoadError, Table, Time } from './common.js'
import { Code } from './code.js'
import { payloadOf } from './job-payload.js'
import { confirm, notify } from './notifications.js'
import { Button } from './permissions.js'

const REFRESH_MS = 2000
/** A list holds only this much of each value. */
const LISTED_BYTES_MAX = 1024
const PREVIEW_LENGTH_MAX = 80

/** @typedef {{text?: string, size: number}} Value `text` is absent for binary data */
/** @typedef {Api<'Checkpoint'> & Value} CheckpointRow */
/** @typedef {Api<'UnreadSignal'> & Value & {position: number}} SignalRow */

/**
 * The values are taken from the response's text, so that their numbers keep every digit.
 * @param {string} runId @param {AbortSignal} signal @param {string} [name] selects one checkpoint, with its whole value
 */
async function readCheckpoints(runId, signal, name) {
  const text = await readText(`${runPath(runId)}/checkpoints`, { name }, signal)
  /** @type {Api<'ListCheckpointsResponse'>} */
  const { checkpoints = [], signals = [], continued_by } = JSON.parse(text)
  /** @param {string} list @param {string} field */
  const texts = (list, field) => rawItems(rawField(text, [list]) ?? '[]').map((item) => payloadOf(item, [], field))
  const [values, payloads] = [texts('checkpoints', 'value'), texts('signals', 'payload')]
  return {
    checkpoints: checkpoints.map((row, position) => ({ ...row, text: values[position], size: row.value_bytes })),
    signals: signals.map((row, position) => ({ ...row, text: payloads[position], size: row.payload_bytes, position })),
    continued_by,
  }
}

/** @param {{runId: string, isActive: boolean}} props */
export function Checkpoints({ runId, isActive }) {
  const { data, error } = usePolling(
    (signal) => readCheckpoints(runId, signal),
    [runId, isActive],
    isActive ? REFRESH_MS : 0,
  )
  // The page itself reports a run that has expired.
  if (!data) return html`<${LoadError} error=${error?.status !== 404 && error} />`
  /** @type {import('./common.js').Column<CheckpointRow>[]} */
  const checkpointColumns = [
    { label: t('name'), cell: ({ name }) => name },
    { label: t('type'), cell: describeKind },
    { label: t('checkpoint.updated'), class: 'time', cell: (row) => html`<${Time} at=${row.update_time} />` },
    { label: t('value'), cell: (row) => html`<${CheckpointValue} runId=${runId} row=${row} />` },
  ]
  /** @type {import('./common.js').Column<SignalRow>[]} */
  const signalColumns = [
    { label: t('name'), cell: ({ name }) => name },
    { label: t('signal.time'), class: 'time', cell: (row) => html`<${Time} at=${row.send_time} />` },
    { label: t('payload'), cell: preview },
  ]
  return html`<div class="checkpoints">
    <${LoadError} error=${error} stale=${true} />
    ${
      data.checkpoints.length > 0 &&
      html`<h3>${t('checkpoints')}</h3>
        ${data.continued_by && html`<p class="muted">${t('checkpoints.continued', { id: data.continued_by })}</p>`}
        <${Table}
          label=${t('checkpoints')}
          plain=${true}
          columns=${checkpointColumns}
          rows=${data.checkpoints}
          keyOf=${(/** @type {CheckpointRow} */ row) => row.name} />`
    }
    ${
      data.signals.length > 0 &&
      html`<h3>${t('signals.unread')}</h3>
        <${Table}
          label=${t('signals.unread')}
          plain=${true}
          columns=${signalColumns}
          rows=${data.signals}
          keyOf=${(/** @type {SignalRow} */ row) => row.position} />`
    }
  </div>`
}

/** @param {CheckpointRow} row */
const describeKind = ({ kind, name, signal }) =>
  enumLabel('checkpoint', kind) + (signal && signal !== name ? ` · ${signal}` : '')

/** @param {Value} value */
const isShortened = ({ text = '', size }) => size > LISTED_BYTES_MAX || text.length > PREVIEW_LENGTH_MAX

/** @param {Value} value */
function preview({ text, size }) {
  if (!size) return ''
  const sizeNote = html`<span class="muted">${bytes(size)}</span>`
  if (text === undefined) return sizeNote
  return html`<code>${text.slice(0, PREVIEW_LENGTH_MAX)}</code>${isShortened({ text, size }) && html`… ${sizeNote}`}`
}

/** @param {{runId: string, row: CheckpointRow}} props */
function CheckpointValue({ runId, row }) {
  const [isOpen, setOpen] = useState(false)
  if (row.pending || row.timed_out)
    return t(row.pending ? 'checkpoint.pending' : 'checkpoint.timed.out', { time: dateTime(row.deadline) })
  if (isOpen) return html`<${WholeValue} runId=${runId} row=${row} />`
  return html`${preview(row)} ${
    isShortened(row) && html`<button type="button" onClick=${() => setOpen(true)}>${t('checkpoint.whole')}</button>`
  }`
}

/** @param {{runId: string, row: CheckpointRow}} props */
function WholeValue({ runId, row }) {
  const { data, error } = usePolling((signal) => readCheckpoints(runId, signal, row.name), [row.update_time], 0)
  const whole = data?.checkpoints[0]
  return html`<${LoadError} error=${error} />${whole && html`<${Code} text=${whole.text ?? whole.value_base64} />`}`
}

/** @param {{runId: string, awaited?: string, primary?: boolean}} props `awaited` is the signal that the run waits for */
export function SignalButton({ runId, awaited, primary }) {
  /** @param {Record<string, string>} values */
  const save = async ({ name, payload }) => {
    await write(`${runPath(runId)}/signal`, { name, payload })
    notify('good', t('signal.sent', { name, id: runId }))
  }
  /** A run would continue with empty data, so the user must choose that. @param {Record<string, string>} values */
  const fields = ({ empty }) => [
    { name: 'name', label: t('name'), value: awaited, required: true },
    { name: 'empty', label: t('signal.empty'), type: 'checkbox' },
    ...(empty
      ? []
      : [{ name: 'payload', label: t('payload'), type: 'textarea', required: true, hint: t('signal.payload.hint') }]),
  ]
  const action = t('signal.send')
  const open = () => confirm({ title: t('signal.title', { id: runId }), text: t('signal.text'), fields, action, save })
  return html`<${Button} needs="SUBMIT" class=${primary ? 'primary' : ''} onClick=${open}>${action}<//>`
}
