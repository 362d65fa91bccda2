/** Submits in a transaction: encodes jobs as rows of the outbox table, and passes them to the application's function. */

import { isUtf8 } from "node:buffer";
import { checkRowFields, checkRowSize } from "../checks/rows.js";
import * as is from "../checks/values.js";
import { invalidArgument } from "../errors.js";
import type { Fields } from "../http/json.js";
import type { ClientOptions } from "./client.js";
import type { PreparedJob, Submitter } from "./submit.js";

/** The options of a call that submits through the outbox. */
export interface TransactionOptions<Transaction = unknown> {
  /** The value that the client's `outbox` function receives. `null` and `undefined` are errors, and never mean a direct submit. */
  transaction: NonNullable<Transaction>;
  /** Prevents the inserts that have not started. The call then rejects with the signal's reason. */
  signal?: AbortSignal;
  /** A row needs no idempotency key. */
  requestId?: never;
  /** The call sends no request. */
  requestTimeout?: never;
}

const notInTransaction =
  (reason: string): is.Check =>
  (_value, field) => {
    throw invalidArgument(field, `cannot be combined with transaction, because ${reason}; remove it`);
  };

export const TRANSACTION_CHECKS: is.Checks<TransactionOptions> = {
  transaction: is.anything,
  signal: is.signal,
  requestId: notInTransaction("a committed row is submitted exactly once and has no idempotency key"),
  requestTimeout: notInTransaction("the call sends no request to the cluster"),
};

/** Also true for `transaction: undefined`, which is usually a transaction that the caller has failed to pass on. */
export function hasTransaction(options: unknown): options is TransactionOptions {
  return "transaction" in Object(options);
}

interface Row {
  fields: Fields;
  text: string;
}

export class Outbox {
  constructor(
    private readonly submitter: Submitter,
    private readonly insert: ClientOptions["outbox"],
    private readonly recorder: ClientOptions["transport"],
  ) {}

  /** The inserts follow the middleware of all jobs, so an invalid job leaves no row behind, and middleware cannot repeat an insert. */
  async submit(jobs: readonly PreparedJob[], { transaction, signal }: TransactionOptions): Promise<void> {
    const { insert, recorder } = this;
    if (transaction == null)
      throw invalidArgument("transaction", `it is ${transaction}; pass the open transaction, or leave the option out to submit directly`);
    if (!insert && !recorder)
      throw invalidArgument("outbox", "a submit with a transaction needs this setting of the client; pass a function that inserts a row");
    const rows: Row[] = [];
    for (const job of jobs) rows.push(...(await this.#rowsOf(job)));
    for (const { text } of rows) {
      signal?.throwIfAborted();
      await insert?.(transaction, text);
    }
    for (const { fields } of rows) recorder?.recordRow(fields, transaction);
  }

  async toJson(job: PreparedJob): Promise<string> {
    const rows = await this.#rowsOf(job);
    if (rows.length !== 1) throw new Error(`submit middleware called next() ${rows.length} times; an outbox row needs exactly one job`);
    return (rows[0] as Row).text;
  }

  /** As in a direct submit, middleware can drop a job or submit several. */
  async #rowsOf(job: PreparedJob): Promise<Row[]> {
    const rows: Row[] = [];
    await this.submitter.throughMiddleware(job, undefined, async (fields) => {
      rows.push({ fields, text: encodeRow(fields) });
      return { jobId: "", outcome: "ACCEPTED", revision: 0, unchanged: false };
    });
    return rows;
  }
}

function encodeRow({ payload_base64, ...fields }: Fields): string {
  const payload = Buffer.from(payload_base64 as string, "base64");
  checkRowFields({ ...fields, payload });
  const text = `${JSON.stringify(fields).slice(0, -1)},${payloadMember(payload)}}`;
  checkRowSize(text);
  return text;
}

/** The cluster stores a string as its UTF-8 bytes, and any other JSON value exactly as it is written. */
function payloadMember(payload: Buffer): string {
  if (!isUtf8(payload)) return `"payload_base64":"${payload.toString("base64")}"`;
  const text = payload.toString();
  return `"payload":${isBareObjectOrArray(text) ? text : JSON.stringify(text)}`;
}

function isBareObjectOrArray(text: string): boolean {
  if (!["{}", "[]"].includes(`${text.at(0)}${text.at(-1)}`)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
