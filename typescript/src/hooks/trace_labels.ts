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

/** Returns the headers that `traceLabels` has stored in a task's labels. */
export function traceHeaders(labels: Readonly<Texts>): Texts {
  const stored = Object.entries(labels).filter(([name]) => name.startsWith(prefix));
  return Object.fromEntries(stored.map(([name, value]) => [name.slice(prefix.length), value]));
}
