// Time filters with presets. A preset writes fixed times into the URL, so that paging, selection and shared links all use the same range.
import { useState } from 'preact/hooks'
import { clockOffset } from '../app/api.js'
import { html } from '../app/html.js'
import { queryParam, setQuery } from '../app/route.js'
import { lastNight, toLocalInput } from '../app/format.js'
import { t } from '../app/i18n.js'
import { Filter } from './common.js'

const HOUR_MS = 3_600_000

/** The range of each preset. @type {Record<'hour' | 'night' | 'day' | 'week', (now: number) => {from: number, to?: number}>} */
const PRESETS = {
  hour: (now) => ({ from: now - HOUR_MS }),
  night: lastNight,
  day: (now) => ({ from: now - 24 * HOUR_MS }),
  week: (now) => ({ from: now - 7 * 24 * HOUR_MS }),
}

/** Buttons that set the `from` and `to` parameters, or only the parameter that `since` names. @param {{since?: string}} props */
export function TimePresets({ since }) {
  const serverNow = () => Date.now() + clockOffset.peek()
  // Most ranges move with the clock, so they are compared with the URL as they were when the user chose one.
  const [chosenAt, setChosenAt] = useState(serverNow)
  /** @param {keyof typeof PRESETS} name @param {number} now */
  const parameters = (name, now) => {
    const { from, to } = PRESETS[name](now)
    return since ? { [since]: toLocalInput(from) } : { from: toLocalInput(from), to: to && toLocalInput(to) }
  }
  /** @param {keyof typeof PRESETS} name */
  const choose = (name) => {
    const now = serverNow()
    setChosenAt(now)
    setQuery({ ...parameters(name, now), page: undefined, open: undefined })
  }
  /** @param {keyof typeof PRESETS} name */
  const isChosen = (name) =>
    Object.entries(parameters(name, chosenAt)).every(([key, value]) => queryParam(key) === (value ?? ''))
  const names = /** @type {(keyof typeof PRESETS)[]} */ (Object.keys(PRESETS))
  return html`<div class="segments" role="group" aria-label=${t('period')}>
    ${names.map(
      (name) =>
        html`<button type="button" aria-pressed=${isChosen(name) ? 'true' : 'false'} onClick=${() => choose(name)}>
          ${t(`period.${name}`)}
        </button>`,
    )}
  </div>`
}

export const TimeRange = () =>
  html`<${Filter} name="from" type="datetime-local" label=${t('from')} />
    <${Filter} name="to" type="datetime-local" label=${t('to')} />`
