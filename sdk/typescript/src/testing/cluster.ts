/** A local cluster for tests, which runs `raftsman dev` as a child process. */

import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import { join } from "node:path";
import { createInterface } from "node:readline";
import * as is from "../checks/values.js";
import type { ConnectionOptions } from "../http/access.js";
import { abortable } from "../time.js";
import { clearTimeout, setTimeout } from "../timers.js";

/** A running test cluster. */
export interface TestCluster {
  /** The options for a client or worker. They override any TLS mode or token in the environment. */
  readonly connection: ConnectionOptions & { addresses: string };
  /** Stops the cluster, which deletes its data. */
  close(): Promise<void>;
}

/** The settings of a test cluster. */
export interface ClusterOptions {
  /** The executable. Defaults to RAFTSMAN_BINARY, then to that of the package `raftsman-bin`, and then to `raftsman` in the PATH. */
  binary?: string;
  /** The number of JobTrackers. Defaults to 1. */
  nodes?: number;
  /** Aborts the start. By default, it is aborted after 60 seconds. */
  signal?: AbortSignal;
}

const START_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 10_000;

/** Starts a cluster on free ports. Its built-in TaskTracker runs the kinds `echo` and `sh` in the node group `default`. */
export async function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  is.checkOptions(options, { binary: is.string, nodes: is.integerFrom(1), signal: is.signal });
  const { binary = process.env.RAFTSMAN_BINARY || installedBinary(), nodes = 1, signal = AbortSignal.timeout(START_TIMEOUT_MS) } = options;
  // Settings for another cluster, such as its token, must not apply to this one.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("RAFTSMAN_")));
  const child = spawn(binary, ["dev", "--port", "0", "--nodes", String(nodes)], { env, stdio: ["ignore", "pipe", "inherit"] });
  const exited = new Promise((resolve) => child.once("close", resolve));
  const terminate = () => child.kill();
  process.once("exit", terminate);
  const close = async () => {
    process.off("exit", terminate);
    terminate();
    const timer = setTimeout(() => child.kill("SIGKILL"), STOP_TIMEOUT_MS);
    await exited;
    clearTimeout(timer);
  };
  const started = new Promise<string>((resolve, reject) => {
    let addresses = "";
    createInterface({ input: child.stdout }).on("line", (line) => {
      if (/^\s*JobTrackers/.test(line)) addresses = line.match(/[^\s,]+:\d+/g)?.join(",") ?? "";
      if (/^\s*Data/.test(line)) resolve(addresses);
    });
    child.on("error", (cause) =>
      reject(new Error(`cannot start ${binary} (${cause.message}); install raftsman-bin, or set RAFTSMAN_BINARY`)),
    );
    child.on("close", (code) => reject(new Error(`${binary} dev exited with code ${code} before the cluster was ready`)));
  });
  try {
    return { connection: { addresses: await abortable(started, signal), tls: "off", token: "" }, close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** The package is looked up from the working directory, because it is a dependency of the application. */
function installedBinary(): string {
  try {
    return createRequire(join(process.cwd(), "package.json"))("raftsman-bin").binaryPath();
  } catch {
    return "raftsman";
  }
}
