// Keeps pages up to date: polling, Server-Sent Events, and the current leadership state.
import { computed, effect, signal, untracked } from '@preact/signals'
import { useEffect, useRef, useState } from 'preact/hooks'
import { clockOffset, get, hasLeader, loginRequired, PREFIX, reachable } from './api.js'

/** @typedef {{node_id?: string, name?: string, client_address?: string}} Address */

/** The same delay that a JobTracker's streams request from the browser. */
const RECONNECT_MS = 1000

const visible = signal(!document.hidden)
document.addEventListener('visibilitychange', () => (visible.value = !document.hidden))

/** Whether the user has paused automatic refresh. */
export const paused = signal(false)
export const refreshSuspended = computed(() => paused.value || !visible.value)
/** Incremented after each write, which makes all polled data reload immediately. */
export const writeCount = signal(0)

/** The JobTracker's time, updated every second. */
export const now = signal(Date.now())
setInterval(() => {
  if (!refreshSuspended.peek()) now.value = Date.now() + clockOffset.peek()
}, 1000)

/**
 * @type {import('@preact/signals').Signal<{state: 'connecting' | 'has-leader' | 'leaderless' | 'unreachable', leader?:
 *   Address, term?: number, since: number}>}
 */
export const leadership = signal({ state: 'connecting', since: Date.now() })
/** @type {import('@preact/signals').Signal<Address[]>} */
export const jobtrackers = signal([])

/** @param {'has-leader' | 'leaderless' | 'unreachable'} state @param {{leader?: Address, term?: number}} [details] */
function setLeadership(state, details = {}) {
  const before = leadership.peek()
  // The change of the leadership reloads all polled data at once, and those reads must already know about the leader.
  hasLeader.value = state !== 'leaderless'
  leadership.value = { state, ...details, since: before.state === state ? before.since : Date.now() }
}

/** The last message of the open leadership stream. @type {Api<'SubscribeResponse'> | null} */
let lastMessage = null
const applyLastMessage = () => {
  if (lastMessage?.available) setLeadership('has-leader', lastMessage.available)
  else if (lastMessage) setLeadership('leaderless', lastMessage.unavailable)
}
effect(() => {
  const isReachable = reachable.value
  untracked(() => (isReachable ? applyLastMessage() : setLeadership('unreachable')))
})

// A browser allows six connections per host across all tabs, so a hidden tab closes its stream.
effect(() => {
  if (!visible.value || loginRequired.value) return
  /** @param {Api<'SubscribeResponse'>} message */
  const onMessage = (message) => {
    lastMessage = message
    if (lastMessage.jobtrackers?.length) jobtrackers.value = lastMessage.jobtrackers
    applyLastMessage()
  }
  const onError = async () => {
    lastMessage = null
    // EventSource hides the status. This call shows whether the stream failed only because a login is needed.
    await get('/v1/access/caller', {}, AbortSignal.timeout(RECONNECT_MS)).catch(() => {})
    if (!lastMessage && !loginRequired.peek()) setLeadership('unreachable')
  }
  return subscribe('/v1/leadership', onMessage, onError)
})

/**
 * Receives Server-Sent Events until the returned function is called. A browser reconnects by itself after a network error, but not
 * after an HTTP error such as a proxy's 502.
 * @template Message
 * @param {string} url @param {(message: Message) => void} onMessage @param {() => void} [onError]
 */
export function subscribe(url, onMessage, onError) {
  /** @type {EventSource} */
  let source
  /** @type {number | undefined} */
  let timer
  const open = () => {
    source = new EventSource(PREFIX + url)
    source.onmessage = ({ data }) => onMessage(JSON.parse(data))
    source.onerror = () => {
      if (source.readyState === EventSource.CLOSED) timer = setTimeout(open, RECONNECT_MS)
      onError?.()
    }
  }
  open()
  return () => {
    clearTimeout(timer)
    source.close()
  }
}

/**
 * Loads data on mount, when `inputs` change, after each write, and periodically while the tab is visible and refresh is not paused. The
 * previous data is kept while a request is in flight or after it fails.
 * @template T
 * @param {(signal: AbortSignal) => Promise<T>} load
 * @param {unknown[]} inputs
 * @param {number} [interval] the polling interval in milliseconds; 0 disables polling
 * @returns {{data?: T, error?: import('./api.js').Failure, reload: () => void}}
 */
export function usePolling(load, inputs, interval = 2000) {
  const [state, setState] = useState(/** @type {{data?: T, error?: import('./api.js').Failure}} */ ({}))
  const reload = useRef(() => {})
  useEffect(() => {
    /** @type {number | undefined} */
    let timer
    /** @type {AbortController | undefined} */
    let current
    const poll = async () => {
      clearTimeout(timer)
      current?.abort()
      const controller = new AbortController()
      current = controller
      try {
        const data = await load(controller.signal)
        if (controller === current) setState({ data })
      } catch (error) {
        if (controller === current) setState((old) => ({ data: old.data, error: /** @type {Error} */ (error) }))
      }
      if (controller === current && interval && !refreshSuspended.peek()) timer = setTimeout(poll, interval)
    }
    reload.current = poll
    let first = true
    const stop = effect(() => {
      const suspended = refreshSuspended.value
      leadership.value.state
      writeCount.value
      untracked(() => {
        if (first || !suspended) poll()
        else clearTimeout(timer)
      })
      first = false
    })
    return () => {
      stop()
      clearTimeout(timer)
      current?.abort()
      current = undefined
    }
  }, inputs)
  return { ...state, reload: () => reload.current() }
}
