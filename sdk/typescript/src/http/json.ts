/** The JSON of the HTTP API. */

/** The fields of a request. */
export type Fields = Record<string, unknown>;

/** Strings, punctuation, and the text between them. */
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}:,]|[^"[\]{}:,]+/g;
const DEPTH_CHANGE: Record<string, number> = { "[": 1, "{": 1, "]": -1, "}": -1 };

/** Parses a response. Each JSON payload and result also gets its exact bytes, because JavaScript turns `{"b":1,"1":2.0}` into `{"1":2,"b":1}`. */
export function parseResponse(text: string): unknown {
  const plain = JSON.parse(text);
  if (!/"(payload|result)":[^"]/.test(text)) return plain;
  const tokens = text.match(TOKENS) ?? [];
  for (let at = 2; at < tokens.length; at++) {
    const name = /^"(payload|result)"$/.exec(tokens[at - 2] as string)?.[1];
    if (!name || tokens[at - 1] !== ":" || tokens[at]?.startsWith('"')) continue;
    const from = at;
    for (let depth = DEPTH_CHANGE[tokens[at] as string] ?? 0; depth > 0; ) depth += DEPTH_CHANGE[tokens[++at] as string] ?? 0;
    const exact = Buffer.from(tokens.slice(from, at + 1).join("")).toString("base64");
    // If the JobTracker also sent the field in base64, it comes later and takes precedence.
    tokens[at] += `,"${name}_base64":"${exact}"`;
  }
  return JSON.parse(tokens.join(""));
}

/** Returns the bytes of a payload or result in a response, given its text and its base64 field. */
export function bytes(shown?: unknown, exact?: string): Buffer {
  return exact === undefined ? Buffer.from((shown as string) ?? "") : Buffer.from(exact, "base64");
}

export function snakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/** Maps whose keys belong to the user. */
const USER_MAPS = ["params", "labels"];

/** Converts a response to a public record: names in camel case, times as `Date`, and payloads and results as bytes. */
export function toRecord<T>(value: unknown): T {
  if (Array.isArray(value)) return value.map(toRecord) as T;
  if (typeof value !== "object" || value === null) return value as T;
  const fields = value as Fields;
  const record: Fields = {};
  for (const [field, member] of Object.entries(fields)) {
    if (member === null) continue;
    const binary = /^(payload|result)(_base64)?$/.exec(field)?.[1];
    const name = field.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
    if (binary) record[binary] = bytes(fields[binary], fields[`${binary}_base64`] as string | undefined);
    else if (USER_MAPS.includes(field)) record[name] = member;
    else record[name] = /(^|_)time$/.test(field) && typeof member === "string" ? new Date(member) : toRecord(member);
  }
  return record as T;
}

/** Builds an API path, and percent-encodes each segment. */
export function path(...segments: string[]): string {
  return `/v1/${segments.map(encodeURIComponent).join("/")}`;
}

/** Builds a query string from options in camel case. A list repeats its parameter. */
export function query(parameters: object): string {
  const pairs = Object.entries(parameters).flatMap(([name, value]) =>
    [value ?? []].flat().map((item) => `${snakeCase(name)}=${encodeURIComponent(item)}`),
  );
  return pairs.length ? `?${pairs.join("&")}` : "";
}
