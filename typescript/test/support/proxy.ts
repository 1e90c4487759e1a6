import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

/** A response of the proxy itself. */
export interface Page {
  status: number;
  body: string;
  type?: string;
  headers?: Record<string, string>;
}

/** The header of a master's responses. */
export const mark = { "mw-master": "true" };

/** The header by which a master of 1.6.0 is recognized, after a proxy has added its own policy. */
export const policyOf160 = { "content-security-policy": "default-src 'none'; sandbox, frame-ancestors 'self'" };

export type Fault = Page | "lose the response" | "unavailable" | "too large" | "replace an error" | "hide an error" | undefined;

/** A proxy for a master that injects faults. `rewrite` can change a response's body, but not its length. */
export async function startProxy(
  target: string,
  faultOf: (path: string, body: string) => Fault,
  rewrite?: (response: string) => string,
) {
  const server = createServer((incoming, outgoing) => {
    void text(incoming).then((body) => {
      const fault = faultOf(incoming.url ?? "", body);
      if (typeof fault === "object") {
        const headers = { ...fault.headers, ...(fault.type && { "content-type": fault.type }) };
        return void outgoing.writeHead(fault.status, headers).end(fault.body);
      }
      if (fault === "unavailable") return void outgoing.writeHead(503).end('{"code":"unavailable"}');
      if (fault === "too large") return void outgoing.writeHead(413).end();
      const forwarded = request(target + (incoming.url ?? ""), { method: incoming.method, headers: incoming.headers });
      forwarded.on("error", () => outgoing.destroy());
      outgoing.on("close", () => forwarded.destroy());
      forwarded.on("response", (response) => {
        if (fault === "lose the response") return void outgoing.destroy();
        const status = response.statusCode ?? 502;
        if (fault === "replace an error" && status >= 400) return void outgoing.writeHead(status).end("<html>error</html>");
        if (fault === "hide an error" && status >= 400) return void outgoing.writeHead(502).end();
        outgoing.writeHead(status, response.headers);
        if (rewrite) text(response).then((whole) => outgoing.end(rewrite(whole)), () => outgoing.destroy());
        else response.on("error", () => outgoing.destroy()).pipe(outgoing);
      });
      forwarded.end(body);
    }, () => undefined);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const close = (): void => server.close().closeAllConnections();
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, close };
}
