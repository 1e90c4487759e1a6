import type * as wire from "../generated/wire.js";

/** What keeps a submit behind earlier submits. */
export interface Order {
  /** Submits that share one of these keys reach the master in the order of their calls. */
  keys: (string | symbol)[];
  /** A dependency such as "key=K" or "name=N" can refer to any earlier submit. */
  followsAll: boolean;
}

export function orderOf(request: wire.TaskRequest, series: symbol | undefined): Order {
  const keys: Order["keys"] = series ? [series] : [];
  const key = request.key || request.unique;
  if (key) keys.push(`key=${key}`);
  if (request["order-key"]) keys.push(`order=${request["order-key"]}`);
  const dependencies = [request.after, request["after-any"], request["after-failed"]];
  return { keys, followsAll: dependencies.some((list) => list && JSON.stringify(list).includes("=")) };
}

/** The submits that a later submit would overtake. */
export class Overtaken {
  readonly #keys = new Set<string | symbol>();
  #isEmpty = true;

  constructor(submits: Order[]) {
    for (const submit of submits) this.add(submit);
  }

  add({ keys }: Order): void {
    this.#isEmpty = false;
    for (const key of keys) this.#keys.add(key);
  }

  blocks({ keys, followsAll }: Order): boolean {
    return !this.#isEmpty && (followsAll || keys.some((key) => this.#keys.has(key)));
  }
}
