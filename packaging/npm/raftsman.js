#!/usr/bin/env node
/** Replaces this process with the binary, which then receives its signals and sets its exit code. */
const { binaryPath } = require("./index.js");

try {
  const binary = binaryPath();
  process.execve(binary, [binary, ...process.argv.slice(2)]);
} catch (error) {
  console.error(`error: ${error.message}`);
  process.exitCode = 1;
}
