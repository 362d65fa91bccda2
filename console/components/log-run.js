// The log of one run, including its children.
import { useEffect } from 'preact/hooks'
import { queryString } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { t } from '../app/i18n.js'
import { LoadError } from './common.js'
import { LogDownload } from './log-download.js'
import { ChildGaps, LogPage, LogTail, readLatest } from './log-tail.js'

/** @param {string} runId */
export const runLogFilter = (runId) => ({ 'filter.run_id': runId, 'filter.include_children': true })

/**
 * The end of a run's log. The Job log page has the rest. The log of an active run is streamed if `follows` is set, and polled otherwise,
 * because each stream holds one of the browser's few connections.
 * @param {{runId: string, final: boolean, follows?: boolean, title?: string, class?: string, onLoad?: () => void}} props `onLoad` is
 *   called when a log that is not streamed is first shown
 */
export function RunLog({ runId, final, follows, title = t('log.of.run', { id: runId }), class: style = '', onLoad }) {
  const filter = runLogFilter(runId)
  return html`<section class="run-log ${style}" aria-label=${title}>
    <div class="card-head">
      <h2>${title}</h2>
      <div class="actions note">
        <a href=${`/logs${queryString({ run: runId })}`}>${t('search.log')}</a>
        <${LogDownload} filter=${filter} name=${runId} />
      </div>
    </div>
    ${
      follows && !final
        ? html`<${LogTail} filter=${filter} stream=${`/v1/logs/tail${queryString(filter)}`} source="child" />`
        : html`<${StoredLog} key=${runId} runId=${runId} final=${final} onLoad=${onLoad} />`
    }
  </section>`
}

/** @param {{runId: string, final: boolean, onLoad?: () => void}} props */
function StoredLog({ runId, final, onLoad }) {
  const { data, error } = usePolling((signal) => readLatest(runLogFilter(runId), signal), [final], final ? 0 : 2000)
  useEffect(() => void (data && onLoad?.()), [Boolean(data)])
  if (!data) return html`<${LoadError} error=${error} />`
  return html`<${LoadError} error=${error} stale=${true} />
    <${ChildGaps} gaps=${data.gaps} />
    ${data.more && html`<p><a href=${`/logs${queryString({ run: runId })}`}>${t('log.from.start')}</a></p>`}
    ${
      data.lines.length
        ? html`<${LogPage} lines=${data.lines} role="log" label=${t('log.entries')} atEnd=${true} source="child" />`
        : html`<p class="none">${t(data.more ? 'no.results.yet' : 'log.none')}</p>`
    }`
}
