import { format } from "node:util";
import type * as wire from "../generated/wire.js";
import { now } from "../values/durations.js";
import type { JobNews } from "./heartbeat_messages.js";

const maxLogBytes = 4 << 20;
const tailBytes = 4 << 10;
const newsInterval = 0.05;

/** Collects a job's log and progress, and publishes their latest state for the heartbeats. */
export class JobOutput {
  #lines: Buffer[] = [];
  #bytes = 0;
  #progress: wire.JobProgress | undefined;
  #publishedAt = 0;
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(private readonly job: wire.Job, private readonly publish: (id: string, news?: JobNews) => void) {}

  /** Replaces the job's secrets. The master masks only their current values. */
  mask(text: string): string {
    const secrets = Object.values(this.job.secrets ?? {}).filter(Boolean).sort((a, b) => b.length - a.length);
    return secrets.reduce((masked, secret) => masked.replaceAll(secret, "***"), text);
  }

  setProgress(fraction: number, text: string): void {
    if (!(fraction >= 0 && fraction <= 1) || typeof fraction !== "number" || typeof text !== "string") {
      throw new RangeError(`progress takes a fraction from 0 to 1 and a text, but got ${format(fraction, text)}`);
    }
    this.#progress = { id: this.job.id, part: fraction, text: this.mask(text).slice(0, 200) };
    this.#publishSoon();
  }

  log(values: unknown[]): void {
    if (this.#bytes > maxLogBytes) return;
    let line = Buffer.from(`${this.mask(format(...values))}\n`);
    if (this.#bytes + line.length > maxLogBytes) {
      const notice = "\nmwqueue: the rest of the log is missing, because it exceeds 4 MiB\n";
      line = Buffer.concat([line.subarray(0, maxLogBytes - this.#bytes), Buffer.from(notice)]);
    }
    this.#lines.push(line);
    this.#bytes += line.length;
    this.#publishSoon();
  }

  /** Ends the live output, and returns the whole log. */
  close(): string | undefined {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    if (this.#publishedAt > 0) this.publish(this.job.id);
    return this.#bytes > 0 ? Buffer.concat(this.#lines).toString() : undefined;
  }

  /** A timer cannot fire while the handler blocks the event loop, so a call publishes directly whenever it may. */
  #publishSoon(): void {
    if (this.#isClosed) return;
    if (now() - this.#publishedAt >= newsInterval) this.#publishNow();
    else this.#timer ??= setTimeout(() => this.#publishNow(), newsInterval * 1000);
  }

  #publishNow(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#publishedAt = now();
    const news: JobNews = { progress: this.#progress };
    if (this.#bytes > 0) {
      const last = this.#lines.slice(-200).map((line) => line.subarray(-tailBytes));
      const tail = Buffer.concat(last).subarray(-tailBytes);
      news.output = { id: this.job.id, stdout: { data: { base64: tail.toString("base64") }, offset: this.#bytes - tail.length } };
    }
    this.publish(this.job.id, news);
  }
}
