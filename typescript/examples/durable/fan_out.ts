import { defineTask } from "mwqueue";

export const count = defineTask("count", {}, (text: string) => text.split(/\s+/).filter(Boolean).length);

/** Counts the words of several texts, with one child task per text. */
export const report = defineTask("report", { durable: true }, async (texts: string[], job) => {
  const children = await job.submitMany("texts", count, texts);
  const counts = await Promise.all(children.map((child) => child.result()));
  return counts.reduce((sum, words) => sum + words, 0);
});
