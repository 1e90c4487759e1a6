import { defineTask } from "mwqueue";

export const stuckStep = defineTask("stuck-step", { durable: true }, (_: void, job) => {
  return job.step("hang", () => new Promise<void>(() => undefined), { timeout: "1ms" });
});
