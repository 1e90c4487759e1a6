package retries

import (
	"maps"

	"github.com/mwqueue/mw/task"
)

// Changes holds the settings in which a retry differs from its original. The zero value changes nothing.
type Changes struct {
	Needs   task.Amounts      `json:"needs,omitempty"` // Replaces the amounts of these resources. An amount of 0 removes the resource.
	On      map[string]string `json:"on,omitempty"`    // Replaces the values of these worker labels.
	Timeout *task.Duration    `json:"timeout,omitempty"`
}

// Apply returns a copy of the spec with the changes.
func (c Changes) Apply(spec task.Spec) task.Spec {
	if len(c.Needs) > 0 {
		spec.Needs = merge(spec.Needs, c.Needs)
		maps.DeleteFunc(spec.Needs, func(_ string, n int64) bool { return n == 0 })
		if mem := spec.Needs[task.Memory]; mem == 0 || mem > spec.MaxMemory {
			spec.MaxMemory = 0
		}
	}
	if len(c.On) > 0 {
		spec.On = merge(spec.On, c.On)
	}
	if c.Timeout != nil {
		spec.Timeout = *c.Timeout
	}
	return spec
}

// Validate returns an error if the changes would make any spec invalid.
func (c Changes) Validate() error { return c.Apply(task.Spec{Shell: "true"}).Validate() }

func merge[M ~map[string]V, V any](old, changed M) M {
	merged := make(M, len(old)+len(changed))
	maps.Copy(merged, old)
	maps.Copy(merged, changed)
	return merged
}
