package retries

import "github.com/mwqueue/mw/task"

// Changes holds the settings in which a retry differs from its original. The zero value changes nothing.
type Changes struct {
	Needs   task.Amounts      `json:"needs,omitempty"`   // Replaces the amounts of these resources. An amount of 0 removes the resource.
	On      map[string]string `json:"on,omitempty"`      // Replaces the values of these worker labels.
	Timeout *task.Duration    `json:"timeout,omitempty"` // Replaces the time limit of each attempt.
}

// Apply returns a copy of the spec with the changes.
func (c Changes) Apply(spec task.Spec) task.Spec {
	return task.Edit{Needs: c.Needs, On: c.On, Timeout: c.Timeout}.Settings(spec)
}

// Validate returns an error if the changes would make any spec invalid.
func (c Changes) Validate() error { return c.Apply(task.Spec{Shell: "true"}).Validate() }
