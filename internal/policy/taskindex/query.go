package taskindex

import (
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// The states of unfinished tasks that the index distinguishes. The state of a finished task is its status.
const (
	Waiting  = "waiting"
	Held     = "held"
	Assigned = "assigned"
)

// A Query is the body of POST /search on the master's direct port. A task must match every field that is set.
type Query struct {
	Below task.Seq `json:"below"` // the next task number, as the client has just read it

	Name    string   `json:"name,omitempty"`
	Handler string   `json:"handler,omitempty"`
	Owner   string   `json:"owner,omitempty"`
	Queue   string   `json:"queue,omitempty"`
	Labels  []string `json:"labels,omitempty"` // see [task.Spec.HasLabels]
	Parent  task.ID  `json:"parent,omitempty"`
	States  []string `json:"states,omitempty"` // alternatives

	LinksTo  []task.ID `json:"links_to,omitempty"`  // alternatives; see [Links]
	HasLinks bool      `json:"has_links,omitempty"` // the task has any link

	// HasRun rules out the tasks in /tasks that have no attempt and no finished element, and therefore no usage.
	HasRun bool `json:"has_run,omitempty"`

	// Words rules out tasks in /tasks that have not run, and whose name, command and ID lack one of these lowercase words.
	Words []string `json:"words,omitempty"`

	// Since and Until apply to the end of a finished task, and to the submission of any other task.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
}

// A Result is the response to a [Query]. It rules out the tasks below Next, and in Blocks, that it does not list.
type Result struct {
	Tree int64 `json:"tree"` // the creation zxid of /tasks; 0 if the master has no index
	Term int32 `json:"term"` // the result is void if another term has begun

	Next task.Seq        `json:"next"` // the master has seen every lower task number
	Live records.TaskSet `json:"live"` // the candidates in /tasks

	Blocks   records.TaskSet `json:"blocks"`   // the history blocks that the index covers
	Archived records.TaskSet `json:"archived"` // the candidates in those blocks
}

// A Filter is a query with its terms.
type Filter struct {
	Query

	required        [][]Term // a task needs one term of each list; the lists are sorted
	queue, statuses []Term
	words           []word
}

// Filter computes the terms of a query.
func (q Query) Filter() *Filter {
	f := &Filter{Query: q, statuses: termsOf(statusField, q.States)}
	require := func(t Term) { f.required = append(f.required, []Term{t}) }
	for name, value := range map[field]string{nameField: q.Name, handlerField: q.Handler, ownerField: q.Owner, parentField: string(q.Parent)} {
		if value != "" {
			require(termOf(name, value))
		}
	}
	for _, selector := range q.Labels {
		if name, value, hasValue := strings.Cut(selector, "="); hasValue {
			require(termOf(labelValueField, name, value))
		} else {
			require(termOf(labelField, name))
		}
	}
	if len(q.LinksTo) > 0 {
		f.required = append(f.required, termsOf(linkField, q.LinksTo))
	}
	if q.HasLinks {
		require(termOf(anyLinkField))
	}
	if q.Queue != "" {
		f.queue = []Term{termOf(queueField, q.Queue)}
	}
	for _, text := range q.Words[:min(len(q.Words), maxWords)] {
		f.words = append(f.words, newWord(text))
	}
	return f
}

// maxWords bounds the cost of a search. Further words rule out no tasks.
const maxWords = 8

func termsOf[T ~string](f field, values []T) (terms []Term) {
	for _, v := range values {
		terms = append(terms, termOf(f, string(v)))
	}
	slices.Sort(terms)
	return terms
}

// Accepts reports whether a task in the given state may match.
func (f *Filter) Accepts(state string) bool {
	return len(f.States) == 0 || slices.Contains(f.States, state)
}

// Overlaps reports whether a time within the span may match.
func (f *Filter) Overlaps(s Span) bool {
	return (f.Since.IsZero() || s.to > f.Since.UnixMilli()) && (f.Until.IsZero() || s.from <= f.Until.UnixMilli())
}
