// Tells mw's own responses from those of a proxy, such as an error page or a maintenance page. The Go and Python libraries
// apply the same rule with tables from the same generator.
import { successes } from "../generated/successes.js";

/** The status with which a master sends its errors on request. */
export const wrappedError = 207;

/** A complete response. */
export interface Response {
  status: number;
  mediaType: string | undefined;
  text: string;
}

/** Reports whether a response is a problem document of mw, or has the form of the success of a request below /v1. */
export function isOwnResponse(method: string, path: string, { status, mediaType = "", text }: Response): boolean {
  if (status >= 300 || status === wrappedError) return isProblem(parseObject(text));
  const route = `${method} ${path.replace(/\?.*/, "")}`;
  const [, kind, names = []] = successes.find(([pattern]) => pattern.test(route)) ?? [];
  if (kind === "noContent") return status === 204;
  if (kind === "frames") return true; // The reader of a stream checks each line.
  if (kind === "mediaType") return names.includes(mediaType);
  const document = parseObject(text);
  if (!document || Array.isArray(document)) return false;
  if (Object.keys(document).length === 0) return kind === "optionalFields";
  return names.some((name) => name in document); // A master of another release may lack the other fields.
}

/** Reports whether a line is a frame of one of mw's streams. */
export function isOwnFrame(line: string): boolean {
  const frame = parseObject(line) ?? {};
  return "error" in frame ? isProblem(frame.error) : "item" in frame || "end" in frame;
}

/** Returns undefined unless the text is a JSON object. */
export function parseObject(text: string): object | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === "object" && value !== null ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Reports whether a master has written an error's document. */
export function isProblem(value: unknown): boolean {
  const { type } = Object(value) as { type?: unknown };
  return typeof type === "string" && type.startsWith("urn:mw:problem:");
}
