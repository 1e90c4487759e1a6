package retries

import (
	"cmp"
	"maps"

	"github.com/mwqueue/mw/task"
)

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

// Then returns the changes that have the effect of c, followed by next.
func (c Changes) Then(next Changes) Changes {
	return Changes{Needs: merged(c.Needs, next.Needs), On: merged(c.On, next.On), Timeout: cmp.Or(next.Timeout, c.Timeout)}
}

func merged[M ~map[string]V, V any](first, second M) M {
	if len(first) == 0 {
		return second
	}
	both := maps.Clone(first)
	maps.Copy(both, second)
	return both
}

// Validate returns an error if the changes would make any spec invalid.
func (c Changes) Validate() error { return c.Apply(task.Spec{Shell: "true"}).Validate() }
