// A durable function that was written for mwqueue 1.4.0. Do not adapt it: internal/testing/upgrade/testdata holds its journals.
// internal/testing/upgrade/typescript_data_upgrade_test.go records it.
import { appendFileSync } from "node:fs";
import { CancelledError, defineTask, ReceiveTimeoutError, StepError, TaskError } from "mwqueue";

const stepLog = process.env.STEP_LOG; // unset during a recording
const tried = new Set<string>();

function perform(name: string, action: string): string {
  if (stepLog) appendFileSync(stepLog, `${name} ${action}\n`);
  const isFirstTry = !tried.has(`${name} ${action}`);
  tried.add(`${name} ${action}`);
  if (action === "lost" || (action === "flaky" && isFirstTry)) throw new RangeError(action);
  if (action === "ship" && name === "failure" && !stepLog) throw new Error("the carrier is closed");
  return action;
}

/** Returns the word if a call fails with the expected class of error. */
async function failsWith(expected: abstract new (...args: never) => Error, word: string, call: Promise<unknown>) {
  try {
    await call;
    return `not-${word}`;
  } catch (error) {
    if (!(error instanceof expected)) throw error;
    return word;
  }
}

export const child = defineTask("ts-child", {}, ([name, action]: [string, string]) => perform(name, action));

/** Returns the senders of its messages. */
export const mailbox = defineTask("ts-mailbox", { durable: true }, async (_: null, job) => {
  const senders: string[] = [];
  for (;;) {
    const { winner, message } = await job.select(`message ${senders.length}`, { seen: { topic: "seen" }, end: { after: "1ms" } });
    if (winner === "end") return senders.sort();
    senders.push(String(message));
  }
});

interface Booking {
  name: string;
  mailbox: string;
  continued?: boolean;
}

export const book = defineTask("ts-book", { durable: true }, async (booking: Booking, job) => {
  const { name } = booking;
  const step = (action: string) => job.step(action, () => perform(name, action), { retries: 1, backoff: "1ms..1ms" });
  const run = async (action: string) => (await job.submit(`child ${action}`, child, [name, action])).result();
  if (!booking.continued) {
    await step("first-run");
    return job.continueAsNew({ ...booking, continued: true });
  }
  const outcomes: string[] = await Promise.all([step("charge"), step("flaky")]);
  outcomes.push(await failsWith(StepError, "declined", step("lost")));
  outcomes.push(await run("packed"), await failsWith(TaskError, "lost", run("lost")));
  await job.sleep("pause", "1ms");
  await job.send("notify", booking.mailbox, "seen", name);
  outcomes.push(await failsWith(ReceiveTimeoutError, "no-veto", job.receive("veto", { timeout: "1ms" })));
  if (name === "child") {
    const gate = await job.submit("gate", child, [name, "gate"], { key: "child-gate", hold: true });
    await job.publishState({ stage: "gated" });
    await gate.result();
  }
  await job.publishState({ stage: "deciding" });
  try {
    const { message } = await job.select("decision", { rejected: { topic: "rejection" }, approved: { topic: "approval" } });
    outcomes.push(String(message));
  } catch (error) {
    if (error instanceof CancelledError) await step("refund");
    throw error;
  }
  await job.publishState({ stage: "shipping" });
  outcomes.push(await job.step("ship", () => perform(name, "ship")));
  await job.publishState({ stage: "shipped" });
  return outcomes.join(" ");
});
