// Decodes values with any release of the TypeScript SDK; compare.py describes the input and output.
import { text } from "node:stream/consumers";
import { inspect } from "node:util";
import { defineJob, type Validator } from "raftsman";
import { z } from "zod";

const TYPES: Record<string, Record<string, Validator<unknown> | undefined>> = {
  scalar: {
    unchecked: undefined,
    string: z.string(),
    number: z.number(),
    integer: z.int().nullable(),
    boolean: z.boolean(),
    time: z.iso.datetime(),
    function: (value) => z.number().parse(value),
  },
  list: { unchecked: undefined, numbers: z.number().array(), strings: z.string().array() },
  object: { unchecked: undefined, record: z.object({ value: z.number().optional() }), map: z.record(z.string(), z.unknown().array()) },
};

for (const [index, line] of (await text(process.stdin)).split("\n").slice(0, -1).entries()) {
  const [shape, contentType, data] = line.split("\t");
  for (const [name, validate] of Object.entries(TYPES[shape])) {
    const { payloadType, resultType } = defineJob<unknown>(name, { validate, validateResult: validate });
    await (contentType ? payloadType : resultType).decode(Buffer.from(data), contentType).then(
      (value) => console.log([index, name, inspect(value, { breakLength: Infinity, compact: true })].join("\t")),
      () => {},
    );
  }
}
