/** The places at which the command `throw` fails. */

function parseOrder(message: string): never {
  throw new RangeError(message);
}

function chargeOrder(message: string): never {
  throw new RangeError(message);
}

function shipOrder(message: string): never {
  throw new RangeError(message);
}

function libraryCall(): URL {
  return new URL("x");
}

export const PLACES: Record<string, (message: string) => unknown> = {
  parse: parseOrder,
  charge: chargeOrder,
  ship: shipOrder,
  library: libraryCall,
};
