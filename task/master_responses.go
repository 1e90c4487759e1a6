package task

// Ends is the master's response to a query for the tasks that have finished since a given time. The
// query saves a client from reading every task.
type Ends struct {
	Tree int64 `json:"tree"` // zxid that created /tasks; 0 until the master has listed it

	// Settled is false until the master has checked which tasks finished before its term began.
	// Until then, Ended is incomplete.
	Settled bool `json:"settled"`

	// Ended lists the tasks that have finished since the given time, except those already in the
	// history. Open lists the tasks that may have just finished without the master having observed
	// it.
	Ended []Seq `json:"ended"`
	Open  []Seq `json:"open"`
}

// Named is the master's response to a query for the tasks with a given name. The master has already
// read every spec, which would take a client minutes for a million waiting tasks.
type Named struct {
	Tree int64 `json:"tree"` // zxid that created /tasks; 0 until the master has listed it

	// Tasks lists the tasks that may have the name, oldest first. It can contain a few false
	// positives.
	Tasks []Seq `json:"tasks"`

	// Next is one more than the number of the newest task that the master has seen, within the
	// query's upper bound. Tasks may lack later tasks, and a few just before Next.
	Next Seq `json:"next"`
}

// Place is a waiting task's position in its queue, as reported by the master.
type Place struct {
	Before int  `json:"before"`         // number of tasks ahead; -1 if the task is not waiting or not loaded yet
	Next   []ID `json:"next,omitempty"` // up to 5 of the tasks ahead, in order

	// Reserved names a worker instance that could run the task, but whose free capacity is reserved
	// for the task ReservedFor. It is empty if there is no such worker.
	Reserved    string `json:"reserved,omitempty"`
	ReservedFor ID     `json:"reservedFor,omitempty"`
}
