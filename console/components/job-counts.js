// How many rows a list of jobs has, for tiles and tabs.
import { read } from '../app/api.js'
import { short } from '../app/format.js'

/** Rows that are counted one by one, each few seconds, where the cluster does not know how many there are. */
const COUNTED_MAX = 100

/** What the groups count of a list that may be longer: it has as many rows at least. @type {Record<string, string>} */
const AT_LEAST = { WAITING: 'waiting', CRON: 'cron', REPEAT: 'repeat' }

/** @typedef {{rows: number, more: boolean}} Count with `more` there are at least so many */

/** How many rows the list has that this asks for. @param {import('../app/api.js').Query} query @param {AbortSignal} signal @returns {Promise<Count>} */
export async function count(query, signal) {
  const page = (/** @type {number} */ page_size) => read('/v1/jobs', { ...query, page_size }, signal)
  let { jobs, total, next_page_token } = await page(1)
  if (total === undefined && next_page_token) ({ jobs, total, next_page_token } = await page(COUNTED_MAX))
  return { rows: total ?? jobs.length, more: total === undefined && Boolean(next_page_token) }
}

/** A count as one reads it. @param {Count} count @param {{counts: any}[]} groups those that are all in the list @param {string} queue */
export function counted({ rows, more }, groups, queue) {
  if (!more) return short(rows)
  const known = groups.reduce((all, { counts }) => all + (counts[AT_LEAST[queue]] ?? 0), 0)
  return `${short(Math.max(rows, known))}+`
}
