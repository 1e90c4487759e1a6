// Compares mwqueue with BullMQ. docs/reference/benchmarks.md describes the method.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { killProcesses, startBullMq, startMw, type System } from "./systems.js";

const number = (value: number) => ({ type: "string", default: `${value}` }) as const;
const { values: flags } = parseArgs({
  options: { rounds: number(3), tasks: number(10_000), samples: number(500), producers: number(64), concurrency: number(64) },
});

let lastNumber = 0;
const newNumbers = (count: number): number[] => Array.from({ length: count }, () => ++lastNumber);

/** Returns the tasks per second, from the first submit until the client has every result. */
async function rate(count: number, submitAll: (numbers: number[]) => Promise<Promise<number>[]>): Promise<number> {
  const numbers = newNumbers(count);
  const began = performance.now();
  const results = await Promise.all(await submitAll(numbers));
  const seconds = (performance.now() - began) / 1000;
  assert.deepEqual(results, numbers);
  return count / seconds;
}

/** Each producer submits its next task when the previous task is stored. */
async function submitIndividually(system: System, numbers: number[]): Promise<Promise<number>[]> {
  const results: Promise<number>[] = [];
  const remaining = numbers.entries();
  await Promise.all(Array.from({ length: Number(flags.producers) }, async () => {
    for (const [i, n] of remaining) results[i] = (await system.submit(n)).result;
  }));
  return results;
}

async function submitInBatches(system: System, numbers: number[]): Promise<Promise<number>[]> {
  const results: Promise<number>[] = [];
  for (let i = 0; i < numbers.length; i += 1000) results.push(...(await system.submitMany(numbers.slice(i, i + 1000))));
  return results;
}

async function latencies(system: System): Promise<number[]> {
  const milliseconds: number[] = [];
  for (const n of newNumbers(Number(flags.samples))) {
    const began = performance.now();
    assert.equal(await (await system.submit(n)).result, n);
    milliseconds.push(performance.now() - began);
  }
  return milliseconds;
}

function quantile(values: number[], q: number): number {
  return [...values].sort((a, b) => a - b)[Math.floor(q * values.length)];
}

async function measure(system: System): Promise<Record<string, number>> {
  const tasks = Number(flags.tasks);
  await rate(2000, (numbers) => submitIndividually(system, numbers)); // These two warm up the JIT compiler.
  await latencies(system);
  const milliseconds = await latencies(system);
  return {
    "Tasks per second, submitted individually": await rate(tasks, (numbers) => submitIndividually(system, numbers)),
    "Tasks per second, in batches of 1,000": await rate(tasks, (numbers) => submitInBatches(system, numbers)),
    "Latency in ms, p50": quantile(milliseconds, 0.5),
    "Latency in ms, p99": quantile(milliseconds, 0.99),
  };
}

const systems = [startMw, startBullMq].map((start) => ({ start, rounds: [] as Record<string, number>[] }));
const loadBefore = loadavg()[0];
for (let round = 0; round < Number(flags.rounds); round++) {
  for (const { start, rounds } of systems) {
    const directory = mkdtempSync(join(tmpdir(), "mw-bench-"));
    try {
      const system = await start(directory, Number(flags.concurrency));
      rounds.push(await measure(system));
      await system.close();
    } finally {
      await killProcesses();
      rmSync(directory, { recursive: true });
    }
  }
}

console.log("| Workload | mw | BullMQ | Ratio |\n|---|---|---|---|");
for (const workload of Object.keys(systems[0].rounds[0])) {
  const [mw, bullMq] = systems.map(({ rounds }) => quantile(rounds.map((round) => round[workload]), 0.5));
  const cells = [mw, bullMq, mw / bullMq].map((value) => value.toLocaleString("en", { maximumSignificantDigits: 3 }));
  console.log(`| ${workload} | ${cells.join(" | ")} |`);
}
console.log(`\nMedians of ${flags.rounds} rounds. Load average: ${loadBefore.toFixed(1)} before, ${loadavg()[0].toFixed(1)} after.`);
