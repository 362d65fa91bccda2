/** The conversion of payloads and results to bytes, and their validation. */
import { types } from "node:util";
import { classOf, hasMethods, summarize } from "./checks/values.js";
import { InvalidValueError, messageOf } from "./errors.js";

/** Converts values to bytes and back. */
export interface Codec<T> {
  /** The media type of an encoded payload. */
  readonly contentType: string;
  /** Encodes a value, or throws if that is impossible. */
  encode(value: T): Uint8Array;
  /** Decodes a value, or throws if it is malformed. `contentType` is that of the job, and is empty for a result. */
  decode(bytes: Buffer, contentType: string): T;
}

/** The part of [Standard Schema](https://standardschema.dev) that the SDK uses. Zod, Valibot and ArkType implement it. */
export interface StandardSchema<Input, Output> {
  readonly "~standard": {
    /** Returns the checked value, or its problems. */
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | {
      readonly issues: readonly { readonly message: string; readonly path?: readonly (PropertyKey | { key: PropertyKey })[] | undefined }[];
    };

/** A Standard Schema, or a function that returns the checked value and throws if it is invalid. */
export type Validator<Output, Input = Output> = StandardSchema<Input, Output> | ((value: unknown) => Output | Promise<Output>);

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Passes strings as UTF-8 text, without JSON quotes. */
export const textCodec: Codec<string> = {
  contentType: "text/plain; charset=utf-8",
  encode(value) {
    if (typeof value !== "string") throw new TypeError(`textCodec needs a string, but got ${summarize(value)}`);
    if (/\p{Surrogate}/u.test(value))
      throw new TypeError("UTF-8 cannot represent half of a surrogate pair; do not cut a string inside one");
    return Buffer.from(value);
  },
  decode: (bytes) => utf8.decode(bytes),
};

/** Passes bytes unchanged. */
export const bytesCodec: Codec<Uint8Array> = {
  contentType: "application/octet-stream",
  encode(value) {
    if (!types.isUint8Array(value)) throw new TypeError(`bytesCodec needs a Uint8Array, but got ${summarize(value)}`);
    return value;
  },
  decode: (bytes) => bytes,
};

/** The default codec. `undefined` is the empty payload, and a `text/plain` payload from another SDK is a string. */
export const jsonCodec: Codec<unknown> = {
  contentType: "application/json",
  encode: (value) => Buffer.from(JSON.stringify(value, rejectLossyValue) ?? ""),
  decode(bytes, contentType) {
    const text = utf8.decode(bytes);
    if (contentType.startsWith("text/plain")) return text;
    if (!text) return undefined;
    const value = JSON.parse(text);
    rejectRoundedIntegers(text);
    return value;
  },
};

/** The codec and validator of a job's payload or result. `subject` names the value in errors. */
export class ValueType<Input, Output> {
  constructor(
    private readonly subject: string,
    private readonly codec: Codec<Input> = jsonCodec as Codec<Input>,
    private readonly validator?: Validator<Output, Input>,
  ) {}

  get contentType(): string {
    return this.codec.contentType;
  }

  encode(value: Input): Buffer {
    try {
      return Buffer.from(this.codec.encode(value));
    } catch (cause) {
      throw new InvalidValueError(`cannot encode the ${this.subject}: ${messageOf(cause)}`, { cause });
    }
  }

  /** Encodes a value, and validates the form in which its reader will see it. */
  async encodeValid(value: Input): Promise<Buffer> {
    const bytes = this.encode(value);
    if (this.validator) await this.decode(bytes, this.contentType);
    return bytes;
  }

  async decode(bytes: Buffer, contentType = ""): Promise<Output> {
    try {
      const value = this.codec.decode(bytes, contentType);
      return this.validator ? await validate(this.validator, value) : (value as unknown as Output);
    } catch (cause) {
      throw new InvalidValueError(`invalid ${this.subject}: ${messageOf(cause)}`, { cause });
    }
  }
}

async function validate<Output, Input>(validator: Validator<Output, Input>, value: unknown): Promise<Output> {
  // Some schemas are also functions, so the property is checked first.
  if (!("~standard" in validator)) return validator(value);
  const result = await validator["~standard"].validate(value);
  if (!result.issues) return result.value;
  const problems = result.issues.map(({ path = [], message }) => {
    const field = path.map((part) => String(typeof part === "object" ? part.key : part)).join(".");
    return field ? `${field}: ${message}` : message;
  });
  throw new Error(problems.join("; "));
}

function rejectLossyValue(this: Record<string, unknown>, key: string, value: unknown): unknown {
  // `toJSON` has already run, and has turned an invalid Date into null and a Buffer into a plain object.
  const original = value === null || (value as { type?: unknown } | undefined)?.type === "Buffer" ? this[key] : undefined;
  const isHidden = Buffer.isBuffer(original) || types.isDate(original);
  const loss = describeLoss(isHidden ? original : value);
  if (loss)
    throw new TypeError(`JSON cannot represent ${loss.what}${key && ` in "${key}"`}; ${loss.fix ?? "convert it, or use another codec"}`);
  return value;
}

function describeLoss(value: unknown): { what: string; fix?: string } | undefined {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : { what: String(value) };
  if (typeof value === "function" || typeof value === "symbol") return { what: summarize(value) };
  if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
  if (hasMethods(value, "then")) return { what: "a Promise", fix: "await it" };
  if (value instanceof Error || types.isNativeError(value)) return { what: "an Error", fix: "throw it, or pass its message" };
  if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value))
    return { what: "bytes", fix: "convert them to Base64, or use bytesCodec" };
  // Other built-in classes, such as RegExp and Response, keep their state in private slots and would become `{}`.
  const isOpaque = classOf(value) !== "Object" && !types.isBoxedPrimitive(value) && Object.keys(value).length === 0;
  return isOpaque || types.isMap(value) || types.isSet(value) ? { what: summarize(value) } : undefined;
}

function rejectRoundedIntegers(json: string): void {
  if (!/\d{16}/.test(json)) return;
  for (const [token] of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g)) {
    if (/^-?\d{16,}$/.test(token) && String(Number(token)) !== token) {
      throw new RangeError(`JavaScript would round the integer ${token}; send it as a string, or use another codec`);
    }
  }
}
