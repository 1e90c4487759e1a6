type JsonForm<T> = unknown extends T ? T
  : T extends string | number | boolean | null | undefined | void ? T
  : T extends bigint | symbol | ((...args: never[]) => unknown) ? never
  : T extends readonly (infer Item)[] ? readonly ItemForm<Item>[]
  : { [Key in keyof T]: JsonForm<T[Key]> };

/** An array cannot preserve `undefined`. It can have `void` items, which no code reads. */
type ItemForm<T> = T extends undefined ? never : JsonForm<T>;

/** In an intersection with T, this type causes a type error if JSON would change a value of T. */
export type JsonOnly<T> = [T] extends [JsonForm<T>] ? unknown : { "mwqueue accepts only plain JSON": never };

/** Returns the JSON text of a value, or "" for undefined. Throws a TypeError if JSON would change the value. */
export function encode(value: unknown, what: string, { allowsVoidItems = false } = {}): string {
  if (value === undefined) return "";
  const fault = findFault(value, [], allowsVoidItems);
  if (fault) {
    throw new TypeError(`${what}${fault.path} is ${fault.kind}, which JSON cannot preserve; convert it to plain JSON`);
  }
  return JSON.stringify(value);
}

interface Fault {
  path: string;
  kind: string;
}

function findFault(value: unknown, ancestors: object[], allowsVoidItems: boolean): Fault | undefined {
  if (value === null || typeof value === "string" || typeof value === "boolean") return undefined;
  if (typeof value === "number") return Number.isFinite(value) ? undefined : { path: "", kind: String(value) };
  if (typeof value !== "object") return { path: "", kind: value === undefined ? "undefined" : `a ${typeof value}` };
  const kind = ancestors.includes(value) ? "a circular reference" : describeUnlessPlain(value);
  if (kind) return { path: "", kind };
  if ("toJSON" in value && typeof value.toJSON === "function") return { path: ".toJSON", kind: "a function" };

  ancestors.push(value);
  const isArray = Array.isArray(value);
  for (const [key, item] of isArray ? value.entries() : Object.entries(value)) {
    if (item === undefined && (allowsVoidItems || !isArray)) continue; // A missing property reads as undefined too.
    const fault = findFault(item, ancestors, allowsVoidItems);
    if (fault) return { path: (isArray ? `[${key}]` : `.${key}`) + fault.path, kind: fault.kind };
  }
  ancestors.pop();
  return undefined;
}

function describeUnlessPlain(value: object): string | undefined {
  // Test runners create objects in other realms, so this counts the prototypes instead of comparing them.
  let depth = 0;
  for (let p: unknown = Object.getPrototypeOf(value); p !== null; p = Object.getPrototypeOf(p)) depth++;
  if (depth > (Array.isArray(value) ? 2 : 1)) return `an instance of ${value.constructor.name || "a class"}`;
  if (Array.isArray(value) && Object.keys(value).length > value.length) return "an array with named properties";
  const isVisible = (key: symbol): boolean => Object.prototype.propertyIsEnumerable.call(value, key);
  return Object.getOwnPropertySymbols(value).some(isVisible) ? "an object with a symbol key" : undefined;
}

/** The inverse of `encode`. Throws a RangeError instead of rounding an integer from another language. */
export function decode(text: string, what: string): unknown {
  if (text === "") return undefined;
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    throw new SyntaxError(`${what} is not JSON: ${JSON.stringify(text.slice(0, 80))}`);
  }
  if (markRoundedIntegers(text) !== text) throw new RangeError(roundingMessage(what));
  return value;
}

export function roundingMessage(what: string): string {
  return `${what} has an integer that a JavaScript number cannot hold; send it as a string`;
}

/** Replaces each integer in JSON text that a number would change with a literal that parses as Infinity. */
export function markRoundedIntegers(text: string): string {
  if (!/(?:^|[:,[\s])-?\d{16}/.test(text)) return text;
  let inString = false;
  return text.replace(/\\.|"|\d[\d.eE+-]*/g, (token) => {
    if (token === '"') inString = !inString;
    if (inString || !/^\d{16,}$/.test(token)) return token;
    const number = Number(token);
    const isExact = String(number) === token || (Number.isFinite(number) && BigInt(number) === BigInt(token));
    return isExact ? token : "1e999";
  });
}

/** Reports whether a parsed value has a mark of `markRoundedIntegers`. */
export function hasRoundedInteger(marked: unknown): boolean {
  return marked !== undefined && findFault(marked, [], false) !== undefined;
}

/** Returns the text of a field that the API sends as a string or as `{"base64": …}`. */
export function textOf(field: string | Record<string, unknown> | undefined): string {
  return typeof field === "object" ? Buffer.from(String(field.base64), "base64").toString() : (field ?? "");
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
