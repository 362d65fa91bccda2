// Exports a job list as JSON Lines. Rows are copied as text, because JavaScript would round the numbers in payloads and results.
import { ApiError, jobPath, readText } from '../app/api.js'
import { number } from '../app/format.js'
import { rawField } from '../app/raw-json.js'
import { t } from '../app/i18n.js'
import { notify } from './notifications.js'
import { saveFile } from './save-file.js'

/** The same limit as for a selection. */
const ROWS_MAX = 100_000
const PAGE_SIZE = 1000
/** A browser opens six connections to a host, and the page needs two for itself. */
const PARALLEL_READS = 4
/** Each progress report renders the page again. A multiple of PARALLEL_READS. */
const PROGRESS_ROWS = 200

/**
 * Saves the rows that match a filter, with their payloads.
 * @param {import('../app/api.js').Query} filter
 * @param {(rows: number) => void} progress
 * @param {import('./job-search.js').RowFilter} [keep]
 */
export async function download(filter, progress, keep) {
  /** One per page, so that the browser can move large payloads out of memory. @type {Blob[]} */
  const parts = []
  let [listed, exported] = [0, 0]
  let token
  // Listing one row more than the limit shows that the export is incomplete.
  do {
    /** @type {string} */
    const text = await readText('/v1/jobs', { ...filter, page_size: PAGE_SIZE, page_token: token })
    /** @type {Api<'ListJobsResponse'>} */
    const page = JSON.parse(text)
    const kept = keep && new Set(await keep(page.jobs))
    const rows = objects(rawField(text, ['jobs']) ?? '').filter((_, at) => kept?.has(page.jobs[at]) ?? true)
    const lines = await withPayloads(rows.slice(0, ROWS_MAX - listed), (done) => progress(listed + done))
    parts.push(new Blob(lines.map((line) => `${line}\n`)))
    listed += rows.length
    exported += lines.length
    token = page.next_page_token
  } while (token && listed <= ROWS_MAX)
  const removed = Math.min(listed, ROWS_MAX) - exported
  if (removed) notify('warn', t('export.removed', { count: number(removed) }))
  if (listed > ROWS_MAX) notify('warn', t('export.truncated', { count: number(exported) }))
  saveFile('jobs.jsonl', 'application/jsonl', parts)
}

/** Splits the text of a JSON array into the texts of its objects. @param {string} list */
function objects(list) {
  const found = []
  let [depth, start] = [0, 0]
  for (const { 0: token, index } of list.matchAll(/"(?:[^"\\]|\\.)*"|[{}]/g)) {
    if (token === '{' && ++depth === 1) start = index
    if (token === '}' && --depth === 0) found.push(list.slice(start, index + 1))
  }
  return found
}

/**
 * Lists omit payloads, so each row gets the spec of its job. Rows whose job was removed in the meantime are dropped.
 * @param {string[]} rows @param {(done: number) => void} progress
 */
async function withPayloads(rows, progress) {
  /** Several runs of one job share one read. @type {Map<string, Promise<string | undefined>>} */
  const specs = new Map()
  /** @param {string} row */
  const complete = async (row) => {
    const partial = rawField(row, ['spec'])
    if (!partial) return row
    const { job_id } = JSON.parse(row)
    if (!specs.has(job_id)) specs.set(job_id, specOf(job_id))
    const spec = await specs.get(job_id)
    return spec ? row.replace(partial, () => spec) : ''
  }
  const lines = []
  for (let at = 0; at < rows.length; at += PARALLEL_READS) {
    if (at % PROGRESS_ROWS === 0) progress(at + 1)
    lines.push(...(await Promise.all(rows.slice(at, at + PARALLEL_READS).map(complete))))
  }
  return lines.filter(Boolean)
}

/** @param {string} jobId */
async function specOf(jobId) {
  try {
    return rawField(await readText(jobPath(jobId)), ['job', 'spec'])
  } catch (error) {
    if (error instanceof ApiError && error.reason === 'JOB_NOT_FOUND') return undefined
    throw error
  }
}
