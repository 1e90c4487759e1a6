// The labels that carry a trace from a submit to its task.

type Texts = Record<string, string>;

const prefix = "trace/";

// The master's rules for the labels of one task.
const maxLabels = 32;
const maxBytes = 1 << 10;
const validName = /^[\w./-]{1,63}$/;
const validValue = /^[^\p{Cc}\p{Cs}]*$/u;

/** Each source returns the headers of the caller's trace. */
export const traceSources: (() => Texts)[] = [];

/** Returns the labels for the current trace that are valid and fit beside a task's own, so that they never fail a submit. */
export function traceLabels(own: Readonly<Texts>): Texts {
  const headers = traceSources.flatMap((source) => Object.entries(source()));
  headers.sort(([a], [b]) => Number(b === "traceparent") - Number(a === "traceparent"));

  let freeLabels = maxLabels - Object.keys(own).length;
  let freeBytes = Object.entries(own).reduce((free, [name, value]) => free - Buffer.byteLength(name + value), maxBytes);
  const added: Texts = {};
  for (const [header, value] of headers) {
    const name = prefix + header;
    const size = Buffer.byteLength(name + value);
    const isValid = validName.test(name) && typeof value === "string" && validValue.test(value);
    if (name in own || !isValid || freeLabels < 1 || size > freeBytes) continue;
    added[name] = value;
    freeLabels--;
    freeBytes -= size;
  }
  return added;
}

/** Throws if a master would reject a task's labels. */
export function checkLabels(labels: Readonly<Texts>): void {
  const entries = Object.entries(labels);
  for (const [name, value] of entries) {
    if (!validName.test(name)) throw new TypeError(`invalid label name "${name}": use 1 to 63 letters, digits and _.-/`);
    if (!validValue.test(value)) throw new TypeError(`the label ${name} must not have control characters`);
  }
  if (entries.length > maxLabels || Buffer.byteLength(entries.flat().join("")) > maxBytes) {
    throw new RangeError(`a task can have at most ${maxLabels} labels with ${maxBytes} bytes`);
  }
}

/** Returns the headers that `traceLabels` has stored in a task's labels. */
export function traceHeaders(labels: Readonly<Texts>): Texts {
  const stored = Object.entries(labels).filter(([name]) => name.startsWith(prefix));
  return Object.fromEntries(stored.map(([name, value]) => [name.slice(prefix.length), value]));
}
