// Counts the rows of job lists, for the overview's tiles and the queue tabs.
import { read } from '../app/api.js'
import { compact } from '../app/format.js'

/** The maximum number of rows to fetch and count when the API reports no total. Counts are refreshed every few seconds. */
const COUNTED_MAX = 100

/** For each queue, the node group counter that is a lower bound of its length. @type {Record<string, keyof Api<'JobCounts'>>} */
const LOWER_BOUNDS = { WAITING: 'waiting', CRON: 'cron', REPEAT: 'repeat' }

/** The query of the tab with this name. Two tabs are filters and not queues. @param {string} tab */
export const queueQuery = (tab) =>
  tab === 'DEAD'
    ? { queue: 'FINISHED', open_failures: true }
    : tab === 'RETRYING'
      ? { queue: 'WAITING', retrying: true }
      : { queue: tab }

/** @typedef {{rows: number, more: boolean}} Count if `more` is true, `rows` is a lower bound */

/**
 * Counts the rows that match a query.
 * @param {import('../app/api.js').Query} query @param {AbortSignal} signal @returns {Promise<Count>}
 */
export async function countJobs(query, signal) {
  const page = (/** @type {number} */ page_size) => read('/v1/jobs', { ...query, page_size }, signal)
  let { jobs, total, next_page_token } = await page(1)
  if (total === undefined && next_page_token) ({ jobs, total, next_page_token } = await page(COUNTED_MAX))
  return { rows: total ?? jobs.length, more: total === undefined && Boolean(next_page_token) }
}

/**
 * Formats a count, with a `+` if it is a lower bound.
 * @param {Count} count @param {{counts: Api<'JobCounts'>}[]} groups the node groups that the list covers completely @param {string} queue
 */
export function formatCount({ rows, more }, groups, queue) {
  if (!more) return compact(rows)
  const known = groups.reduce((all, { counts }) => all + (counts[LOWER_BOUNDS[queue]] ?? 0), 0)
  return `${compact(Math.max(rows, known))}+`
}
