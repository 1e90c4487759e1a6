// Compares a replay's items with those of earlier attempts. docs/reference/remote-workers.md specifies the rules.
import { createHash } from "node:crypto";
import type * as wire from "../generated/wire.js";
import type { Attempt } from "../worker/attempt.js";
import type { ItemFields } from "../worker/job_stream.js";

const maxHeldBytes = 512 << 10; // A restart must fit into the buffer of unsent items.
const fieldBytes = 100;

interface HeldItem {
  text: string | undefined;
  fields: ItemFields;
  bytes: number;
}

/** Sends the items of a durable function that its stream lacks. */
export class StreamReplay {
  readonly #place: string;
  /** Set for a master of 1.6.0. It cannot report what the stream has, but drops a replayed item by its number. */
  readonly #oldPlace: string | undefined;
  /** The number of items in the stream, or 0 when the comparison is over. */
  #expected: number;
  readonly #expectedDigest: string | undefined;
  #count = 0;
  readonly #hash = createHash("sha256");
  /** The newest items that await the comparison. */
  #held: HeldItem[] = [];
  #heldBytes = 0;
  /** The last try of each step that has items, or 0 for the try of an earlier attempt. */
  readonly #tries: Map<string, number>;

  constructor(private readonly attempt: Attempt, { origin = "", emitted }: wire.JournalListing) {
    this.#place = `${origin}:`;
    this.#expected = emitted?.count ?? 0;
    this.#oldPlace = attempt.host.transport.masters.hasOldMaster && this.#expected === 0 ? `${origin}/` : undefined;
    this.#expectedDigest = emitted?.digest;
    this.#tries = new Map(emitted?.steps?.map((step) => [step, 0]));
  }

  emitInStep(value: unknown, step: string, number: number): void {
    const place = this.#tries.get(step) === number || this.#oldPlace ? undefined : this.#place;
    this.#tries.set(step, number);
    this.#send(this.attempt.openStream()?.encode(value), { step, try: number, place });
  }

  /** Sends an item, or holds it back until the attempt has emitted as many items as the stream has. */
  emit(value: unknown): void {
    const text = this.attempt.openStream()?.encode(value);
    this.#count++;
    if (this.#oldPlace) return this.#send(text, { place: this.#oldPlace, n: this.#count, replayed: true });
    const digest = this.#hash.update(`${text ?? ""}\n`).copy().digest("hex").slice(0, 16);
    const fields = { place: this.#place + digest, n: this.#count };
    if (this.#expected === 0) return this.#send(text, fields);
    this.#hold({ text, fields, bytes: fieldBytes + Buffer.byteLength(text ?? "") });
    if (this.#count < this.#expected) return;
    if (digest !== this.#expectedDigest) return this.#restart();
    this.#expected = 0;
    this.#held = [];
  }

  /** Follows the successful try of a step. If that try was silent, a gap follows an earlier try's items. */
  endStep(step: string, number: number): void {
    if ((this.#tries.get(step) ?? number) !== number) this.#send(undefined);
    this.#tries.delete(step);
  }

  /** Restarts the stream if the attempt has emitted fewer items than the stream has, unless it was cut short. */
  end({ outcome, awaits, permanent }: Omit<wire.JobReport, "id">, hasProgressed: boolean): void {
    const { retries = 0, retries_used: used = 0 } = this.attempt.job;
    const isLastAttempt = (hasProgressed ? 0 : used) >= retries;
    const isFinal = outcome === "failed" ? permanent === true || isLastAttempt : outcome === "done" || outcome === "cancelled";
    if (this.#expected > 0 && (isFinal || awaits)) this.#restart();
  }

  #hold(item: HeldItem): void {
    this.#held.push(item);
    this.#heldBytes += item.bytes;
    while (this.#heldBytes > maxHeldBytes) this.#heldBytes -= (this.#held.shift() as HeldItem).bytes;
  }

  #restart(): void {
    this.#expected = 0;
    this.#send(undefined, { place: this.#place });
    if (this.#held.length < this.#count) this.#send(undefined);
    for (const { text, fields } of this.#held.splice(0)) this.#send(text, fields);
  }

  #send(text: string | undefined, fields?: ItemFields): void {
    this.attempt.openStream()?.add(text, fields);
  }
}
