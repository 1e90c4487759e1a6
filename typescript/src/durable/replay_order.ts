import { setImmediate as nextTurn } from "node:timers/promises";

/**
 * Releases calls one per turn of the event loop, lowest position first. A function therefore sees the outcomes of
 * concurrent calls in the journal's order, and takes the same branches in every replay.
 */
export class ReplayOrder {
  /** Sorted by descending position. */
  readonly #waiting: { position: number; release: () => Promise<unknown> }[] = [];
  #isReleasing = false;

  /** Waits for a call's turn. Later calls also wait for `load`, whose result this method returns. */
  turn<T>(position: number, load?: () => Promise<T>): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      const release = (): Promise<unknown> => Promise.resolve(load?.()).then(resolve, reject);
      const before = this.#waiting.findIndex((other) => other.position <= position);
      this.#waiting.splice(before < 0 ? this.#waiting.length : before, 0, { position, release });
      if (!this.#isReleasing) void this.#releaseAll();
    });
  }

  async #releaseAll(): Promise<void> {
    this.#isReleasing = true;
    while (this.#waiting.length > 0) {
      await nextTurn();
      await this.#waiting.pop()?.release();
    }
    this.#isReleasing = false;
  }
}
