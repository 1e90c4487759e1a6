import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { defineTask, type Job, type TaskOptions } from "mwqueue";
import { cluster, mw, serve } from "./support/dev_cluster.js";

const echo = defineTask("echo", {}, (value: unknown): unknown => {
  if (value === "fail") throw new Error("broken");
  return value;
});

let count = 0;

/** Returns the job of a finished task with these options. */
async function jobWith(t: TestContext, options: TaskOptions): Promise<Job> {
  let seen: Job | undefined;
  const reader = defineTask(`reader-${++count}`, {}, (_: void, job) => void (seen = job));
  serve(t, [echo, reader]);
  await (await cluster.client.submit(reader, undefined, options)).result();
  return seen as Job;
}

test("a job has the results of its dependencies by ID and by name", async (t) => {
  const large = "x".repeat(200_000);
  const named = await cluster.client.submit(echo, { n: 1 }, { name: "first" });
  const values = [large, null, undefined, "fail", ...Array.from({ length: 200 }, (_, i) => i)];
  const others = await cluster.client.submitMany(echo, values);
  const job = await jobWith(t, { after: [named], afterAny: others });

  const results = others.map(({ id }, i) => [id, values[i] === "fail" ? undefined : values[i]]);
  assert.deepEqual(job.after, { [named.id]: { n: 1 }, ...Object.fromEntries(results) });
  assert.deepEqual([job.resultOf("first"), job.resultOf(named.id)], [{ n: 1 }, { n: 1 }]);
  assert.throws(() => job.resultOf("second"), /"second" is not a dependency of task-/);
  assert.deepEqual((await jobWith(t, {})).after, {});
});

test("results from other languages lose their tags, and are never rounded", async (t) => {
  const command = (output: string): Promise<string> => mw(["submit", "--detach", `printf '${output}' > $MW_RESULT`]);
  const tagged = '{"$mwqueue":1,"value":[1,2],"type":["tuple",[]]}';
  const cases: [string, unknown][] = [
    ["two words", "two words"],
    ["\\377\\376", Buffer.from([255, 254])],
    [tagged, [1, 2]],
    [`[${tagged}]`, [[1, 2]]],
  ];
  const ids = await Promise.all(cases.map(([output]) => command(output)));
  const huge = await command("9007199254740993");
  const job = await jobWith(t, { after: [...ids, huge] });
  assert.deepEqual(ids.map((id) => job.resultOf(id)), cases.map(([, result]) => result));
  assert.throws(() => job.resultOf(huge), /has an integer that a JavaScript number cannot hold/);
  assert.throws(() => job.after, /has an integer that a JavaScript number cannot hold/);
});

test("a job array's results keep their places and numbers", async (t) => {
  const reader = defineTask("array-reader", {}, (id: string, job) => {
    const results = job.resultOf<number[]>(id);
    return [Array.from(results, (n) => n ?? null), [...job.resultsByIndex(id).keys()], results.reduce((count) => count + 1, 0)];
  });
  serve(t, [reader]);
  const cases: [range: string, command: string, results: (number | null)[]][] = [
    ["0-3", "true", [0, 1, 2, 3]],
    ["0-3", "[ $MW_INDEX != 1 ]", [0, null, 2, 3]],
    ["10-13", "[ $MW_INDEX != 13 ]", [10, 11, 12, null]],
    ["0-15:5", "[ $MW_INDEX != 10 ]", [0, 5, null, 15]],
    ["2,3,9", "[ $MW_INDEX != 3 ]", [2, null, 9]],
    ["1-4", "{ [ $MW_INDEX != 1 ] || exit 0; }", [null, 2, 3, 4]],
    ["1-4", "exit 0", []],
    ["1-2", "exit 1", [null, null]],
  ];
  await Promise.all(cases.map(async ([range, command, results]) => {
    const array = await mw(["submit", "--detach", "--array", range, `${command} && echo $MW_INDEX > $MW_RESULT`]);
    const { id } = cluster.client.task(array);
    const task = await cluster.client.submit(reader, id, { afterAny: [id] });
    const numbers = results.filter((n) => n !== null);
    assert.deepEqual(await task.result(), [results, numbers, numbers.length], range);
  }));
});

test("every attempt of a durable function has the results", async (t) => {
  const reader = defineTask("sleeper", { durable: true }, async (_: void, job) => {
    const before = await job.step("read", () => Object.values(job.after));
    await job.sleep("nap", "1h");
    return [before, Object.values(job.after)];
  });
  serve(t, [echo, reader]);
  const task = await cluster.client.submit(reader, undefined, { after: [await cluster.client.submit(echo, "value")] });
  await cluster.skipSleep(task);
  assert.deepEqual(await task.result(), [["value"], ["value"]]);
});

test("a result or a step's result with a secret fails the task, and runs once", async (t) => {
  await mw(["secret", "set", "db"], 'hunter2 "hunter2"');
  const options = { secrets: { DB: "db" }, retries: 2 };
  let runs = 0;
  const logIn = (job: Job): unknown => [++runs, job.secrets.DB];
  const plain = defineTask("leak", options, (_: void, job) => logIn(job));
  const durable = defineTask("leak-in-step", { ...options, durable: true }, async (_: void, job) => {
    await job.step("log in", () => logIn(job), { retries: 2 }).catch(() => undefined);
  });
  serve(t, [plain, durable]);
  await assert.rejects((await cluster.client.submit(plain)).result(), /the result contains the value of the secret \$DB/);
  await assert.rejects((await cluster.client.submit(durable)).result(), /step's result contains the value of the secret \$DB/);
  assert.equal(runs, 2);
});
