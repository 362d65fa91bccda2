// Reads a job list whose matches can be rare. Each request scans a bounded number of jobs, so a page can be short or empty although more
// matches follow.
import { read } from '../app/api.js'

/**
 * Returns the rows that meet a condition which the API cannot express.
 * @typedef {(rows: Api<'StoredJob'>[], signal?: AbortSignal) => Promise<Api<'StoredJob'>[]>} RowFilter
 */

const PAGE_SIZE_MAX = 1000
/** One load makes at most this many requests. The user can then continue with the next page. */
const REQUESTS_MAX = 50

/**
 * Returns one page of rows. A search by input, or with `keep`, continues until the page is full.
 * @param {ApiQuery<'/v1/jobs'> & {page_size: number}} query @param {RowFilter | undefined} keep @param {AbortSignal} [signal]
 * @returns {Promise<{jobs: Api<'StoredJob'>[], next_page_token?: string, total?: number}>}
 */
export async function searchJobs(query, keep, signal) {
  if (!query.input_contains && !keep) return read('/v1/jobs', query, signal)
  /** @type {Api<'StoredJob'>[]} */
  const jobs = []
  let page_token = String(query.page_token ?? '')
  let requests = 0
  do {
    // The pages grow while `keep` drops their rows, so that a rare match needs few requests.
    const page_size = keep ? Math.min(PAGE_SIZE_MAX, query.page_size * 2 ** requests) : query.page_size - jobs.length
    const page = await read('/v1/jobs', { ...query, page_size, page_token }, signal)
    jobs.push(...(keep ? await keep(page.jobs, signal) : page.jobs))
    page_token = page.next_page_token
  } while (page_token && jobs.length < query.page_size && ++requests < REQUESTS_MAX)
  return { jobs, next_page_token: page_token }
}

/**
 * Returns the IDs of all jobs that match a filter and `keep`, oldest first. It reads the newest first, so that it ends during a flood.
 * @param {ApiQuery<'/v1/jobs'>} filter @param {RowFilter} keep @param {(count: number) => void} onProgress
 */
export async function selectKept(filter, keep, onProgress) {
  /** @type {string[]} */
  const ids = []
  let page_token = ''
  do {
    const page = await searchJobs({ ...filter, newest_first: true, page_size: PAGE_SIZE_MAX, page_token }, keep)
    ids.push(...page.jobs.map(({ job_id }) => job_id))
    onProgress(ids.length)
    page_token = page.next_page_token ?? ''
  } while (page_token)
  return ids.reverse()
}
