// The function of internal/testing/clustertest/programs/steps/main.go.
const { randomUUID } = require("node:crypto");
const { appendFileSync } = require("node:fs");
const { setTimeout } = require("node:timers/promises");
const { defineTask } = require("mwqueue");

function log(event, number, step, value) {
  appendFileSync(process.env.STEP_LOG, `${event} ${number} ${step} ${value} ${process.env.WORKER}\n`);
  return value;
}

exports.steps = defineTask("steps", { durable: true }, async (number, job) => {
  if (number < 0) await job.sleep("refused", "1h");
  const values = [];
  for (const step of "abcde") {
    const value = await job.step(step, () => setTimeout(10, log("ran", number, step, randomUUID())));
    values.push(log("got", number, step, value));
  }
  return values;
});
