/**
 * Buffers the log lines and progress of one execution. Lines are numbered from 1 and limited in total size. Near the limit,
 * only the most recent lines are retained, because they usually explain a failure. They are sent when the execution ends.
 */

import type { LogLevel, Progress } from "../client/records.js";
import { wallClock } from "../timers.js";
import type { Line } from "./protocol.js";

/** How long a result waits for its log lines, which a proxy may never let through. */
export const LINES_WAIT_MS_MAX = 10_000;
const LINE_BYTES_MAX = 8192;
/** The bytes that the cluster counts for a line in addition to its text. */
const LINE_OVERHEAD = 16;
/** The same for its limit on the lines in a result. */
const RESULT_LINE_OVERHEAD = 32;
/** This share of the limit is reserved for the most recent lines. */
const TAIL_SHARE = 0.25;

/** The part of a log that a job uses. */
export type LogWriter = Pick<JobLog, "add" | "setProgress" | "lastProgress">;

export class JobLog {
  /** The lines that the cluster has not acknowledged. */
  lines: Line[] = [];
  /** The latest progress, until it is acknowledged. */
  progress?: Progress;
  /** The latest progress, which each checkpoint stores. */
  lastProgress?: Progress;
  readonly #tail: Omit<Line, "number">[] = [];
  #number = 0;
  #bytes = 0;
  #tailBytes = 0;
  #droppedBytes = 0;
  #isClosed = false;

  constructor(
    private readonly bytesMax: number,
    private readonly onWrite: () => void = () => {},
  ) {}

  add(level: LogLevel, text: string): void {
    if (this.#isClosed) return;
    const line = { time: new Date(wallClock()).toISOString(), level, text: truncate(text, LINE_BYTES_MAX) };
    const cost = Buffer.byteLength(line.text) + LINE_OVERHEAD;
    this.#bytes += cost;
    if (this.#bytes <= this.bytesMax * (1 - TAIL_SHARE)) {
      this.#append(line);
      this.onWrite();
      return;
    }
    this.#tail.push(line);
    // The margin leaves room for the line that counts the dropped bytes.
    for (this.#tailBytes += cost; this.#tail.length && this.#tailBytes > this.bytesMax * TAIL_SHARE - 4 * LINE_OVERHEAD;) {
      const dropped = Buffer.byteLength(this.#tail.shift()?.text ?? "");
      this.#tailBytes -= dropped + LINE_OVERHEAD;
      this.#droppedBytes += dropped;
    }
  }

  setProgress(progress: Progress): void {
    if (this.#isClosed) return;
    this.progress = progress;
    this.lastProgress = this.progress;
    this.onWrite();
  }

  /** Releases the retained lines for sending. Later lines are ignored. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#droppedBytes)
      this.#append({ time: new Date(wallClock()).toISOString(), level: "WARN", text: `${this.#droppedBytes} bytes dropped` });
    for (const line of this.#tail) this.#append(line);
  }

  /** Whether there are unacknowledged lines, and all of them fit into a result. */
  fitsInResult(bytesMax: number): boolean {
    const bytes = this.lines.reduce((sum, line) => sum + Buffer.byteLength(line.text) + RESULT_LINE_OVERHEAD, 0);
    return bytes > 0 && bytes <= bytesMax;
  }

  /** Returns a warning with the number of the last pending line. The cluster counts the lines before it as dropped. */
  lossMarker(): Line[] {
    return this.lines.slice(-1).map((line) => ({ ...line, level: "WARN", text: "this log line could not be delivered" }));
  }

  acknowledge(upTo: number): void {
    this.lines = this.lines.filter((line) => line.number > upTo);
  }

  acknowledgeProgress(sent: Progress): void {
    if (this.progress === sent) this.progress = undefined;
  }

  #append(line: Omit<Line, "number">): void {
    this.lines.push({ number: ++this.#number, ...line });
  }
}

/** Cuts text at a character boundary. It also replaces lone surrogates. */
export function cutEnd(text: string, bytesMax: number): string {
  const buffer = Buffer.alloc(Math.min(bytesMax, Buffer.byteLength(text)));
  return buffer.toString("utf8", 0, new TextEncoder().encodeInto(text, buffer).written);
}

/** Shortens text to `bytesMax` bytes by removing its middle. It also replaces lone surrogates, which the cluster rejects. */
export function truncate(text: string, bytesMax: number): string {
  const data = Buffer.from(text);
  if (data.length <= bytesMax) return data.toString();
  const half = Math.floor((bytesMax - 48) / 2);
  return `${data.subarray(0, half)}[... ${data.length - 2 * half} bytes cut ...]${data.subarray(-half)}`;
}
