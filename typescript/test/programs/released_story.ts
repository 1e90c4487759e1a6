// A durable function with a stream, written for mwqueue 1.6.0. Do not adapt it: a recording holds its journal and its items.
// internal/testing/upgrade/stream_data_upgrade_test.go records it.
import { defineTask } from "mwqueue";

export const story = defineTask("ts-story", { durable: true }, async (_: null, job) => {
  const chapter = (name: string, text: string) =>
    job.step(name, () => {
      job.emit(text);
      return text;
    });
  job.emit("title");
  await chapter("chapter 1", "first");
  job.emit("pause");
  job.emit(await job.receive("approval"));
  await chapter("chapter 2", "second");
  return "told";
});
