package task

// Safeguards are the fields of an [Assignment] that protect a task from a broken worker. The master
// sets them only if another worker can run the task. A worker that ignores them records ordinary
// failures.
type Safeguards struct {
	// MayDecline permits the worker to decline the task if it cannot start the command; see
	// [Attempt].Declined.
	MayDecline bool `json:"may_decline,omitempty"`

	// Brake makes a quick failure count toward [Registration].Failing, and instructs a failing worker to hand the
	// task back.
	Brake bool `json:"brake,omitempty"`

	// Probe instructs the worker to record a failure as a declined attempt. It has no effect on an
	// at-most-once task.
	Probe bool `json:"probe,omitempty"`

	// Declined is the number of workers that have declined the task. Their attempts do not lengthen
	// the retry backoff.
	Declined int `json:"declined,omitempty"`
}
