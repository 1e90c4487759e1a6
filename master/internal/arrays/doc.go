// Package arrays tracks the elements of an active job array for the leading master: the state of
// each element, which elements are waiting, and which changes are not saved yet. It is pure: the
// scheduler queries it and reports reads and writes to it.
//
//	a, err := arrays.New(spec, found, now)    load the state from ZooKeeper
//	next, ok := a.Next(most, slots)           take a range for a worker
//	a.Reported(parts)                         apply the workers' reports
//	w := a.Write(now)                         get the changes to save in one transaction
//	a.Written(now)                            confirm the save; only then are elements retried
//	a.Died(loss); a.Returned(unit)            recover a dead worker's range
//	a.End(range, letter)                      cancel or expire elements
//	a.IsIdle(), a.Counts()                    check for completion, and get the result
//
// Package [github.com/mwqueue/mw/task/array] defines the stored records, and explains why each
// element is recorded exactly once. After any unexpected result, discard the Array and load a new
// one from ZooKeeper.
//
// All times are on ZooKeeper's clock.
//
// # Folding
//
// The master deletes a part in the transaction that folds it. After a lost reply, the master checks whether the
// part still exists.
//
// Folding four times per second is sufficient, because a unit's slot is free as soon as its assignment is deleted.
// When no elements are left to assign, the master folds immediately. A transaction can be at most 512 KiB. Each
// part covers elements of only one "progress-<k>", so any part can be folded on its own.
//
// # Failure limit
//
// Whenever the master reads a part, it checks "max_fails". If the limit is reached, it cancels all unfinished
// elements. After a unit's assignment has disappeared, the master reads the unit's last part before it assigns
// another unit of such an array.
//
// # Master failover
//
// A new master reads the array's assignments with their data first, then the parts, and then the progress znodes.
// In this order, it cannot miss an element that is reported in the meantime. Elements that appear in none of these
// records are waiting. The master deletes any part that it cannot parse.
//
// # Worker loss
//
// When a worker dies, its unreported elements become waiting again. The master then works out whether one of them
// caused the death:
//
//  1. The suspects are the first unreported elements: as many as run in 100 ms, plus one.
//  2. The next assignment of the suspects has "lost" set. Its worker writes "begun" before each element.
//  3. If that worker also dies, "begun" identifies the element.
//  4. The master records the element in "deaths", an object in "progress" that maps positions to the number of
//     worker deaths.
//  5. The master assigns the element in a unit of its own, and treats it like a task with that many lost attempts.
//
// # Cancellation and expiry
//
// When an array expires, the master marks its unfinished elements with "e". It creates no ".cancel" znodes, because
// the workers enforce the deadline.
//
// A cancellation that exceeds 512 KiB is split into several transactions, and the workers' ".cancel" znodes are
// written first. Each of these transactions is idempotent.
package arrays
