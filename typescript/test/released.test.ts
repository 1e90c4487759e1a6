// The journals and streams that each release has recorded, with the working tree's package and server.
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdtempSync, readdirSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { Client } from "mwqueue";
import { Daemon, eventually, linesOf, mwBinary, packageRoot, reservedAddress, run, scratch } from "./support/processes.js";

const testdata = join(packageRoot, "../internal/testing/upgrade/testdata");
const releasesWith = (name: string) => readdirSync(testdata).filter((commit) => existsSync(join(testdata, commit, name)));
const segmentSize = 16 << 20; // A recording omits the zeros at the end of a log segment.
const forever = "876000h";

/** Starts a server on a copy of a recorded queue, with a master, and a worker for a program. */
async function resume(t: TestContext, commit: string, recording: string, program: string) {
  const data = mkdtempSync(join(scratch, "released-"));
  const stepLog = `${data}.steps`;
  cpSync(join(testdata, commit, recording), data, { recursive: true });
  for (const name of readdirSync(data)) if (name.endsWith(".log")) truncateSync(join(data, name), segmentSize);
  const [token = "", workerToken = ""] = linesOf(join(testdata, commit, `${recording}-tokens.txt`));
  const address = await reservedAddress();
  const url = `http://${address}`;

  const server = new Daemon(mwBinary, ["server", "--listen=127.0.0.1:0", `--data=${data}`]);
  const flags = [`--api-listen=${address}`, `--retention=${forever}`, `--history=${forever}`];
  const master = new Daemon(mwBinary, ["master", ...flags], { MW_SERVERS: await server.logged(/127\.0\.0\.1:\d+/) });
  await master.logged(new RegExp(address));
  const worker = Daemon.worker(program, [], { MW_URL: url, MW_TOKEN: workerToken, STEP_LOG: stepLog });
  t.after(() => Promise.all([worker, master, server].map((daemon) => daemon.kill())));

  const client = new Client({ url, token });
  const mw = (...args: string[]) => run(mwBinary, args, { MW_URL: url, MW_TOKEN: token });
  return { stepLog, withKey: async (key: string) => client.task(await mw("status", "-o", "id", `key=${key}`)) };
}

for (const commit of releasesWith("typescript")) {
  test(`the functions that ${commit} has suspended finish without repeating a call`, async (t) => {
    const { stepLog, withKey } = await resume(t, commit, "typescript", "released_trip.js");
    const selecting = await withKey("select");
    assert.deepEqual(await selecting.publishedState(), { stage: "deciding" });
    await selecting.send("veto", "too late");
    await selecting.send("approval", "alice");
    await (await withKey("child-gate")).release();
    const resumed = await (await withKey("failure")).resume();
    for (const task of [selecting, resumed, await withKey("child"), await withKey("archived")]) {
      assert.equal(await task.result(), "charge flaky declined packed lost no-veto alice ship");
      assert.deepEqual(await task.publishedState(), { stage: "shipped" });
    }
    const cancelled = await withKey("cancel");
    await cancelled.cancel();
    await eventually(async () => (await cancelled.status()).state === "cancelled");

    assert.deepEqual(linesOf(stepLog).sort(), ["cancel refund", "child gate", "child ship", "failure ship", "select ship"]);
    const mailbox = await withKey("mailbox");
    await mailbox.release();
    assert.deepEqual(await mailbox.result(), ["archived", "cancel", "child", "failure", "select"]);
  });
}

for (const commit of releasesWith("streams")) {
  test(`the stream that ${commit} has begun continues without repeating an item`, async (t) => {
    const { withKey } = await resume(t, commit, "streams", "released_story.js");
    const story = await withKey("ts-story");
    await story.send("approval", "alice");
    assert.equal(await story.result(), "told");
    const items: unknown[] = [];
    for await (const { value, attempt, step } of story.stream()) items.push([value, attempt, step]);
    assert.deepEqual(items, [
      ["title", 1, undefined],
      ["first", 1, "chapter 1"],
      ["pause", 1, undefined],
      ["alice", 2, undefined],
      ["second", 2, "chapter 2"],
    ]);
  });
}
