package shellinputs

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// A statusFlow describes where the exit status of the current statement goes.
type statusFlow struct {
	isStatusChecked bool // a failure reaches the task's exit status without the help of "set -e"
	isExitChecked   bool // the task fails if the current shell exits with a failure
	isCondition     bool // "set -e" does not apply
	isAssignment    bool // the statement has the status of its command substitution
}

// shellOptions holds the options that determine whether a failure ends a shell.
type shellOptions struct{ errexit, pipefail bool }

// apply reads the leading options among the arguments of a shell or of "set".
func (o *shellOptions) apply(args []word) {
	for i := 0; i < len(args) && args[i].text != "--" && strings.IndexAny(args[i].text, "-+") == 0; i++ {
		flags, isOn := args[i].text, args[i].text[0] == '-'
		if strings.HasPrefix(flags, "--") {
			continue
		}
		name := ""
		if strings.Contains(flags, "o") && i+1 < len(args) {
			i++
			name = args[i].text
		}
		if name == "errexit" || strings.Contains(flags, "e") {
			o.errexit = isOn
		}
		if name == "pipefail" {
			o.pipefail = isOn
		}
	}
}

// failsTask reports whether the task fails if the current statement fails.
func (w *walker) failsTask() bool {
	if w.errexit && !w.isCondition {
		return w.isExitChecked
	}
	return w.isStatusChecked
}

// inSubshell is like inChild for a shell whose failure fails the task if isChecked is true.
func (w *walker) inSubshell(isChecked bool, visit func()) {
	w.inChild(func() {
		w.isStatusChecked, w.isExitChecked, w.isAssignment = isChecked, isChecked, false
		visit()
	})
}

// condition visits statements whose status selects a branch.
func (w *walker) condition(isChecked bool, statements ...*syntax.Stmt) {
	outer := w.statusFlow
	w.isStatusChecked, w.isCondition = isChecked, true
	w.list(statements)
	w.statusFlow = outer
}

// loopBody visits statements whose status the next iteration replaces.
func (w *walker) loopBody(statements []*syntax.Stmt) {
	outer := w.statusFlow
	w.isStatusChecked = false
	w.list(statements)
	w.statusFlow = outer
}

// checksStatus reports whether statements start by reading $?, and may then fail the task.
func (w *walker) checksStatus(statements []*syntax.Stmt) bool {
	return contains(statements[0], func(p *syntax.ParamExp) bool { return p.Param != nil && p.Param.Value == "?" }) &&
		slices.ContainsFunc(statements, func(s *syntax.Stmt) bool { return w.mayFailTask(s) })
}

// mayFailTask reports whether code has a call such as "exit 1", or calls a function that has one.
func (w *walker) mayFailTask(code syntax.Node) bool {
	return w.isExitChecked && contains(code, func(c *syntax.CallExpr) bool {
		if len(c.Args) == 0 {
			return false
		}
		body := w.functions[c.Args[0].Lit()]
		return isFailingExit(c) || body != nil && contains(body, isFailingExit)
	})
}

func isFailingExit(c *syntax.CallExpr) bool {
	return len(c.Args) > 0 && slices.Contains([]string{"exit", "return", "false"}, c.Args[0].Lit()) && c.Args[len(c.Args)-1].Lit() != "0"
}

// contains reports whether a syntax tree has a node of type T that satisfies match.
func contains[T syntax.Node](root syntax.Node, match func(T) bool) (isFound bool) {
	syntax.Walk(root, func(node syntax.Node) bool {
		if n, ok := node.(T); ok && !isFound {
			isFound = match(n)
		}
		return !isFound
	})
	return isFound
}
