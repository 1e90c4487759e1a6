package records

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A WaitCause is the reason why one task cannot continue before another task has finished.
type WaitCause string

const (
	// WaitsForKey means that the other task has the task's order key.
	WaitsForKey WaitCause = "key"

	// WaitsForTask means that the task depends on the other task, or has suspended itself for it.
	WaitsForTask WaitCause = "task"

	// WaitsForChild means that the other task is a child, and that the task is in a wait that another task may end too.
	WaitsForChild WaitCause = "child"
)

// A WaitEdge states that a task waits for another task. It has short IDs.
type WaitEdge struct {
	From  string    `json:"from"`
	To    string    `json:"to"`
	Cause WaitCause `json:"cause"`
}

// A Deadlock is a cycle of waiting tasks. Its last edge has the cause [WaitsForKey].
type Deadlock []WaitEdge

// FindDeadlocks returns cycles that include a wait for an order key. No two cycles share a task.
func FindDeadlocks(edges []WaitEdge) (found []Deadlock) {
	s := search{from: make(map[string][]WaitEdge), depth: make(map[string]int), isDone: make(map[string]bool)}
	for _, e := range slices.SortedFunc(slices.Values(edges), compareEdges) {
		s.from[e.From] = append(s.from[e.From], e)
	}
	for _, id := range slices.Sorted(maps.Keys(s.from)) {
		if cycle := s.visit(id); cycle != nil {
			found = append(found, cycle)
		}
	}
	return found
}

func compareEdges(a, b WaitEdge) int {
	return cmp.Or(cmp.Compare(a.To, b.To), cmp.Compare(b.Cause, a.Cause))
}

// A search is a depth-first search for cycles.
type search struct {
	from   map[string][]WaitEdge
	path   []WaitEdge
	depth  map[string]int  // of the tasks on the path: the index of the edge that leaves the task
	isDone map[string]bool // the task has been visited, and has left the path
}

// visit returns the first deadlock that it reaches from a task, or nil.
func (s *search) visit(id string) Deadlock {
	if start, isOnPath := s.depth[id]; isOnPath {
		return newDeadlock(s.path[start:])
	}
	if s.isDone[id] {
		return nil
	}
	depth := len(s.path)
	s.depth[id] = depth
	defer func() {
		delete(s.depth, id)
		s.isDone[id], s.path = true, s.path[:depth]
	}()
	for _, e := range s.from[id] {
		s.path = append(s.path[:depth], e)
		if cycle := s.visit(e.To); cycle != nil {
			return cycle
		}
	}
	return nil
}

// newDeadlock rotates a copy of a cycle so that it ends with a wait for a key. It returns nil if there is no such wait.
func newDeadlock(cycle []WaitEdge) Deadlock {
	i := slices.IndexFunc(cycle, func(e WaitEdge) bool { return e.Cause == WaitsForKey })
	if i < 0 {
		return nil
	}
	return slices.Concat(cycle[i+1:], cycle[:i+1])
}

// Victim returns a task of the cycle that has not started, so that it is the cheapest task to cancel.
func (d Deadlock) Victim() string {
	if len(d) == 0 {
		return ""
	}
	return d[len(d)-1].From
}

// HasHolder reports whether a task of the cycle waits for the order key of the given task.
func (d Deadlock) HasHolder(id string) bool {
	return slices.ContainsFunc(d, func(e WaitEdge) bool { return e.Cause == WaitsForKey && e.To == id })
}

// String describes the cycle, and whether all of its waits are recorded.
func (d Deadlock) String() string {
	title, clauses := "deadlock", make([]string, len(d))
	for i, e := range d {
		switch e.Cause {
		case WaitsForKey:
			clauses[i] = fmt.Sprintf("%s needs the order key of %s", e.From, e.To)
		case WaitsForChild:
			title, clauses[i] = "probable deadlock", fmt.Sprintf("%s is waiting and has the unfinished child %s", e.From, e.To)
		default:
			clauses[i] = fmt.Sprintf("%s waits for %s", e.From, e.To)
		}
	}
	return title + ": task " + strings.Join(clauses, ", task ")
}
