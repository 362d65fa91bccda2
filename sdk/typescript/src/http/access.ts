/** Connection settings: JobTracker addresses, TLS and the API token. */

import { readFileSync } from "node:fs";
import { createSecureContext } from "node:tls";
import * as is from "../checks/values.js";
import { invalidArgument, messageOf } from "../errors.js";
import { performance } from "../timers.js";

/** How to reach a cluster. A setting that is left out is read from the same environment variable as in the command line. */
export interface ConnectionOptions {
  /** The JobTrackers as `host:port`, in a list or separated by commas. Defaults to RAFTSMAN_ADDR, and then to `127.0.0.1:5870`. */
  addresses?: string | readonly string[];
  /**
   * `prefer` falls back to plain text if a JobTracker has no TLS. Defaults to RAFTSMAN_TLS, then to `require` if an address
   * starts with `https://` or a CA or certificate file is set, and otherwise to `off`.
   */
  tls?: "off" | "prefer" | "require";
  /** A PEM file of trusted CAs. Defaults to RAFTSMAN_CA_FILE, and then to Node's CAs. */
  caFile?: string;
  /** A PEM file with a client certificate. Defaults to RAFTSMAN_CERT_FILE. */
  certFile?: string;
  /** A PEM file with the key of the client certificate. Defaults to RAFTSMAN_KEY_FILE. */
  keyFile?: string;
  /** The API token. Defaults to RAFTSMAN_TOKEN. An empty string means no token. */
  token?: string;
  /** A file that contains the API token, which can be replaced while the program runs. Defaults to RAFTSMAN_TOKEN_FILE. */
  tokenFile?: string;
}

export const CONNECTION_CHECKS: is.Checks<ConnectionOptions> = {
  addresses: (value, field) => (Array.isArray(value) ? is.listOf(is.string) : is.string)(value, field),
  tls: is.satisfying('"off", "prefer" or "require"', (value) => typeof value === "string"),
  caFile: is.string,
  certFile: is.string,
  keyFile: is.string,
  token: is.string,
  tokenFile: is.string,
};

export interface Address {
  /** The form `host:port`. */
  name: string;
  host: string;
  port: number;
  isLoopback: boolean;
}

export interface Credentials {
  token: string;
  tls: { ca?: string; cert?: string; key?: string };
}

/** Files are read again after this time, so that tokens and certificates can be rotated. */
const CREDENTIALS_AGE_MS_MAX = 1000;

export class Access {
  readonly addresses: Address[];
  readonly mode: string;
  readonly #files: { caFile?: string; certFile?: string; keyFile?: string; tokenFile?: string };
  readonly #token: string;
  #cached?: { credentials: Credentials; until: number };

  constructor(options: ConnectionOptions) {
    const env = (name: string) => process.env[`RAFTSMAN_${name}`] || undefined;
    const entries = String(options.addresses ?? env("ADDR") ?? "127.0.0.1:5870")
      .split(",")
      .map((entry) => entry.trim());
    this.addresses = entries.map(parseAddress);
    const { certFile, keyFile } = options.certFile || options.keyFile ? options : { certFile: env("CERT_FILE"), keyFile: env("KEY_FILE") };
    if (!certFile !== !keyFile) throw invalidArgument("certFile", "a client certificate needs its key; set both certFile and keyFile");
    const caFile = options.caFile ?? env("CA_FILE");
    const isHttps = entries.some((entry) => entry.startsWith("https://"));
    this.mode = options.tls ?? env("TLS") ?? (isHttps || caFile || certFile ? "require" : "off");
    if (!["off", "prefer", "require"].includes(this.mode))
      throw invalidArgument("tls", `invalid mode "${this.mode}"; use off, prefer or require`);
    if (isHttps && this.mode === "off")
      throw invalidArgument("tls", "it is off but an address starts with https://; enable TLS or remove the prefix");
    const tokenFile = options.tokenFile ?? (options.token === undefined ? env("TOKEN_FILE") : undefined);
    this.#token = options.token ?? env("TOKEN") ?? "";
    this.#files = this.mode === "off" ? { tokenFile } : { caFile, certFile, keyFile, tokenFile };
    // A wrong path or key fails now, and not at the first request.
    this.reload();
  }

  get hasTokenFile(): boolean {
    return Boolean(this.#files.tokenFile);
  }

  /** Equal for the instances that reach the same JobTrackers with the same credentials. */
  get settings(): string {
    return JSON.stringify([this.addresses, this.mode, this.#files, this.#token]);
  }

  credentials(): Credentials {
    return this.#cached && performance.now() < this.#cached.until ? this.#cached.credentials : this.reload();
  }

  /** Reads the files again. If one is missing or unusable during a rotation, the previous credentials stay in use. */
  reload(): Credentials {
    let credentials: Credentials;
    try {
      const token = (this.#read("tokenFile") ?? this.#token).trim();
      if (!/^[\x21-\x7e]*$/.test(token)) throw invalidArgument("token", "only printable ASCII without spaces is allowed");
      credentials = { token, tls: { ca: this.#read("caFile"), cert: this.#read("certFile"), key: this.#read("keyFile") } };
      this.#checkKeyPair(credentials.tls);
    } catch (error) {
      if (!this.#cached) throw error;
      credentials = this.#cached.credentials;
    }
    this.#cached = { credentials, until: performance.now() + CREDENTIALS_AGE_MS_MAX };
    return credentials;
  }

  #checkKeyPair(tls: Credentials["tls"]): void {
    const previous = this.#cached?.credentials.tls;
    if (tls.cert === previous?.cert && tls.key === previous?.key) return;
    try {
      createSecureContext(tls);
    } catch (error) {
      const { certFile, keyFile } = this.#files;
      throw invalidArgument("certFile", `cannot use ${certFile} with ${keyFile} (${messageOf(error)}); give a PEM certificate and its key`);
    }
  }

  #read(setting: "caFile" | "certFile" | "keyFile" | "tokenFile"): string | undefined {
    const file = this.#files[setting];
    try {
      return file ? readFileSync(file, "utf8") : undefined;
    } catch (error) {
      throw invalidArgument(setting, `${messageOf(error)}; give the path of a readable file`);
    }
  }
}

function parseAddress(text: string): Address {
  const [, host, port] = /^(?:https?:\/\/)?(\[[0-9a-f:.]+\]|[\w.-]+):(\d{1,5})\/?$/i.exec(text) ?? [];
  if (!host || Number(port) > 65535) {
    throw invalidArgument("addresses", `invalid address "${text.replace(/[^/]*@/, "...@")}"; use host:port, such as 127.0.0.1:5870`);
  }
  const isLoopback = /^(localhost|127(\.\d{1,3}){3}|\[::1\])$/i.test(host);
  return { name: `${host}:${port}`, host: host.replace(/[[\]]/g, ""), port: Number(port), isLoopback };
}
