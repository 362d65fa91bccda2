/** The JSON of the HTTP API. */

/** The fields of a request. */
export type Fields = Record<string, unknown>;

/** The names of the fields that hold bytes, and a pattern that finds those whose value is not a string. */
function byteFields(...names: string[]) {
  return { names, pattern: new RegExp(String.raw`"(?:${names.join("|")})":(?!\s*")`, "g") };
}

const JOB_BYTES = byteFields("payload", "result");
/** In other responses, a field called `value` is a number. */
export const CHECKPOINT_BYTES = byteFields("payload", "result", "value");

/**
 * Parses a response. Each JSON payload and result becomes a `Buffer` with its exact bytes, because JavaScript would turn
 * `{"b":1,"1":2.0}` into `{"1":2,"b":1}`. Until the rest is parsed, its place holds its index.
 */
export function parseResponse(text: string, { names, pattern } = JOB_BYTES): unknown {
  const values: Buffer[] = [];
  let [rest, from] = ["", 0];
  for (pattern.lastIndex = 0; pattern.test(text); pattern.lastIndex = from) {
    const start = pattern.lastIndex;
    rest += text.slice(from, start) + values.length;
    from = endOfValue(text, start);
    values.push(Buffer.from(text.slice(start, from)));
  }
  const response = JSON.parse(rest + text.slice(from));
  if (values.length) restoreAll(response, names, values);
  return response;
}

/** Returns the position of the comma or bracket that follows the value at `start`. */
function endOfValue(text: string, start: number): number {
  for (let [at, depth] = [start, 0]; at < text.length; at++) {
    const char = text[at];
    if (char === '"') at = endOfString(text, at);
    else if (char === "{" || char === "[") depth++;
    else if (char === "," ? depth === 0 : (char === "}" || char === "]") && depth-- === 0) return at;
  }
  return text.length;
}

/** Returns the position of the closing quote. */
function endOfString(text: string, start: number): number {
  for (let quote = text.indexOf('"', start + 1); quote >= 0; quote = text.indexOf('"', quote + 1)) {
    let backslashes = 0;
    while (text[quote - backslashes - 1] === "\\") backslashes++;
    if (backslashes % 2 === 0) return quote;
  }
  return text.length;
}

function restoreAll(fields: Fields, names: string[], values: Buffer[]): void {
  for (const name of Object.keys(fields)) {
    const member = fields[name];
    if (typeof member === "object" && member !== null) restoreAll(member as Fields, names, values);
    else if (typeof member === "number" && names.includes(name)) fields[name] = values[member];
  }
}

/** Returns the bytes of a payload or result in a response, given its text and its base64 field. */
export function bytes(shown?: unknown, exact?: string): Buffer {
  if (exact !== undefined) return Buffer.from(exact, "base64");
  return Buffer.isBuffer(shown) ? shown : Buffer.from((shown as string) ?? "");
}

export function snakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/** Maps whose keys belong to the user. */
const USER_MAPS = ["params", "labels"];

/** Converts a response to a public record: names in camel case, times as `Date`, and payloads, results and values as bytes. */
export function toRecord<T>(value: unknown): T {
  if (Array.isArray(value)) return value.map(toRecord) as T;
  if (typeof value !== "object" || value === null) return value as T;
  const fields = value as Fields;
  const record: Fields = {};
  for (const [field, member] of Object.entries(fields)) {
    if (member === null) continue;
    const binary = /^(payload|result|value)(_base64)?$/.exec(field)?.[1];
    const name = field.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
    if (binary) record[binary] = bytes(fields[binary], fields[`${binary}_base64`] as string | undefined);
    else if (USER_MAPS.includes(field)) record[name] = member;
    else record[name] = /(^|_)time$|^deadline$/.test(field) && typeof member === "string" ? new Date(member) : toRecord(member);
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
