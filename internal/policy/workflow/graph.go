package workflow

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/mwqueue/mw/task"
)

// A Graph holds the steps of a workflow and the dependencies between them.
type Graph struct {
	Nodes []Node
	Edges []Edge
}

// A Node is a step.
type Node struct {
	Name  string
	State string // empty if the workflow has not been submitted
}

// An Edge is a dependency. From and To are indexes of nodes, and To is the dependent.
type Edge struct {
	From, To int
	If       task.Ending
	Each     task.Each
}

// GraphOf returns the graph of a plan.
func GraphOf(plan []task.Step) (g Graph) {
	for i, step := range plan {
		g.Nodes = append(g.Nodes, Node{Name: step.Name})
		for _, a := range step.After {
			g.Edges = append(g.Edges, Edge{a.Step, i, a.If, a.Each})
		}
	}
	return g
}

// Mermaid returns the graph as a Mermaid flowchart.
func (g Graph) Mermaid() string {
	var b strings.Builder
	b.WriteString("flowchart LR\n")
	for i, n := range g.Nodes {
		fmt.Fprintf(&b, "  n%d[\"%s\"]\n", i, n.label(escapeMermaid, "<br/>"))
		if color := n.color(); color != "" {
			fmt.Fprintf(&b, "  style n%d fill:%s,color:#000\n", i, color)
		}
	}
	for _, e := range g.Edges {
		label := e.label()
		if label != "" {
			label = "|" + label + "|"
		}
		fmt.Fprintf(&b, "  n%d -->%s n%d\n", e.From, label, e.To)
	}
	return b.String()
}

// DOT returns the graph in Graphviz's DOT language.
func (g Graph) DOT() string {
	var b strings.Builder
	b.WriteString("digraph workflow {\n  rankdir=LR;\n  node [shape=box];\n")
	for i, n := range g.Nodes {
		fmt.Fprintf(&b, "  n%d [label=\"%s\"", i, n.label(escapeDOT, `\n`))
		if color := n.color(); color != "" {
			fmt.Fprintf(&b, ", style=filled, fillcolor=%q", color)
		}
		b.WriteString("];\n")
	}
	for _, e := range g.Edges {
		fmt.Fprintf(&b, "  n%d -> n%d", e.From, e.To)
		if label := e.label(); label != "" {
			fmt.Fprintf(&b, " [label=%q]", label)
		}
		b.WriteString(";\n")
	}
	return b.String() + "}\n"
}

func (n Node) label(escape func(string) string, lineBreak string) string {
	if n.State == "" {
		return escape(n.Name)
	}
	return escape(n.Name) + lineBreak + escape(n.State)
}

func (n Node) color() string {
	switch status := task.Status(n.State); {
	case status == task.StatusDone:
		return "#c8e6c9"
	case status == task.StatusSkipped || status == task.StatusCancelled:
		return "#e0e0e0"
	case n.State == "running":
		return "#bbdefb"
	case status == task.StatusFailed || status == task.StatusTimedOut || status == task.StatusDead || status == task.StatusLost || status == task.StatusExpired:
		return "#ffcdd2"
	}
	return ""
}

func (e Edge) label() string {
	switch {
	case e.Each != "":
		return "each " + string(e.Each)
	case e.If == task.IfAny:
		return "any outcome"
	case e.If == task.IfFailed:
		return "on failure"
	}
	return ""
}

// escapeMermaid writes every character that Mermaid or HTML might interpret as a numeric entity.
func escapeMermaid(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune(" _-./", r) {
			b.WriteRune(r)
		} else {
			fmt.Fprintf(&b, "#%d;", r)
		}
	}
	return b.String()
}

// escapeDOT escapes text for a quoted label, in which Graphviz also expands HTML entities.
func escapeDOT(text string) string {
	printable := func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}
	return strings.NewReplacer(`\`, `\\`, `"`, `\"`, "&", "&amp;").Replace(strings.Map(printable, text))
}
