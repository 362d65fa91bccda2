// Each answer of a list has looked at a bounded number of rows: a rare match may be far down.
import { read } from '../app/api.js'
import { ask } from '../app/route.js'
import { t } from '../app/i18n.js'
import { say } from './notifications.js'

/**
 * Goes on until there is a match, and opens its page.
 * @param {string} path @param {import('../app/api.js').Query} query @param {string | undefined} token after what to go on
 * @param {(answer: any) => unknown[]} rowsOf @param {(looked: number) => void} tell how many answers came
 */
export async function lookFurther(path, query, token, rowsOf, tell) {
  const view = location.search
  for (let looked = 1; token && location.search === view; looked += 1) {
    tell(looked)
    const page = await read(path, { ...query, page_token: token })
    if (rowsOf(page).length) break
    token = page.next_page_token
  }
  if (location.search !== view) return
  if (token) ask({ page: token })
  else say('odd', t('jobs.no.match'))
}
