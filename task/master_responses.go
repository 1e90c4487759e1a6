package task

// Ends is the master's response to a query for the tasks that have finished since a given time. The
// query saves a client from reading every task.
//
//mw:record Response to /ends: The tasks that have finished since a given time.
type Ends struct {
	Tree int64 `json:"tree"` // creation zxid of /tasks; 0 until the master has listed the tasks

	// Settled is false until the master has checked which tasks finished before its term began.
	// Until then, the Ended list is incomplete.
	Settled bool `json:"settled"`

	// Ended lists the tasks that have finished since the given time, except those already in the history. It also lists
	// the tasks that a large cancellation has moved there within the last 5 s.
	Ended []Seq `json:"ended"`

	// Open lists the tasks whose state the master is unsure of: they may have just finished.
	Open []Seq `json:"open"`

	// Archived is true if the history may hold tasks that finished within the last 5 s.
	Archived bool `json:"archived,omitempty"`

	// Interrupted lists the unfinished arrays with interrupted elements.
	Interrupted []Seq `json:"interrupted,omitempty"`
}

// Named is the master's response to a query for the tasks with a given name or handler. The master can answer
// quickly because it has already read every spec. A client would need minutes to read the specs of
// a million waiting tasks.
//
//mw:record Response to /tasks: The tasks that may have a given name or handler. A client reads them and all newer tasks, instead of every task.
type Named struct {
	Tree int64 `json:"tree"` // creation zxid of /tasks; 0 until the master has listed the tasks

	// Tasks lists the tasks that may match, oldest first. It can contain a few false
	// positives.
	Tasks []Seq `json:"tasks"`

	// Next is one more than the highest task number that the master has seen, capped by the query's
	// upper bound. The Tasks list may omit tasks from this number on, and a few tasks just below
	// it.
	Next Seq `json:"next"`
}

// Place is a waiting task's position in its queue, as reported by the master.
type Place struct {
	Before int  `json:"before"`         // number of the owner's tasks ahead; -1 if the task is not waiting or not loaded yet
	Next   []ID `json:"next,omitempty"` // up to 5 of the tasks ahead, in order

	// Reserved names a worker instance that could run the task, but whose free capacity is reserved for another task.
	// It is empty if there is no such worker.
	Reserved string `json:"reserved,omitempty"`

	// ReservedFor is the task for which that capacity is reserved.
	ReservedFor ID `json:"reservedFor,omitempty"`

	// OwnerLimit is set if the task's owner has reached that limit on running tasks.
	OwnerLimit int `json:"ownerLimit,omitempty"`

	// OwnerAssigned is the owner's number of assigned tasks, if OwnerLimit is set.
	OwnerAssigned int `json:"ownerAssigned,omitempty"`

	// OwnersAhead lists up to 5 owners who wait in the same queue and have used it less.
	OwnersAhead []string `json:"ownersAhead,omitempty"`

	// Key is the state of the task's key, if the task needs a resource with a limit per key.
	Key *LimitState `json:"key,omitempty"`
}
