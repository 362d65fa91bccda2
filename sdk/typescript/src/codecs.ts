/** The conversion of payloads and results to bytes, and their validation. */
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
  encode: (value) => Buffer.from(value),
  decode: (bytes) => utf8.decode(bytes),
};

/** Passes bytes unchanged. */
export const bytesCodec: Codec<Uint8Array> = {
  contentType: "application/octet-stream",
  encode: (value) => value,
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

function rejectLossyValue(key: string, value: unknown): unknown {
  const isLossy = value instanceof Map || value instanceof Set || (typeof value === "number" && !Number.isFinite(value));
  if (isLossy) throw new TypeError(`JSON cannot represent ${value}${key && ` in "${key}"`}; convert it, or use another codec`);
  return value;
}

function rejectRoundedIntegers(json: string): void {
  if (!/\d{16}/.test(json)) return;
  for (const [token] of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g)) {
    if (/^-?\d{16,}$/.test(token) && String(Number(token)) !== token) {
      throw new RangeError(`JavaScript would round the integer ${token}; send it as a string, or use another codec`);
    }
  }
}
