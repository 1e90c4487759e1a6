package task

import "errors"

// WithMemory returns a copy of the spec that needs the memory that an earlier attempt has requested in
// [Attempt].NextMemory. It never lowers the amount, and never raises it beyond MaxMemory.
func (s Spec) WithMemory(next int64) Spec {
	if next = min(next, s.MaxMemory); next > s.Needs[Memory] {
		needs := Amounts{Memory: next}
		for name, n := range s.Needs {
			needs[name] = max(needs[name], n)
		}
		s.Needs = needs
	}
	return s
}

func (s *Spec) validateMaxMemory() error {
	switch {
	case s.MaxMemory == 0:
		return nil
	case s.Needs[Memory] <= 0 || s.MaxMemory < s.Needs[Memory]:
		return errors.New("task: spec: max_mem requires a value for mem, and must not be less than that value")
	case s.Retries == 0:
		return errors.New("task: spec: max_mem has no effect without retries")
	case s.Array != nil || s.AwaitsItems() || s.Handler != "":
		return errors.New("task: spec: max_mem is not supported for arrays and handlers: use mw resume --mem after a failure")
	}
	return nil
}
