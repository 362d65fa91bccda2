// Turns the server's advice into a link, if it is followed on another page than the job's.
import { queryString } from '../app/api.js'
import { t } from '../app/i18n.js'
import { gateUrl, keyQuery } from './gate.js'
import { calendarUrl } from './schedule.js'

/**
 * Returns the page on which advice is followed, if it is not about a job.
 * @param {Api<'Advice'>} advice @returns {{text: string, url: string} | undefined}
 */
export function advisedPage({ code, node_group: group, name, key }) {
  switch (code) {
    case 'start_tasktracker':
    case 'undrain':
    case 'add_slots':
      return { text: t('problem.open.workers'), url: `/tasktrackers${queryString({ group })}` }
    case 'resume_group':
      return { text: t('menu.groups'), url: `/groups${queryString({ group })}` }
    case 'resume_all_groups':
      return { text: t('menu.overview'), url: '/' }
    case 'create_gate':
    case 'set_gate':
    case 'release_key':
    case 'reset_breaker':
      return {
        text: t('problem.open.gate'),
        url: gateUrl(group, name) + queryString(key === undefined ? {} : keyQuery(key)),
      }
    case 'show_calendar':
      return { text: t('calendar'), url: calendarUrl(name) }
    case 'check_cluster':
      return { text: t('menu.cluster'), url: '/cluster' }
  }
}
