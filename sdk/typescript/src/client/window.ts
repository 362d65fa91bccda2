/** Limits the submits that are on the network at once, so that a burst does not share a slow link until every request times out. */

import { IDLE_CONNECTIONS_MAX, SMALL_BYTES_MAX } from "../http/transport.js";

/** A link of 1 Mbit/s carries this much within the timeout of an attempt. */
const BYTES_MAX = 512 << 10;
/** All of these connections return to the pool, so a burst opens no others. */
const REQUESTS_MAX = IDLE_CONNECTIONS_MAX;

export class Window {
  readonly #bytes = new Semaphore(BYTES_MAX);
  readonly #requests = new Semaphore(REQUESTS_MAX);

  /** Waits until there is room for a request, and returns the function that frees it. */
  async enter(size: number): Promise<() => void> {
    const bytes = size > SMALL_BYTES_MAX ? Math.min(size, BYTES_MAX) : 0;
    if (bytes) await this.#bytes.acquire(bytes);
    await this.#requests.acquire(1);
    return () => {
      this.#requests.release(1);
      this.#bytes.release(bytes);
    };
  }
}

/** Serves its waiters in order. */
class Semaphore {
  readonly #waiters: { permits: number; resume(): void }[] = [];

  constructor(private free: number) {}

  acquire(permits: number): Promise<void> {
    return new Promise((resume) => {
      this.#waiters.push({ permits, resume });
      this.release(0);
    });
  }

  release(permits: number): void {
    this.free += permits;
    for (let first = this.#waiters[0]; first && first.permits <= this.free; first = this.#waiters[0]) {
      this.free -= first.permits;
      this.#waiters.shift();
      first.resume();
    }
  }
}
