// Tells a master's responses from those of a proxy. The Go client describes the rule in master_version.go.
import type { IncomingHttpHeaders } from "node:http";
import { parseObject } from "../values/json.js";

export const outageStatuses = [502, 503, 504];
const policyOf160 = "default-src 'none'; sandbox";

/** Reports whether a response has the header with which masters mark their responses. */
export function isMarked(headers: IncomingHttpHeaders): boolean {
  return "mw-master" in headers;
}

/** Reports whether a response has the policy by which a master of 1.6.0 is recognized. A proxy may add its own. */
export function hasPolicyOf160(headers: IncomingHttpHeaders): boolean {
  return String(headers["content-security-policy"]).split(/, */).includes(policyOf160);
}

/** Reports whether a body has the form of a master's response to the version check. */
export function isSignInPage(text: string): boolean {
  const page = parseObject(text);
  return page !== undefined && !Array.isArray(page) && Object.keys(page).every((name) => name === "url");
}

/** Reports whether a status means that a server does not serve a request, as at a wrong URL. */
export function isRefusal(status: number): boolean {
  return status >= 300 && status < 500 && status !== 408 && status !== 429;
}

/** Describes a response that no master has sent. */
export function describeForeign(status: number): string {
  return `a response with HTTP status ${status} is not from mw, because it lacks the header Mw-Master`;
}
