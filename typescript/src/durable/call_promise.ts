/**
 * The promise of a durable call. A function can start several calls before it awaits the first, so a rejection never
 * counts as unhandled, which would crash the process. The promise records instead whether anything has awaited it.
 */
export class CallPromise<T> extends Promise<T> {
  // A derived promise belongs to the user, and is an ordinary promise.
  static override readonly [Symbol.species] = Promise;
  isAwaited = false;

  constructor(executor: (resolve: (value: T) => void, reject: (error: Error) => void) => void) {
    super(executor);
    super.then(undefined, () => undefined);
  }

  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isAwaited = true;
    return super.then(onValue, onError);
  }
}
