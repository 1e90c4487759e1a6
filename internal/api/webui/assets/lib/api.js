// The client of the HTTP API, and the signed-in user.
import {encodeRequest, parseResponse} from './json.js';
import {queryString} from './router.js';

const storageKey = 'mw-token ' + location.pathname; // Several clusters can share an origin behind a proxy.

export const session = {
  /** @type {wire.AuthToken} */
  user: null, // The response of /v1/whoami.
  get token() {
    return localStorage.getItem(storageKey) ?? '';
  },
  set token(value) {
    if (value) localStorage.setItem(storageKey, value);
    else localStorage.removeItem(storageKey);
  },
};

export const isAdmin = () => session.user.role === 'admin';

// owns reports whether the user may change an owner's tasks and read all of their data.
export const owns = owner => isAdmin() || session.user.role === 'user' && owner === session.user.owner;

// viewedOwners returns the owners that a viewer token lists.
export const viewedOwners = () => session.user.role === 'viewer' && session.user.scope?.owners || [];

// reads reports whether the user may read the arguments, output, results and journals of an owner's tasks.
export const reads = owner => owns(owner) || viewedOwners().includes(owner);

export const canSubmit = () => ['user', 'admin'].includes(session.user.role);

export class APIError extends Error {
  constructor({status = 0, code = '', detail}) {
    super(detail.replace(/^submit: /, ''));
    this.status = status;
    this.code = code;
  }

  // An outage ends without the user's help: the master or its servers are unreachable.
  get isOutage() {
    return this.code === '' || this.status === 503;
  }
}

// A master of 1.6.0, which can share a load balancer with this page's master, sends this policy instead of the mark.
const policyOf160 = "default-src 'none'; sandbox";

/** @type {(headers: Headers) => boolean} */
const isFromMaster = headers => headers.has('Mw-Master') || (headers.get('Content-Security-Policy') ?? '').split(/, */).includes(policyOf160);

// send returns a successful response, or throws an APIError. The path is relative to /v1/.
/** @type {(method: string, path: string, options?: Record<string, any>) => Promise<Response>} */
export async function send(method, path, {params, body, signal, headers, keepalive} = {}) {
  let response;
  try {
    response = await fetch('v1/' + path + queryString(params), {
      method, signal, keepalive, body: body === undefined ? undefined : encodeRequest(body),
      headers: {...session.token && {Authorization: 'Bearer ' + session.token}, ...body !== undefined && {'Content-Type': 'application/json'}, ...headers},
    });
  } catch (error) {
    if (error.name === 'AbortError') throw error;
    throw new APIError({detail: method === 'GET' ? 'The master is unreachable.' : 'The master did not respond. The request may have taken effect.'});
  }
  if (!isFromMaster(response.headers)) {
    const effect = method === 'GET' ? '' : ' The request may have taken effect.';
    throw new APIError({detail: `A proxy responded with status ${response.status} instead of the master.${effect}`});
  }
  if (response.ok) return response;
  const problem = await response.json().catch(() => ({}));
  const error = new APIError({status: response.status, code: problem.code, detail: problem.detail ?? `The server responded with status ${response.status}.`});
  if (response.status === 401) dispatchEvent(new CustomEvent('mw-signed-out', {detail: error}));
  throw error;
}

export async function call(method, path, options) {
  const response = await send(method, path, options);
  return response.status === 204 ? null : parseResponse(await response.text());
}

export const get = (path, params, signal) => call('GET', path, {params, signal});

// stream passes each item of a stream to onItem, and returns the stream's final value.
export async function stream(method, path, options, onItem) {
  const reader = (await send(method, path, options)).body.pipeThrough(new TextDecoderStream()).getReader();
  try {
    for (let pending = '', chunk; !(chunk = await reader.read()).done;) {
      const lines = (pending + chunk.value).split('\n');
      pending = lines.pop();
      for (const line of lines.filter(Boolean)) {
        const frame = parseResponse(line);
        if (frame.error) throw new APIError(frame.error);
        if (frame.end) return frame.end;
        if (onItem(frame.item) === false) return null;
      }
    }
  } catch (error) {
    if (error instanceof APIError || error.name === 'AbortError') throw error;
  } finally {
    reader.cancel().catch(() => {});
  }
  throw new APIError({detail: 'The connection to the master broke during the response.'});
}

export async function collect(method, path, options) {
  const items = [];
  await stream(method, path, options, item => items.push(item));
  return items;
}
