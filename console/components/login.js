// The login form and logout button. The JobTracker stores the token in an HttpOnly cookie, which scripts cannot read.
import { useState } from 'preact/hooks'
import { caller, parseError, PREFIX } from '../app/api.js'
import { html } from '../app/html.js'
import { t } from '../app/i18n.js'

/** @param {string} path @param {string} [body] */
const send = (path, body) => fetch(PREFIX + path, { method: 'POST', body })

export function Login() {
  const [message, setMessage] = useState('')
  /** @param {SubmitEvent} event */
  const submit = async (event) => {
    event.preventDefault()
    const field = /** @type {HTMLInputElement} */ (/** @type {HTMLFormElement} */ (event.target).elements.namedItem('token'))
    const response = await send('/login', field.value.trim()).catch(() => null)
    // Reload, because all state was loaded without authentication.
    if (response?.ok) return location.reload()
    const error = response && parseError(response.status, await response.text())
    setMessage(error?.status ? error.message : t('unreachable'))
  }
  return html`<main id="main"><h1>${t('login')}</h1><p>${t('login.hint')}</p>
    <form class="login" onSubmit=${submit}>
      <label>${t('token')} <input name="token" type="password" autocomplete="current-password" spellcheck=${false} required autofocus /></label>
      <button class="button primary">${t('login')}</button>
      <p role="alert">${message}</p>
    </form></main>`
}

/** The logout button with the user's name. It is hidden if authentication is disabled. */
export function LogoutButton() {
  const logout = async () => {
    await send('/logout')
    // Drafts and unfinished bulk actions belong to the user who logs out.
    sessionStorage.clear()
    location.reload()
  }
  if (!caller.value?.asked) return null
  return html`<button type="button" class="ghost" title=${caller.value.role} onClick=${logout}>${t('logout', { name: caller.value.name })}</button>`
}
