// Package arrays tracks the elements of an active job array for the leading master: the state of
// each element, which elements are waiting, and which changes are not saved yet. It is pure: the
// scheduler queries it and reports reads and writes to it. This package is part of mw's
// implementation and is not meant for users. Its exported names are kept for compatibility.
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
package arrays
