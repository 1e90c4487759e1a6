import { defineTask } from "mwqueue";
import { z } from "zod";

export const Search = z.object({ below: z.int().min(2).max(1e9) });

/** Counts prime numbers. It can block the worker's event loop for minutes, and still keeps its lease. */
export const countPrimes = defineTask("count-primes", { schema: Search, retries: 2 }, ({ below }, job) => {
  let primes = 0;
  for (let n = 2; n < below; n++) {
    if (isPrime(n)) primes++;
    if (n % 100_000 === 0) job.progress(n / below, `${primes} primes`);
  }
  return { primes };
});

function isPrime(n: number): boolean {
  for (let divisor = 2; divisor * divisor <= n; divisor++) {
    if (n % divisor === 0) return false;
  }
  return true;
}
