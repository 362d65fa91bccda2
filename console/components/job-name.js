// The readable name of a job, and the preview of its input.
import { html } from '../app/html.js'

/** @typedef {{name?: string, task_id?: string, kind?: string, spec?: {task_id: string, kind: string}, input_preview?: string}} Named */

/** The task IDs that the SDKs and the command line generate, as in `src/domain/presentation/job_name.rs`. */
const GENERATED =
  /^(cli-[\da-f]{16}|[\da-f]{16}-[\da-f]{6,16}|([\da-f]{32}|[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12})([.~].*)?)$/i

/**
 * The server names jobs and problems. Log entries, alarms and feedback have only a task ID, so the same rule is applied to them here.
 * @param {Named} job @param {string} [fallback] replaces a generated task ID if the kind is unknown
 */
export function jobName(job, fallback) {
  const { task_id = '', kind } = job.spec ?? job
  const name = job.name || (GENERATED.test(task_id) && (kind || fallback)) || task_id
  // Joined keys can differ at either end, so a long one loses its middle.
  return name.replace(/^(.{32}).{2,}(.{31})$/u, '$1…$2')
}

/** Names one job among many of its kind, in a dialog, a toast or the label of a button. @param {Named} job */
export const jobLabel = (job) =>
  [jobName(job), jobName(job) !== (job.spec ?? job).task_id && job.input_preview].filter(Boolean).join(' ')

/** @param {{of: Named}} props */
export const InputPreview = ({ of: { input_preview } }) =>
  input_preview ? html`<code class="input-preview" title=${input_preview}>${input_preview}</code>` : null
