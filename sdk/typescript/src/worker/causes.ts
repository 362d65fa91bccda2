/** Describes a thrown value together with its causes. Other properties are left out, because they often hold credentials. */
import { messageOf } from "../errors.js";
import { truncate } from "./job-log.js";

/** This bounds the work for a huge `AggregateError`. */
const CAUSES_MAX = 32;
/** A notification shows only the start of an error. Two summaries of this size fit into it. */
const SUMMARY_BYTES_MAX = 190;

/** Returns the stack of an error and of its causes. */
export function describe(thrown: unknown): string {
  return withCauses(thrown, stackOf);
}

/** Returns the message of an error and of its causes. */
export function summarize(thrown: unknown): string {
  return withCauses(thrown, messageOf);
}

/** The innermost cause is repeated at the start if a notification would not show it. */
function withCauses(thrown: unknown, format: (error: unknown) => string): string {
  const errors = new Set<unknown>();
  const leaves: unknown[] = [];
  const visit = (error: unknown) => {
    if (error === undefined || errors.has(error) || errors.size > CAUSES_MAX) return;
    const { size } = errors.add(error);
    visit((Object(error) as Error).cause);
    if (error instanceof AggregateError && Array.isArray(error.errors)) error.errors.forEach(visit);
    if (errors.size === size) leaves.push(error);
  };
  visit(thrown);
  let text = format(thrown);
  if (errors.size <= 1) return text;
  for (const cause of [...errors].slice(1).map(format)) if (!text.includes(cause)) text += `\nCaused by: ${cause}`;
  const innermost = messageOf(leaves[0]);
  if (
    Buffer.from(text)
      .subarray(0, 2 * SUMMARY_BYTES_MAX)
      .includes(innermost.slice(0, SUMMARY_BYTES_MAX))
  )
    return text;
  const headline = (error: unknown) => truncate(format(error).split(/\n +at /)[0] ?? "", SUMMARY_BYTES_MAX);
  return `${headline(thrown)}\nCaused by: ${headline(leaves[0])}\n\n${text}`;
}

function stackOf(error: unknown): string {
  const { stack } = Object(error) as Partial<Error>;
  const message = messageOf(error);
  return typeof stack !== "string" ? message : stack.includes(message) ? stack : `${message}\n${stack}`;
}
