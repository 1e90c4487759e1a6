package taskindex

import (
	"math/bits"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/mwqueue/mw/task"
)

// A Term is a 24-bit hash of a field and its value. Terms never leave the master, so the hash may change.
type Term uint32

type field uint64

const (
	nameField field = iota
	handlerField
	ownerField
	queueField
	labelField
	labelValueField
	parentField
	statusField
	linkField    // see [Links]
	anyLinkField // has no value
)

func termOf(f field, values ...string) Term {
	const mixer = 0x9e3779b97f4a7c15
	hash := uint64(f)
	for _, v := range values {
		hash = bits.RotateLeft64(hash*mixer, 31) ^ xxhash.Sum64String(v)
	}
	return Term((hash + uint64(f)) * mixer >> 40)
}

// AppendTerms appends the terms by which a query can find a task.
func AppendTerms(terms []Term, spec *task.Spec) []Term {
	add := func(f field, value string) {
		if value != "" {
			terms = append(terms, termOf(f, value))
		}
	}
	parent, _, _ := strings.Cut(string(spec.Parent), ".")
	add(nameField, spec.Name)
	add(handlerField, spec.Handler)
	add(ownerField, spec.Owner)
	add(parentField, parent)
	if spec.Control == "" && spec.Workflow == nil {
		add(queueField, spec.QueueName())
	}
	for name, value := range spec.Labels {
		terms = append(terms, termOf(labelField, name), termOf(labelValueField, name, value))
	}
	links := Links(spec)
	for _, id := range links {
		add(linkField, string(id))
	}
	if len(links) > 0 {
		terms = append(terms, termOf(anyLinkField))
	}
	return terms
}

// AppendShortened appends the extra term of a spec that the history has shortened. If the history lacks the rest of the
// spec, the task's name stands for its handler.
func AppendShortened(terms []Term, spec *task.Spec) []Term {
	return append(terms, termOf(handlerField, spec.Name))
}

// Links returns the tasks that a task outside any workflow depends on or retries. For a step, it returns nil.
func Links(spec *task.Spec) (ids []task.ID) {
	if spec.StepOf != "" {
		return nil
	}
	for _, a := range spec.After {
		ids = append(ids, a.Task)
	}
	for _, id := range [...]task.ID{spec.RetryOf, spec.RetryRoot} {
		if id != "" {
			ids = append(ids, id)
		}
	}
	return ids
}
