// Converts values to text.

// short converts task-0000000042 to 42, and task-0000000042.7 to 42.7.
export function short(id) {
  const [, number, element] = String(id).match(/^task-(-?\d+)(\..*)?$/) ?? [];
  return number ? (Number(number) >>> 0) + (element ?? '') : String(id);
}

export const count = n => Math.round(n ?? 0).toLocaleString('en-US');
export const compact = n => n.toLocaleString('en-US', {notation: 'compact', maximumSignificantDigits: 3});
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;
export const percent = part => (100 * part).toLocaleString('en-US', {maximumSignificantDigits: part < .1 ? 2 : 3}) + '%';
export const sum = numbers => numbers.reduce((a, b) => a + b, 0);
export const words = state => state.replaceAll('_', ' ');
export const capitalize = text => text.charAt(0).toUpperCase() + text.slice(1);

export function bytes(n) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(n, 1)) / 10)), value = n / 1024 ** power;
  return `${+value.toFixed(value < 10 ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

export const amount = (resource, n = 0) => resource === 'mem' ? bytes(n) : n.toLocaleString('en-US');

export const gpusOf = amounts => (amounts?.gpus ?? 0) + (amounts?.milligpus ?? 0) / 1000;

// usedOf returns how much of a resource is in use, including shares of GPUs.
export const usedOf = (used, resource) => resource === 'gpus' ? gpusOf(used) : used?.[resource] ?? 0;

export function duration(seconds) {
  if (seconds < .9995) return Math.round(Math.max(0, seconds) * 1000) + 'ms';
  if (seconds < 59.5) return +seconds.toFixed(seconds < 10 ? 1 : 0) + 's';
  const [large, small, size, parts] = seconds < 3599.5 ? ['m', 's', 1, 60] : seconds < 86370 ? ['h', 'm', 60, 60] : ['d', 'h', 3600, 24];
  const n = Math.round(seconds / size);
  return Math.floor(n / parts) + large + (n % parts ? ' ' + n % parts + small : '');
}

// elapsed returns the time between two dates. The end defaults to now.
export const elapsed = (from, to) => from ? duration(((to ? +new Date(to) : Date.now()) - +new Date(from)) / 1000) : '';

export function relative(time) {
  const seconds = (Date.now() - +new Date(time)) / 1000;
  const text = duration(Math.max(1, Math.round(Math.abs(seconds)))).split(' ')[0];
  return seconds < -1 ? 'in ' + text : text + ' ago';
}

const formatter = options => {
  const format = new Intl.DateTimeFormat('en-US', {hourCycle: 'h23', ...options});
  return time => format.format(new Date(time));
};
export const clock = formatter({hour: '2-digit', minute: '2-digit', second: '2-digit'});
export const minute = formatter({hour: '2-digit', minute: '2-digit'});
export const day = formatter({month: 'short', day: 'numeric'});
export const dateTime = time => day(time) + ', ' + clock(time);

// isKnown reports whether a time is set. A task that has left the history has Go's zero time as its submit time.
export const isKnown = time => Boolean(time) && !String(time).startsWith('0001-');

// tickLabel formats a time on an axis whose ticks are the given number of seconds apart.
export const tickLabel = (time, step) => step < 60 ? clock(time) : step >= 86400 || minute(time) === '00:00' ? day(time) : minute(time);

// workerName removes the random suffix from the name of a worker instance.
export const workerName = instance => instance.replace(/-[0-9a-f]{8}$/, '');

export const fromBase64 = text => Uint8Array.from(atob(text), c => c.charCodeAt(0));

// textOf decodes a field that is either text or {base64}.
export const textOf = field => field?.base64 ? new TextDecoder().decode(fromBase64(field.base64)) : field ?? '';

export const lastLine = text => excerpt(text).trim().split(/[\r\n]/).pop();

// excerpt prepares an error for display: it removes color codes, and shortens task IDs.
export const excerpt = text => text.replace(/\x1b\[[0-9;]*[mK]/g, '').replace(/\btask-\d{10}\b/g, short);

// callText formats the call of a handler. A Python call without arguments has an empty object.
export const callText = (handler, args) => `${handler}(${args === '{}' ? '' : args})`;

export const pairs = map => Object.entries(map ?? {}).map(([key, value]) => `${key}=${value}`);

/**
 * workerState returns the word for a worker's state. The API reports a disconnected worker as "gone", and a stopped
 * worker as "down".
 * @param {{state: string, disconnected?: boolean, stopped?: boolean}} worker
 */
export const workerState = ({state, disconnected, stopped}) => disconnected ? 'disconnected' : stopped ? 'stopped' : state;

// distinct lists each of the names once. It returns an empty text if there are none.
/** @param {(string | string[])[]} names */
export const distinct = names => [...new Set(names.flat())].join(', ');
