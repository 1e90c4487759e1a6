// The rules for a row whose earlier submit may have taken effect. They match internal/ops/outbox/recovery.go.
import { hasOwnKey, type StoredTask } from "./stored_task.js";

/** For how many seconds a relay holds its rows. */
export const lease = 30;

/** For how many seconds a relay trusts the history with a key that has no requested lifetime. */
const unreservedPatience = 3600;

/** The next step for a claimed row. */
export type Verdict =
  | "send" // No earlier submit has created the task.
  | "sendUnreserved" // The same, unless the history has evicted the task.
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
  return hasOwnKey(task) && age < unreservedPatience ? "sendUnreserved" : "inDoubt";
}
