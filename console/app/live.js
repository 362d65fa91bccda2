// What is shown stays true: pages read again by themselves, and the leader's changes are told at once.
import { computed, effect, signal, untracked } from '@preact/signals'
import { useEffect, useRef, useState } from 'preact/hooks'
import { answered, clockBehind, get, led, PREFIX, stranger } from './api.js'

/** @typedef {{node_id?: string, name?: string, client_address?: string}} Address */

/** The same delay that a JobTracker's streams request from the browser. */
const RECONNECT_MS = 1000

const visible = signal(!document.hidden)
document.addEventListener('visibilitychange', () => (visible.value = !document.hidden))

/** The reader wants things to stand still. */
export const paused = signal(false)
const still = computed(() => paused.value || !visible.value)
/** Counts what was done here, so that lists show it without delay. */
export const acts = signal(0)

/** The JobTracker's time, each second. */
export const now = signal(Date.now())
setInterval(() => {
  if (!still.peek()) now.value = Date.now() + clockBehind.peek()
}, 1000)

/** @type {import('@preact/signals').Signal<{state: 'connecting' | 'led' | 'leaderless' | 'unreachable', leader?: Address, term?: number, since: number}>} */
export const leadership = signal({ state: 'connecting', since: Date.now() })
/** @type {import('@preact/signals').Signal<Address[]>} */
export const jobtrackers = signal([])

/** @param {'led' | 'leaderless' | 'unreachable'} state @param {{leader?: Address, term?: number}} [more] */
function believe(state, more = {}) {
  const before = leadership.peek()
  leadership.value = { state, ...more, since: before.state === state ? before.since : Date.now() }
  led.value = state !== 'leaderless'
}

/** What the JobTracker told last on the stream that is open. @type {any} */
let told = null
const believeTold = () => {
  if (told?.available) believe('led', told.available)
  else if (told) believe('leaderless', told.unavailable)
}
effect(() => {
  const there = answered.value
  untracked(() => (there ? believeTold() : believe('unreachable')))
})

// A browser has six connections for one host, all tabs together: hidden ones leave theirs.
effect(() => {
  if (!visible.value || stranger.value) return
  /** @param {any} message */
  const onMessage = (message) => {
    told = message
    if (told.jobtrackers?.length) jobtrackers.value = told.jobtrackers
    believeTold()
  }
  const onError = async () => {
    told = null
    // EventSource hides the status. This call shows whether the stream failed only because a login is needed.
    await get('/v1/access/caller', {}, AbortSignal.timeout(RECONNECT_MS)).catch(() => {})
    if (!told && !stranger.peek()) believe('unreachable')
  }
  return subscribe('/v1/leadership', onMessage, onError)
})

/**
 * Receives Server-Sent Events until the returned function is called. A browser reconnects by itself after a network error, but not
 * after an HTTP error such as a proxy's 502.
 * @param {string} url @param {(message: any) => void} onMessage @param {() => void} [onError]
 */
function subscribe(url, onMessage, onError) {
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
 * Reads now, whenever `inputs` change, after each act, and every so often while somebody looks. What was read stays while the
 * next answer is on its way, or does not come.
 * @template T
 * @param {(signal: AbortSignal) => Promise<T>} load @param {unknown[]} inputs @param {number} [every] milliseconds; 0 is once
 * @returns {{data?: T, error?: any, reload: () => void}}
 */
export function useLive(load, inputs, every = 2000) {
  const [state, set] = useState(/** @type {{data?: T, error?: any}} */ ({}))
  const reload = useRef(() => {})
  useEffect(() => {
    /** @type {number | undefined} */
    let timer
    /** @type {AbortController | undefined} */
    let current
    const round = async () => {
      clearTimeout(timer)
      current?.abort()
      const mine = new AbortController()
      current = mine
      try {
        const data = await load(mine.signal)
        if (mine === current) set({ data })
      } catch (error) {
        if (mine === current) set((old) => ({ data: old.data, error }))
      }
      if (mine === current && every && !still.peek()) timer = setTimeout(round, every)
    }
    reload.current = round
    let first = true
    const stop = effect(() => {
      const halt = still.value
      leadership.value.state
      acts.value
      untracked(() => {
        if (first || !halt) round()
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

/**
 * Server-Sent Events for as long as somebody looks.
 * @param {string} url empty for none
 * @param {(message: any) => void} onMessage
 */
export function useStream(url, onMessage) {
  const latest = useRef(onMessage)
  latest.current = onMessage
  useEffect(() => {
    if (!url) return
    return effect(() => {
      if (still.value) return
      return subscribe(url, (message) => latest.current(message))
    })
  }, [url])
}
