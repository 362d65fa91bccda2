/** Finds the numbers in JSON that JavaScript would round. */

/** A double holds every number that has at most 15 digits and a moderate exponent. */
const MAY_ROUND = /[\d.]{16}|\d[eE][+-]?\d{3}(?![\w"-])/;
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const TOKENS_AND_PUNCTUATION = new RegExp(`${TOKENS.source}|[[\\]{}:,]`, "g");
/** The limit of `toPrecision`. */
const PRECISION_MAX = 100;

/** Describes the first such number, with the name of its field. The JSON must be valid. */
export function findRoundedNumber(json: string, which: "decimals" | "integers"): string | undefined {
  if (!MAY_ROUND.test(json)) return undefined;
  for (const { 0: token, index } of json.matchAll(TOKENS)) {
    if (token.startsWith('"') || String(Number(token)) === token) continue;
    const isInteger = /^-?\d{16,}$/.test(token);
    if (which === "integers" ? !isInteger : isInteger || spellsDouble(token)) continue;
    const field = fieldAfter(json.slice(0, index));
    return `the ${isInteger ? "integer" : "number"} ${token}${field && ` in "${field}"`}`;
  }
  return undefined;
}

/** Other languages may write a double with more digits than it needs, as in 0.10000000000000001. */
function spellsDouble(token: string): boolean {
  const [value, digits] = [Number(token), significantDigits(token)];
  if (digits === significantDigits(String(value))) return true;
  return digits.length <= PRECISION_MAX && digits === significantDigits(value.toPrecision(digits.length));
}

function significantDigits(number: string): string {
  return /[1-9](\d*[1-9])?/.exec(number.replace(/\.|e.*/gi, ""))?.[0] ?? "";
}

/** Returns the path of the value that follows the start of a JSON text. */
function fieldAfter(start: string): string {
  const path: (string | number)[] = [];
  let previous = "";
  for (const [token] of start.matchAll(TOKENS_AND_PUNCTUATION)) {
    const last = path.at(-1);
    if (token === "{" || token === "[") path.push(token === "[" ? 0 : "");
    else if (token === "}" || token === "]") path.pop();
    else if (token === ":") path[path.length - 1] = JSON.parse(previous);
    else if (token === "," && typeof last === "number") path[path.length - 1] = last + 1;
    previous = token;
  }
  return path.join(".");
}
