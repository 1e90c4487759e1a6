import { ApiError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { sleep } from "../http/abort.js";
import { ProxyLimitError } from "../http/masters.js";
import type { Transport } from "../http/transport.js";
import { isRejection, isTemporary, wasRefused } from "./retries.js";

const maxReports = 5000;
const maxBatchLength = 4 << 20;
const maxSmallLength = 256; // characters, so that the result has at most 1 KiB

export interface ReportListener {
  onAcknowledged(reports: wire.JobReport[]): void;
  /** The master has rejected a report, and receives the failure instead. */
  onRejected(report: wire.JobReport, failure: wire.JobReport): void;
  /** A report was refused many times, and is still repeated. */
  onStuck(error: unknown): void;
  onError(error: unknown): void;
}

/** Holds the reports of finished jobs until a fetch takes them, or sends them in requests of their own. */
export class ReportQueue {
  #reports: wire.JobReport[] = [];
  readonly #refusals = new WeakMap<wire.JobReport, number>();
  #isSending = false;

  constructor(
    private readonly transport: Transport,
    private readonly path: string,
    private readonly signal: AbortSignal,
    private readonly listener: ReportListener,
  ) {}

  add(report: wire.JobReport): void {
    this.#reports.push(report);
  }

  /** Removes the reports that can travel in a fetch, because they never wait for the blob store. */
  takeSmall(): wire.JobReport[] {
    const all = this.#reports.splice(0, maxReports);
    this.#reports.unshift(...all.filter(mayNeedStore));
    return all.filter((report) => !mayNeedStore(report));
  }

  /** Starts to send the queued reports, unless a request is in flight. */
  flush(): void {
    if (this.#isSending || this.#reports.length === 0) return;
    this.#isSending = true;
    this.#sendAll().catch((error: unknown) => this.listener.onError(error));
  }

  /**
   * Takes back the reports of a refused request, because one of them or their size may be the cause. Each report returns
   * after a random delay, which separates it from the other reports.
   */
  scatter(reports: wire.JobReport[], refusal: unknown): void {
    let isStuck = false;
    for (const report of reports) {
      const refusals = (this.#refusals.get(report) ?? 0) + 1;
      this.#refusals.set(report, refusals);
      isStuck ||= refusals % 60 === 6;
      this.#sendLater([report]);
    }
    if (isStuck) this.listener.onStuck(refusal);
  }

  async #sendAll(): Promise<void> {
    while (this.#reports.length > 0) {
      let length = 0;
      const end = this.#reports.findIndex((report, i) => {
        length += lengthOf(report);
        return i === maxReports || (i > 0 && length > maxBatchLength);
      });
      await this.#send(this.#reports.splice(0, end < 0 ? Infinity : end));
    }
    this.#isSending = false;
  }

  async #send(reports: wire.JobReport[]): Promise<void> {
    let isScattered = false; // The request then continues without reports, so one request waits for the end of an outage.
    for (let failures = 1; reports.length > 0 || isScattered; failures++) {
      try {
        const body = JSON.stringify({ reports } satisfies wire.Reports);
        await this.transport.once({ method: "POST", path: `${this.path}/reports`, body, signal: this.signal });
        this.listener.onAcknowledged(reports);
        return;
      } catch (error) {
        if (error instanceof ProxyLimitError) {
          const canShrink = reports.length > 1 || reports.some(mayNeedStore);
          if (canShrink) return this.#isolate(reports, error);
        } else if (isRejection(error) && reports.length > 0) {
          return this.#isolate(reports, error);
        } else if (!isTemporary(error)) {
          throw error;
        }
        if (!wasRefused(error)) {
          // During an outage of the blob store, the large reports must not hold up the others.
          this.#sendLater(reports.filter(mayNeedStore));
          reports = reports.filter((report) => !mayNeedStore(report));
        } else if (failures > 1) {
          this.scatter(reports.splice(0), error);
          isScattered = true;
        }
      }
      await this.transport.backOff(failures, this.signal);
    }
  }

  #sendLater(reports: wire.JobReport[]): void {
    if (reports.length === 0) return;
    const requeue = (): void => {
      this.#reports.push(...reports);
      this.flush();
    };
    const seconds = reports.some(mayNeedStore) ? 1 + Math.random() * 2 : Math.random();
    sleep(seconds, this.signal).then(requeue, () => undefined);
  }

  /** Sends the reports of a rejected request one by one, and fails the job whose report is the cause. */
  async #isolate(reports: wire.JobReport[], rejection: ApiError): Promise<void> {
    const [first] = reports as [wire.JobReport];
    if (reports.length > 1) {
      for (const report of reports) await this.#send([report]);
    } else if (mayNeedStore(first)) {
      const error = `the master rejected the result: ${rejection.message}`;
      const failure: wire.JobReport = { id: first.id, outcome: "failed", error, permanent: true };
      this.listener.onRejected(first, failure);
      await this.#send([failure]);
    } else {
      throw rejection;
    }
  }
}

export function lengthOf({ result, stdout, stderr }: wire.JobReport): number {
  return [result, stdout, stderr].reduce<number>((sum, text) => sum + (typeof text === "string" ? text.length : 0), 0);
}

function mayNeedStore(report: wire.JobReport): boolean {
  return Boolean(report.stdout ?? report.stderr) || lengthOf(report) > maxSmallLength;
}
