/** Finds the type of an error and the place where the application threw it. The cluster groups failures by them. */
import { cutEnd } from "./job-log.js";
import type { ErrorOrigin } from "./protocol.js";

interface Frame {
  /** A path, or a URL. */
  location: string;
  function: string;
  line: number;
}

/** These bound the work for a stack that is not V8's. */
const FRAMES_MAX = 200;
const FRAME_CHARS_MAX = 2048;
const LINE_MAX = 2 ** 32 - 1;

/** This file in the sources, or the chunk of the package that contains it. */
const OWN_FILE = /^(.*[/\\])(worker[/\\]error-origin|raftsman-chunk-[\w-]+)\.[jt]s$/;

/** The SDK is outside `node_modules` if it is linked. In an application's bundle, it has no directory of its own. */
export const SDK_DIRECTORY = OWN_FILE.exec(framesOf(new Error())[0]?.location ?? "")?.[1];

/** Returns the innermost frame of the application, if the stack has one. */
export function applicationOrigin(thrown: unknown): ErrorOrigin | undefined {
  return toOrigin(thrown, framesOf(thrown).find(isApplication));
}

/** Returns the innermost frame of the application, or else the innermost frame. */
export function originOf(thrown: unknown): ErrorOrigin | undefined {
  return applicationOrigin(thrown) ?? toOrigin(thrown, framesOf(thrown)[0]);
}

/** Cuts each string at a character boundary. */
export function limitOrigin(origin: ErrorOrigin, bytesMax: number): ErrorOrigin {
  const cut = (text: string) => cutEnd(text, bytesMax);
  return { type: cut(origin.type), file: cut(origin.file), function: cut(origin.function), line: origin.line };
}

/** Only the name of the file is the same in every directory to which the application is deployed. */
function toOrigin(thrown: unknown, frame: Frame | undefined): ErrorOrigin | undefined {
  if (!frame) return undefined;
  const error = thrown as Error;
  // A subclass inherits the name "Error" unless it sets its own.
  const type = (error.name === "Error" && error.constructor?.name) || error.name || "Error";
  const file = frame.location.startsWith("node:") ? frame.location : (frame.location.split(/[/\\]/).at(-1)?.split("?")[0] ?? "");
  return { type: String(type), file, function: frame.function, line: frame.line };
}

function isApplication({ location }: Frame): boolean {
  const isSdk = SDK_DIRECTORY !== undefined && location.startsWith(SDK_DIRECTORY);
  return !isSdk && !location.startsWith("node:") && !/[/\\]node_modules[/\\]/.test(location);
}

function framesOf(thrown: unknown): Frame[] {
  const { stack, message } = Object(thrown) as Partial<Error>;
  if (typeof stack !== "string") return [];
  // The message may quote another stack.
  const start =
    typeof message === "string" && message.includes("\n") && stack.includes(message) ? stack.indexOf(message) + message.length : 0;
  return stack.slice(start).split("\n", FRAMES_MAX).slice(1).flatMap(parseFrame);
}

/** A frame is `at FUNCTION (LOCATION:LINE:COLUMN)` or `at LOCATION:LINE:COLUMN`. Those of built-in functions have no location. */
function parseFrame(text: string): Frame[] {
  const [, frame = "", line, parenthesis] = /^ +at (?:async )?(.+):(\d+):\d+(\)?)$/.exec(text.slice(0, FRAME_CHARS_MAX)) ?? [];
  const split = parenthesis ? frame.indexOf(" (") : -1;
  const [name, location] = split < 0 ? ["", frame] : [frame.slice(0, split), frame.slice(split + 2)];
  if (!location || location.startsWith("eval at ") || Number(line) > LINE_MAX) return [];
  return [{ location, function: name, line: Number(line) }];
}
