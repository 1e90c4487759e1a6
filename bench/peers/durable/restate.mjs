// Usage: node restate.mjs PORT
//
// The service uses HTTP/2, so that Restate streams a call's journal instead of replaying it after each step.

// @ts-expect-error: the package is installed outside the repository.
import {createEndpointHandler, service} from '@restatedev/restate-sdk';
// @ts-expect-error: the checker has no types for Node.
import {createServer} from 'node:http2';
// @ts-expect-error: the checker has no types for Node.
import {argv} from 'node:process';

/**
 * @param {{run(name: string, step: () => number): Promise<number>}} context
 * @param {number} n
 */
async function addThree(context, n) {
  for (const name of ['first', 'second', 'third']) {
    n = await context.run(name, () => n + 1);
  }
  return n;
}

const services = [service({name: 'peers', handlers: {addThree}})];
createServer(createEndpointHandler({services})).listen(Number(argv[2]), '127.0.0.1');
