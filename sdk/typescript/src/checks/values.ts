/** Checks of arguments at run time. JavaScript callers have no compiler, and JSON would turn many of their mistakes into defaults. */
import { types } from "node:util";
import { invalidArgument } from "../errors.js";
import { milliseconds } from "../time.js";
import { unknownOptionHint } from "./hints.js";

/** Throws an `INVALID_ARGUMENT` error that names `field` unless the value is valid. */
export type Check = (value: unknown, field: string) => void;

/** A check for each option. The compiler keeps it complete. */
export type Checks<Options> = { [Name in keyof Options]-?: Check };

/** Rejects anything but an object of known and valid options. An option that is `undefined` counts as absent. */
export function checkOptions(options: unknown, checks: Record<string, Check>, hint?: string): void {
  if (!isRecord(options)) {
    const example = "timeout" in checks ? '{ timeout: "30s" }' : `{ ${Object.keys(checks)[0]} }`;
    throw mismatch("options", "an object", options, hint ?? `name each option, as in ${example}`);
  }
  checkMembers(options, checks, "");
}

/** Accepts the values that pass `test`. */
export function satisfying(expected: string, test: (value: unknown) => boolean, hint?: string): Check {
  return (value, field) => {
    if (!test(value)) throw mismatch(field, expected, value, hint);
  };
}

export const anything: Check = () => {};
export const string = satisfying("a string", (value) => typeof value === "string");
export const nonEmptyString = satisfying("a string that is not empty", (value) => typeof value === "string" && value !== "");
export const boolean = satisfying("true or false", (value) => typeof value === "boolean");
export const number = satisfying("a number", (value) => typeof value === "number");
export const integer = satisfying("an integer", Number.isSafeInteger);
export const date = satisfying("a valid Date", (value) => types.isDate(value) && !Number.isNaN(value.getTime()));
export const callable = satisfying("a function", (value) => typeof value === "function");
export const signal = nullable(satisfying("an AbortSignal", (value) => hasMethods(value, "addEventListener", "throwIfAborted")));
export const logger = satisfying("an object with the methods warn and error", (value) => hasMethods(value, "warn", "error"));

/** A duration for the SDK's own timers, where `Infinity` means no limit. */
export const timeLimit: Check = (value, field) => {
  try {
    milliseconds(value as number);
  } catch (error) {
    throw invalidArgument(field, (error as Error).message);
  }
};

/** A duration for the cluster, which parses the strings itself. */
export const duration = satisfying(
  'a finite number of milliseconds from 0, or a string such as "30s"',
  (value) => typeof value === "string" || (Number.isFinite(value) && (value as number) >= 0),
);

/** Like `duration`, but a delay that was computed from a time in the past is negative. */
export const delay = satisfying(
  'a finite number of milliseconds, or a string such as "30s"',
  (value) => typeof value === "string" || Number.isFinite(value),
);

export function integerFrom(min: number): Check {
  return satisfying(`an integer from ${min}`, (value) => Number.isSafeInteger(value) && (value as number) >= min);
}

export function integerOr(...words: string[]): Check {
  const expected = ["an integer", ...words.map((word) => `"${word}"`)].join(" or ");
  return satisfying(expected, (value) => Number.isSafeInteger(value) || words.includes(value as string));
}

export function nullable(check: Check): Check {
  return (value, field) => value === null || check(value, field);
}

export function allNullable<Name extends string>(checks: Record<Name, Check>): Record<Name, Check> {
  return Object.fromEntries(Object.entries<Check>(checks).map(([name, check]) => [name, nullable(check)])) as Record<Name, Check>;
}

export function listOf(check: Check): Check {
  return (value, field) => {
    if (!Array.isArray(value)) throw mismatch(field, "an array", value);
    for (const [index, item] of value.entries()) check(item, `${field}[${index}]`);
  };
}

/** The values may be secret, so the error does not show them. */
export const stringMap: Check = (value, field) => {
  if (!isRecord(value)) throw mismatch(field, "a plain object of strings", value);
  for (const [key, member] of Object.entries(value)) {
    if (typeof member !== "string") throw invalidArgument(`${field}.${key}`, `expected a string, but its type is ${typeof member}`);
  }
};

/** Accepts an object with these members, or a value that passes `shorthand`. */
export function objectOf<Options>(checks: Checks<Options>, shorthand?: Check): Check {
  const members = allNullable(checks as Record<string, Check>);
  return (value, field) => {
    if (isRecord(value)) checkMembers(value, members, `${field}.`);
    else if (shorthand) shorthand(value, field);
    else throw mismatch(field, "an object", value);
  };
}

export function hasMethods(value: unknown, ...names: string[]): boolean {
  return names.every((name) => typeof Object(value)[name] === "function");
}

/** Returns the built-in class of a value, such as `Map`. It is `Object` for the instances of ordinary classes. */
export function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** Describes a value for an error. It shows no text, which could be a secret in the wrong place. */
export function summarize(value: unknown): string {
  if (value == null || typeof value === "number" || typeof value === "boolean") return String(value);
  if (types.isDate(value) && Number.isNaN(value.getTime())) return "an invalid Date";
  if (value === "") return "an empty string";
  const name = typeof value === "object" ? classOf(value) : typeof value;
  return `${/^[AEIO]/.test(name) ? "an" : "a"} ${name}`;
}

function checkMembers(options: object, checks: Record<string, Check>, prefix: string): void {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined) continue;
    const field = prefix + name;
    if (!Object.hasOwn(checks, name)) throw invalidArgument(field, `unknown option; ${unknownOptionHint(field, Object.keys(checks))}`);
    checks[name]?.(value, field);
  }
}

function isRecord(value: unknown): value is object {
  return ["Object", "Module"].includes(classOf(value));
}

function mismatch(field: string, expected: string, value: unknown, hint?: string): Error {
  return invalidArgument(field, `expected ${expected}, but got ${summarize(value)}${hint ? `; ${hint}` : ""}`);
}
