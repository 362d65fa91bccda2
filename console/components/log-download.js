// Downloads every log entry that matches a filter as a text file, oldest first.
import { useEffect, useRef, useState } from 'preact/hooks'
import { read } from '../app/api.js'
import { html } from '../app/html.js'
import { number } from '../app/format.js'
import { t } from '../app/i18n.js'
import { addGaps, describeGaps } from './log-tail.js'
import { errorDetails, notify } from './notifications.js'
import { saveFile } from './save-file.js'

const PAGE_SIZE = 1000

/** The text is kept as the job wrote it, including escape sequences. @param {Api<'JobLogEntry'>} entry */
const lineOf = ({ time, type, level = 'INFO', task_id, run_id, job_id, child_path, text, tasktracker = '' }) =>
  `${[time, type === 'BIZ' ? level : type, task_id, run_id ?? job_id, child_path].filter(Boolean).join(' ')} ${text ?? tasktracker}\n`

/**
 * A second click, or leaving the page, stops the download. A download that fails or stops saves nothing.
 * @param {{filter: import('../app/api.js').Query, name?: string}} props `name` is the job or run that the file is named after
 */
export function LogDownload({ filter, name }) {
  const [loaded, setLoaded] = useState(/** @type {number | null} */ (null))
  const running = useRef(/** @type {AbortController | null} */ (null))
  useEffect(() => () => running.current?.abort(), [])
  const download = async () => {
    if (running.current) return running.current.abort()
    running.current = new AbortController()
    const { signal } = running.current
    try {
      /** One per page, so that the browser can move a large log out of memory. @type {Blob[]} */
      const parts = []
      let count = 0
      let gaps = {}
      let page_token
      do {
        setLoaded(count)
        /** @type {Api<'SearchLogsResponse'>} */
        const page = await read('/v1/logs', { ...filter, page_size: PAGE_SIZE, page_token }, signal)
        parts.push(new Blob(page.entries.map(lineOf)))
        count += page.entries.length
        gaps = addGaps(gaps, page.child_gaps)
        page_token = page.next_page_token
      } while (page_token)
      saveFile(`${name ? `job-${name.replace('/', '-')}` : 'jobs'}.log`, 'text/plain', parts)
      if (describeGaps(gaps)) notify('warn', describeGaps(gaps))
    } catch (error) {
      if (!signal.aborted) notify('bad', `${t('log.download')}: ${errorDetails(error)}`)
    }
    running.current = null
    setLoaded(null)
  }
  return html`<button type="button" onClick=${(/** @type {MouseEvent} */ event) => event.detail > 1 || download()}>
    ${loaded === null ? t('log.download') : t('log.download.stop', { count: number(loaded) })}
  </button>`
}
