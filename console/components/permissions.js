// Permission checks, and a button that requires a permission.
import { caller } from '../app/api.js'
import { html } from '../app/html.js'
import { isRestricted } from '../app/route.js'
import { t } from '../app/i18n.js'
import { notify } from './notifications.js'

/** @typedef {'SUBMIT' | 'OPERATE' | 'ADMINISTER'} Permission */

/** @param {{roles?: string[]} | null} holder a token or the caller */
export const rolesOf = (holder) => holder?.roles ?? []

/** @param {{roles?: string[]} | null} holder */
export const roleNames = (holder) => rolesOf(holder).join(', ').toLowerCase()

/** Returns why the user lacks a permission, or an empty string if the user has it. @param {Permission} permission */
export function missingPermission(permission) {
  const { asked: authEnabled, name = '', rights = [] } = caller.value ?? {}
  return !authEnabled || rights.includes(permission)
    ? ''
    : t(rolesOf(caller.value).length > 1 ? 'denied.roles' : 'denied.role', {
        name,
        role: roleNames(caller.value),
        required: t(`requires.${permission}`),
      })
}

/** Returns why the user's restricted token cannot access cluster-wide data, or an empty string if it is unrestricted. */
export function missingClusterAccess() {
  const { name = '', node_groups = [], kinds = [], login_session } = caller.value ?? {}
  return isRestricted()
    ? t(login_session ? 'denied.cluster.person' : 'denied.cluster', {
        name,
        scope: [...node_groups, ...kinds].join(', '),
      })
    : ''
}

/**
 * A button that requires a permission. Without it, the button stays visible and focusable, and explains why it is disabled on hover, tap or
 * key press. A `clusterWide` button also requires an unrestricted token.
 * @param {{needs: Permission, clusterWide?: boolean, type?: 'button' | 'submit', onClick?: () => unknown, children?:
 *   any, [attribute: string]: unknown}} props
 */
export function Button({ needs, clusterWide, type = 'button', onClick, children, ...rest }) {
  const reason = missingPermission(needs) || (clusterWide ? missingClusterAccess() : '')
  const explain = (/** @type {Event} */ event) => {
    event.preventDefault()
    notify('warn', reason)
  }
  // A double click or a held key must not repeat the action.
  const press = (/** @type {MouseEvent} */ event) => (event.detail > 1 ? event.preventDefault() : onClick?.())
  return html`<button
    ...${rest}
    type=${type}
    title=${reason || rest.title}
    aria-disabled=${reason ? 'true' : undefined}
    aria-description=${reason || undefined}
    onKeyDown=${(/** @type {KeyboardEvent} */ e) => e.repeat && e.key === 'Enter' && e.preventDefault()}
    onClick=${reason ? explain : press}>
    ${children}
  </button>`
}
