// Polls until a condition holds, so that tests never sleep for a fixed time.
import { setTimeout as pause } from 'node:timers/promises'

const PATIENCE_MS = 60_000

/** The first answer that is something; an error counts as none. */
export async function until(what, ask) {
  const end = Date.now() + PATIENCE_MS
  for (let last; ; await pause(50)) {
    try {
      const answer = await ask()
      if (answer) return answer
    } catch (error) {
      last = error
    }
    if (Date.now() > end) throw new Error(`not within ${PATIENCE_MS / 1000} s: ${what}`, { cause: last })
  }
}
