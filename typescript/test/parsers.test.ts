// Seeded random tests of the package's own parsers, which are not exported.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { packageRoot } from "./support/processes.js";

const load = (file: string): Promise<unknown> => import(pathToFileURL(join(packageRoot, "dist/values", file)).href);

let seed = 1;
function pick<T>(items: readonly T[]): T {
  seed = (seed * 48_271) % 2_147_483_647;
  return items[seed % items.length] as T;
}

function randomText(parts: string[]): string {
  return Array.from({ length: pick([0, 1, 2, 3, 4, 6]) }, () => pick(parts)).join("");
}

test("decode rejects exactly the integers that a number would change", async () => {
  const { decode } = (await load("json.js")) as { decode: (text: string, what: string) => unknown };
  const exact = ["9007199254740992", "-1234567890123456", "1e21", "0.12345678901234567891", "1152921504606847000", "7"];
  const rounded = ["9007199254740993", "-18446744073709551615", "9".repeat(400)];
  for (let i = 0; i < 5000; i++) {
    const text = JSON.stringify(randomText(['"', "\\", ":", ",", " ", "9007199254740993", "\n"]));
    const number = pick([...exact, ...rounded]);
    const json = pick([number, `[${text},${number}]`, `{${text}: ${number}, "after": ${text}}`]);
    if (rounded.includes(number)) assert.throws(() => decode(json, "value"), RangeError, json);
    else assert.deepEqual(decode(json, "value"), JSON.parse(json));
  }
});

test("a duration is either parsed completely or refused", async () => {
  const { toSeconds } = (await load("durations.js")) as { toSeconds: (text: string, what: string) => number };
  assert.equal(toSeconds("1w1d1h1m1.5s500ms", ""), 694_862);
  for (let i = 0; i < 5000; i++) {
    const text = randomText(["1", "20", ".", "s", "m", "ms", "d", " ", "-", "e"]);
    if (/^(\d+(\.\d+)?(ms|[smd]))+$/.test(text)) assert.ok(toSeconds(text, "") > 0, text);
    else assert.throws(() => toSeconds(text, ""), TypeError, text);
  }
});
