package taskmetrics

import (
	"cmp"
	"strings"

	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/task"
)

// Task names and handlers have separate limits, so that names that contain IDs cannot displace the handlers.
// The limit on names is [metrics.MaxNames].
const (
	maxHandlers = 1000 // pairs of a queue and a handler
	maxQueues   = 100
)

// A Key holds the fields of a spec that select its labels.
type Key struct{ Queue, Name, Handler string }

// KeyOf returns the key of a task.
func KeyOf(s *task.Spec) Key {
	name := s.Name
	if s.HookOf != "" { // The default name of a hook is unique, and would use up one of the limited series.
		name = strings.TrimSuffix(name, " of "+s.HookOf.Short())
	}
	if name == s.Handler { // The Go library's default name must not use up a series for names.
		name = ""
	}
	return Key{Queue: s.QueueName(), Name: shorten(name), Handler: shorten(s.Handler)}
}

// maxLabelBytes limits a name, which a page repeats on about 30 lines.
const maxLabelBytes = 256

func shorten(label string) string {
	if len(label) <= maxLabelBytes {
		return label
	}
	return strings.ToValidUTF8(label[:maxLabelBytes], "")
}

// CompareLabels orders labels by queue and name.
func CompareLabels(a, b metrics.Pair) int {
	return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Name, b.Name))
}

// A seriesTable maps keys to a bounded number of series. The zero value is empty.
type seriesTable struct {
	byLabels map[metrics.Pair]*series
	queues   map[string]bool
	names    int // series that were created for a task name
	handlers int // series that were created for a handler
}

// get returns the series of a task's name. If the task has no name, or there are too many names, get returns the series
// of the handler. The last resort is [metrics.Other].
func (t *seriesTable) get(k Key) *series {
	if s := t.byLabels[metrics.Pair{Queue: k.Queue, Name: cmp.Or(k.Name, k.Handler)}]; s != nil {
		return s
	}
	switch {
	case !t.queues[k.Queue] && len(t.queues) >= maxQueues:
		return t.ensure(metrics.Other, "")
	case k.Name == "" && k.Handler == "":
		return t.ensure(k.Queue, "")
	case k.Name != "" && t.names < metrics.MaxNames:
		t.names++
		return t.ensure(k.Queue, k.Name)
	case k.Handler == "":
		return t.ensure(k.Queue, metrics.Other)
	}
	if s := t.byLabels[metrics.Pair{Queue: k.Queue, Name: k.Handler}]; s != nil {
		return s
	}
	if t.handlers >= maxHandlers {
		return t.ensure(k.Queue, metrics.Other)
	}
	t.handlers++
	return t.ensure(k.Queue, k.Handler)
}

// ensure returns the series with the given labels, and creates it if necessary.
func (t *seriesTable) ensure(queue, name string) *series {
	if s := t.byLabels[metrics.Pair{Queue: queue, Name: name}]; s != nil {
		return s
	}
	if t.byLabels == nil {
		t.byLabels, t.queues = make(map[metrics.Pair]*series), make(map[string]bool)
	}
	labels := metrics.Pair{Queue: strings.Clone(queue), Name: strings.Clone(name)} // They may be parts of a large spec.
	t.byLabels[labels], t.queues[labels.Queue] = newSeries(labels), true
	return t.byLabels[labels]
}
