// Clients and workers refuse a master that is older than 1.6.0.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test, type TestContext } from "node:test";
import { Client, defineTask, Worker } from "mwqueue";
import { mark, type Page, policyOf160 } from "./support/proxy.js";

function problem(status: number, code: string, headers: Record<string, string>): Page {
  const body = JSON.stringify({ type: `urn:mw:problem:${code}`, status, code });
  return { status: 207, headers, body };
}

const supported = { status: 200, headers: mark, body: "{}" };
const old = problem(404, "no_route", policyOf160);
const refusal = { name: "ConfigError", message: /older than mw 1\.6\.0, which this client needs: upgrade the masters first$/ };

/** Starts a master that answers the version checks with the given responses. The last response repeats. */
async function startMaster(t: TestContext, ...checks: Page[]) {
  const requests: string[] = [];
  const server = createServer(({ url = "" }, response) => {
    const isCheck = url.endsWith("/v1/sign-in");
    const page = isCheck ? (checks.length > 1 ? checks.shift() : checks[0]) : undefined;
    const { status, headers, body } = page ?? { ...supported, body: '{"schedules":[]}' };
    requests.push(isCheck ? "check" : "call");
    response.writeHead(status, headers).end(body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const login = { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, token: "t" };
  return { login, requests };
}

test("a client checks its master once", async (t) => {
  const hidden = { status: 404, body: "<html>not found</html>" };
  for (const check of [supported, { ...supported, headers: policyOf160 }, hidden, problem(500, "internal", mark)]) {
    const { login, requests } = await startMaster(t, check);
    const client = new Client(login);
    await client.schedules.list();
    await client.schedules.list();
    assert.deepEqual(requests, ["check", "call", "call"]);
  }
});

test("an old master gets no call until it is upgraded", async (t) => {
  const { login, requests } = await startMaster(t, { status: 502, body: "" }, old, supported);
  const client = new Client(login);
  await assert.rejects(client.schedules.list(), refusal);
  assert.deepEqual(requests, ["check", "check"]);
  assert.deepEqual(await client.schedules.list(), []);
});

test("a URL that ends with /v1 is not taken for an old master", async (t) => {
  const { login } = await startMaster(t, old);
  await assert.rejects(new Client({ ...login, url: `${login.url}/v1` }).schedules.list(), /remove \/v1/);
});

test("a maintenance page does not pass the check", async (t) => {
  const pages = [{ status: 200, body: "{}" }, { status: 200, headers: policyOf160, body: '{"status":"maintenance"}' }];
  const { login, requests } = await startMaster(t, ...pages, supported);
  await new Client(login).schedules.list();
  assert.deepEqual(requests, ["check", "check", "check", "call"]);
});

test("a worker ends with the remedy", async (t) => {
  const { login } = await startMaster(t, old);
  await assert.rejects(new Worker([defineTask("nothing", {}, () => undefined)], login).run(), refusal);
});
