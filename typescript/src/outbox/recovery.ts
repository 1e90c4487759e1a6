// The rules for a row whose earlier submit may have taken effect. They match internal/ops/outbox/recovery.go.
import { hasOwnKey, type StoredTask } from "./stored_task.js";

/** For how many seconds a relay holds its rows. */
export const lease = 30;

/** For how many seconds a key without a requested lifetime lasts at least. */
const keyLifetime = 86400;

/** For how many seconds a relay repeats a submit whose key is unique or has a short lifetime. */
const patience = 3600;

/** The next step for a claimed row. */
export type Verdict =
  | "send" // No earlier submit has created the task.
  | "confirm" // A task has the caller's key. A repeated submit shows whether it is the same task.
  | "delivered" // An earlier submit has created the task.
  | "inDoubt"; // The task may have run and been deleted.

/** Decides from the seconds since a submit began, and from the tasks that had the key before and have it now. */
export function decide(task: StoredTask, age: number, priorHolder: string, holder: string): Verdict {
  const { unique, key_for: keyFor = 0 } = task.spec;
  const isReserved = age + 2 * lease < keyFor;
  if (holder !== "" && holder !== priorHolder) {
    const isBound = !unique && (keyFor === 0 || isReserved);
    return hasOwnKey(task) && isBound ? "confirm" : "delivered";
  }
  if (holder !== "" || isReserved) return "send";
  const limit = !unique && keyFor === 0 ? keyLifetime - 2 * lease : patience;
  return hasOwnKey(task) && age < limit ? "send" : "inDoubt";
}
