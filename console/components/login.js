// Where the cluster wants to know who calls: a token becomes a cookie that no script can read.
import { useState } from 'preact/hooks'
import { caller, errorOf, PREFIX } from '../app/api.js'
import { html } from '../app/html.js'
import { t } from '../app/i18n.js'

/** @param {string} path @param {string} [body] */
const send = (path, body) => fetch(PREFIX + path, { method: 'POST', body })

export function Login() {
  const [wrong, tell] = useState('')
  /** @param {SubmitEvent} event */
  const submit = async (event) => {
    event.preventDefault()
    const field = /** @type {HTMLInputElement} */ (/** @type {HTMLFormElement} */ (event.target).elements.namedItem('token'))
    const answer = await send('/login', field.value.trim()).catch(() => null)
    // Everything that the page knew was a stranger's.
    if (answer?.ok) return location.reload()
    const error = answer && errorOf(answer.status, await answer.text())
    tell(error?.status ? error.message : t('unreachable'))
  }
  return html`<main id="main"><h1>${t('login')}</h1><p>${t('login.more')}</p>
    <form class="login" onSubmit=${submit}>
      <label>${t('token')} <input name="token" type="password" autocomplete="current-password" spellcheck=${false} required autofocus /></label>
      <button class="button main">${t('login')}</button>
      <p role="alert">${wrong}</p>
    </form></main>`
}

/** Who one is, and the way out; nothing where nobody is asked. */
export function Caller() {
  const logout = async () => {
    await send('/logout')
    // Drafts and acts under way are his who leaves.
    sessionStorage.clear()
    location.reload()
  }
  if (!caller.value?.asked) return null
  return html`<button type="button" class="quiet" title=${caller.value.role} onClick=${logout}>${t('logout', { name: caller.value.name })}</button>`
}
