// Buttons for what not everybody may do.
import { caller } from '../app/api.js'
import { html } from '../app/html.js'
import { isNarrow } from '../app/route.js'
import { t } from '../app/i18n.js'
import { say } from './notifications.js'

/** @typedef {'SUBMIT' | 'OPERATE' | 'ADMINISTER'} Right */

/** Why the caller may not do what needs this right; empty if he may. @param {Right} right */
export function lacks(right) {
  const { asked, name = '', role = '', rights = [] } = caller.value ?? {}
  return !asked || rights.includes(right) ? '' : t('may.not', { name, role: role.toLowerCase(), who: t(`who.${right}`) })
}

/** Why a token for some node groups does not do for what is about all of them; empty if the reader's is for all. */
export function lacksAll() {
  const { name = '', node_groups = [], kinds = [] } = caller.value ?? {}
  return isNarrow() ? t('may.not.all', { name, of: [...node_groups, ...kinds].join(', ') }) : ''
}

/**
 * Who may not press it sees it too, and hears why: by the keyboard, a pointer or a tap.
 * @param {{needs: Right, type?: 'button' | 'submit', onClick?: () => unknown, children?: any, [more: string]: any}} props
 */
export function Button({ needs, type = 'button', onClick, children, ...more }) {
  const why = lacks(needs)
  const refuse = (/** @type {Event} */ event) => {
    event.preventDefault()
    say('odd', why)
  }
  // The second click of a double click must not repeat the action.
  const press = (/** @type {MouseEvent} */ event) => (event.detail > 1 ? event.preventDefault() : onClick?.())
  return html`<button ...${more} type=${type} title=${why || more.title} aria-disabled=${why ? 'true' : undefined} aria-description=${why || undefined} onClick=${why ? refuse : press}>${children}</button>`
}
