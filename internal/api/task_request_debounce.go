package api

// Debouncing holds the fields that change what a unique key does with an unfinished task.
type Debouncing struct {
	Debounce  *Duration `json:"debounce,omitempty" doc:"With unique, replace the waiting task, and start this long after the last submit. A running task finishes first."`
	MaxDelay  Duration  `json:"max-delay,omitempty" doc:"With debounce, start at most this long after the first of the replaced submits."`
	Successor bool      `json:"successor,omitempty" doc:"With unique, queue one successor if the task with the key is running."`
}
