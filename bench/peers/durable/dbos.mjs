// Usage: node dbos.mjs PORT DATABASE_URL CALLERS
//
// DBOS is a library, so the callers run in this process, without a queue or a network request per call.
// A request for /MILLISECONDS runs the callers for that time, and returns the number of completed calls.

// @ts-expect-error: the package is installed outside the repository.
import {DBOS} from '@dbos-inc/dbos-sdk';
// @ts-expect-error: the checker has no types for Node.
import {createServer} from 'node:http';
// @ts-expect-error: the checker has no types for Node.
import {argv} from 'node:process';

const [port, systemDatabaseUrl, callers] = [Number(argv[2]), argv[3], Number(argv[4])];

const addThree = DBOS.registerWorkflow(async (/** @type {number} */ n) => {
  for (const name of ['first', 'second', 'third']) {
    n = await DBOS.runStep(async () => n + 1, {name});
  }
  return n;
}, {name: 'addThree'});

/** @param {number} milliseconds */
async function callFor(milliseconds) {
  const end = performance.now() + milliseconds;
  let calls = 0;
  await Promise.all(Array.from({length: callers}, async () => {
    while (performance.now() < end) {
      const n = calls++;
      const result = await addThree(n);
      if (result !== n + 3) throw new Error(`addThree(${n}) returned ${result}`);
    }
  }));
  return calls;
}

DBOS.setConfig({
  name: 'peers', systemDatabaseUrl, logLevel: 'warn', runAdminServer: false, enableOTLP: false, tracingEnabled: false,
  systemDatabasePoolSize: 32, // The default of 10 connections would limit PostgreSQL's group commit.
});
await DBOS.launch();
createServer(async (/** @type {{url: string}} */ request, /** @type {{end(body: string): void}} */ response) => {
  response.end(String(await callFor(Number(request.url.slice(1)))));
}).listen(port, '127.0.0.1');
