// Continues a search across empty pages. Each list request scans a bounded number of rows, so a rare match can be many pages away.
import { read } from '../app/api.js'
import { setQuery } from '../app/route.js'
import { t } from '../app/i18n.js'
import { notify } from './notifications.js'

/**
 * Requests pages until one has a match, and opens that page.
 * @template {'/v1/jobs' | '/v1/logs' | '/v1/schedules'} Path
 * @param {Path} path @param {ApiQuery<Path>} query @param {string | undefined} token the page token to start from
 * @param {(response: ApiResponse<Path>) => unknown[] | Promise<unknown[]>} rowsOf
 * @param {(looked: number) => void} onProgress receives the number of pages requested
 */
export async function findNextMatch(path, query, token, rowsOf, onProgress) {
  const view = location.search
  for (let pages = 1; token && location.search === view; pages += 1) {
    onProgress(pages)
    const page = await read(path, { ...query, page_token: token })
    if ((await rowsOf(page)).length) break
    token = /** @type {{next_page_token?: string}} */ (page).next_page_token
  }
  if (location.search !== view) return
  if (token) setQuery({ page: token })
  else notify('warn', t('no.results'))
}
