import { createHash, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import { ConfigError } from "../errors.js";
import { toError } from "../values/thrown.js";

/** Where to find the queue. Missing settings come from the environment, `mw login` and a local queue, in that order. */
export interface ConnectionOptions {
  /** The URLs of the masters, separated by commas. Default: MW_URL. */
  url?: string | undefined;
  /** Default: MW_TOKEN. */
  token?: string | undefined;
  /** The path of the CA certificate. Default: MW_TLS_CA. */
  caFile?: string | undefined;
}

export const connectionOptionNames = ["url", "token", "caFile"];

export interface Login {
  url: string;
  token: string;
  /** The trusted certificates in PEM format. Default: those of Node.js. */
  ca?: string[] | undefined;
  /** A local master's certificate in PEM format, with which its http URL accepts TLS. */
  pin?: string | undefined;
}

export const noQueue = 'no queue found: run "npx mwqueue dev", "mw master" or "mw login URL", or set MW_URL and MW_TOKEN';

/** Reports whether the options, the environment, `mw login` or a local queue provide an address. */
export function hasQueue(options: ConnectionOptions): boolean {
  return Boolean(options.url || process.env.MW_URL || storedLogin(""));
}

export function findLogin(options: ConnectionOptions): Login {
  const env = process.env;
  const url = options.url || env.MW_URL || "";
  const login = storedLogin(url) ?? { url, token: "" };
  if (!login.url) throw new ConfigError(noQueue);
  if (url && (options.token || env.MW_TOKEN)) login.pin = undefined; // The stored login may describe an earlier master.
  login.token = (options.token || env.MW_TOKEN || login.token).trim();
  if (!login.token) throw new ConfigError(`there is no token for ${url}: run "mw login ${url}", or set MW_TOKEN`);
  if (!/^[ -~]+$/.test(login.token)) throw new ConfigError("the token contains invalid characters");
  const caFile = options.caFile || env.MW_TLS_CA;
  if (caFile) login.ca = [readCertificates(caFile)];
  return login;
}

/** Returns the credential of the command that runs this process, unless that command selects another address. */
export function attemptLogin(): Login | undefined {
  const env = process.env;
  if (!env.MW_ATTEMPT_TOKEN) return undefined;
  const settings = ["MW_URL", "MW_TOKEN", "MW_SERVERS", "MW_ACCESS"].map((name) => `${env[name] ?? ""}\n`).join("");
  if (env.MW_ATTEMPT_SETTINGS !== createHash("sha256").update(settings).digest("hex").slice(0, 16)) return undefined;
  const url = env.MW_ATTEMPT_URL ?? "";
  const stored = env.MW_URL ? undefined : storedLogin("");
  if (stored && !splitUrls(stored.url).some((master) => splitUrls(url).includes(master))) return undefined;
  const ca = env.MW_ATTEMPT_CA ? [...rootCertificates, env.MW_ATTEMPT_CA] : undefined;
  return { url, token: env.MW_ATTEMPT_TOKEN, ca, pin: env.MW_ATTEMPT_PIN };
}

export function splitUrls(urls: string): string[] {
  return urls.split(",").map((url) => url.trim().replace(/\/+$/, ""));
}

function storedLogin(url: string): Login | undefined {
  const env = process.env;
  const config = join(env.XDG_CONFIG_HOME || join(homedir(), ".config"), "mw");
  const state = env.MW_DATA || join(env.XDG_STATE_HOME || join(homedir(), ".local", "state"), "mw");
  for (const path of [join(config, "login.json"), join(state, "dev-login.json")]) {
    const login = readLogin(path);
    // A stored token is sent only to the address for which it was stored.
    if (login && (!url || splitUrls(url).join() === splitUrls(login.url).join())) return login;
  }
  return undefined;
}

/** Reads a file that `mw login` or a local queue has written, if it exists. */
export function readLogin(path: string): Login | undefined {
  try {
    const { url, token, ca, pin } = JSON.parse(readText(path)) as Record<string, unknown>;
    if (typeof url !== "string" || typeof token !== "string") throw new Error("it lacks the URL or the token");
    return { url, token, ca: typeof ca === "string" && ca ? [ca] : undefined, pin: typeof pin === "string" ? pin : undefined };
  } catch (error) {
    if (["ENOENT", "ENOTDIR", "EACCES"].includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    const cause = error instanceof SyntaxError ? "it is not JSON" : toError(error).message; // V8 would quote the token.
    throw new ConfigError(`cannot read ${path}: ${cause}; run "mw login" again, or delete the file`);
  }
}

function readCertificates(path: string): string {
  try {
    const pem = readText(path);
    new X509Certificate(pem); // TLS ignores invalid certificates.
    return pem;
  } catch (error) {
    throw new ConfigError(`cannot read a CA certificate in PEM format from ${path}: ${toError(error).message}`);
  }
}

function readText(path: string): string {
  return readFileSync(path, "utf8").replace(/^\uFEFF/, "");
}
