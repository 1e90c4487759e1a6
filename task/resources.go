package task

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/syntax/notation"
)

// Amounts maps resource names to quantities. It describes either a worker's resources or a task's
// requirements.
type Amounts map[string]int64

// Resources with built-in meaning. Any other resource is a plain counter.
const (
	CPUs   = "cpus" // worker slots; every task uses at least one
	Memory = "mem"  // in bytes
	GPUs   = "gpus" // the worker assigns specific devices by index
)

const maxNeeds = 32 // maximum number of resources per task, and also of labels per task

// MaxAmount is the maximum quantity of one resource.
const MaxAmount = 1 << 50

// CheckAmount returns an error unless name is a valid resource name and n is between 1 and
// [MaxAmount].
func CheckAmount(name string, n int64) error {
	if err := checkResource(name); err != nil {
		return fmt.Errorf("invalid resource name %.40q: %w", name, err)
	}
	if n < 1 {
		return fmt.Errorf("%s is %d, must be at least 1", name, n)
	}
	if n > MaxAmount {
		return fmt.Errorf("%s is %d, must be at most %d", name, n, int64(MaxAmount))
	}
	return nil
}

// checkResource returns an error unless name is a plain name, or a keyed name such as "tenant:acme".
func checkResource(name string) error {
	prefix, key, isKeyed := strings.Cut(name, ":")
	if err := checkName(prefix); err != nil || !isKeyed {
		return err
	}
	return limits.CheckKey(key)
}

// Covers reports whether the receiver has at least the needed quantity of every resource, ignoring
// [CPUs].
func (a Amounts) Covers(needs Amounts) bool {
	for name, n := range needs {
		if name != CPUs && name != MilliGPUs && n > a[name] {
			return false
		}
	}
	return a.coversShare(needs)
}

// Less subtracts the given quantities from the receiver and returns the result. It does not modify
// the receiver. If there is nothing to subtract, it returns the receiver instead of a copy.
func (a Amounts) Less(needs Amounts) Amounts {
	if len(needs) == 0 {
		return a
	}
	left := maps.Clone(a)
	for name, n := range needs {
		if _, ok := left[name]; ok && name != MilliGPUs {
			left[name] -= max(0, n)
		}
	}
	left.takeShare(needs[MilliGPUs])
	return left
}

// String formats the amounts for display, for example "license=2 mem=8G".
func (a Amounts) String() string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(a)) {
		text := strconv.FormatInt(a[name], 10)
		if name == Memory {
			text = SizeText(a[name])
		} else if name == MilliGPUs {
			name, text = GPUs, strconv.FormatFloat(float64(a[name])/wholeGPU, 'f', -1, 64)
		}
		list = append(list, name+"="+text)
	}
	return strings.Join(list, " ")
}

// SizeText formats a number of bytes for display, for example "8G" or "15.6G".
func SizeText(n int64) string {
	for _, unit := range []struct {
		name string
		size int64
	}{{"T", 1 << 40}, {"G", 1 << 30}, {"M", 1 << 20}, {"K", 1 << 10}} {
		if n >= unit.size {
			return strings.TrimSuffix(fmt.Sprintf("%.1f", float64(n)/float64(unit.size)), ".0") + unit.name
		}
	}
	return strconv.FormatInt(n, 10)
}

// A Demand holds a task's requirements for a worker. The zero Demand describes a command without
// requirements.
type Demand struct {
	Handler string            `json:"handler,omitempty"` // required handler; if empty, the worker must run commands
	On      map[string]string `json:"on,omitempty"`      // required labels
	Needs   Amounts           `json:"needs,omitempty"`   // resources that the task holds while it runs
	Image   string            `json:"image,omitempty"`   // format of the container image, if any: "oci" or "sif"

	Constraint string `json:"constraint,omitempty"` // see [Spec].Constraint
	Exclusive  bool   `json:"exclusive,omitempty"`  // the task occupies all slots of its worker
}

// Demand returns the task's requirements for a worker. They do not include the queue or
// [Spec.Requires], which the worker must also satisfy.
func (s Spec) Demand() Demand {
	d := Demand{Handler: s.Handler, Image: imageFormat(s.Image), On: s.On, Needs: s.Needs, Constraint: s.Constraint, Exclusive: s.Exclusive}
	if (d.Exclusive || s.Nodes > 1) && len(d.Needs) == 0 { // A task without resources could be prefetched to a busy worker.
		d.Needs = Amounts{CPUs: 1}
	}
	return d
}

// Key returns a canonical encoding of d for use as a map key. It is empty for the zero Demand.
func (d Demand) Key() string {
	if d.Handler == "" && d.Image == "" && len(d.On)+len(d.Needs)+len(d.Constraint) == 0 && !d.Exclusive {
		return ""
	}
	key := strconv.AppendQuote(make([]byte, 0, 64), d.Handler)
	key = append(key, d.Image...)
	for _, label := range sortedNames(d.On) {
		key = strconv.AppendQuote(append(key, ' '), label)
		key = strconv.AppendQuote(append(key, '='), d.On[label])
	}
	for _, name := range sortedNames(d.Needs) {
		key = strconv.AppendQuote(append(key, ' '), name)
		key = strconv.AppendInt(append(key, ':'), d.Needs[name], 10)
	}
	if d.Constraint != "" || d.Exclusive {
		key = strconv.AppendBool(strconv.AppendQuote(append(key, '?'), d.Constraint), d.Exclusive)
	}
	return string(key)
}

// sortedNames returns the sorted keys of m. It does not allocate for an empty map, which is the
// common case when a master loads hundreds of thousands of specs.
func sortedNames[V any](m map[string]V) []string {
	if len(m) == 0 {
		return nil
	}
	names := make([]string, 0, len(m))
	for name := range m {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// MetBy reports whether the worker satisfies the requirements, ignoring its current load.
func (d Demand) MetBy(r *Registration) bool {
	switch {
	case d.Handler == "" && r.Commands != nil && !*r.Commands, !r.runsImages(d.Image),
		d.Handler != "" && r.Handlers != nil && !slices.Contains(r.Handlers, d.Handler):
		return false
	}
	for label, value := range d.On {
		if has, ok := r.Labels[label]; !ok || has != value {
			return false
		}
	}
	if d.Constraint != "" && !notation.MatchesConstraint(d.Constraint, notation.ConstraintWorker{Name: r.Name, Host: r.Host, Labels: r.Labels}) {
		return false
	}
	return d.Slots() <= max(r.Slots, 1) && r.Offers.Covers(d.Needs)
}

// Slots returns the number of worker slots that the task occupies.
func (d Demand) Slots() int { return int(min(max(d.Needs[CPUs], 1), MaxAmount)) }

// Missing explains why none of the workers satisfies the requirements, for example "no worker has
// label disk=ssd". It returns "" if some worker does.
func (d Demand) Missing(workers []Registration) string {
	if d.metByAny(workers) {
		return ""
	}
	var all []string
	if runs := (Demand{Handler: d.Handler}); !runs.metByAny(workers) {
		if d.Handler == "" {
			return "no worker runs commands"
		}
		return fmt.Sprintf("no worker has the handler %.60q", d.Handler)
	}
	if d.Image != "" {
		if !(Demand{Image: d.Image}).metByAny(workers) {
			return missingRuntimeText(d.Image)
		}
		all = append(all, "a container runtime")
	}
	for _, label := range sortedNames(d.On) {
		text := fmt.Sprintf("label %.60s=%.60s", label, d.On[label])
		if one := (Demand{Handler: d.Handler, On: map[string]string{label: d.On[label]}}); !one.metByAny(workers) {
			return "no worker has " + text
		}
		all = append(all, text)
	}
	if d.Constraint != "" {
		text := fmt.Sprintf("labels that match %.200s", d.Constraint)
		if one := (Demand{Handler: d.Handler, Constraint: d.Constraint}); !one.metByAny(workers) {
			return "no worker has " + text
		}
		all = append(all, text)
	}
	for _, name := range sortedNames(d.Needs) {
		need := Amounts{name: d.Needs[name]}
		if one := (Demand{Handler: d.Handler, Needs: need}); !one.metByAny(workers) {
			return "no worker offers " + need.String() + maxOfferText(name, workers)
		}
		all = append(all, need.String())
	}
	return "no worker has all of " + strings.Join(all, ", ")
}

// maxOfferText formats the largest quantity of a resource that any worker offers, for example ", at
// most 4G". It returns "" if no worker offers the resource.
func maxOfferText(name string, workers []Registration) string {
	var largest int64
	for _, r := range workers {
		largest = max(largest, r.Offers[name])
		if name == CPUs {
			largest = max(largest, int64(r.Slots))
		}
	}
	if largest == 0 {
		return ""
	}
	_, text, _ := strings.Cut(Amounts{name: largest}.String(), "=")
	return ", at most " + text
}

func (d Demand) metByAny(workers []Registration) bool {
	return slices.ContainsFunc(workers, func(r Registration) bool { return d.MetBy(&r) })
}

func (s *Spec) validateNeeds() error {
	if _, ok := s.On[""]; ok {
		return errors.New(`task: spec: a worker label in "on" has no name`)
	}
	if err := notation.CheckConstraint(s.Constraint); err != nil {
		return fmt.Errorf("task: spec: %w", err)
	}
	if len(s.On) > maxNeeds {
		return fmt.Errorf(`task: spec: the task selects %d worker labels ("on"), but at most %d are allowed`, len(s.On), maxNeeds)
	}
	if len(s.Needs) > maxNeeds {
		return fmt.Errorf(`task: spec: the task requests %d resources ("needs"), but at most %d are allowed`, len(s.Needs), maxNeeds)
	}
	keyed := ""
	for _, name := range sortedNames(s.Needs) {
		switch err := CheckAmount(name, s.Needs[name]); {
		case err != nil:
			return fmt.Errorf("task: spec: needs: %w", err)
		case limits.IsKeyed(name) && keyed != "":
			return fmt.Errorf("task: spec: needs: a task can use only one limit per key, but this task has %s and %s", keyed, name)
		case limits.IsKeyed(name):
			keyed = name
		}
	}
	return nil
}
