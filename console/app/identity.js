// Loads the user's identity, and notices when another person or another tab changes it.
import { ApiError, caller, get, loginRequired, PREFIX } from './api.js'

const OWNER_KEY = 'raftsman.owner'
const RETRY_MS = 500
/** The retries outlast an election. After them, the login page explains why a person behind a proxy gets no session. */
const SESSION_ATTEMPTS_MAX = 6

/** @param {typeof caller.value} user */
const personOf = (user) => user?.login_session?.subject ?? user?.name ?? ''
/** @param {typeof caller.value} user */
const accessOf = (user) => JSON.stringify([personOf(user), user?.role, user?.node_groups ?? []])

/** Loads the identity, retrying until it succeeds or a login is required. Logging in reloads the page. @param {() => void} onLoaded */
export async function loadCaller(onLoaded) {
  let sessionAttempts = 0
  while (!loginRequired.peek()) {
    try {
      const user = await get('/v1/access/caller')
      // Drafts and unfinished bulk actions outlive an expired session, but must not pass to the next person.
      if ((sessionStorage.getItem(OWNER_KEY) ?? personOf(user)) !== personOf(user)) sessionStorage.clear()
      if (user.asked) sessionStorage.setItem(OWNER_KEY, personOf(user))
      caller.value = user
      return onLoaded()
    } catch (error) {
      if (error instanceof ApiError && error.message.startsWith('cannot start a login session')) sessionAttempts += 1
      if (sessionAttempts >= SESSION_ATTEMPTS_MAX) loginRequired.value = true
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
    }
  }
}

// All tabs share the cookie, so a login or a role switch in one of them applies to the others.
addEventListener('focus', async () => {
  if (!loginRequired.peek() && !caller.peek()?.asked) return
  const user = await fetch(`${PREFIX}/v1/access/caller`)
    .then((response) => (response.ok ? response.json() : null))
    .catch(() => null)
  if (user && (loginRequired.peek() || accessOf(user) !== accessOf(caller.peek()))) location.reload()
})
