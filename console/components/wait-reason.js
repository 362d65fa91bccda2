// Explains why a job is waiting, and describes a pause.
import { now } from '../app/live.js'
import { dateTime, relativeTime } from '../app/format.js'
import { displayMessage, serverText, t } from '../app/i18n.js'

const UTC_TIME = /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g

/** Converts the UTC times in a server's message to the chosen time zone. @param {string} text */
export const localTimes = (text) => text.replace(UTC_TIME, (at) => dateTime(at))

/** The values for a translated sentence about a gate. @param {Api<'GateWait'>} gate */
export const gateValues = ({ name, key = '', run_ids = [] }) => ({ gate: name, key: `"${key}"`, holder: run_ids[0] })

/** Removes the escapes from a key that a server's message quotes. @param {string} text @param {{key?: string}} [gate] */
export const withPlainKey = (text, { key = '' } = {}) => text.replace(JSON.stringify(key), () => `"${key}"`)

/** The page's clock can lag, but a pause has never begun in the future. @param {string} at */
const ago = (at) => relativeTime(Math.min(Date.parse(at), now.value), now.value)

/** Says when a pause ends. @param {Partial<Api<'Hold'>>} hold */
export const pauseEndText = ({ until_time }) =>
  until_time
    ? t('pause.until', { time: dateTime(until_time), relative: relativeTime(Date.parse(until_time), now.value) })
    : t('pause.endless')

/** Says who has paused something, when and why. @param {Partial<Api<'Hold'>>} hold */
export const pauseOriginText = ({ by, reason, since_time }) =>
  [reason, by && t('pause.by', { by }), since_time && t('pause.since', { time: ago(since_time) })]
    .filter(Boolean)
    .join(' · ')

/** Says until when, why and by whom something is paused. @param {Partial<Api<'Hold'>>} hold */
export const pauseText = (hold) => [pauseEndText(hold), pauseOriginText(hold)].filter(Boolean).join(' · ')

/** Describes what a parked run is waiting for. @param {Api<'Parked'>} parked */
export const parkedText = ({ name, signal, until_time }) =>
  t(signal ? 'parked.signal' : name ? 'parked.wait' : 'parked.snooze', { name, signal, time: dateTime(until_time) })

/**
 * Returns why a job is waiting, in the user's language and time zone.
 * @param {Omit<Api<'StoredJob'>, 'waiting'> & {waiting?: Partial<Api<'Waiting'>>}} job
 */
export function waitReason({ why_waiting = '', waiting = {}, spec, run }) {
  if (run?.parked && run.state === 'WAITING' && waiting.reason !== 'SUSPENDED') return parkedText(run.parked)
  if (spec.on_demand && waiting.reason === 'NOT_DUE' && !waiting.until_time) return t('on.demand.hint')
  const [since, until] = [waiting.since_time, waiting.until_time].map((at) => at && dateTime(at))
  const pause = [since, waiting.by, waiting.comment, until && `${t('until')} ${until}`].filter(Boolean).join('，')
  const values = {
    group: spec.node_group,
    kind: spec.kind,
    since,
    until,
    pause,
    slots: waiting.slots ?? 0,
    busy: waiting.busy_slots ?? 0,
    ready: waiting.ready_runs || '–',
  }
  // A run at a gate has the reason SLOTS_BUSY, even if slots are free. Its sentence quotes the key, which must not be reworded.
  if (waiting.gate)
    return serverText(
      `wait.${waiting.gate.code}`,
      withPlainKey(why_waiting, waiting.gate).replace(/(?<=(start is|probe is due) at )[^\s;]+/, localTimes),
      gateValues(waiting.gate),
    )
  return serverText(`wait.${waiting.reason}`, localTimes(displayMessage(why_waiting)), values)
}
