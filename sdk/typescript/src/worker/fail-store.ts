/** The FailStore: keeps each result in a file until the cluster acknowledges it, so that results survive a crash or a power failure. */
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { dirname, join } from "node:path";
import { messageOf } from "../errors.js";
import type { Log } from "../logger.js";
import { generateIdentity } from "../member.js";
import { setTimeout } from "../timers.js";
import type { ErrorOrigin, ExecutionResult, Line } from "./protocol.js";

export interface StoredResult {
  result: ExecutionResult;
  lines: Line[];
  /** It is added to the result when that is sent, cut to the cluster's limit. */
  origin?: ErrorOrigin;
}

/** Results and log lines may hold secrets, so only their owner can read them. */
const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;
/** How long a result stays unsynced. Most are acknowledged sooner, and every sync slows down other users of the disk. */
const SYNC_DELAY_MS = 100;

/**
 * Node has no file locks. Each identity therefore has its own subdirectory, and the cluster ensures that only one process
 * has an identity at a time.
 */
export class FailStore {
  readonly identity: string;
  readonly #directory: string;
  /** The files that the next sync covers. */
  readonly #unsynced = new Set<string>();
  #isSyncScheduled = false;

  constructor(
    root: string,
    identity: string | undefined,
    private readonly log: Log,
  ) {
    mkdirSync(root, { recursive: true, mode: DIRECTORY_MODE });
    const identityFile = join(root, "identity");
    if (!identity && !statSync(identityFile, { throwIfNoEntry: false })?.size) writeAtomically(identityFile, generateIdentity());
    this.identity = identity || readFileSync(identityFile, "utf8").trim();
    this.#directory = join(root, `results-${encodeURIComponent(this.identity)}`);
    mkdirSync(this.#directory, { recursive: true, mode: DIRECTORY_MODE });
    // This also syncs the entry of the new directory.
    void this.#sync([identityFile]);
  }

  /** Returns the results that earlier processes could not deliver. */
  load(): StoredResult[] {
    const files = readdirSync(this.#directory).filter((name) => name.endsWith(".json"));
    return files.flatMap((name) => {
      const file = join(this.#directory, name);
      const text = readFileSync(file, "utf8");
      try {
        const stored: StoredResult = JSON.parse(text);
        if (stored.result.execution && Array.isArray(stored.lines)) return [stored];
      } catch {
        // The host crashed before the file reached the disk.
      }
      this.log.write("warn", `discarding the incomplete result file ${file}; its job will run again`);
      rmSync(file, { force: true });
      return [];
    });
  }

  save(stored: StoredResult): void {
    this.#change(stored.result, (file) => {
      writeAtomically(file, JSON.stringify(stored));
      this.#unsynced.add(file);
      this.#scheduleSync();
    });
  }

  remove(result: ExecutionResult): void {
    this.#change(result, (file) => {
      this.#unsynced.delete(file);
      rmSync(file, { force: true });
    });
  }

  /** Returns the size of the stored results in bytes, or 0 if the directory cannot be read. */
  size(): number {
    try {
      return readdirSync(this.#directory).reduce((sum, name) => sum + statSync(join(this.#directory, name)).size, 0);
    } catch {
      return 0;
    }
  }

  #scheduleSync(): void {
    if (this.#isSyncScheduled) return;
    this.#isSyncScheduled = true;
    setTimeout(() => {
      const files = [...this.#unsynced];
      this.#unsynced.clear();
      this.#isSyncScheduled = false;
      void this.#sync(files);
    }, SYNC_DELAY_MS);
  }

  /** Flushes the files that still exist, and then their directories. Windows cannot sync a directory. */
  async #sync(files: string[]): Promise<void> {
    const directories = new Set(process.platform === "win32" ? [] : files.map((file) => dirname(file)));
    for (const path of [...files, ...directories]) {
      try {
        const handle = await open(path, directories.has(path) ? "r" : "r+");
        await handle.sync().finally(() => handle.close());
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "ENOENT")
          this.log.write("error", `cannot sync ${path}, so a power failure may lose results: ${messageOf(error)}`);
      }
    }
  }

  /** A full or broken disk must not keep the result from the cluster. */
  #change(result: ExecutionResult, change: (file: string) => void): void {
    try {
      change(join(this.#directory, `${encodeURIComponent(result.execution)}.json`));
    } catch (error) {
      this.log.write("error", `cannot update the result file of run ${result.run_id}: ${messageOf(error)}`);
    }
  }
}

function writeAtomically(file: string, text: string): void {
  writeFileSync(`${file}.new`, text, { mode: FILE_MODE });
  renameSync(`${file}.new`, file);
}
