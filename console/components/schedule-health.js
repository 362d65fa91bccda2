// The health of a periodic job. Jobs and Schedules both show this badge, so that they use the same word for the same job.
import { html } from '../app/html.js'
import { dateTime } from '../app/format.js'
import { t } from '../app/i18n.js'
import { StateBadge } from './common.js'
import { errorLine } from './error-line.js'
import { ProblemBadge, problemText, problemUrl } from './problems.js'
import { waitReason } from './wait-reason.js'

/** Whether a run has become due and has not ended. @param {Api<'Run'>} run */
export const isInProgress = (run) =>
  run?.state === 'EXECUTING' || run?.state === 'READY' || (run?.state === 'WAITING' && run.retries > 0)

/** @param {Api<'StoredJob'>} job */
export const isSuspended = ({ state, suspend_time }) => state === 'SUSPENDED' || Boolean(suspend_time)

/** Says until when and why a job is suspended or a node group is paused, as far as that is known. @param {Partial<Api<'Hold'>>} [hold] */
export const holdText = (hold) =>
  [hold?.until_time && t('schedules.until', { time: dateTime(hold.until_time) }), hold?.reason]
    .filter(Boolean)
    .join(' · ')

/** The most urgent problem, or else the health. @param {{schedule: Api<'ScheduleStatus'>}} props */
export function HealthBadge({ schedule: { job, health, lacks_tasktracker } }) {
  const problem = job.problems?.[0]
  if (problem) return html`<a href=${problemUrl(problem)}><${ProblemBadge} problem=${problem} /></a>`
  if (health === 'HEALTHY' && lacks_tasktracker)
    return html`<a href=${`/tasktrackers?group=${encodeURIComponent(job.spec.node_group)}`}>
      <span class="state warning">${t('problem.no_tasktracker')}</span>
    </a>`
  if (health === 'SUSPENDED' && !isSuspended(job))
    return html`<span class="state suspended">${t('schedules.group.paused')}</span>`
  return html`<${StateBadge} state=${health} />`
}

/** The reason for the badge. Empty if the badge needs none. @param {Api<'ScheduleStatus'>} schedule @param {Api<'NodeGroup'>[]} groups */
export function healthReason({ job, health, lacks_tasktracker }, groups) {
  const problem = job.problems?.[0]
  if (problem) return problem.error ? errorLine(problem) : problemText(problem)
  if (health === 'HEALTHY' && lacks_tasktracker) return t('schedules.no.worker')
  if (health === 'SUSPENDED')
    return holdText(isSuspended(job) ? job.suspension : groups.find(({ name }) => name === job.spec.node_group)?.paused)
  return isInProgress(job.run) && job.run.state !== 'EXECUTING' ? waitReason(job) : ''
}
