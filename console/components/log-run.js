// The log of one run, including its children.
import { useEffect } from 'preact/hooks'
import { queryString } from '../app/api.js'
import { html } from '../app/html.js'
import { usePolling } from '../app/live.js'
import { t } from '../app/i18n.js'
import { LoadError } from './common.js'
import { LogDownload } from './log-download.js'
import { ChildGaps, emptyLogText, LifecycleToggle, LogPage, LogTail, outputFilter, readLatest } from './log-tail.js'

/** @param {string} runId */
export const runLogFilter = (runId) => ({ 'filter.run_id': runId, 'filter.include_children': true })

/**
 * The end of a run's log. The Job log page has the rest. The log of an active run is streamed if `follows` is set, and polled otherwise,
 * because each stream holds one of the browser's few connections.
 * @param {{runId: string, final: boolean, follows?: boolean, title?: string, heading?: string, class?: string,
 *   onLoad?: () => void}} props `heading` is shown instead of the title; `onLoad` is called when a log that is not streamed is first shown
 */
export function RunLog({
  runId,
  final,
  follows,
  title = t('log.of.run', { id: runId }),
  heading = title,
  class: style = '',
  onLoad,
}) {
  const filter = { ...runLogFilter(runId), ...outputFilter() }
  return html`<section class="run-log ${style}" aria-label=${title}>
    <div class="card-head">
      <h2>${heading}</h2>
      <div class="actions note">
        <${LifecycleToggle} />
        <a href=${`/logs${queryString({ run: runId })}`}>${t('search.log')}</a>
        <${LogDownload} filter=${runLogFilter(runId)} name=${runId} />
      </div>
    </div>
    ${
      follows && !final
        ? html`<${LogTail} filter=${filter} stream=${`/v1/logs/tail${queryString(filter)}`} source="child" />`
        : html`<${StoredLog} key=${runId} runId=${runId} filter=${filter} final=${final} onLoad=${onLoad} />`
    }
  </section>`
}

/** @param {{runId: string, filter: import('../app/api.js').Query, final: boolean, onLoad?: () => void}} props */
function StoredLog({ runId, filter, final, onLoad }) {
  const { data, error } = usePolling(
    (signal) => readLatest(filter, signal),
    [final, JSON.stringify(filter)],
    final ? 0 : 2000,
  )
  useEffect(() => void (data && onLoad?.()), [Boolean(data)])
  if (!data) return html`<${LoadError} error=${error} />`
  return html`<${LoadError} error=${error} stale=${true} />
    <${ChildGaps} gaps=${data.gaps} />
    ${data.more && html`<p><a href=${`/logs${queryString({ run: runId })}`}>${t('log.from.start')}</a></p>`}
    ${
      data.lines.length
        ? html`<${LogPage} lines=${data.lines} role="log" label=${t('log.entries')} atEnd=${true} source="child" />`
        : html`<p class="none">${data.more ? t('no.results.yet') : emptyLogText(filter)}</p>`
    }`
}
