package task

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
)

// ControlEdit is the bulk control request that applies an [Edit] to waiting tasks. It is also the
// capability of masters to execute that request.
const ControlEdit = "edit"

// An Edit holds new settings for a waiting task. Fields with the zero value change nothing.
//
//mw:record Edit: The field `edit` in the payload of an edit request. Absent fields change nothing.
type Edit struct {
	Priority *int   `json:"priority,omitempty"` // the new priority, from -100 to 100
	Queue    string `json:"queue,omitempty"`    // the queue to move the task to

	// At is the new start time. It also replaces a pending retry delay. The task's expiry does not move.
	At time.Time `json:"at,omitzero"`

	// Delay is an alternative to At. It is measured from the creation of the request.
	Delay *Duration `json:"delay,omitempty"`

	Needs   Amounts           `json:"needs,omitempty"`   // replaces the amounts of these resources; 0 removes a resource
	On      map[string]string `json:"on,omitempty"`      // replaces the values of these worker labels
	Without []string          `json:"without,omitempty"` // removes the resources and worker labels with these names
	Timeout *Duration         `json:"timeout,omitempty"` // replaces the timeout; 0 removes it

	// Extended is true if the workers of a running task have already applied the timeout, so that the master may store it.
	Extended bool `json:"-"`
}

// Edited is the record that edits leave in a spec.
type Edited struct {
	// Request is the request that made the latest edit. If a new master reports a target as unchanged although it
	// has that request's ID, an earlier master has edited it.
	Request ID `json:"request,omitempty"`

	Digest string `json:"digest,omitempty"` // the digest of the spec as it was submitted, which idempotency keys compare

	// Attempts is the number of attempts that had finished when the start time was last edited. The retry delay of
	// the last of them does not apply.
	Attempts int `json:"attempts,omitempty"`

	// Queues lists the task's earlier queues, each with the number of its last attempt there, as in "2:gpu 3:night".
	// Usage is charged to them.
	Queues string `json:"queues,omitempty"`
}

// ChangesStart reports whether the edit sets the start time.
func (e Edit) ChangesStart() bool { return e.Delay != nil || !e.At.IsZero() }

// ChangesPlacement reports whether the edit sets anything other than the priority and the start time.
func (e Edit) ChangesPlacement() bool {
	return e.Queue != "" || len(e.Needs)+len(e.On)+len(e.Without) > 0 || e.Timeout != nil
}

// Validate returns an error if the edit changes nothing, or would make every spec invalid.
func (e Edit) Validate() error {
	switch {
	case e.Priority == nil && !e.ChangesStart() && !e.ChangesPlacement():
		return errors.New("task: edit: no new value is given")
	case e.Delay != nil && !e.At.IsZero():
		return errors.New(`task: edit: set either "at" or "delay", not both`)
	case len(e.Without) > 2*maxNeeds:
		return fmt.Errorf(`task: edit: "without" has %d names, but at most %d are allowed`, len(e.Without), 2*maxNeeds)
	}
	for _, name := range e.Without {
		if _, isLabel := e.On[name]; isLabel || e.Needs[name] != 0 {
			return fmt.Errorf("task: edit: %.40q is both set and removed", name)
		}
	}
	s := e.Settings(Spec{Shell: "true", At: e.At})
	if e.Delay != nil {
		s.Delay = *e.Delay
	}
	return s.Validate()
}

// Settings returns a copy of the spec with all changes except the start time.
func (e Edit) Settings(s Spec) Spec {
	if e.Priority != nil {
		s.Priority = *e.Priority
	}
	if e.Timeout != nil {
		s.Timeout = *e.Timeout
	}
	s.Queue = cmp.Or(e.Queue, s.Queue)
	if len(e.Needs)+len(e.Without) > 0 {
		s.Needs = merged(s.Needs, e.Needs, e.Without)
		_, whole := e.Needs[GPUs]
		if _, share := e.Needs[MilliGPUs]; whole || share { // Each form of a GPU request replaces the other.
			s.Needs[GPUs], s.Needs[MilliGPUs] = e.Needs[GPUs], e.Needs[MilliGPUs]
		}
		maps.DeleteFunc(s.Needs, func(_ string, n int64) bool { return n == 0 })
		if mem := s.Needs[Memory]; mem == 0 || mem > s.MaxMemory {
			s.MaxMemory = 0
		}
	}
	if len(e.On)+len(e.Without) > 0 {
		s.On = merged(s.On, e.On, e.Without)
	}
	return s
}

func merged[M ~map[string]V, V any](old, changed M, without []string) M {
	all := make(M, len(old)+len(changed))
	maps.Copy(all, old)
	maps.Copy(all, changed)
	maps.DeleteFunc(all, func(name string, _ V) bool { return slices.Contains(without, name) })
	return all
}

// Resolve returns the edit with an absolute start time, given the creation time of its request.
func (e Edit) Resolve(requested time.Time) Edit {
	if e.Delay != nil {
		e.At, e.Delay = requested.Add(time.Duration(*e.Delay)).UTC(), nil
	}
	return e
}

// Apply returns the new data of a task's znode. It preserves unknown fields. The edit must come from
// [Edit.Resolve]. The other parameters are the znode's creation time, the number of finished attempts,
// and the ID of the request. The error explains why the edit does not fit the task.
func (e Edit) Apply(data []byte, created time.Time, attempts int, request ID) ([]byte, error) {
	old, err := ParseSpec(data)
	if err != nil {
		return nil, err
	}
	switch {
	case old.Edited != nil && old.Edited.Request == request: // an earlier master has executed the request
		return data, nil
	case old.Control != "":
		return nil, errors.New("a control request cannot be edited")
	case old.Workflow != nil && (e.Priority != nil || e.ChangesPlacement()):
		return nil, errors.New("only the start time of a workflow can be edited: edit its steps")
	}
	s := e.Settings(old)
	s.Edited = &Edited{Request: request, Digest: DigestSpec(data)}
	if old.Edited != nil {
		s.Edited.Attempts, s.Edited.Queues = old.Edited.Attempts, old.Edited.Queues
	}
	if s.QueueName() != old.QueueName() {
		s.Edited.Queues = records.LeaveQueue(s.Edited.Queues, old.QueueName(), attempts)
	}
	if e.ChangesStart() {
		if s, err = s.startingAt(e.At, created); err != nil {
			return nil, err
		}
		s.Edited.Attempts = attempts
	}
	if s = s.WithRequires(); !isJSONObject(data) {
		return s.Encode(), s.Validate()
	}
	return updateJSON(data, s, "priority", "queue", "at", "delay", "expire", "needs", "max_mem", "on", "timeout"), s.Validate()
}

// startingAt returns a copy of the spec with a new start time and the same expiry.
func (s Spec) startingAt(at, created time.Time) (Spec, error) {
	expires := s.Expires(created)
	s.At, s.Delay = at, 0
	if s.Debounce != nil { // the maximum delay must not override the new start time
		s.Debounce = new(*s.Debounce)
		s.Debounce.MaxDelay = 0
	}
	if expires.IsZero() {
		return s, nil
	}
	if s.Expire = Duration(expires.Sub(s.Starts(created))); s.Expire <= 0 {
		return s, fmt.Errorf("the task expires at %s, which is before the new start time", expires.UTC().Format(time.RFC3339))
	}
	return s, nil
}

// OverridesBackoff reports whether the start time was edited after the given attempt. The retry delay
// of that attempt then does not apply.
func (s Spec) OverridesBackoff(attempt int) bool {
	return s.Edited != nil && s.Edited.Attempts >= attempt
}
