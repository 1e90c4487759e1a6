package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	maxNodes     = 60
	stepsPerPage = 50
	maxFailed    = 5
)

// A StepRow is the summary of a workflow's step.
type StepRow struct {
	ID       task.ID       `json:"id"`                // The ID of the step's task.
	Name     string        `json:"name"`              // The step's name.
	State    string        `json:"state"`             // The task's state, or running.
	Group    ops.Group     `json:"group"`             // A coarse state, for choosing a color.
	Seconds  float64       `json:"seconds,omitempty"` // The run time.
	Started  time.Time     `json:"started,omitzero"`  // The start of that run time.
	Worker   string        `json:"worker,omitempty"`  // The worker instance of the latest attempt.
	Error    string        `json:"error,omitempty"`   // Why the step failed.
	Reused   bool          `json:"reused,omitempty" doc:"The step succeeded in an earlier run."`
	Elements *array.Counts `json:"elements,omitempty"` // An array's elements, counted by state.

	DisplayState string `json:"display_state"` // The word to display for the state.
}

// A GraphNode is one step, or several steps of a large workflow.
type GraphNode struct {
	Name   string            `json:"name"` // The node's caption.
	Step   *StepRow          `json:"step,omitempty" doc:"Set if the node has exactly one step."`
	Groups map[ops.Group]int `json:"groups"` // The number of the node's steps in each group.
}

// A GraphEdge is a dependency between nodes, which are identified by their positions.
type GraphEdge struct {
	From int         `json:"from"`         // The index of the dependency's node.
	To   int         `json:"to"`           // The index of the dependent's node.
	If   task.Ending `json:"if,omitempty"` // The outcome that the dependency must have.
}

// A WorkflowGraph holds a workflow's graph with at most 60 nodes, and one page of its steps.
type WorkflowGraph struct {
	Nodes  []GraphNode       `json:"nodes"` // At most 60 nodes, each with one or more steps.
	Edges  []GraphEdge       `json:"edges"` // The dependencies between the nodes.
	Groups map[ops.Group]int `json:"groups" doc:"The number of steps in each group."`
	Failed []StepRow         `json:"failed" doc:"The first five failed steps."`
	Steps  []StepRow         `json:"steps"` // One page of steps.
	Total  int               `json:"total" doc:"The number of steps that match the filter."`
}

// A StepFilter selects the steps that a [WorkflowGraph] lists.
type StepFilter struct {
	Text   string // a part of the name
	Group  ops.Group
	Node   *int
	Offset int
}

// Graph returns the graph of a workflow.
func (s *Service) Graph(ctx context.Context, id task.ID, f StepFilter, mayRead MayRead) (WorkflowGraph, error) {
	steps, err := s.queue.Steps(ctx, id)
	return newGraph(steps, f, mayRead), err
}

func newStepRow(s ops.Step, mayRead MayRead) StepRow {
	t := s.Task
	r := StepRow{
		ID: t.ID, Name: cmp.Or(s.Name, t.ID.Short()), State: t.Phase, Group: t.Group, Seconds: time.Duration(s.Took).Seconds(),
		DisplayState: t.DisplayState, Worker: t.Worker, Reused: s.Reused, Elements: t.Elements,
	}
	if s.Took > 0 {
		r.Started = cmp.Or(t.Ended, time.Now()).Add(-time.Duration(s.Took)).UTC()
		if !t.Running && t.Spec.Array == nil {
			r.Started = cmp.Or(t.Last.Started, r.Started)
		}
	}
	if s.ReusedElements > 0 && t.Elements != nil {
		r.Elements = new(*t.Elements)
		r.Elements.Done += s.ReusedElements
	}
	switch cause := ops.TaskCause(t.Last, !t.Ended.IsZero()); {
	case t.Elements != nil && t.Elements.Failures() > 0:
		r.Error = ops.ElementsCause(r.Elements)
	case cause != "" && (mayRead(t.Owner, t.Submitted, seal.OriginOf(t.ID, &t.Spec)) || t.Last.SkippedFor != ""):
		r.Error = shorten(cause)
	case cause != "":
		r.Error = t.Last.How()
	}
	return r
}

func newGraph(steps []ops.Step, f StepFilter, mayRead MayRead) WorkflowGraph {
	g := WorkflowGraph{Nodes: []GraphNode{}, Edges: []GraphEdge{}, Groups: make(map[ops.Group]int), Failed: []StepRow{}, Steps: []StepRow{}}
	var edges []GraphEdge
	for _, e := range ops.GraphOf(steps).Edges {
		edges = append(edges, GraphEdge{e.From, e.To, e.If})
	}
	nodeOf, names := condense(steps, edges)
	for _, name := range names {
		g.Nodes = append(g.Nodes, GraphNode{Name: name, Groups: make(map[ops.Group]int)})
	}
	for i, s := range steps {
		row, node := newStepRow(s, mayRead), &g.Nodes[nodeOf[i]]
		if node.Step = nil; len(node.Groups) == 0 {
			node.Step = &row
		}
		node.Groups[row.Group]++
		if g.Groups[row.Group]++; row.Group == ops.GroupFailed && len(g.Failed) < maxFailed {
			g.Failed = append(g.Failed, row)
		}
		if (f.Node == nil || *f.Node == nodeOf[i]) && (f.Group == "" || f.Group == row.Group) && strings.Contains(strings.ToLower(row.Name), strings.ToLower(f.Text)) {
			if g.Total++; g.Total > f.Offset && len(g.Steps) < stepsPerPage {
				g.Steps = append(g.Steps, row)
			}
		}
	}
	for i, node := range g.Nodes {
		if node.Step != nil {
			g.Nodes[i].Name = node.Step.Name
		}
	}
	seen := make(map[GraphEdge]bool)
	for _, e := range edges {
		if e.From, e.To = nodeOf[e.From], nodeOf[e.To]; e.From != e.To && !seen[e] {
			seen[e], g.Edges = true, append(g.Edges, e)
		}
	}
	return g
}

// condense assigns each step to a node, and names the nodes. It uses the first grouping that needs at
// most maxNodes nodes: one step per node, steps with the same depth whose names differ only in digits,
// or ranges of depths. The edges must be sorted by their targets.
func condense(steps []ops.Step, edges []GraphEdge) (nodeOf []int, names []string) {
	depth, deepest := make([]int, len(steps)), 0
	for _, e := range edges {
		depth[e.To] = max(depth[e.To], depth[e.From]+1)
		deepest = max(deepest, depth[e.To])
	}
	const maxRanges = 12
	span := deepest/maxRanges + 1
	for _, grouping := range []func(i int) (key int, name string){
		func(i int) (int, string) { return i, steps[i].Name },
		func(i int) (int, string) { return depth[i], stem(steps[i].Name) },
		func(i int) (int, string) {
			first := depth[i] / span * span
			if last := min(first+span-1, deepest); last > first {
				return first, fmt.Sprintf("stages %d–%d", first+1, last+1)
			}
			return first, fmt.Sprintf("stage %d", first+1)
		},
	} {
		type group struct {
			key  int
			name string
		}
		nodes := make(map[group]int)
		nodeOf, names = make([]int, len(steps)), nil
		for i := range steps {
			key, name := grouping(i)
			n, ok := nodes[group{key, name}]
			if !ok {
				n, nodes[group{key, name}], names = len(names), len(names), append(names, name)
			}
			nodeOf[i] = n
		}
		if len(names) <= maxNodes {
			break
		}
	}
	return nodeOf, names
}

var digits = lazyregexp.New(`\d+`)

// stem replaces each number in a name with an asterisk.
func stem(name string) string { return digits().ReplaceAllString(name, "*") }
