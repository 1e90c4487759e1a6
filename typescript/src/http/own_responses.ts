// Tells mw's own responses from those of a proxy, such as an error page or a maintenance page.

/** A complete response. */
export interface Response {
  status: number;
  mediaType: string | undefined;
  text: string;
}

type Check = (response: Response) => boolean;

/** The form of a success, by path. It lists the routes whose responses a worker acts on, or stores in a journal. */
const successes: [RegExp, Check][] = [
  [/^\/remote-workers$/, hasField("instance")],
  [/^\/remote-workers\/[^/]+\/heartbeat$/, hasField("draining")],
  [/^\/remote-workers\/[^/]+\/fetch$/, hasField("jobs")],
  [/^\/remote-workers\/[^/]+\/reports$/, hasField("stale")],
  [/^\/remote-workers\/[^/]+\/journal$/, hasField("entries")],
  [/^\/remote-workers\/[^/]+\/entries$/, hasField("done")],
  [/^\/remote-workers\/[^/]+(\/expire)?$/, hasNoContent],
  [/^\/keys$/, hasField("id")],
  [/^\/whoami$/, hasField("role")],
  [/^\/tasks$/, hasField("tasks")],
  [/^\/tasks\/[^/]+$/, hasField("phase")],
  [/^\/tasks\/[^/]+\/retries$/, hasField("decider")],
  [/^\/tasks\/[^/]+\/cancel-requests$/, hasField("id")],
  [/^\/tasks\/[^/]+\/(messages|release)$/, hasNoContent],
  [/^\/tasks\/[^/]+\/(result|output)$/, ({ mediaType }) => mediaType === "application/octet-stream"],
];

/** Reports whether a response is a problem document of mw, or has the form of a success for a path below /v1. */
export function isOwnResponse(path: string, response: Response): boolean {
  if (response.status >= 300) return isProblem(parseObject(response.text));
  const route = path.replace(/\?.*/, "");
  const check = successes.find(([pattern]) => pattern.test(route))?.[1];
  return check ? check(response) : hasNoContent(response) || parseObject(response.text) !== undefined;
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

function isProblem(value: unknown): boolean {
  const { type } = Object(value) as { type?: unknown };
  return typeof type === "string" && type.startsWith("urn:mw:problem:");
}

function hasNoContent({ status }: Response): boolean {
  return status === 204;
}

function hasField(name: string): Check {
  return ({ text }) => name in (parseObject(text) ?? {});
}
