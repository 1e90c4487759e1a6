// Which certificates a client trusts, with and without Node's option allowPartialTrustChain.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { Client } from "mwqueue";
import { type Certificate, issue, loopbackServer } from "./support/certificates.js";

const authority = ["basicConstraints=CA:TRUE"];

/** Sends a request to a server that presents a chain. */
async function connect(trusted: Certificate, ...chain: Certificate[]): Promise<void> {
  const identity = { key: chain[0]?.key, cert: chain.map(({ cert }) => cert).join("") };
  const server = createServer(identity, (_, response) => response.setHeader("mw-master", "true").end('{"schedules":[]}'));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  try {
    await new Client({ url, token: "token", caFile: trusted.file }).schedules.list();
  } finally {
    server.close();
    server.closeAllConnections();
  }
}

for (const version of ["20.3.0", "20.18.0"]) {
  test(`a client trusts an intermediate CA, and nothing more, as Node.js ${version}`, async () => {
    Object.defineProperty(process.versions, "node", { value: version });
    const root = await issue("root", authority);
    const intermediate = await issue("intermediate", authority, root);
    const master = await issue("master", loopbackServer, intermediate);
    await connect(root, master, intermediate);
    await connect(intermediate, master, intermediate);
    await connect(intermediate, master);
    if (version === "20.3.0") await assert.rejects(connect(master, master), /without its CA needs Node\.js 20\.18/);
    else await connect(master, master);

    const forClients = await issue("clients", [...authority, "extendedKeyUsage=clientAuth"], root);
    const elsewhere = await issue("elsewhere", ["subjectAltName=DNS:elsewhere.test"], intermediate);
    await assert.rejects(connect(intermediate, elsewhere), /cannot verify/);
    await assert.rejects(connect(intermediate, await issue("sibling", loopbackServer, root), root), /cannot verify/);
    await assert.rejects(connect(forClients, await issue("misused", loopbackServer, forClients)), /cannot verify/);
    await assert.rejects(connect(master, await issue("below", loopbackServer, master), master), /cannot verify/);
  });
}
