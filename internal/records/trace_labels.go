package records

import (
	"maps"
	"strings"
)

// TracePrefix starts the name of each label that carries a header of a trace from a submit to its task. These labels
// differ from one submit to the next, so they are ignored when a repeated submit is compared with the first.
const TracePrefix = "trace/"

// TraceParentLabel holds the W3C header traceparent.
const TraceParentLabel = TracePrefix + "traceparent"

// IsTraceLabel reports whether a label's name starts with [TracePrefix].
func IsTraceLabel(name string) bool { return strings.HasPrefix(name, TracePrefix) }

// WithTraceOf returns a copy of labels in which the trace labels of other replace their own.
func WithTraceOf(labels, other map[string]string) map[string]string {
	merged := maps.Clone(labels)
	maps.DeleteFunc(merged, func(name, _ string) bool { return IsTraceLabel(name) })
	for name, value := range other {
		if !IsTraceLabel(name) {
			continue
		}
		if merged == nil {
			merged = make(map[string]string)
		}
		merged[name] = value
	}
	if len(merged) == 0 {
		return nil
	}
	return merged
}

// WithoutTrace returns a copy of labels without the trace labels.
func WithoutTrace(labels map[string]string) map[string]string { return WithTraceOf(labels, nil) }
