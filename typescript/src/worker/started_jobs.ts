// The table of the jobs that have started, and whose reports are not acknowledged. The main thread writes it, and the
// heartbeat thread reads it during a block. It is in shared memory, because a message per job would slow down short jobs.
//
// An entry has two lengths of 4 bytes, a description and a report. A length is written after its text, and every change
// counts as activity. A copy is therefore consistent if the activity counter has not changed meanwhile.
import type * as wire from "../generated/wire.js";
import type { SharedState } from "./heartbeat_messages.js";
import { lengthOf } from "./report_queue.js";

const maxEntries = 20_000; // the master's limit of held jobs; the pages of unused entries take no memory
const entrySize = 2048;
const descriptionOffset = 8;
const reportOffset = 320;
const maxReportSize = entrySize - reportOffset;
const absent = -1; // the length of a deleted description, or of a report that does not fit

export interface StartedJob {
  id: string;
  /** The task's ID, with the number of its element. */
  task: string;
  handler: string;
  isRunning: boolean;
  /** Undefined if the job is running, or if its report is too large. */
  report: wire.JobReport | undefined;
}

/** The main thread's side of the table. */
export class StartedJobs {
  readonly buffer = new SharedArrayBuffer(maxEntries * entrySize);
  readonly #bytes = Buffer.from(this.buffer);
  readonly #lengths = new Int32Array(this.buffer);
  readonly #offsets = new Map<string, number>();
  readonly #freeOffsets: number[] = [];

  constructor(private readonly shared: SharedState) {}

  /** Adds a job that was fetched in the given epoch. If the result is false, the job must not start. */
  add({ id, task, index, handler }: wire.Job, epoch: number): boolean {
    if (this.#offsets.size === maxEntries) return false;
    const offset = this.#freeOffsets.pop() ?? this.#offsets.size * entrySize;
    this.#offsets.set(id, offset);
    const description = `${id}\n${index === undefined ? task : `${task}.${index}`}\n${handler}`;
    Atomics.store(this.#lengths, offset / 4 + 1, 0);
    this.#publish(offset / 4, this.#bytes.write(description, offset + descriptionOffset, reportOffset - descriptionOffset));
    if (this.shared.epoch === epoch) return true; // NB: This check must follow the activity; see BlockMonitor.
    this.delete(id);
    return false;
  }

  /** Stores a job's report, because the next job can block the event loop before the report is sent. */
  finish(report: wire.JobReport): void {
    const offset = this.#offsets.get(report.id);
    if (offset === undefined) return;
    const text = lengthOf(report) < maxReportSize ? JSON.stringify(report) : undefined;
    const fits = text !== undefined && Buffer.byteLength(text) <= maxReportSize;
    this.#publish(offset / 4 + 1, fits ? this.#bytes.write(text, offset + reportOffset) : absent);
  }

  delete(id: string): void {
    const offset = this.#offsets.get(id);
    if (offset === undefined) return;
    this.#offsets.delete(id);
    this.#freeOffsets.push(offset);
    this.#publish(offset / 4, absent);
  }

  #publish(cell: number, length: number): void {
    Atomics.store(this.#lengths, cell, length);
    this.shared.noteActivity();
  }
}

/** Copies the table. It returns undefined if the main thread has been active since its counter had the given value. */
export function readStartedJobs(buffer: SharedArrayBuffer, shared: SharedState, activity: number): StartedJob[] | undefined {
  const bytes = Buffer.from(buffer);
  const lengths = new Int32Array(buffer);
  const textAt = (start: number, length: number): string => bytes.toString("utf8", start, start + length);
  const entries: { description: string; reportLength: number; reportText: string }[] = [];
  for (let offset = 0; offset < buffer.byteLength; offset += entrySize) {
    const length = Atomics.load(lengths, offset / 4);
    if (length === 0) break; // The remaining entries have never been used.
    if (length === absent) continue;
    const reportLength = Atomics.load(lengths, offset / 4 + 1);
    const reportText = textAt(offset + reportOffset, Math.max(0, reportLength));
    entries.push({ description: textAt(offset + descriptionOffset, length), reportLength, reportText });
  }
  if (shared.activity !== activity) return undefined;
  return entries.map(({ description, reportLength, reportText }) => {
    const [id = "", task = "", handler = ""] = description.split("\n");
    const report = reportText ? (JSON.parse(reportText) as wire.JobReport) : undefined;
    return { id, task, handler, isRunning: reportLength === 0, report };
  });
}
